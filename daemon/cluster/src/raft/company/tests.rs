use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

const WAIT: Duration = Duration::from_millis(3);
const STEP: Duration = Duration::from_micros(100);
const STEPS_PER_SECOND: usize = 10_000;
/// Steps from an entry's begin to its answers.
const ENTRY_STEPS: usize = 7;
/// Steps from those to the first caller's next command. The other callers follow, one in each step.
const CALLER_STEPS: usize = 3;

/// A proposer in virtual time.
struct Proposer {
    company: Company,
    now: Instant,
}

/// What it did in one second.
#[derive(Debug, Default)]
struct Second {
    commands: usize,
    entries: usize,
    waits_ran_out: usize,
}

impl Proposer {
    fn new() -> Self {
        Self::waiting(WAIT)
    }

    fn waiting(wait_max: Duration) -> Self {
        let now = Instant::now();
        Self { company: Company::new(wait_max, now), now }
    }

    /// So many callers begin one after the other, and each awaits its answers.
    fn with_callers(&mut self, callers: usize) -> Second {
        self.run((0..STEPS_PER_SECOND).map(|step| usize::from(step < callers)).collect(), true)
    }

    /// Commands arrive at random.
    fn with_rate(&mut self, per_second: u32) -> Second {
        let mut rng = StdRng::seed_from_u64(1);
        let arrives = |_| usize::from(rng.random_ratio(per_second, STEPS_PER_SECOND as u32));
        self.run((0..STEPS_PER_SECOND).map(arrives).collect(), false)
    }

    fn run(&mut self, mut arrivals: Vec<usize>, come_back: bool) -> Second {
        let Self { company, now } = self;
        let (mut second, mut batch, mut under_way) = (Second::default(), 0, None);
        for step in 0.. {
            // The last batch is answered too, so that the next load does not inherit its wait.
            if step >= STEPS_PER_SECOND && batch == 0 && under_way.is_none() {
                break;
            }
            *now += STEP;
            if let Some((_, commands)) = under_way.take_if(|(ends, _)| *ends == step) {
                company.answered(commands, batch, *now);
                if come_back {
                    arrivals.iter_mut().skip(step + CALLER_STEPS).take(commands).for_each(|next| *next += 1);
                }
            }
            if let Some(commands @ 1..) = arrivals.get(step) {
                batch += commands;
                company.arrived(*now);
            }
            if company.until(batch).is_some_and(|until| until <= *now) {
                company.ran_out(batch, *now);
                second.waits_ran_out += 1;
            }
            if batch > 0 && under_way.is_none() && company.until(batch).is_none() {
                company.entry_begins(*now);
                second.entries += 1;
                second.commands += batch;
                under_way = Some((step + ENTRY_STEPS, std::mem::take(&mut batch)));
            }
        }
        second
    }
}

#[test]
fn a_lone_caller_waits_once_at_most_whatever_load_came_before() {
    let mut proposer = Proposer::new();
    assert_eq!(proposer.with_callers(1).waits_ran_out, 0);
    for rate in (500..=5_000).step_by(250) {
        proposer.with_rate(rate);
        assert!(proposer.with_callers(1).waits_ran_out <= 1, "after {rate} a second");
    }
}

#[test]
fn a_few_callers_share_entries_and_seldom_wait_for_the_timer() {
    for callers in 2..=ENOUGH {
        let second = Proposer::new().with_callers(callers);
        assert!(second.waits_ran_out <= 6, "{callers}: {second:?}");
        assert!(second.commands * 2 >= second.entries * callers, "{callers}: {second:?}");
    }
}

#[test]
fn steady_arrivals_are_gathered_also_after_a_time_of_few_callers() {
    let mut proposer = Proposer::new();
    proposer.with_callers(2);
    proposer.with_rate(2_000);
    let second = proposer.with_rate(2_000);
    assert!(second.commands > 1_800 && second.entries < 400, "{second:?}");
}

#[test]
fn a_shorter_wait_makes_more_entries_and_none_never_needs_the_timer() {
    let seconds = [0, 2_000, 3_000, 4_000].map(|us| Proposer::waiting(Duration::from_micros(us)).with_rate(1_500));
    assert!(seconds.is_sorted_by(|shorter, longer| shorter.entries > longer.entries), "{seconds:?}");
    assert_eq!(seconds[0].waits_ran_out, 0);
    assert_eq!(Proposer::waiting(Duration::ZERO).with_callers(40).waits_ran_out, 0);
}

#[test]
fn a_command_that_comes_when_the_wait_is_over_ends_it_without_the_timer() {
    let began = Instant::now();
    let mut company = Company::new(WAIT, began);
    company.answered(1, 1, began + WAIT - 2 * STEP);
    company.arrived(began + WAIT - STEP);
    assert_eq!(company.until(2), Some(began + WAIT));
    company.arrived(began + WAIT);
    assert_eq!(company.until(3), None);

    company.entry_begins(began + WAIT);
    company.answered(3, 0, began + WAIT + STEP);
    assert_eq!(company.until(1), Some(began + 2 * WAIT), "commands come steadily");
    assert_eq!(company.until(ENOUGH), None);
}

#[test]
fn a_steady_command_just_before_the_end_ends_a_wait_unless_many_callers_are_awaited() {
    let ends = |is_steady, commands, before_end| {
        let began = Instant::now();
        let mut company = Company { is_steady, ..Company::new(WAIT, began) };
        company.answered(commands, 1, began + STEP);
        company.arrived(began + WAIT - before_end);
        company.until(2).is_none()
    };
    assert!(ends(true, 3, EARLY));
    assert!(!ends(true, 3, EARLY + STEP) && !ends(false, 3, STEP) && !ends(true, 60, STEP));
}

#[test]
fn after_a_large_entry_the_next_waits_for_half_of_the_callers_and_no_longer_than_usual() {
    let began = Instant::now();
    let after = |commands, queued, took| {
        let mut company = Company::new(WAIT, began);
        company.answered(commands, queued, began + took);
        company
    };
    for company in [after(60, 0, STEP), after(50, 10, STEP)] {
        assert_eq!((company.until(29), company.until(30)), (Some(began + WAIT), None));
    }
    assert_eq!(after(30, 30, STEP).until(30), None, "the other half is there");
    assert_eq!(after(60, 1, WAIT).until(1), None, "a slow disk has had the time");
}

#[test]
fn any_number_of_callers_seldom_waits_for_the_timer() {
    let mut proposer = Proposer::new();
    for callers in [100, 8, 40, 1, 16, 24, 3] {
        let second = proposer.with_callers(callers);
        assert!(second.waits_ran_out <= 6, "{callers}: {second:?}");
    }
}
