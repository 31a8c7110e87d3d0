//! What workflows do since rules 9, and what they did before.

use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::*;
use crate::rules::PARTS_IN_STEP;
use crate::workflow::Workflow;

fn by_rules(number: u32) -> World {
    let mut world = World::new();
    world.raise(number);
    world
}

/// What comes of a story by the rules before, and by these.
fn before_and_since<T>(story: impl Fn(World) -> T) -> [T; 2] {
    [PARTS_IN_STEP - 1, PARTS_IN_STEP].map(by_rules).map(story)
}

fn part(id: &str, tasks: Vec<NewTask>) -> NewTask {
    let plan = Plan { tasks, on_failure: None };
    let action = Action::Workflow { template: None, plan, deadline_ms: None, defaults: Bytes::new() };
    NewTask { action, ..task(id, &[]) }
}

fn each(items: usize, task: NewTask) -> NewTask {
    NewTask { foreach: Some(format!("range({items})")), ..task }
}

impl World {
    /// Leases the jobs of these tasks, which must be all that wait.
    fn jobs_of<const N: usize>(&mut self, ids: [&str; N]) -> [LeasedJob; N] {
        let mut jobs = self.ids();
        assert_eq!(jobs.len(), N, "{jobs:?}");
        ids.map(|id| jobs.remove(jobs.iter().position(|(_, of)| of == id).expect(id)).0)
    }

    fn ack_together(&mut self, jobs: &[LeasedJob]) {
        self.ask(Command::Ack(jobs.iter().map(|job| Ack { seq: job.seq, token: job.token, result: None }).collect()));
    }
}

#[test]
fn a_retry_repeats_nothing_that_was_done_in_a_part_which_ended_long_before_the_whole() {
    let repeated = before_and_since(|mut world| {
        let inner = part("inner", vec![task("charge", &[]), task("ship", &["charge"])]);
        let mut whole = NewWorkflow { retention_ms: 100, ..new(vec![part("outer", vec![inner])]) };
        whole.plan.on_failure = Some(Box::new(task("sorry", &[])));
        let seq = world.start(whole);
        let [charge] = world.jobs_of(["charge"]);
        world.done(&charge, "1");
        let [ship] = world.jobs_of(["ship"]);
        world.dead(&ship);
        world.tick(100);
        world.tick(59_950);
        assert_eq!(world.work(), ["sorry"]);
        world.tick(99);
        world.ask(Command::RetryWorkflow(seq));
        world.work().join(" ")
    });
    assert_eq!(repeated, ["charge ship", "ship"]);
}

#[test]
fn nothing_begins_beside_a_part_that_has_failed_and_cleans_up() {
    for (is_list, error) in [(false, "no"), (true, "item 0: no")] {
        let done = before_and_since(|mut world| {
            let pay = part("pay", vec![undo(task("hold", &[])), task("charge", &["hold"])]);
            let pay = if is_list { each(1, pay) } else { pay };
            let seq = world.start(new(vec![pay, task("pack", &[]), task("ship", &["pack"])]));
            let [hold, pack] = world.jobs_of(["hold", "pack"]);
            world.done(&hold, "1");
            let [charge] = world.jobs_of(["charge"]);
            world.dead(&charge);
            world.done(&pack, "1");
            assert_eq!(world.task_state(seq, "pay"), TaskState::Running);
            let done = world.work().join(" ");
            let whole = view::workflow(&world.rows, seq).expect("it is there");
            assert_eq!(
                (whole.status, whole.failed_task, whole.error.as_deref()),
                (Status::Failed, Some(0), Some(error))
            );
            let pay = world.task_view(seq, "pay").task;
            assert_eq!((pay.state, pay.error.as_deref()), (TaskState::Failed, Some(error)));
            done
        });
        assert_eq!(done, ["hold ship", "hold"]);
    }
}

