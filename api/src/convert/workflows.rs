//! Workflows: how they stand, and which a list shows.

use std::collections::BTreeSet;

use bravo_model::view::{ItemView, TaskView, WorkflowFilter};
use bravo_model::workflow::{Action, NewTask, Phase, Status, Task, TaskRef, TaskState, Workflow, WorkflowId};
use bravo_model::{JobId, Name};
use bytes::Bytes;

use super::reads::{Page, page};
use super::{At, invalid};
use crate::{DEFAULT_PROJECT, Refusal, proto};

impl From<Status> for proto::WorkflowStatus {
    fn from(status: Status) -> Self {
        match status {
            Status::Pending => Self::Pending,
            Status::Running => Self::Running,
            Status::Paused => Self::Paused,
            Status::Succeeded => Self::Succeeded,
            Status::Failed => Self::Failed,
            Status::Cancelled => Self::Cancelled,
        }
    }
}

/// The status of a message; none if it is unspecified or unknown.
pub fn status(number: i32) -> Option<Status> {
    Some(match proto::WorkflowStatus::try_from(number).ok()? {
        proto::WorkflowStatus::Unspecified => return None,
        proto::WorkflowStatus::Pending => Status::Pending,
        proto::WorkflowStatus::Running => Status::Running,
        proto::WorkflowStatus::Paused => Status::Paused,
        proto::WorkflowStatus::Succeeded => Status::Succeeded,
        proto::WorkflowStatus::Failed => Status::Failed,
        proto::WorkflowStatus::Cancelled => Status::Cancelled,
    })
}

/// A project's name; the default one if it is empty.
pub fn project(text: &str) -> Result<Name, Refusal> {
    At::Root.name("project_id", if text.is_empty() { DEFAULT_PROJECT } else { text })
}

/// A workflow without its tasks.
pub fn summary(partition: u16, workflow: Workflow) -> proto::Workflow {
    let id = |seq| WorkflowId { partition, seq }.to_string();
    let phase = match workflow.phase {
        _ if workflow.status.is_final() => "",
        Phase::Forward => "forward",
        Phase::Ending => "ending",
        Phase::Compensating => "compensating",
        Phase::OnFailure => "on_failure",
    };
    let (template, template_version) =
        workflow.template.map_or((String::new(), 0), |template| (template.name.into(), template.version));
    proto::Workflow {
        metadata: bytes::Bytes::new(),
        id: id(workflow.seq),
        name: workflow.name,
        project_id: workflow.project.into(),
        template,
        template_version,
        status: proto::WorkflowStatus::from(workflow.status).into(),
        error: workflow.error,
        phase: phase.into(),
        started_at_ms: workflow.started_at,
        finished_at_ms: workflow.finished_at,
        deadline_at_ms: workflow.deadline,
        parent_id: workflow.parent.map(|parent| id(parent.workflow)).unwrap_or_default(),
        tasks_open: workflow.open,
        tasks_total: workflow.tasks,
        input: Bytes::new(),
        tasks: Vec::new(),
    }
}

/// A task; [`name_blocking_tasks`] completes what it waits for.
pub fn task(partition: u16, view: TaskView) -> proto::Task {
    let TaskView { spec, task, result, .. } = view;
    let blocked_on = blocked_on(partition, &spec, &task);
    let queue = spec.action.job().map(|job| job.queue.as_str().to_owned()).unwrap_or_default();
    let result_left_out = result.is_none() && task.gave_too_much();
    proto::Task {
        id: spec.id.into(),
        state: task.state.as_str().into(),
        job_id: job_id(partition, &task),
        workflow_id: child_id(partition, &task),
        attempt: task.attempt,
        result: result.unwrap_or_default(),
        error: task.error,
        started_at_ms: task.started_at,
        finished_at_ms: task.finished_at,
        depends_on: spec.depends_on.into_iter().map(String::from).collect(),
        queue,
        items: task.items.map(|items| proto::Items { total: items.total, done: items.done, running: items.running }),
        blocked_on,
        result_left_out,
    }
}

