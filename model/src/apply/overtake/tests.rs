mod timers;

use bytes::Bytes;

use super::PATIENCE_TICKS;
use super::skim::SKIMMED_MAX;
use crate::command::{Command, NewJob, When};
use crate::schedule::{NewSchedule, Overlap, Target};
use crate::table::{self, tag};
use crate::testing::run::pause;
use crate::testing::{World, name, new_job, task};
use crate::workflow::{Action, NewTask, NewWorkflow, Plan, Status};
use crate::{JobState, QueueConfig, Reply, Time, invariant, limits, rules, view};

const SWEEP: usize = limits::SWEEP_MAX as usize;
const PATIENCE: usize = PATIENCE_TICKS as usize;
/// When the crowds of these tests become due.
const AT: Time = 1_060_000;

fn world(rules: u32) -> World {
    let mut world = World::new();
    world.raise(rules);
    world.check = false;
    world
}

impl World {
    /// Jobs of the queue `crowd` for so many ticks; their seqs. `at` is given their number among them.
    fn crowd(&mut self, ticks: usize, at: impl Fn(u64) -> Time) -> Vec<u64> {
        self.crowd_of(ticks, |n, job| job.run_at = Some(When::At(at(n))))
    }

    fn crowd_of(&mut self, ticks: usize, with: impl Fn(u64, &mut NewJob)) -> Vec<u64> {
        let job = |n| {
            let mut job = NewJob { queue: name("crowd"), ..new_job() };
            with(n as u64, &mut job);
            job
        };
        let batch = |tick| match self.ask(Command::Enqueue((tick * SWEEP..(tick + 1) * SWEEP).map(job).collect())) {
            Reply::Enqueued(jobs) => jobs.into_iter().map(|job| job.seq),
            reply => panic!("{reply:?}"),
        };
        (0..ticks).flat_map(batch).collect()
    }

    /// Each takes a millisecond, and leaves rows behind.
    fn ticks(&mut self, count: usize) {
        for _ in 0..count {
            self.at += 1;
            let Reply::Swept { done, more } = self.ask(Command::Tick) else { panic!("a tick") };
            assert!(more && (1..=SWEEP as u64).contains(&done), "{done} {more}");
        }
    }

    fn delayed(&mut self, at: Time, with: impl FnOnce(&mut NewJob)) -> u64 {
        self.add(|job| {
            job.run_at = Some(When::At(at));
            with(job);
        })
    }

    fn sleeper(&mut self, ms: u64, deadline: Option<When>) -> u64 {
        self.sleeper_with([ms], |new| new.deadline = deadline)
    }

    /// A workflow of timers side by side.
    fn sleeper_with(&mut self, times: impl IntoIterator<Item = u64>, with: impl FnOnce(&mut NewWorkflow)) -> u64 {
        let timer = |(ms, n)| NewTask { action: Action::Timer(ms), ..task(&format!("t{n}"), &[]) };
        let plan = Plan { tasks: times.into_iter().zip(0..).map(timer).collect(), on_failure: None };
        let (project, input, deadline) = (name("p"), Bytes::from_static(b"null"), None);
        let mut new = NewWorkflow { name: "w".into(), project, template: None, input, deadline, retention_ms: 1, plan };
        with(&mut new);
        match self.ask(Command::StartWorkflow(Box::new(new))) {
            Reply::Workflow { seq, .. } => seq,
            reply => panic!("{reply:?}"),
        }
    }

    /// Nothing is left out for good.
    fn finish(&mut self) {
        self.tick(0);
        assert!(view::next_due(&self.rows).is_none_or(|due| due > self.at));
        assert!(!self.rows.contains_key(&table::key(tag::OVERTAKING, &[])));
        assert_eq!(invariant::check(&self.rows), []);
    }
}

#[test]
fn what_somebody_waits_for_overtakes_a_crowd_from_these_rules_on() {
    for rules in rules::OVERTAKING - 1..=rules::NEWEST {
        let mut world = world(rules);
        world.crowd(PATIENCE + 4, |_| AT);
        let (with_crowd, after_crowd) = (AT - world.at, AT + 5 - world.at);
        let run = world.leased(|_| {});
        world.park(run, vec![pause("nap", with_crowd)]).expect("parked");
        let lost = world.add(|_| {});
        world.leases_as(1, |lease| lease.lease_ms = Some(after_crowd));
        let delayed = world.delayed(AT + 5, |_| {});
        let late = world.add(|job| job.deadline = Some(When::In(after_crowd)));
        let workflows = [world.sleeper(with_crowd, None), world.sleeper(AT, Some(When::In(after_crowd)))];
        world.at = AT - 1;
        world.ask(Command::PutSchedule(Box::new(NewSchedule {
            name: name("s"),
            cron: "* * * * * *".into(),
            timezone: "UTC".into(),
            overlap: Overlap::Allow,
            catch_up_ms: 10_000,
            paused: None,
            target: Target::Job(Box::new(new_job())),
            source: Bytes::new(),
        })));

        world.ticks(PATIENCE + 1);
        let states = [run, lost, delayed, late].map(|seq| world.job(seq).state);
        let statuses = workflows.map(|seq| view::workflow(&world.rows, seq).expect("it is kept").status);
        let runs = view::schedule(&world.rows, &name("s")).expect("the schedule").0.first.runs;
        let expected = if rules < rules::OVERTAKING {
            ([JobState::Blocked, JobState::Leased, JobState::Scheduled, JobState::Ready], [Status::Running; 2], 0)
        } else {
            (
                [JobState::Ready, JobState::Ready, JobState::Ready, JobState::Dead],
                [Status::Succeeded, Status::Failed],
                1,
            )
        };
        assert_eq!((states, statuses, runs), expected);
        world.finish();
    }
}

