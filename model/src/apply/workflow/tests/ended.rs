//! Workflows that are over: how they are kept, listed and removed.

use super::*;
use crate::apply::workflow::PARTS;
use crate::command::When;
use crate::rules;
use crate::testing::run::end_of;

#[test]
fn what_is_over_is_removed_when_it_was_kept_long_enough() {
    let mut world = World::new();
    let seq = world.start(new(vec![task("a", &[]), task("b", &["a"])]));
    world.work();
    world.tick(999_999);
    assert_eq!(world.status(seq), Status::Succeeded);
    world.tick(1);
    assert_eq!(view::workflow(&world.rows, seq), None);
    world.tick(7 * 86_400_000);
    assert_eq!(view::next_due(&world.rows), None);
}

#[test]
fn a_tick_removes_fewer_workflows_where_they_have_many_rows() {
    for (rules, at_once) in [(rules::COUNTED_CLEARING - 1, true), (rules::COUNTED_CLEARING, false)] {
        // The rows of the first are packed into one.
        for tasks in [100, 1_000] {
            let mut world = World::new();
            world.raise(rules);
            world.check = false;
            let plan = || (0..tasks).map(|n| task(&format!("t{n}"), if n == 0 { &[] } else { &["t0"] })).collect();
            for _ in 0..30 {
                let seq = world.start(NewWorkflow { retention_ms: 100, ..new(plan()) });
                world.ask(Command::CancelWorkflow(seq));
            }
            world.at += 100;
            assert!(matches!(world.ask(Command::Tick), Reply::Swept { done, .. } if (done == 30) == at_once));
            world.tick(0);
            assert!((1..=30).all(|seq| view::workflow(&world.rows, seq).is_none()));
        }
    }
}

