//! A call of a tool: starts a workflow, tells its events as progress, and answers with its result.
//!
//! The workflow is durable and the call is not: it goes on when the caller hangs up or the wait is over.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use bravo_api::convert::reads::Freshness;
use bravo_api::json::{RawJson, WorkflowAnswer};
use bravo_api::proto;
use bravo_model::workflow::WorkflowId;
use bravo_model::{Code, Refusal};
use futures_util::{StreamExt, stream};
use serde::Serialize;
use serde_json::{Value, json};

use super::rpc::{self, Failure, Params, Tag};
use super::tools::{self, INPUT, RESULT};
use crate::app::App;
use crate::call::{Call, hash};
use crate::canonical_json;
use crate::front::InFlight;
use crate::service::follow::Follow;
use crate::service::{ends, workflows};

/// The longest wait: clients and proxies commonly give up after a minute.
const WAIT_MS: u64 = 50_000;
/// Bytes of the results in one answer; no model reads more.
const RESULTS_BYTES_MAX: usize = 1 << 20;

/// Answers `tools/call`: as a stream if the caller wants to hear of progress.
pub(super) async fn serve(app: Arc<App>, call: Call, in_flight: &InFlight, id: Value, params: Params) -> Response {
    // What else the request had is not held while the call waits.
    let Params { name, arguments, meta, .. } = { params };
    let (name, arguments) = (name.unwrap_or_default(), arguments.unwrap_or_else(|| RawJson("{}".into())));
    let workflow = match begin(&app, &call, &name, arguments).await {
        Ok(Some(workflow)) => workflow,
        Ok(None) => return Failure::params(format!("there is no tool {name:?}")).answer(&id),
        Err(refusal) => return rpc::answer(&id, &ToolResult::refused(&refusal)),
    };
    in_flight.leave();
    let follow =
        meta.progress_token.and_then(|Tag(token)| Some((token, Follow::start(&app, &call.caller, workflow, 0).ok()?)));
    let Some((token, follow)) = follow else {
        // Without a place to wait the caller hears at once how the workflow stands.
        let _ = ends::of_workflow(&app, &call, workflow, WAIT_MS).await;
        return rpc::answer(&id, &outcome(&app, &call, workflow).await);
    };
    let events = stream::unfold(follow, |mut follow| async move { Some((follow.next().await?, follow)) });
    let progress = events.take_until(tokio::time::sleep(Duration::from_millis(WAIT_MS))).map(move |event| {
        let message = format!("{} {}", event.event, event.task_id);
        let params = json!({"progressToken": token, "progress": event.id, "message": message.trim_end()});
        json!({"jsonrpc": "2.0", "method": "notifications/progress", "params": params}).to_string()
    });
    let last = stream::once(async move { rpc::result(&id, &outcome(&app, &call, workflow).await) });
    // Results keep the line ends that their workers wrote between values, and an event has none of its own.
    let event = |text: String| Ok::<_, Infallible>(Event::default().data(text.replace(['\r', '\n'], " ")));
    Sse::new(progress.chain(last).map(event)).keep_alive(KeepAlive::default()).into_response()
}

/// The workflow that the call waits for; none if there is no such tool.
async fn begin(app: &Arc<App>, call: &Call, tool: &str, arguments: RawJson) -> Result<Option<WorkflowId>, Refusal> {
    let member = |name: &str| {
        let mut members = serde_json::from_slice::<BTreeMap<String, RawJson>>(&arguments.0).unwrap_or_default();
        members.remove(name).ok_or_else(|| Refusal::new(Code::InvalidArgument, format!("{name}: missing")))
    };
    if tool == RESULT {
        let id = serde_json::from_slice::<String>(&member("workflow_id")?.0).unwrap_or_default().parse()?;
        return workflows::must_be_there(app, call, id).await.map(|()| Some(id));
    }
    tools::may_start(app, call)?;
    let Some(template) = tools::template(app, call, tool).await? else { return Ok(None) };
    let input = if tools::is_wrapped(&template) { member(INPUT)?.0 } else { arguments.0.clone() };
    let mut request =
        proto::StartWorkflowRequest { name: tool.into(), template: tool.into(), input, ..Default::default() };
    call.caller.fill(&mut request.project_id);
    let digest = || hash(&[tool.as_bytes(), &canonical_json::digest(&arguments.0)]);
    let started = workflows::start(app, call, request, digest).await.map_err(|rejection| rejection.refusal)?;
    started.id.parse().map(Some)
}

/// How the workflow stands now.
async fn outcome(app: &Arc<App>, call: &Call, id: WorkflowId) -> ToolResult {
    let call = call.part(Duration::from_millis(app.limits.request_timeout_ms));
    let read = async {
        // The wait may have outlived the caller's key.
        app.door.holds(&app.cluster, &call.caller)?;
        workflows::read(app, &call, id, Freshness::Linearizable, RESULTS_BYTES_MAX).await
    };
    let outcome = match read.await {
        Ok(workflow) => Outcome::of(workflow),
        Err(refusal) => {
            let error = Some(format!("it was started, and cannot be read now: {}", refusal.detail));
            Outcome { workflow_id: id.to_string(), status: "unknown".into(), error, ..Outcome::default() }
        }
    };
    let text = serde_json::to_string(&outcome).unwrap_or_default();
    let is_error = !matches!(outcome.status.as_str(), Some("succeeded" | "running" | "paused"));
    ToolResult { content: json!([{"type": "text", "text": text}]), structured_content: Some(outcome), is_error }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ToolResult {
    content: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    structured_content: Option<Outcome>,
    is_error: bool,
}

impl ToolResult {
    fn refused(refusal: &Refusal) -> Self {
        let text = format!("{}: {}", refusal.code.as_str(), refusal.detail);
        Self { content: json!([{"type": "text", "text": text}]), structured_content: None, is_error: true }
    }
}

/// What a model is told of a workflow.
#[derive(Default, Serialize)]
struct Outcome {
    workflow_id: String,
    status: Value,
    /// That of its only task, or those of all by their ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<RawJson>,
    /// Tasks whose results are too large for the answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    results_left_out: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Outcome {
    fn of(workflow: proto::Workflow) -> Self {
        let tasks = &workflow.tasks;
        let results_left_out = tasks.iter().filter(|task| task.result_left_out).map(|task| task.id.clone()).collect();
        let result = (workflow.status() == proto::WorkflowStatus::Succeeded).then(|| {
            let all: BTreeMap<_, _> = tasks.iter().map(|task| (&task.id, RawJson::some(task.result.clone()))).collect();
            let text = match all.values().next() {
                Some(only) if all.len() == 1 => serde_json::to_vec(only),
                _ => serde_json::to_vec(&all),
            };
            RawJson(text.unwrap_or_default().into())
        });
        let WorkflowAnswer { id, status, error, .. } = WorkflowAnswer::whole(workflow);
        Self { workflow_id: id, status: json!(status), result, results_left_out, error }
    }
}
