//! Sub-workflows whose templates say what they make of what expressions gave.

use super::*;
use crate::command::{Entry, Envelope, PreparedInput};
use crate::rules;
use crate::testing::Watched;
use crate::workflow::TemplateRef;

/// A task that starts a template with what expressions give, and undoes nothing.
fn part(id: &str, after: &[&str], input: &str) -> NewTask {
    with(task(id, after), |task| {
        let show = with(crate::testing::task("show", &[]), |task| task.input = text(r#""{{ input }}""#));
        let template = Some(TemplateRef { name: name("t"), version: 3, labels: None });
        let plan = Plan { tasks: vec![show], on_failure: None };
        task.action = Action::Workflow { template, plan, deadline_ms: None, defaults: Bytes::new() };
        task.input = text(input);
    })
}

impl World {
    /// Says the same of each input that waits; answers what waited.
    fn prepare(&mut self, input: &Result<Option<Bytes>, String>) -> Vec<String> {
        let waiting = view::unprepared(&self.rows, None, 1_000);
        for one in &waiting {
            assert_eq!((one.template.name.as_str(), one.template.version), ("t", 3));
            let of = PreparedInput::hash(&one.input);
            self.ask(Command::Prepared(Box::new(PreparedInput { at: one.at, of, input: input.clone() })));
        }
        waiting.into_iter().map(|one| String::from_utf8_lossy(&one.input).into_owned()).collect()
    }
}

#[test]
fn what_expressions_give_a_template_waits_until_it_was_held_against_the_schema() {
    let mut world = World::new();
    let seq = world.start(new(vec![part("plain", &[], r#"{"n":1}"#), part("given", &[], r#"{"n":"{{ input.n }}"}"#)]));
    assert_eq!(world.take().len(), 1, "what is written out was held against it when it came in");
    assert_eq!(world.task_state(seq, "given"), TaskState::Running);
    assert_eq!(world.prepare(&Ok(None)), [r#"{"n":2}"#]);
    let shown: Vec<String> = world.take().into_iter().map(|(_, _, payload)| payload).collect();
    assert_eq!(shown, [r#"{"n":2}"#]);
    assert!(world.prepare(&Ok(None)).is_empty(), "it is asked once");
}

#[test]
fn a_template_fills_in_what_the_input_lacks_and_refuses_what_it_does_not_take() {
    let mut world = World::new();
    let tasks = || vec![part("given", &[], r#""{{ input.list }}""#)];
    let seq = world.start(new(tasks()));
    world.prepare(&Ok(Some(text(r#"{"n":7}"#))));
    let (job, _, shown) = world.take().remove(0);
    assert_eq!(shown, r#"{"n":7}"#);
    world.done(&job, "1");
    assert_eq!(world.status(seq), Status::Succeeded);

    let seq = world.start(new(tasks()));
    world.prepare(&Err("input.n: it is no number".into()));
    assert_eq!(world.status(seq), Status::Failed);
    assert_eq!(world.task_view(seq, "given").task.error.as_deref(), Some("input.n: it is no number"));
    world.ask(Command::RetryWorkflow(seq));
    assert_eq!(world.prepare(&Ok(None)).len(), 1, "a retry asks again");
    assert_eq!(world.work(), ["show"]);
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn what_is_said_of_an_input_that_is_not_wanted_any_more_starts_nothing() {
    let mut world = World::new();
    let late = |command: Option<Command>| {
        let seq =
            world.start(new(vec![with(part("given", &[], r#""{{ input }}""#), |task| task.timeout_ms = Some(500))]));
        let waits = view::unprepared(&world.rows, None, 1).remove(0);
        match command {
            Some(Command::CancelWorkflow(_)) => drop(world.ask(Command::CancelWorkflow(seq))),
            Some(_) => world.tick(500),
            None => {}
        }
        let of = if command.is_none() { [1; 16] } else { PreparedInput::hash(&waits.input) };
        world.ask(Command::Prepared(Box::new(PreparedInput { at: waits.at, of, input: Ok(None) })));
        (world.take().len(), world.status(seq))
    };
    let ends = [Some(Command::CancelWorkflow(0)), Some(Command::Tick), None].map(late);
    assert_eq!(
        ends,
        [(0, Status::Cancelled), (0, Status::Failed), (0, Status::Running)],
        "the last one had another input"
    );
}

#[test]
fn a_part_that_is_prepared_in_a_pause_waits_for_its_end() {
    let mut world = World::new();
    let seq = world.start(new(vec![part("given", &[], r#""{{ input }}""#)]));
    world.ask(Command::PauseWorkflow { seq, paused: true });
    world.prepare(&Ok(None));
    assert!(world.take().is_empty());
    world.ask(Command::PauseWorkflow { seq, paused: false });
    assert_eq!(world.work(), ["show"]);
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn items_of_a_list_wait_for_their_template_each_for_itself() {
    let mut world = World::new();
    let each = with(part("each", &[], r#"{"n":"{{ item }}"}"#), |task| {
        (task.foreach, task.max_parallel) = (Some("input.list".into()), Some(2));
    });
    let seq = world.start(new(vec![each]));
    assert_eq!(world.prepare(&Ok(None)), [r#"{"n":10}"#, r#"{"n":20}"#]);
    assert_eq!(world.work(), ["show", "show"]);
    assert_eq!(world.prepare(&Ok(None)), [r#"{"n":30}"#]);
    world.work();
    assert_eq!(world.status(seq), Status::Succeeded);
}

#[test]
fn a_retry_reads_no_rows_of_parts_that_succeeded() {
    for (rules, is_read) in [(rules::SHALLOW_RETRIES - 1, true), (rules::SHALLOW_RETRIES, false)] {
        let mut world = World::new();
        world.raise(rules);
        let seq = world.start(new(vec![part("good", &[], "1"), part("bad", &["good"], "2")]));
        let good = world.task_view(seq, "good").task.child.expect("it has begun");
        let job = world.ids().remove(0).0;
        world.done(&job, "1");
        let job = world.ids().remove(0).0;
        world.dead(&job);
        let mut rows = Watched::new(world.rows.clone());
        let commands = vec![Envelope::plain(Command::RetryWorkflow(seq)).encode()];
        crate::apply(&mut rows, 1, &Entry { at: world.at, commands });
        assert_eq!(rows.read.borrow().contains(&table::by_seq(tag::PACKED, good)), is_read);
        world.ask(Command::RetryWorkflow(seq));
        assert_eq!((world.work(), world.status(seq)), (vec!["show".to_owned()], Status::Succeeded));
    }
}
