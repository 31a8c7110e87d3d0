use bytes::Bytes;

use super::PATIENCE_TICKS;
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
        let job = |n| NewJob { queue: name("crowd"), run_at: Some(When::At(at(n as u64))), ..new_job() };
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
        let plan = Plan { tasks: vec![NewTask { action: Action::Timer(ms), ..task("a", &[]) }], on_failure: None };
        let (project, input) = (name("p"), Bytes::from_static(b"null"));
        let new = NewWorkflow { name: "w".into(), project, template: None, input, deadline, retention_ms: 1, plan };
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
    for rules in [rules::OVERTAKING - 1, rules::OVERTAKING] {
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
    let mut world = world(rules::OVERTAKING);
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

#[test]
fn a_crowd_over_a_span_of_time_is_jumped_and_keeps_its_order() {
    let mut world = world(rules::OVERTAKING);
    let mut crowd = world.crowd(3 * PATIENCE + 4, |n| AT + n / 10_000);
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

#[test]
fn a_second_crowd_is_jumped_too_and_what_follows_it_at_once_is_not_missed() {
    let mut world = world(rules::OVERTAKING);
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

#[test]
fn fewer_rows_than_a_crowd_are_done_in_order_however_late() {
    let mut world = world(rules::OVERTAKING);
    world.crowd(PATIENCE - 1, |_| AT);
    let delayed = world.delayed(AT + 1, |_| {});
    world.at = 2 * AT;
    world.ticks(PATIENCE - 1);
    assert_eq!(world.state(delayed), Some(JobState::Scheduled));
    world.finish();
}
