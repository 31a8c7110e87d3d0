//! A call of a tool: starts a workflow, tells its events as progress, and answers with its result.
//!
//! The workflow is durable and the call is not: it goes on when the caller hangs up or the wait is over.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use bravo_api::convert::reads::Freshness;
use bravo_api::json::{RawJson, WorkflowAnswer};
use bravo_api::large::names_within;
use bravo_api::proto;
use bravo_model::workflow::WorkflowId;
use bravo_model::{Code, Refusal};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use serde::Serialize;
use serde_json::{Value, json};

use super::rpc::{self, Failure, Params, Tag};
use super::schema::{self, INPUT};
use super::tools::{self, RESULT};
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
        // The status is 200, so the audit log needs the code to see a refusal.
        Err(refusal) => {
            return (Extension(refusal.code), rpc::answer(&id, &ToolResult::refused(&refusal))).into_response();
        }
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
    let members = || serde_json::from_slice::<BTreeMap<String, RawJson>>(&arguments.0).unwrap_or_default();
    let member = |name: &str| {
        members().remove(name).ok_or_else(|| Refusal::new(Code::InvalidArgument, format!("{name}: missing")))
    };
    if tool == RESULT {
        let id = serde_json::from_slice::<String>(&member("workflow_id")?.0).unwrap_or_default().parse()?;
        return workflows::must_be_there(app, call, id).await.map(|()| Some(id));
    }
    tools::may_start(app, call)?;
    let Some(template) = tools::template(app, call, tool).await? else { return Ok(None) };
    let input = match (schema::is_wrapped(&template) && arguments.0.starts_with(b"{")).then(|| member(INPUT)) {
        None => arguments.0.clone(),
        Some(Err(_)) if template.input.is_some() && members().is_empty() => Bytes::new(),
        // The name of a large value is an object, whatever it stands for.
        Some(Err(_)) if !names_within(&arguments.0).is_empty() => arguments.0.clone(),
        Some(input) => input?.0,
    };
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
        Err(refusal) => Outcome::unread(id, &refusal),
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
    /// The refusal's detail is left out: it may advise repeating the call, which would start a second workflow.
    fn unread(id: WorkflowId, refusal: &Refusal) -> Self {
        let error = match refusal.code {
            Code::NotFound => "the workflow has ended and is no longer kept: do not start it again".into(),
            code => format!(
                "the workflow was started and cannot be read now ({}): do not start it again, call {RESULT} with its id",
                code.as_str()
            ),
        };
        Self { workflow_id: id.to_string(), status: "unknown".into(), error: Some(error), ..Self::default() }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_model_is_told_to_ask_for_a_result_that_could_not_be_read() {
        let refusal = Refusal::new(Code::DeadlineExceeded, "repeat with the same key");
        let error = Outcome::unread("w0-1".parse().unwrap(), &refusal).error.unwrap();
        assert!(error.contains(RESULT) && !error.contains("repeat"), "{error}");
    }
}
