//! `/api/v1/workflows…`: start, look at, switch, signal, add to, follow.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Request, State};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use bravo_api::json::{
    self, AddTasksBody, ListItemsQuery, ListWorkflowsQuery, RawJson, ReadQuery, StartWorkflowBody, TaskAnswer,
    TaskItemListAnswer, WaitQuery, WorkflowAnswer,
};
use bravo_api::json::{RetryWorkflowBody, WorkflowEventAnswer, WorkflowListAnswer, WorkflowStatusAnswer};
use bravo_api::proto;
use bravo_model::{Code, Name, Refusal};
use http::header::LOCATION;
use http::{HeaderMap, HeaderValue, StatusCode};

use super::extract::{Asked, Workflow};
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::front::InFlight;
use crate::paths;
use crate::problem::{self, Answered, Refused};
use crate::service::follow::Follow;
use crate::service::{ends, search, workflows};

/// Bytes of all results in one answer; each task is read alone with `getTask`.
const RESULTS_BYTES_MAX: usize = 16 << 20;

/// Start a workflow.
#[utoipa::path(
    post,
    path = paths::WORKFLOWS,
    tag = "workflows",
    operation_id = "startWorkflow",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = StartWorkflowBody,
    responses((status = 201, description = "Started, durably.", body = WorkflowStatusAnswer, headers(("Location" = String)))),
)]
pub(super) async fn start(State(app): State<Arc<App>>, call: Call, body: Taken) -> Answered {
    let mut request = json::parse::<StartWorkflowBody>(&body.bytes)?.into_message();
    call.caller.fill(&mut request.project_id);
    let digest = || body.digest();
    let answer = WorkflowStatusAnswer::from(workflows::start(&app, &call, request, digest).await?);
    let mut response = problem::json(StatusCode::CREATED, &answer)?;
    if let Ok(place) = HeaderValue::from_str(&format!("/api/v1/workflows/{}", answer.id)) {
        response.headers_mut().insert(LOCATION, place);
    }
    Ok(response)
}

/// Read a workflow with its tasks, at once or when it is over.
#[utoipa::path(
    get,
    path = paths::WORKFLOW,
    tag = "workflows",
    operation_id = "getWorkflow",
    params(("id" = String, Path, description = "The workflow."), WaitQuery),
    responses((status = 200, description = "The workflow.", body = WorkflowAnswer)),
)]
pub(super) async fn read(
    State(app): State<Arc<App>>,
    call: Call,
    in_flight: InFlight,
    Workflow(id): Workflow,
    Asked(query): Asked<WaitQuery>,
) -> Answered {
    let (read, wait_ms) = query.into_message()?;
    if wait_ms > 0 {
        in_flight.leave();
        ends::of_workflow(&app, &call, id, wait_ms).await?;
    }
    problem::ok(&WorkflowAnswer::whole(workflows::read(&app, &call, id, read.into(), RESULTS_BYTES_MAX).await?))
}

/// List or search workflows; those that are parts of others are not among them.
#[utoipa::path(
    get,
    path = paths::WORKFLOWS,
    tag = "workflows",
    operation_id = "listWorkflows",
    params(ListWorkflowsQuery),
    responses((status = 200, description = "A page, without tasks.", body = WorkflowListAnswer)),
)]
pub(super) async fn list(State(app): State<Arc<App>>, call: Call, Asked(query): Asked<ListWorkflowsQuery>) -> Answered {
    problem::ok(&WorkflowListAnswer::from(search::workflows(&app, &call, query.into_search()?).await?))
}

/// Read one task of a workflow, with its result.
#[utoipa::path(
    get,
    path = paths::WORKFLOW_TASK,
    tag = "workflows",
    operation_id = "getTask",
    params(("id" = String, Path, description = "The workflow."), ("task" = String, Path, description = "The task."), ReadQuery),
    responses((status = 200, description = "The task.", body = TaskAnswer)),
)]
pub(super) async fn task(
    State(app): State<Arc<App>>,
    call: Call,
    Path((id, task)): Path<(String, String)>,
    query: Asked<ReadQuery>,
) -> Answered {
    let (id, task) = (id.parse()?, Name::parse("task", &task)?);
    problem::ok(&TaskAnswer::from(workflows::task(&app, &call, id, task, query.freshness()?).await?))
}

