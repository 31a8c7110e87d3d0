//! Timers, timeouts and deadlines.

use super::*;
use crate::rules;

#[test]
fn a_timer_that_is_longer_than_its_task_may_take_fails_it() {
    let timer = |timeout_ms| {
        with(task("t", &[]), |task| (task.action, task.timeout_ms) = (Action::Timer(500), Some(timeout_ms)))
    };
    for (timeout_ms, status) in [(100, Status::Failed), (500, Status::Succeeded), (900, Status::Succeeded)] {
        let mut world = World::new();
        let seq = world.start(new(vec![timer(timeout_ms)]));
        world.tick(500);
        assert_eq!(world.status(seq), status, "{timeout_ms}");
    }
}

#[test]
fn a_timer_fires_at_its_time_and_a_task_that_takes_too_long_fails() {
    let mut world = World::new();
    let timer = with(task("t", &[]), |task| task.action = Action::Timer(500));
    let slow = with(task("s", &["t"]), |task| task.timeout_ms = Some(1_000));
    let seq = world.start(new(vec![timer, slow]));
    assert_eq!(world.task_state(seq, "t"), TaskState::Running);
    world.tick(499);
    assert!(world.ids().is_empty());
    world.tick(1);
    let slow = world.ids();
    assert_eq!(slow.len(), 1);
    world.tick(1_000);
    assert_eq!(world.task_view(seq, "s").task.error.as_deref(), Some("timeout"));
    assert_eq!(world.status(seq), Status::Failed);
    assert!(world.job(slow[0].0.seq).cancel_requested);
    world.done(&slow[0].0, "1");
    assert_eq!(world.task_state(seq, "s"), TaskState::Failed, "it came too late");
}

#[test]
fn a_task_that_is_late_for_want_of_workers_says_so() {
    let mut world = World::new();
    let seq = world.start(new(vec![with(task("s", &[]), |task| task.timeout_ms = Some(1_000))]));
    world.tick(1_000);
    assert_eq!(world.task_view(seq, "s").task.error.as_deref(), Some("timeout: no worker took its job"));
}

#[test]
fn a_task_that_was_too_late_is_not_tried_again_beside_its_worker() {
    let mut world = World::new();
    let seq = world.start(new(vec![with(task("s", &[]), |task| task.timeout_ms = Some(1_000))]));
    let first = world.ids();
    world.at += 1_000;
    assert_eq!(world.ended(Command::Tick), [[0, 1, 0]], "its worker failed it, whatever comes of the lease");
    assert_eq!(refusal(&world.ask(Command::RetryWorkflow(seq))), Some(Code::Conflict));
    world.done(&first[0].0, "\"old\"");
    assert_eq!(world.status(seq), Status::Failed, "it came too late");
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.task_state(seq, "s"), TaskState::Ready);
    let second = world.ids();
    world.done(&second[0].0, "\"new\"");
    assert_eq!(world.result(seq, "s").as_deref(), Some("\"new\""));
}

#[test]
fn a_workflow_that_is_too_late_fails() {
    let mut world = World::new();
    let mut workflow = new(vec![task("a", &[])]);
    workflow.deadline = Some(When::In(1_000));
    let seq = world.start(workflow);
    world.tick(1_000);
    let workflow = view::workflow(&world.rows, seq).expect("there");
    assert_eq!((workflow.status, workflow.error.as_deref()), (Status::Failed, Some("deadline_exceeded")));
    assert!(world.ids().is_empty());
}

#[test]
fn a_tick_ends_fewer_timers_where_many_tasks_wait_for_each() {
    for (rules, at_once) in [(rules::COUNTED_DEPENDENTS - 1, 30), (rules::COUNTED_DEPENDENTS, 20)] {
        let mut world = World::new();
        world.raise(rules);
        world.check = false;
        for _ in 0..30 {
            let timer = with(task("wait", &[]), |task| task.action = Action::Timer(100));
            world.start(new((0..200).map(|n| task(&format!("t{n}"), &["wait"])).chain([timer]).collect()));
        }
        world.at += 100;
        assert!(matches!(world.ask(Command::Tick), Reply::Swept { done, .. } if done == at_once));
        world.tick(0);
        assert_eq!(view::queue(&world.rows, &name("q")).expect("it is there").count(JobState::Ready), 6_000);
    }
}