/// An item of a task.
pub fn item(partition: u16, spec: &NewTask, view: ItemView) -> proto::TaskItem {
    let ItemView { index, value, task, result } = view;
    proto::TaskItem {
        index,
        item: value,
        state: task.state.as_str().into(),
        job_id: job_id(partition, &task),
        workflow_id: child_id(partition, &task),
        attempt: task.attempt,
        result: result.unwrap_or_default(),
        blocked_on: blocked_on(partition, spec, &task),
        error: task.error,
        started_at_ms: task.started_at,
        finished_at_ms: task.finished_at,
    }
}

fn job_id(partition: u16, task: &Task) -> String {
    task.job.map(|seq| JobId { partition, seq }.to_string()).unwrap_or_default()
}

fn child_id(partition: u16, task: &Task) -> String {
    task.child.map(|seq| WorkflowId { partition, seq }.to_string()).unwrap_or_default()
}

/// What a task or item waits for that is under way and no job.
fn blocked_on(partition: u16, spec: &NewTask, task: &Task) -> Vec<String> {
    let what = match &spec.action {
        _ if task.state != TaskState::Running || task.items.is_some() => None,
        Action::Signal(name) => Some(format!("signal {name}")),
        Action::Approval => Some("approval".into()),
        Action::Timer(_) => Some("timer".into()),
        _ if task.child.is_some() => Some(format!("workflow {}", child_id(partition, task))),
        _ => None,
    };
    what.into_iter().collect()
}

/// Names the tasks for which those that wait still do, once all tasks of a workflow are there.
pub fn name_blocking_tasks(tasks: &mut [proto::Task]) {
    let is_open = |state: &str| ["waiting", "ready", "running"].contains(&state);
    let open: BTreeSet<String> = tasks.iter().filter(|task| is_open(&task.state)).map(|task| task.id.clone()).collect();
    for task in tasks.iter_mut().filter(|task| task.state == TaskState::Waiting.as_str()) {
        let blocking = task.depends_on.iter().filter(|id| open.contains(*id));
        task.blocked_on = blocking.map(|id| format!("task {id}")).collect();
    }
}

/// An event; `id_of` tells a task's name by its place.
pub fn event(
    workflow: WorkflowId,
    number: u32,
    event: bravo_model::workflow::Event,
    id_of: impl Fn(u32) -> Option<String>,
) -> proto::WorkflowEvent {
    let (task, item) = event.task.map_or((None, 0), |(task, item)| (Some(task), item));
    proto::WorkflowEvent {
        id: number,
        event: event.kind.as_str().into(),
        at_ms: event.at,
        workflow_id: workflow.to_string(),
        task_id: task.and_then(id_of).unwrap_or_default(),
        index: (item > 0 && item != TaskRef::UNDO).then(|| item - 1),
        detail: event.detail,
        project_id: String::new(),
    }
}

/// A list of a task's items: of which workflow and task, and in which state.
pub fn list_items(request: proto::ListItemsRequest) -> Result<(WorkflowId, Name, Option<TaskState>, Page), Refusal> {
    let state = match request.state.as_str() {
        "" => None,
        name => Some(TaskState::parse(name).ok_or_else(|| invalid("state: not a task's state"))?),
    };
    let task = At::Root.name("task_id", &request.task_id)?;
    Ok((request.id.parse()?, task, state, page(request.limit, request.cursor, request.read)?))
}

/// A list of workflows.
pub fn list_workflows(request: proto::ListWorkflowsRequest) -> Result<(WorkflowFilter, Page), Refusal> {
    let name = |field, text: &str| -> Result<Option<Name>, Refusal> {
        if text.is_empty() { Ok(None) } else { At::Root.name(field, text).map(Some) }
    };
    let filter = WorkflowFilter {
        status: match request.status {
            0 => None,
            number => Some(status(number).ok_or_else(|| invalid("status: not a workflow status"))?),
        },
        project: name("project_id", &request.project_id)?,
        template: name("template", &request.template)?,
        started_after: request.started_after_at_ms,
    };
    Ok((filter, page(request.limit, request.cursor, request.read)?))
}