#[test]
fn a_part_that_does_all_its_work_after_it_was_stopped_is_undone() {
    let states = before_and_since(|mut world| {
        let book = undo(part("book", vec![part("inner", vec![each(1, task("room", &[]))])]));
        let seq = world.start(new(vec![book, task("pay", &[])]));
        let [room, pay] = world.jobs_of(["room", "pay"]);
        world.dead(&pay);
        world.done(&room, "1");
        world.work();
        assert_eq!(world.status(seq), Status::Failed);
        world.task_state(seq, "book")
    });
    assert_eq!(states, [TaskState::Cancelled, TaskState::Compensated]);
}

#[test]
fn a_part_that_is_too_late_cleans_up_by_itself() {
    let undone = before_and_since(|mut world| {
        let book = undo(part("book", vec![undo(task("room", &[]))]));
        world.start(new(vec![NewTask { timeout_ms: Some(100), ..book }]));
        let [room] = world.jobs_of(["room"]);
        world.tick(100);
        world.done(&room, "1");
        world.work().join(" ")
    });
    assert_eq!(undone, ["room", "room"]);
}

#[test]
fn a_list_whose_results_are_too_long_does_not_count_as_undone_without_them() {
    let long = format!("{:?}", "x".repeat(limits::RESULT_LIST_BYTES_MAX / 8 - 100));
    let states = before_and_since(|mut world| {
        world.check = false;
        let mut whole = new(vec![undo(each(10, task("a", &[])))]);
        let sorry = NewTask { input: text(r#""{{ tasks.a.result }}""#), ..task("sorry", &[]) };
        whole.plan.on_failure = Some(Box::new(sorry));
        let seq = world.start(whole);
        let [done @ .., last] = world.jobs_of(["a"; 10]);
        done.iter().for_each(|job| world.done(job, &long));
        world.dead(&last);
        assert_eq!(world.work().pop().as_deref(), Some("sorry"));
        world.task_state(seq, "a")
    });
    assert_eq!(states, [TaskState::Compensated, TaskState::Failed]);
}

#[test]
fn the_task_that_meets_the_limit_of_events_is_undone() {
    let states = before_and_since(|mut world| {
        let seq = world.start(new(vec![undo(task("a", &[])), task("b", &["a"])]));
        let [a] = world.jobs_of(["a"]);
        let whole = view::workflow(&world.rows, seq).expect("it is there");
        let full = Workflow { events: limits::WORKFLOW_EVENTS_MAX, ..whole };
        world.rows.insert(table::by_seq(tag::WORKFLOW, seq), postcard::to_vec(&full).expect("encoded").into());
        world.done(&a, "1");
        assert!(!world.work().contains(&"b".to_owned()));
        assert_eq!(world.status(seq), Status::Failed);
        world.task_state(seq, "a")
    });
    assert_eq!(states, [TaskState::Succeeded, TaskState::Compensated]);
}

#[test]
fn a_list_that_was_cancelled_does_not_time_out() {
    let states = before_and_since(|mut world| {
        let seq = world.start(new(vec![NewTask { timeout_ms: Some(100), ..each(1, task("a", &[])) }]));
        world.jobs_of(["a"]);
        world.ask(Command::CancelWorkflow(seq));
        world.tick(100);
        world.task_state(seq, "a")
    });
    assert_eq!(states, [TaskState::Failed, TaskState::Cancelled]);
}

#[test]
fn a_workflow_too_large_to_be_packed_leaves_no_dead_job() {
    let states = before_and_since(|mut world| {
        let input = text(&format!("{:?}", "x".repeat(900_000)));
        world.start(NewWorkflow { input, retention_ms: 100, ..new(vec![task("a", &[])]) });
        let [a] = world.jobs_of(["a"]);
        world.dead(&a);
        world.tick(100);
        world.job(a.seq).state
    });
    assert_eq!(states, [JobState::Dead, JobState::Cancelled]);
}

#[test]
fn one_command_parses_an_input_once_and_results_up_to_a_bound() {
    let long = format!(r#"{{"go":true,"rest":"{}"}}"#, "x".repeat(1_000_000));
    for (when, at_once) in [("input.go", [12, 12]), ("tasks.a.result.go", [12, 9])] {
        let begun = before_and_since(|mut world| {
            let reader = |n| NewTask { when: Some(when.into()), ..task(&format!("r{n}"), &["a"]) };
            let tasks = (0..12).map(reader).chain([task("a", &[])]).collect();
            world.start(NewWorkflow { input: text(&long), ..new(tasks) });
            let [a] = world.jobs_of(["a"]);
            world.done(&a, &long);
            let begun = world.ids().len();
            world.tick(0);
            assert_eq!(begun + world.ids().len(), 12);
            begun
        });
        assert_eq!(begun, at_once, "{when}");
    }
}

#[test]
fn one_command_makes_items_up_to_a_bound() {
    let lists = before_and_since(|mut world| {
        world.check = false;
        let list = NewTask { max_parallel: Some(1), ..each(9_000, task("a", &[])) };
        world.start(new(vec![each(6, part("p", vec![list]))]));
        let lists = world.rows.keys().filter(|key| key.as_slice()[0] == tag::ITEM).count() / 9_000;
        world.tick(0);
        assert_eq!(world.ids().len(), 6);
        lists
    });
    assert_eq!(lists, [6, 4]);
}

/// Up to three tasks: jobs and parts, as lists or not, with and without order, timeout and compensation.
fn tree(random: &mut TestRng, levels: u8) -> Vec<NewTask> {
    let count = random.random_range(1..=3);
    let one = |n: usize| {
        let id = format!("t{n}");
        let mut one = if levels > 0 && random.random() { part(&id, tree(random, levels - 1)) } else { task(&id, &[]) };
        one.depends_on.extend((0..n).filter(|_| random.random()).map(|n| name(&format!("t{n}"))));
        one.timeout_ms = random.random_ratio(1, 6).then_some(2);
        let one = if random.random_ratio(1, 4) { each(2, one) } else { one };
        if random.random_ratio(1, 3) { undo(one) } else { one }
    };
    (0..count).map(one).collect()
}

#[test]
fn trees_stop_at_their_first_failure_end_and_go_on_after_a_retry() {
    let undoes = |job: &LeasedJob| String::from_utf8_lossy(&job.metadata).contains("compensates");
    for seed in 0..200 {
        let (mut world, mut random) = (by_rules(PARTS_IN_STEP), TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]));
        let seq = world.start(NewWorkflow { retention_ms: 50, ..new(tree(&mut random, 2)) });
        let (mut held, mut has_failed) = (Vec::new(), false);
        loop {
            for (job, _) in world.ids() {
                assert!(undoes(&job) || !has_failed, "seed {seed}: work begins after a failure");
                let undoes_the_whole = undoes(&job) && job.workflow == Some(name("w1-1"));
                assert!(!undoes_the_whole || held.is_empty(), "seed {seed}: it is undone while workers work");
                held.insert(random.random_range(0..=held.len()), job);
            }
            match random.random_range(0..8) {
                _ if held.is_empty() => break,
                0 => world.tick(1),
                1 => {
                    world.dead(&held.remove(0));
                    has_failed = true;
                }
                _ => world.ack_together(&held.split_off(random.random_range(0..held.len()))),
            }
        }
        assert!(world.status(seq).is_final(), "seed {seed}: it hangs");
        if random.random() {
            world.ask(Command::RetryWorkflow(seq));
            world.work();
            assert_eq!(world.status(seq), Status::Succeeded, "seed {seed}");
        }
        world.tick(100_000);
        assert!(world.rows.keys().all(|key| key.as_slice()[0] != tag::WORKFLOW), "seed {seed}: a part stays");
    }
}