/// List the items of a task that is done for each item of a list.
#[utoipa::path(
    get,
    path = paths::WORKFLOW_TASK_ITEMS,
    tag = "workflows",
    operation_id = "listItems",
    params(("id" = String, Path, description = "The workflow."), ("task" = String, Path, description = "The task."), ListItemsQuery),
    responses((status = 200, description = "A page, in the order of the list; empty for any other task.", body = TaskItemListAnswer)),
)]
pub(super) async fn items(
    State(app): State<Arc<App>>,
    call: Call,
    Path((id, task)): Path<(String, String)>,
    Asked(query): Asked<ListItemsQuery>,
) -> Answered {
    problem::ok(&TaskItemListAnswer::from(workflows::items(&app, &call, query.into_message(id, task)?).await?))
}

/// End a workflow now; workers that hold jobs of it are told.
#[utoipa::path(
    post,
    path = paths::WORKFLOW_CANCEL,
    tag = "workflows",
    operation_id = "cancelWorkflow",
    params(("id" = String, Path, description = "The workflow."), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, description = "How it stands.", body = WorkflowStatusAnswer)),
)]
pub(super) async fn cancel(State(app): State<Arc<App>>, call: Call, Workflow(id): Workflow) -> Answered {
    problem::ok(&WorkflowStatusAnswer::from(workflows::cancel(&app, &call, id).await?))
}

/// Let nothing new begin; what was begun goes on, with all its attempts.
#[utoipa::path(
    post,
    path = paths::WORKFLOW_PAUSE,
    tag = "workflows",
    operation_id = "pauseWorkflow",
    params(("id" = String, Path, description = "The workflow."), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, description = "How it stands.", body = WorkflowStatusAnswer)),
)]
pub(super) async fn pause(State(app): State<Arc<App>>, call: Call, Workflow(id): Workflow) -> Answered {
    problem::ok(&WorkflowStatusAnswer::from(workflows::pause(&app, &call, id, true).await?))
}

/// End a pause.
#[utoipa::path(
    post,
    path = paths::WORKFLOW_RESUME,
    tag = "workflows",
    operation_id = "resumeWorkflow",
    params(("id" = String, Path, description = "The workflow."), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, description = "How it stands.", body = WorkflowStatusAnswer)),
)]
pub(super) async fn resume(State(app): State<Arc<App>>, call: Call, Workflow(id): Workflow) -> Answered {
    problem::ok(&WorkflowStatusAnswer::from(workflows::pause(&app, &call, id, false).await?))
}

/// Go on with a failed or cancelled workflow from what did not succeed, or with any that is over from a task.
#[utoipa::path(
    post,
    path = paths::WORKFLOW_RETRY,
    tag = "workflows",
    operation_id = "retryWorkflow",
    params(("id" = String, Path, description = "The workflow."), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<RetryWorkflowBody>,
    responses((status = 200, description = "How it stands.", body = WorkflowStatusAnswer)),
)]
pub(super) async fn retry(
    State(app): State<Arc<App>>,
    call: Call,
    Workflow(id): Workflow,
    request: Request,
) -> Answered {
    let from = super::optional_body::<RetryWorkflowBody>(&app, request).await?.and_then(|body| body.from);
    let from = from.map(|task| Name::parse("from", &task)).transpose()?;
    problem::ok(&WorkflowStatusAnswer::from(workflows::retry(&app, &call, id, from).await?))
}

