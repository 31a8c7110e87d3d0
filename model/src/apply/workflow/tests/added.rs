//! Tasks that a worker adds to its workflow.

use super::*;

#[test]
fn a_running_task_adds_tasks_under_its_token_and_again_changes_nothing() {
    let mut world = World::new();
    let seq = world.start(new(vec![task("a", &[]), task("b", &["a"])]));
    let a = world.ids();
    let token = world.job(a[0].0.seq).lease_token;
    let more = vec![task("n1", &[]), task("n2", &["n1", "a"])];
    let add = |token, tasks| Command::AddTasks(Box::new(AddTasks { seq, job: None, task: None, token, tasks }));
    assert_eq!(refusal(&world.ask(add(7, more.clone()))), Some(Code::LeaseLost));
    assert!(matches!(world.ask(add(token, more.clone())), Reply::Workflow { .. }));
    assert!(matches!(world.ask(add(token, more.clone())), Reply::Workflow { .. }));
    assert_eq!(refusal(&world.ask(add(token, vec![task("n1", &["a"])]))), Some(Code::Conflict));
    assert_eq!(refusal(&world.ask(add(token, vec![task("n3", &["nowhere"])]))), Some(Code::InvalidArgument));
    world.done(&a[0].0, "1");
    let mut order = world.work();
    order.sort();
    assert_eq!(order, ["b", "n1", "n2"]);
    assert_eq!(world.status(seq), Status::Succeeded);
    assert_eq!(refusal(&world.ask(add(token, more))), Some(Code::Conflict));
}

#[test]
fn what_is_added_lies_no_deeper_than_what_is_there_from_the_start_and_has_a_name_of_its_own() {
    let mut world = World::new();
    let within = |inner: NewTask| {
        with(task("sub", &[]), |task| {
            let plan = Plan { tasks: vec![inner], on_failure: None };
            task.action = Action::Workflow { template: None, plan, deadline_ms: None, defaults: Bytes::new() };
        })
    };
    let deep = |levels: u8| (0..levels).fold(task("x", &[]), |inner, _| within(inner));
    let mut workflow = new(vec![deep(5)]);
    workflow.plan.on_failure = Some(Box::new(task("last", &[])));
    world.start(workflow);
    let jobs = world.ids();
    let (seq, token) = (6, world.job(jobs[0].0.seq).lease_token);
    let add = |seq, tasks| Command::AddTasks(Box::new(AddTasks { seq, job: None, task: None, token, tasks }));
    assert_eq!(refusal(&world.ask(add(seq, vec![deep(4)]))), Some(Code::InvalidArgument));
    assert!(matches!(world.ask(add(seq, vec![deep(3)])), Reply::Workflow { status: Status::Running, .. }));

    let mut workflow = new(vec![task("a", &[])]);
    workflow.plan.on_failure = Some(Box::new(task("last", &[])));
    let seq = world.start(workflow);
    let a = world.ids().into_iter().find(|(_, id)| id == "a").expect("a job");
    let token = world.job(a.0.seq).lease_token;
    let add = AddTasks { seq, job: None, task: None, token, tasks: vec![task("last", &[])] };
    assert_eq!(refusal(&world.ask(Command::AddTasks(Box::new(add)))), Some(Code::Conflict));
}
