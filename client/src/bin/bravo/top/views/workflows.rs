//! Workflows, and the tasks of one.

use bravo_client::Timestamp;
use bravo_client::json::{TaskAnswer, WorkflowAnswer, WorkflowListAnswer};
use bravo_client::proto::WorkflowStatus;

use super::{dated, json, tone, when, word};
use crate::output::or_dash;
use crate::top::action::Action;
use crate::top::page::{Page, Row, Tone};
use crate::top::place::Place;

pub(in crate::top) fn list(status: WorkflowStatus, list: &WorkflowListAnswer) -> Page {
    let row = |of: &WorkflowAnswer| {
        let name = Some(&of.name).filter(|name| !name.is_empty()).or(of.template.as_ref());
        let (status, started) = (of.status.0.as_str(), when(of.started_at, list.as_of));
        let cells = [of.id.clone(), status.into(), done(of), started, of.project_id.clone(), or_dash(name)];
        Row { tone: tone(status), opens: Some(Place::Workflow(of.id.clone())), actions: actions(of), ..Row::new(cells) }
    };
    let title = match status {
        WorkflowStatus::Unspecified => "All workflows, the newest first".to_owned(),
        status => format!("Workflows with status {}, the newest first", word(status.as_str_name())),
    };
    let next = list.next_cursor.clone().map(|cursor| Place::Workflows { status, cursor });
    let rows = list.workflows.iter().map(row).chain(Row::more(next));
    Page::new(title).table(&["workflow", "status", "done", "started", "project", "name"], rows)
}

pub(in crate::top) fn one(of: &WorkflowAnswer, now: Timestamp) -> Page {
    let tasks = of.tasks.iter().flatten().map(|one| task(of, one));
    Page { actions: actions(of), ..Page::new(format!("Workflow {} {}", of.id, of.name)) }
        .fields([
            ("status", Some(format!("{}, {} tasks done", of.status.0.as_str(), done(of)))),
            ("error", of.error.clone()),
            ("project", Some(of.project_id.clone())),
            ("template", of.template.clone()),
            ("started", Some(dated(of.started_at, now))),
            ("finished", of.finished_at.map(|at| dated(at, now))),
            ("deadline", of.deadline.map(|at| dated(at, now))),
            ("input", json(of.input.as_ref())),
        ])
        .table(&["task", "state", "attempt", "job", "why"], tasks)
}

fn task(of: &WorkflowAnswer, task: &TaskAnswer) -> Row {
    let waits = (!task.blocked_on.is_empty()).then(|| format!("waits for {}", task.blocked_on.join(", ")));
    let cells = [
        task.id.clone(),
        task.state.clone(),
        task.attempt.to_string(),
        or_dash(task.job_id.as_ref().or(task.workflow_id.as_ref())),
        or_dash(waits.or_else(|| task.error.clone())),
    ];
    let opens = task.job_id.as_deref().map(Place::job).or_else(|| task.workflow_id.clone().map(Place::Workflow));
    let again = of.finished_at.map(|_| Action::RetryFromTask { id: of.id.clone(), task: task.id.clone() });
    let row = Row { tone: tone(&task.state), opens, actions: again.into_iter().collect(), ..Row::new(cells) };
    if !task.blocked_on.iter().any(|what| what == "approval") {
        return row;
    }
    let decide = |is_approved| Action::Decide { id: of.id.clone(), task: task.id.clone(), is_approved };
    Row { tone: Tone::Held, actions: vec![decide(true), decide(false)], ..row }
}

fn done(of: &WorkflowAnswer) -> String {
    format!("{}/{}", of.tasks_total.saturating_sub(of.tasks_open), of.tasks_total)
}

fn actions(of: &WorkflowAnswer) -> Vec<Action> {
    let id = || of.id.clone();
    match of.status.0.as_str() {
        "succeeded" => Vec::new(),
        "failed" | "cancelled" => vec![Action::RetryWorkflow(id())],
        "paused" => vec![Action::ResumeWorkflow(id()), Action::CancelWorkflow(id())],
        _ => vec![Action::PauseWorkflow(id()), Action::CancelWorkflow(id())],
    }
}
