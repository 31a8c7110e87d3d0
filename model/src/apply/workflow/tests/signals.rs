//! What tasks wait for: signals and approvals.

use super::*;
use crate::rules;

#[test]
fn a_signal_is_kept_until_a_task_waits_for_it() {
    let mut world = World::new();
    let wait = |id: &str, on: &[&str]| with(task(id, on), |task| task.action = Action::Signal("go".into()));
    let seq = world.start(new(vec![task("a", &[]), wait("one", &["a"]), wait("two", &["one"])]));
    let signal = |payload: &str| Command::Signal { seq, name: "go".into(), payload: text(payload) };
    world.ask(signal("1"));
    assert_eq!(world.work(), ["a"]);
    assert_eq!((world.result(seq, "one").as_deref(), world.task_state(seq, "two")), (Some("1"), TaskState::Running));
    world.ask(signal("{\"x\":2}"));
    assert_eq!((world.status(seq), world.result(seq, "two").as_deref()), (Status::Succeeded, Some("{\"x\":2}")));
    assert_eq!(refusal(&world.ask(signal("3"))), Some(Code::Conflict));
}

#[test]
fn kept_signals_are_bounded() {
    let mut world = World::new();
    world.check = false;
    let seq = world.start(new(vec![task("a", &[])]));
    let signal = || Command::Signal { seq, name: "x".into(), payload: text("1") };
    for _ in 0..limits::WORKFLOW_SIGNALS_MAX {
        assert!(matches!(world.ask(signal()), Reply::Workflow { .. }));
    }
    assert_eq!(refusal(&world.ask(signal())), Some(Code::Conflict));
    assert_eq!(crate::invariant::check(&world.rows), []);
}

#[test]
fn an_approval_is_given_or_refused_by_a_signal_of_the_tasks_name() {
    let mut world = World::new();
    let approve = with(task("ok", &[]), |task| task.action = Action::Approval);
    for (payload, status) in [("{\"approved\":true}", Status::Succeeded), ("{\"approved\":false}", Status::Failed)] {
        let seq = world.start(new(vec![approve.clone()]));
        world.ask(Command::Signal { seq, name: "ok".into(), payload: text(payload) });
        assert_eq!(world.status(seq), status);
    }
}

#[test]
fn a_no_that_is_not_said_as_one_approves_nothing() {
    let mut world = World::new();
    let seq = world.start(new(vec![with(task("ok", &[]), |task| task.action = Action::Approval)]));
    let mut answer =
        |text: &'static str| refusal(&world.ask(Command::Signal { seq, name: "ok".into(), payload: text.into() }));
    for unclear in [r#"{"approve":false,"comment":"too dear"}"#, r#"{"approved":"no"}"#, r#""no""#, "0"] {
        assert_eq!(answer(unclear), Some(Code::InvalidArgument), "{unclear}");
    }
    assert_eq!(answer(r#"{"comment":"fine"}"#), None);
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn an_approval_has_one_answer_and_its_retry_another() {
    let mut world = World::new();
    let seq = world.start(new(vec![task("a", &[]), with(task("ok", &["a"]), |task| task.action = Action::Approval)]));
    let answer = |approved: &str| Command::Signal { seq, name: "ok".into(), payload: text(approved) };
    assert!(matches!(world.ask(answer("false")), Reply::Workflow { .. }), "it is kept until it is asked for");
    assert_eq!(refusal(&world.ask(answer("false"))), Some(Code::Conflict));
    assert_eq!(world.work(), ["a"]);
    assert_eq!(world.status(seq), Status::Failed);
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.task_state(seq, "ok"), TaskState::Running, "nothing is left of the first answer");
    world.ask(answer("true"));
    assert_eq!(world.status(seq), Status::Succeeded);
}

fn start_waiting(world: &mut World, project: &str, action: Action) -> u64 {
    let wait = NewTask { action, timeout_ms: Some(5_000), ..task("ok", &[]) };
    world.start(NewWorkflow { project: name(project), ..new(vec![wait]) })
}

/// The workflows of all approvals, and the pages that they take.
fn approvals(world: &World, project: Option<&str>, limit: usize) -> (Vec<u64>, usize) {
    let page = |after: &[u8]| view::approvals(&world.rows, project.map(name).as_ref(), after, limit);
    let pages: Vec<_> = std::iter::successors(Some(page(&[])), |(_, next)| next.as_deref().map(page)).collect();
    (pages.iter().flat_map(|(found, _)| found).map(|found| found.workflow.seq).collect(), pages.len())
}

#[test]
fn an_approval_is_on_the_first_page_however_many_others_wait() {
    for (rules, pages) in [(rules::APPROVAL_INDEX - 1, 3), (rules::APPROVAL_INDEX, 1)] {
        for (others, project) in [(Action::Signal("go".into()), None), (Action::Approval, Some("own"))] {
            let mut world = World::new();
            world.raise(rules);
            world.check = false;
            (0..2_500).for_each(|_| _ = start_waiting(&mut world, "other", others.clone()));
            let seq = start_waiting(&mut world, "own", Action::Approval);
            assert_eq!(approvals(&world, project, 100), (vec![seq], pages));
        }
    }
}

#[test]
fn approvals_from_before_and_after_their_index_are_listed_in_order_until_they_end() {
    let mut world = World::new();
    let start_some = |world: &mut World| ["a", "b", "a"].map(|of| start_waiting(world, of, Action::Approval));
    let old = start_some(&mut world);
    world.raise(rules::APPROVAL_INDEX);
    let new = start_some(&mut world);
    for limit in 1..8 {
        assert_eq!(approvals(&world, None, limit).0, [old, new].concat());
        assert_eq!(approvals(&world, Some("b"), limit).0, [old[1], new[1]]);
    }
    for [approved, cancelled, _] in [old, new] {
        world.ask(Command::Signal { seq: approved, name: "ok".into(), payload: text("true") });
        world.ask(Command::CancelWorkflow(cancelled));
    }
    assert_eq!(approvals(&world, None, 9).0, [old[2], new[2]]);
    world.tick(5_000);
    assert_eq!(approvals(&world, None, 9), (vec![], 1));
    for seq in [old[2], new[2]] {
        world.ask(Command::RetryWorkflow(seq));
    }
    assert_eq!(approvals(&world, Some("a"), 1).0, [old[2], new[2]]);
}