#[test]
fn what_only_removes_things_is_left_to_the_front() {
    for rules in rules::OVERTAKING..=rules::NEWEST {
        let mut world = world(rules);
        world.set(QueueConfig { retention_ms: 1, ..QueueConfig::default() });
        world.crowd(PATIENCE + 8, |_| AT);
        world.at = AT;
        let job = world.leased(|_| {});
        world.ack(job).expect("acked");
        let workflow = world.sleeper(1, None);
        world.ticks(PATIENCE + 6);
        let kept = |world: &World| (world.state(job), view::workflow(&world.rows, workflow).map(|of| of.status));
        assert_eq!(kept(&world), (Some(JobState::Succeeded), Some(Status::Succeeded)));
        world.finish();
        assert_eq!(kept(&world), (None, None));
    }
}

#[test]
fn a_crowd_over_a_span_of_time_is_jumped_and_keeps_its_order() {
    for rules in rules::OVERTAKING..=rules::NEWEST {
        // Its rows have no labels.
        let mut world = world(rules::OVERTAKING);
        let mut crowd = world.crowd(3 * PATIENCE + 4, |n| AT + n / 10_000);
        world.raise(rules);
        let of_crowd = |job: &mut NewJob| job.queue = name("crowd");
        crowd.push(world.delayed(AT + 100, of_crowd));
        let others: [fn(&mut NewJob); 4] = [
            |job| job.queue = name("q"),
            |job| job.priority = 9,
            |job| job.project = name("other"),
            |job| job.fairness_key = Some("other".into()),
        ];
        let others = others.map(|differ| {
            world.delayed(AT + 101, |job| {
                of_crowd(job);
                differ(job);
            })
        });
        world.at = AT + 200;
        world.ticks(3 * PATIENCE + 2);
        assert_eq!(others.map(|seq| world.job(seq).state), [JobState::Ready; 4]);
        world.finish();
        assert!(crowd.iter().map(|seq| world.job(*seq).ready_seq).is_sorted());
    }
}

#[test]
fn a_second_crowd_is_jumped_too_and_what_follows_it_at_once_is_not_missed() {
    for rules in rules::OVERTAKING..=rules::NEWEST {
        let mut world = world(rules);
        world.crowd(2 * PATIENCE + 8, |_| AT);
        let second = NewJob { queue: name("second"), deadline: Some(When::At(AT + 50)), ..new_job() };
        for _ in 0..PATIENCE / 2 + 2 {
            world.ask(Command::Enqueue(vec![second.clone(); SWEEP]));
        }
        let delayed = world.delayed(AT + 51, |_| {});
        world.at = AT;
        world.ticks(50 + PATIENCE + 1);
        assert_eq!(world.state(delayed), Some(JobState::Ready));
        world.finish();
    }
}

#[test]
fn fewer_rows_than_a_crowd_are_done_in_order_however_late() {
    let mut world = world(rules::NEWEST);
    world.crowd(PATIENCE - 1, |_| AT);
    let delayed = world.delayed(AT + 1, |_| {});
    world.at = 2 * AT;
    world.ticks(PATIENCE - 1);
    assert_eq!(world.state(delayed), Some(JobState::Scheduled));
    world.finish();
}

/// When the job of this number in a crowd is due: in no order, within 400 ms.
fn scattered(n: u64) -> Option<When> {
    Some(When::At(AT + n * 7_919 % 400))
}

/// How many jobs of another queue are ready after so many ticks. They are due all through a crowd, from its first moment on.
fn ready_amid(mut world: World, ticks: usize) -> usize {
    let others: Vec<u64> = (0..400).map(|ms| world.delayed(AT + ms, |_| {})).collect();
    world.at = AT + 400;
    world.ticks(ticks);
    let ready = others.iter().filter(|seq| world.job(**seq).state == JobState::Ready).count();
    world.finish();
    assert!(others.iter().map(|seq| world.job(*seq).ready_seq).is_sorted());
    ready
}