#[test]
fn a_tick_stops_fewer_workflows_and_runs_where_they_have_much_under_way() {
    let keys: Vec<String> = (0..100).map(|n| format!("t{n}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    let workflow = |world: &mut World| {
        let tasks = keys.iter().map(|id| task(id, &[])).collect();
        world.start(NewWorkflow { deadline: Some(When::In(100)), ..new(tasks) });
    };
    let run = |world: &mut World| {
        let seq = world.leased(|_| {});
        world.spawn(seq, &keys, |child| child.job.queue = name("children"));
        world.park(seq, vec![end_of("t0")]).expect("parked");
        world.ask(Command::Cancel(seq));
    };
    for (start, queue, at_once) in [(&workflow as &dyn Fn(&mut World), "q", 10), (&run, "children", 8)] {
        for (rules, at_once) in [(rules::COUNTED_CLEARING - 1, 30), (rules::COUNTED_CLEARING, at_once)] {
            let mut world = World::new();
            world.raise(rules);
            world.check = false;
            (0..30).for_each(|_| start(&mut world));
            world.at += 100;
            assert_eq!(world.ask(Command::Tick), Reply::Swept { done: at_once, more: at_once < 30 });
            world.tick(0);
            assert_eq!(view::queue(&world.rows, &name(queue)).expect("it is there").count(JobState::Cancelled), 3_000);
        }
    }
}

#[test]
fn lists_are_newest_first_by_status_project_template_and_time() {
    let mut world = World::new();
    let mut seqs = Vec::new();
    for n in 0..10u64 {
        let mut workflow = new(vec![task("a", &[])]);
        workflow.project = name(if n % 2 == 0 { "even" } else { "odd" });
        let template = crate::workflow::TemplateRef { name: name("t"), version: 1, labels: None };
        workflow.template = (n % 3 == 0).then_some(template);
        seqs.push(world.start(workflow));
        world.at += 10;
    }
    let jobs = world.ids();
    world.done(&jobs[0].0, "1");
    let all = |world: &World, filter: view::WorkflowFilter| {
        let (mut found, mut before) = (Vec::new(), None);
        loop {
            let (page, next) = view::workflows(&world.rows, &filter, before, 2);
            assert!(page.len() <= 2);
            found.extend(page.iter().map(|workflow| workflow.seq));
            before = next;
            if before.is_none() {
                return found;
            }
        }
    };
    let filter = view::WorkflowFilter::default;
    assert_eq!(all(&world, filter()), [10, 9, 8, 7, 6, 5, 4, 3, 2, 1]);
    assert_eq!(all(&world, view::WorkflowFilter { status: Some(Status::Succeeded), ..filter() }), [1]);
    assert_eq!(all(&world, view::WorkflowFilter { project: Some(name("odd")), ..filter() }), [10, 8, 6, 4, 2]);
    assert_eq!(all(&world, view::WorkflowFilter { template: Some(name("t")), ..filter() }), [10, 7, 4, 1]);
    let both = view::WorkflowFilter { template: Some(name("t")), project: Some(name("even")), ..filter() };
    assert_eq!(all(&world, both), [7, 1]);
    let late = view::WorkflowFilter { started_after: Some(1_000_000 + 70), ..filter() };
    assert_eq!(all(&world, late), [10, 9, 8]);
}

#[test]
fn what_is_over_is_one_row_reads_as_before_and_goes_on_after_a_retry() {
    let mut world = World::new();
    let part = with(task("part", &["a"]), |task| {
        let plan = Plan { tasks: vec![self::task("x", &[]), self::task("y", &["x"])], on_failure: None };
        task.action = Action::Workflow { template: None, plan, deadline_ms: None, defaults: Bytes::new() };
    });
    let seq = world.start(new(vec![task("a", &[]), part, task("b", &["part"])]));
    let of = |world: &World, seq: u64| {
        let prefixes = PARTS.map(|tag| table::by_seq(tag, seq));
        let is_part = |key: &&crate::Key| prefixes.iter().any(|one| key.as_slice().starts_with(one.as_slice()));
        world.rows.keys().filter(is_part).count()
    };
    let jobs = world.ids();
    world.done(&jobs[0].0, "1");
    let child = world.task_view(seq, "part").task.child.expect("a part");
    let jobs = world.ids();
    world.done(&jobs[0].0, r#"{"x":1}"#);
    let before = (world.task_view(seq, "a"), world.kinds(seq).len());
    let jobs = world.ids();
    world.dead(&jobs[0].0);
    assert_eq!((world.status(seq), world.status(child)), (Status::Failed, Status::Failed));
    assert_eq!((of(&world, seq), of(&world, child)), (0, 0));
    assert_eq!(world.task_view(seq, "a"), before.0);
    assert!(world.kinds(seq).len() > before.1 && world.kinds(seq).ends_with(&[EventKind::WorkflowFailed]));
    assert_eq!(world.result(child, "x").as_deref(), Some(r#"{"x":1}"#));
    assert_eq!(refusal(&world.ask(Command::CancelWorkflow(seq))), Some(Code::Conflict));
    world.ask(Command::RetryWorkflow(seq));
    assert!(of(&world, seq) > 10 && of(&world, child) > 5);
    assert_eq!(world.work(), ["y", "b"]);
    assert_eq!((world.status(seq), of(&world, seq), of(&world, child)), (Status::Succeeded, 0, 0));
    assert_eq!(world.result(seq, "part").as_deref(), Some(r#"{"x":{"x":1},"y":"y"}"#));
}

#[test]
fn a_retry_that_is_refused_since_a_worker_holds_a_job_leaves_everything_as_it_was() {
    let mut world = World::new();
    let seq = world.start(new(vec![task("a", &[]), task("b", &[])]));
    let jobs = world.ids();
    world.dead(&jobs[0].0);
    assert_eq!(world.status(seq), Status::Failed);
    assert_eq!(refusal(&world.ask(Command::RetryWorkflow(seq))), Some(Code::Conflict));
    world.done(&jobs[1].0, "2");
    assert_eq!(world.result(seq, "b").as_deref(), Some("2"), "the ack came first");
    assert!(world.rows.contains_key(&table::by_seq(tag::PACKED, seq)), "packed when the last job is let go of");
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.ids().len(), 1);
}