/// Tell a workflow something; it is kept if no task waits for it yet.
#[utoipa::path(
    post,
    path = paths::WORKFLOW_SIGNAL,
    tag = "workflows",
    operation_id = "signalWorkflow",
    params(("id" = String, Path, description = "The workflow."), ("name" = String, Path, description = "The signal; of an approval: the task's id."), ("Idempotency-Key" = Option<String>, Header)),
    request_body = RawJson,
    responses((status = 200, description = "How it stands.", body = WorkflowStatusAnswer)),
)]
pub(super) async fn signal(
    State(app): State<Arc<App>>,
    call: Call,
    Path((id, name)): Path<(String, String)>,
    body: Taken,
) -> Answered {
    let answer = workflows::signal(&app, &call, id.parse()?, name, body.bytes.clone()).await?;
    problem::ok(&WorkflowStatusAnswer::from(answer))
}

/// Add tasks to a workflow under the lease of one of its running tasks.
#[utoipa::path(
    post,
    path = paths::WORKFLOW_TASKS,
    tag = "workflows",
    operation_id = "addTasks",
    params(("id" = String, Path, description = "The workflow."), ("Idempotency-Key" = Option<String>, Header)),
    request_body = AddTasksBody,
    responses((status = 200, description = "How it stands.", body = WorkflowStatusAnswer)),
)]
pub(super) async fn add_tasks(
    State(app): State<Arc<App>>,
    call: Call,
    Workflow(id): Workflow,
    body: Taken,
) -> Answered {
    let body: AddTasksBody = json::parse(&body.bytes)?;
    let request = proto::AddTasksRequest {
        id: id.to_string(),
        lease_token: body.lease_token,
        job_id: body.job_id.unwrap_or_default(),
        task_id: body.task_id.unwrap_or_default(),
        tasks: body.tasks.0,
    };
    problem::ok(&WorkflowStatusAnswer::from(workflows::add_tasks(&app, &call, id, request).await?))
}

/// Follow a workflow until it is over.
#[utoipa::path(
    get,
    path = paths::WORKFLOW_EVENTS,
    tag = "workflows",
    operation_id = "workflowEvents",
    params(("id" = String, Path, description = "The workflow."), ("Last-Event-ID" = Option<String>, Header)),
    responses((status = 200, description = "Server-sent events: id, event (such as task.succeeded) and JSON data. The stream ends with the workflow.", body = String, content_type = "text/event-stream"), (status = 204, description = "The workflow is over, and there was nothing after Last-Event-ID.")),
)]
pub(super) async fn events(
    State(app): State<Arc<App>>,
    call: Call,
    Workflow(id): Workflow,
    in_flight: InFlight,
    headers: HeaderMap,
) -> Result<Response, Refused> {
    let after = last_event_id(&headers)?;
    workflows::must_be_there(&app, &call, id).await?;
    let nothing_more = |read: workflows::Events| read.over && read.events.is_empty();
    if after > 0 && workflows::events_after(&app, id, after).await?.is_some_and(nothing_more) {
        // Tells a browser's EventSource that there is nothing to come back for.
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let follow = Follow::start(&app, &call.caller, id, after)?;
    in_flight.leave();
    let events = futures_util::stream::unfold(follow, |mut follow| async move {
        let event = follow.next().await?;
        Some((Ok::<_, Infallible>(sse(event)), follow))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(Duration::from_secs(15))).into_response())
}

fn sse(event: proto::WorkflowEvent) -> Event {
    let answer = WorkflowEventAnswer::from(event);
    let data = serde_json::to_string(&answer).unwrap_or_default();
    Event::default().id(answer.id.to_string()).event(answer.event).data(data)
}

fn last_event_id(headers: &HeaderMap) -> Result<u32, Refusal> {
    // An empty one stands for none.
    let Some(value) = headers.get("last-event-id").filter(|value| !value.is_empty()) else { return Ok(0) };
    let number = value.to_str().ok().and_then(|text| text.trim().parse().ok());
    number.ok_or_else(|| Refusal::new(Code::InvalidArgument, "Last-Event-ID: not an id of this stream"))
}
