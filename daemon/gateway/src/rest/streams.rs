//! `/api/v1/jobs/{id}/stream`: what a run tells those who watch it, while it works.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::State;
use axum::response::IntoResponse;
use axum::response::sse::{Event, Sse};
use bravo_api::json::{self, EmitAnswer, EmitBody, streamed_text};
use bravo_api::proto::FollowResponse;
use bravo_model::{Code, JobId, Refusal};
use http::{HeaderMap, StatusCode};

use super::extract::Job;
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::front::InFlight;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::streams::{self, Follow};

/// Tell those who watch a run something. It is not kept for long: what counts goes into the journal.
#[utoipa::path(
    post,
    path = paths::JOB_STREAM,
    tag = "runs",
    operation_id = "emit",
    params(("id" = String, Path, description = "The run."), ("Idempotency-Key" = Option<String>, Header)),
    request_body = EmitBody,
    responses((status = 200, description = "The events are on their way.", body = EmitAnswer)),
)]
pub(super) async fn emit(State(app): State<Arc<App>>, call: Call, Job(id): Job, body: Taken) -> Answered {
    let parsed = json::parse::<EmitBody>(&body.bytes)?;
    let token = parsed.lease_token;
    streams::emit(&app, &call, (id, token), parsed.into_events(id)?).await?;
    problem::ok(&EmitAnswer {})
}

/// Follow what a run tells until it is over.
#[utoipa::path(
    get,
    path = paths::JOB_STREAM,
    tag = "runs",
    operation_id = "followRun",
    params(("id" = String, Path, description = "The run."), ("Last-Event-ID" = Option<String>, Header)),
    responses((status = 200, description = "Server-sent events: `data` and `reset` of its steps; `missed`, when something before it was lost on the way; and at last `end`.", body = String, content_type = "text/event-stream"), (status = 204, description = "Last-Event-ID is that of the end.")),
)]
pub(super) async fn follow(
    State(app): State<Arc<App>>,
    call: Call,
    Job(id): Job,
    in_flight: InFlight,
    headers: HeaderMap,
) -> Answered {
    events(&app, &call, id, &in_flight, &headers).await
}

/// The stream of a run as server-sent events, from behind `Last-Event-ID`.
pub(crate) async fn events(
    app: &Arc<App>,
    call: &Call,
    id: JobId,
    in_flight: &InFlight,
    headers: &HeaderMap,
) -> Answered {
    const LAST: &str = "Last-Event-ID";
    let invalid = |_| Refusal::new(Code::InvalidArgument, format!("{LAST}: not one of this stream"));
    let after = headers.get(LAST).filter(|value| !value.is_empty());
    let after = after.map(|value| value.to_str().map_err(invalid)).transpose()?;
    let Some(follow) = Follow::start(app, call, id, (LAST, after)).await? else {
        // Tells a browser's EventSource that there is nothing to come back for.
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    in_flight.leave();
    let events = futures_util::stream::unfold(follow, |mut follow| async move {
        let event = shown(follow.next().await?);
        Some((Ok::<_, Infallible>(event), follow))
    });
    Ok(Sse::new(events).into_response())
}

fn shown(FollowResponse { cursor, event }: FollowResponse) -> Event {
    let shown = Event::default().id(cursor);
    match event.map(streamed_text) {
        Some((name, data)) => shown.event(name).data(data),
        None => shown,
    }
}
