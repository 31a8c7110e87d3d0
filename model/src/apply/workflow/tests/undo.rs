//! What is undone when a workflow fails, and what a retry makes of it.

use super::*;

/// A task that is a workflow of these tasks.
pub(super) fn part(id: &str, depends_on: &[&str], tasks: Vec<NewTask>) -> NewTask {
    with(task(id, depends_on), |task| {
        let plan = Plan { tasks, on_failure: None };
        task.action = Action::Workflow { template: None, plan, deadline_ms: None, defaults: Bytes::new() };
    })
}

#[test]
fn what_was_done_is_undone_the_last_first_and_then_comes_on_failure() {
    let mut world = World::new();
    let mut workflow = new(vec![undo(task("a", &[])), undo(task("b", &["a"])), task("c", &["b"]), task("d", &["b"])]);
    workflow.plan.on_failure = Some(Box::new(with(task("f", &[]), |task| task.input = text(r#"{"e":"{{ error }}"}"#))));
    let seq = world.start(workflow);
    for _ in 0..2 {
        let jobs = world.ids();
        world.done(&jobs[0].0, &format!("{:?}", jobs[0].1));
    }
    let last = world.ids();
    world.dead(&last[0].0);
    assert!(world.ids().is_empty(), "d still runs: nothing is undone beside it");
    assert_eq!(world.status(seq), Status::Running);
    world.done(&last[1].0, "1");
    let failed = last[0].1.clone();
    for id in ["b", "a"] {
        let undo = world.take();
        assert_eq!(undo.len(), 1);
        assert_eq!((undo[0].1.as_str(), undo[0].2.clone()), (id, format!(r#"{{"undo":"{id}","why":"{failed}"}}"#)));
        world.done(&undo[0].0, "null");
        assert_eq!(world.task_state(seq, id), TaskState::Compensated);
    }
    let last = world.take();
    assert_eq!(last[0].2, format!(r#"{{"e":{{"message":"no","task":"{failed}"}}}}"#));
    assert_eq!(world.status(seq), Status::Running);
    world.done(&last[0].0, "null");
    assert_eq!(world.status(seq), Status::Failed);
    assert!(world.kinds(seq).contains(&EventKind::WorkflowCompensating));
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.work().len(), 4, "what was undone is done again, and so is what rests on it");
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn what_a_cancel_kept_from_being_undone_is_undone_when_a_retry_fails() {
    let mut world = World::new();
    let seq = world.start(new(vec![undo(task("a", &[])), task("b", &["a"])]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    let b = world.ids();
    world.dead(&b[0].0);
    world.ask(Command::CancelWorkflow(seq));
    assert!(world.ids().is_empty(), "the job that was to undo a went with the cancel");
    world.ask(Command::RetryWorkflow(seq));
    let b = world.ids();
    assert_eq!(b[0].1, "b");
    world.dead(&b[0].0);
    let undo = world.ids();
    assert_eq!(undo[0].1, "a");
    world.done(&undo[0].0, "1");
    assert_eq!((world.status(seq), world.task_state(seq, "a")), (Status::Failed, TaskState::Compensated));
}

#[test]
fn what_cannot_be_undone_is_noted_and_the_rest_is_undone() {
    let mut world = World::new();
    let seq = world.start(new(vec![undo(task("a", &[])), undo(task("b", &["a"])), task("c", &["b"])]));
    for _ in 0..2 {
        let jobs = world.ids();
        world.done(&jobs[0].0, "1");
    }
    for _ in 0..2 {
        let jobs = world.ids();
        world.dead(&jobs[0].0);
    }
    let undo = world.ids();
    assert_eq!(undo[0].1, "a");
    world.done(&undo[0].0, "1");
    assert_eq!(world.status(seq), Status::Failed);
    assert_eq!(
        (world.task_state(seq, "b"), world.task_state(seq, "a")),
        (TaskState::Succeeded, TaskState::Compensated)
    );
    assert!(world.task_view(seq, "b").task.error.is_some());
}

#[test]
fn a_failed_sub_workflow_goes_on_when_what_comes_before_it_was_undone_and_is_done_again() {
    let mut world = World::new();
    let outer = part("sub", &["a"], vec![task("x", &[])]);
    let seq = world.start(new(vec![undo(task("a", &[])), outer]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    let x = world.ids();
    world.dead(&x[0].0);
    assert_eq!(world.work(), ["a"], "it is undone");
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.work(), ["a", "x"]);
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn what_was_done_of_a_list_that_failed_is_undone_before_all_else() {
    let mut world = World::new();
    let each = with(undo(task("each", &["a"])), |task| {
        (task.foreach, task.max_parallel) = (Some("input.list".into()), Some(2));
    });
    let seq = world.start(new(vec![undo(task("a", &[])), each]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    // One of three is done when another one fails; the third ends well while the others are stopped.
    let first = world.ids();
    world.done(&first[0].0, "10");
    let last = world.ids();
    world.dead(&first[1].0);
    assert!(world.ids().is_empty(), "nothing is undone beside what still runs");
    world.done(&last[0].0, "30");
    let undo = world.take();
    assert_eq!((undo.len(), undo[0].1.as_str()), (1, "each"));
    assert_eq!(undo[0].2, r#"{"undo":[10,null,30],"why":"each"}"#);
    // A cancel keeps it from being undone. What was done stands then, and only the rest is done again.
    world.ask(Command::CancelWorkflow(seq));
    world.dead(&undo[0].0);
    world.ask(Command::RetryWorkflow(seq));
    let again = world.ids();
    assert_eq!(again.len(), 1);
    world.dead(&again[0].0);
    for (id, input) in [("each", r#"{"undo":[10,null,30],"why":"each"}"#), ("a", r#"{"undo":1,"why":"each"}"#)] {
        let undo = world.take();
        assert_eq!((undo.len(), undo[0].1.as_str(), undo[0].2.as_str()), (1, id, input));
        world.done(&undo[0].0, "null");
        assert_eq!(world.task_state(seq, id), TaskState::Compensated);
    }
    assert_eq!(world.status(seq), Status::Failed);
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.work(), ["a", "each", "each", "each"], "what was undone is done again");
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn what_was_done_in_a_part_is_undone_when_the_whole_fails_or_the_part_takes_too_long() {
    for is_late in [false, true] {
        let mut world = World::new();
        let part = with(part("part", &[], vec![undo(task("x", &[])), task("y", &["x"])]), |task| {
            task.timeout_ms = is_late.then_some(1_000);
        });
        let seq = world.start(new(vec![part, undo(task("b", &[])), task("c", &["b"])]));
        let first = world.ids();
        first.iter().for_each(|(job, _)| world.done(job, "1"));
        let mut last = world.ids();
        last.sort_by(|(_, one), (_, other)| other.cmp(one));
        assert_eq!(last.iter().map(|(_, id)| id.as_str()).collect::<Vec<_>>(), ["y", "c"]);
        if is_late {
            world.tick(1_000);
            world.dead(&last[0].0);
            assert_eq!(world.work(), ["x"], "first what was done in the part");
            world.done(&last[1].0, "1");
            assert_eq!(world.work(), ["b"], "then what was done beside it");
        } else {
            world.dead(&last[1].0);
            assert!(world.ids().is_empty(), "y still runs");
            world.dead(&last[0].0);
            assert_eq!(world.work(), ["x", "b"]);
        }
        assert_eq!(world.status(seq), Status::Failed);
        world.ask(Command::RetryWorkflow(seq));
        world.work();
        assert_eq!(world.status(seq), Status::Succeeded);
    }
}

#[test]
fn nothing_is_undone_while_somebody_works_in_a_part_that_has_nothing_to_undo_itself() {
    let part =
        || with(part("part", &["a"], vec![task("x", &[]), task("y", &[])]), |task| task.timeout_ms = Some(1_000));
    for fails in ["x", "b", "time"] {
        let mut world = World::new();
        let seq = world.start(new(vec![undo(task("a", &[])), part(), task("b", &["a"])]));
        let a = world.ids();
        world.done(&a[0].0, "1");
        let (failed, others): (Vec<_>, Vec<_>) = world.ids().into_iter().partition(|(_, id)| id == fails);
        failed.iter().for_each(|(job, _)| world.dead(job));
        if fails == "time" {
            world.tick(1_000);
        }
        for (job, _) in &others {
            assert!(world.ids().is_empty(), "{fails} failed, and others still work");
            world.done(job, "1");
        }
        assert_eq!(world.work(), ["a"]);
        assert_eq!(world.status(seq), Status::Failed);
        world.ask(Command::RetryWorkflow(seq));
        world.work();
        assert_eq!(world.status(seq), Status::Succeeded);
    }
}

#[test]
fn an_item_that_is_a_workflow_goes_on_after_a_retry_and_not_beside_its_own_worker() {
    let each = with(part("each", &[], vec![task("x", &[]), task("y", &["x"])]), |task| {
        task.foreach = Some("[1]".into());
    });
    let mut world = World::new();
    let seq = world.start(new(vec![each]));
    let x = world.ids();
    world.done(&x[0].0, "1");
    let y = world.ids();
    world.ask(Command::CancelWorkflow(seq));
    assert_eq!(refusal(&world.ask(Command::RetryWorkflow(seq))), Some(Code::Conflict), "y is still being done");
    world.dead(&y[0].0);
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.work(), ["y"], "x was done");
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn items_of_what_was_undone_are_made_anew_by_a_retry() {
    let mut world = World::new();
    let each = with(task("each", &["a"]), |task| {
        (task.foreach, task.input) = (Some("tasks.a.result".into()), text(r#""{{ item }}""#));
    });
    let seq = world.start(new(vec![undo(task("a", &[])), each]));
    let a = world.ids();
    world.done(&a[0].0, "[1,2]");
    let items = world.ids();
    world.done(&items[0].0, "1");
    world.dead(&items[1].0);
    assert_eq!(world.work(), ["a"], "it is undone");
    world.ask(Command::RetryWorkflow(seq));
    let a = world.ids();
    world.done(&a[0].0, "[3,4,5]");
    let inputs: Vec<String> = world.take().into_iter().map(|(_, _, input)| input).collect();
    assert_eq!(inputs, ["3", "4", "5"]);
}

#[test]
fn what_could_not_be_undone_is_tried_again_at_the_next_failure() {
    let mut world = World::new();
    let seq = world.start(new(vec![undo(task("a", &[])), task("b", &["a"])]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    for _ in 0..2 {
        let b = world.ids();
        assert_eq!(b[0].1, "b");
        world.dead(&b[0].0);
        let undo = world.ids();
        assert_eq!(undo[0].1, "a");
        world.dead(&undo[0].0);
        assert!(world.task_view(seq, "a").task.error.is_some());
        world.ask(Command::RetryWorkflow(seq));
        assert_eq!(world.task_view(seq, "a").task.error, None);
    }
}

#[test]
fn what_runs_after_a_failure_has_its_time_limit_too() {
    let mut world = World::new();
    let mut workflow = new(vec![task("a", &[])]);
    workflow.plan.on_failure = Some(Box::new(with(task("f", &[]), |task| task.timeout_ms = Some(500))));
    let seq = world.start(workflow);
    let a = world.ids();
    world.dead(&a[0].0);
    world.tick(499);
    assert_eq!(world.status(seq), Status::Running);
    world.tick(1);
    assert_eq!(world.status(seq), Status::Failed);
    assert!(world.ids().is_empty(), "its job went with it");
}

#[test]
fn an_on_failure_that_cannot_be_built_is_there_with_its_error() {
    for (when, input, state) in
        [(None, r#""see {{ input.url }}""#, TaskState::Failed), (Some("input.on"), "null", TaskState::Skipped)]
    {
        let mut world = World::new();
        let mut workflow = new(vec![task("a", &[])]);
        workflow.plan.on_failure = Some(Box::new(with(task("f", &[]), |task| {
            (task.when, task.input) = (when.map(str::to_owned), text(input));
        })));
        let seq = world.start(workflow);
        let a = world.ids();
        world.dead(&a[0].0);
        assert_eq!((world.status(seq), world.task_state(seq, "f")), (Status::Failed, state));
        assert_eq!(world.task_view(seq, "f").task.error.is_some(), state == TaskState::Failed);
    }
}

#[test]
fn a_task_that_ran_out_of_time_beside_another_one_does_not_keep_the_rest_from_being_undone() {
    let mut world = World::new();
    let late = with(task("late", &["a"]), |task| task.timeout_ms = Some(1_000));
    let seq = world.start(new(vec![undo(task("a", &[])), late, task("other", &["a"])]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    world.tick(1_000);
    assert_eq!(world.work(), ["a"]);
    assert_eq!(world.status(seq), Status::Failed);
}

#[test]
fn nothing_is_undone_while_the_worker_of_a_late_task_still_works() {
    let mut world = World::new();
    let late = with(task("late", &["a"]), |task| task.timeout_ms = Some(1_000));
    let seq = world.start(new(vec![undo(task("a", &[])), late]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    let late = world.ids();
    world.tick(1_000);
    assert!(world.ids().is_empty());
    world.dead(&late[0].0);
    let told = world.task_view(seq, "late").task;
    assert_eq!((told.state, told.error.as_deref()), (TaskState::Failed, Some("timeout")));
    assert_eq!(world.work(), ["a"]);
    assert_eq!(world.status(seq), Status::Failed);
}

#[test]
fn a_retry_does_nothing_before_all_that_it_rests_on_is_done_again() {
    let mut world = World::new();
    let last = with(task("c", &["b"]), |task| task.input = text(r#""{{ tasks.a.result }}""#));
    let seq = world.start(new(vec![undo(task("a", &[])), task("b", &["a"]), last]));
    for _ in 0..2 {
        let job = world.ids();
        world.done(&job[0].0, "1");
    }
    let c = world.ids();
    world.dead(&c[0].0);
    assert_eq!(world.work(), ["a"], "it is undone");
    world.ask(Command::RetryWorkflow(seq));
    for id in ["a", "b"] {
        let job = world.ids();
        assert_eq!((job.len(), job[0].1.as_str()), (1, id));
        world.done(&job[0].0, "2");
    }
    assert_eq!(world.take()[0].2, "2", "what was made anew");
}

#[test]
fn what_could_not_be_undone_keeps_its_place_in_the_order() {
    let mut world = World::new();
    let seq = world.start(new(vec![undo(task("b", &["a"])), undo(task("a", &[])), task("c", &["b"])]));
    for _ in 0..2 {
        let job = world.ids();
        world.done(&job[0].0, "1");
    }
    for _ in 0..2 {
        for id in ["c", "b", "a"] {
            let job = world.ids();
            assert_eq!((job.len(), job[0].1.as_str()), (1, id));
            world.dead(&job[0].0);
        }
        assert_eq!(world.status(seq), Status::Failed);
        world.ask(Command::RetryWorkflow(seq));
    }
}

#[test]
fn a_task_whose_name_has_a_hyphen_is_undone_with_its_result() {
    let mut world = World::new();
    let input = text(r#""{{ tasks['make-it'].result }}""#);
    let make = with(task("make-it", &[]), |task| task.compensate = Some(Compensate { queue: name("q"), input }));
    world.start(new(vec![make, task("b", &["make-it"])]));
    let make = world.ids();
    world.done(&make[0].0, "7");
    let b = world.ids();
    world.dead(&b[0].0);
    assert_eq!(world.take()[0].2, "7");
}

#[test]
fn what_was_added_to_a_part_is_undone_when_the_whole_fails() {
    let mut world = World::new();
    let seq = world.start(new(vec![part("part", &[], vec![task("adds", &[])]), task("x", &[])]));
    let mut jobs = world.ids();
    jobs.sort_by(|(_, one), (_, other)| one.cmp(other));
    let (adds, x) = (&jobs[0].0, &jobs[1].0);
    let added = vec![undo(task("added", &[]))];
    world.ask(Command::AddTasks(Box::new(AddTasks {
        seq: seq + 1,
        task: None,
        job: None,
        token: adds.token,
        tasks: added,
    })));
    let added = world.ids();
    world.done(&added[0].0, "1");
    world.dead(x);
    world.dead(adds);
    assert_eq!(world.work(), ["added"]);
    assert_eq!(world.status(seq), Status::Failed);
}

#[test]
fn an_undo_that_is_left_for_the_next_tick_comes_each_time() {
    let mut world = World::new();
    world.check = false;
    // Together too much work for one command, which fails them all.
    let busy = |id: &str| {
        with(task(id, &["a"]), |task| {
            let many = r#""{{ range(45000) | sum }}","#.repeat(300);
            task.input = text(&format!("[{many}0]"));
        })
    };
    let tasks = ["b", "c", "d", "e", "f"].map(busy).into_iter();
    let seq = world.start(new([undo(task("a", &[]))].into_iter().chain(tasks).collect()));
    for _ in 0..2 {
        let a = world.ids();
        world.done(&a[0].0, "1");
        world.tick(0);
        assert_eq!(world.work(), ["a"], "it is undone");
        assert_eq!(world.status(seq), Status::Failed);
        world.ask(Command::RetryWorkflow(seq));
    }
}

/// They counted as dead for as long as their queue keeps such jobs, nobody could put them back, and the queue could not
/// be deleted.
#[test]
fn no_dead_job_is_left_of_what_is_done_anew_or_removed() {
    let mut world = World::new();
    let list = with(task("list", &["a"]), |task| task.foreach = Some("[1]".into()));
    let seq = world.start(new(vec![undo(task("a", &[])), list]));
    let a = world.ids();
    world.done(&a[0].0, "1");
    let item = world.ids();
    world.dead(&item[0].0);
    let first = world.ids();
    world.done(&first[0].0, "1");
    assert_eq!((world.status(seq), world.state(item[0].0.seq)), (Status::Failed, Some(JobState::Dead)));
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.state(item[0].0.seq), Some(JobState::Cancelled), "the list is made anew");

    let a = world.ids();
    world.done(&a[0].0, "1");
    let item = world.ids();
    world.dead(&item[0].0);
    let second = world.ids();
    world.dead(&second[0].0);
    assert_eq!((world.status(seq), world.state(second[0].0.seq)), (Status::Failed, Some(JobState::Dead)));
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.state(second[0].0.seq), Some(JobState::Cancelled), "what it was to undo stands");

    let item = world.ids();
    world.dead(&item[0].0);
    let third = world.ids();
    world.done(&third[0].0, "1");
    assert_eq!(world.status(seq), Status::Failed);
    world.tick(1_000_000);
    assert_eq!(view::workflow(&world.rows, seq), None);
    assert_eq!(world.state(item[0].0.seq), Some(JobState::Cancelled), "its workflow is gone");
}