#[test]
fn what_is_due_amid_a_crowd_overtakes_it_in_order_once_rows_have_labels() {
    let ready = [rules::LABELS - 1, rules::LABELS].map(|rules| {
        let mut world = world(rules);
        world.crowd_of(2 * PATIENCE, |n, job| job.run_at = scattered(n));
        ready_amid(world, PATIENCE + 3)
    });
    assert!(ready[0] < 220 && ready[1] == 400, "{ready:?}");
}

#[test]
fn so_it_does_amid_deadlines_many_projects_and_many_queues() {
    let kinds: [fn(u64, &mut NewJob); 3] = [
        |n, job| job.deadline = scattered(n),
        |n, job| (job.run_at, job.project) = (scattered(n), name(&format!("p{}", n % 1_009))),
        |n, job| (job.run_at, job.queue) = (scattered(n), name(&format!("q{}", n % 41))),
    ];
    for kind in kinds {
        let mut world = world(rules::LABELS);
        world.crowd_of(2 * PATIENCE, kind);
        // An eighth of those queues overtakes too.
        assert_eq!(ready_amid(world, PATIENCE + 12), 400);
    }
}

#[test]
fn so_it_does_amid_retentions_that_end() {
    let mut world = world(rules::LABELS);
    world.define("crowd", QueueConfig { retention_ms: 200, ..QueueConfig::default() }, false, false);
    for (n, seq) in (0..).zip(world.crowd_of(2 * PATIENCE, |_, _| {})) {
        world.at = AT + n / 160 - 200;
        world.quick(Command::Cancel(seq));
    }
    // Enough to be taken for a crowd, if removals did not count.
    let others: Vec<u64> = (0..600).map(|n| world.delayed(AT + 210 + n / 4, |_| {})).collect();
    world.at = AT + 600;
    world.ticks(PATIENCE + 4);
    assert!(others.iter().all(|seq| world.job(*seq).state == JobState::Ready));
    world.finish();
}

#[test]
fn a_crowd_that_is_passed_keeps_its_order_and_holds_up_only_its_like() {
    let mut world = world(rules::LABELS);
    let mut crowd = world.crowd(2 * PATIENCE, |n| AT + n / 160);
    let mut delayed = |at, project| world.delayed(at, |job| (job.queue, job.project) = (name("crowd"), name(project)));
    crowd.push(delayed(AT + 500, "p"));
    let amid = delayed(AT + 390, "other");
    world.at = AT + 600;
    world.ticks(PATIENCE + 3);
    assert_eq!(world.state(amid), Some(JobState::Ready));
    world.finish();
    assert!(crowd.iter().map(|seq| world.job(*seq).ready_seq).is_sorted());
}

#[test]
fn a_crowd_of_many_projects_does_not_hold_up_its_queue_beyond_its_end() {
    let mut world = world(rules::LABELS);
    world.crowd_of(2 * PATIENCE, |n, job| (job.run_at, job.project) = (scattered(n), name(&format!("p{}", n % 1_009))));
    world.at = AT + 400;
    world.ticks(PATIENCE + 3);
    let later = world.delayed(world.at + 1, |job| job.queue = name("crowd"));
    world.ticks(2);
    assert_eq!(world.state(later), Some(JobState::Ready));
    world.finish();
}

#[test]
fn a_crowd_of_one_time_is_jumped_however_large() {
    let mut world = world(rules::LABELS);
    world.crowd(PATIENCE + 3 * SKIMMED_MAX / SWEEP, |_| AT);
    let later = world.delayed(AT + 1, |_| {});
    world.at = AT;
    world.ticks(PATIENCE + 2);
    assert_eq!(world.state(later), Some(JobState::Ready));
    world.finish();
}

#[test]
fn a_label_follows_its_job_where_the_time_stays() {
    let mut world = world(rules::LABELS);
    world.check = true;
    world.set(QueueConfig { retention_ms: 5_000, ..QueueConfig::default() });
    let seq = world.add(|job| job.deadline = Some(When::In(5_000)));
    let due = view::next_due(&world.rows);
    world.leases_as(1, |lease| lease.lease_ms = Some(5_000));
    assert_eq!(view::next_due(&world.rows), due);
    world.ack(seq).expect("acked");
    assert_eq!(view::next_due(&world.rows), due);
}

#[test]
fn the_first_rules_with_overtaking_write_what_they_did() {
    let mut world = world(rules::OVERTAKING);
    world.crowd_of(3 * PATIENCE, |n, job| (job.run_at, job.priority) = (scattered(n), (n % 1_999 / 1_998) as u8));
    (0..500).for_each(|ms| _ = world.delayed(AT + ms, |_| {}));
    world.at = AT + 300;
    world.ticks(2 * PATIENCE + 20);
    assert_eq!(view::digest(&world.rows)[..8], [59, 87, 90, 186, 215, 248, 211, 177]);
}
