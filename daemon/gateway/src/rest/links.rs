//! Makes signed links. `linked` serves those who come with one.

use std::sync::Arc;

use axum::extract::{Path, State};
use bravo_api::json::{self, LinkAnswer, LinkBody};

use super::extract::Job;
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::links;

/// Make a link to a page at which somebody without a key answers an open question. It ends with the question.
#[utoipa::path(
    post,
    path = paths::JOB_ANSWER_LINK,
    tag = "runs",
    operation_id = "makeAnswerLink",
    params(("id" = String, Path, description = "The run."), ("name" = String, Path, description = "The question.")),
    request_body = LinkBody,
    responses((status = 200, description = "The link.", body = LinkAnswer)),
)]
pub(super) async fn to_answer(
    State(app): State<Arc<App>>,
    call: Call,
    Path((id, name)): Path<(String, String)>,
    body: Taken,
) -> Answered {
    let LinkBody { ttl_ms } = json::parse(&body.bytes)?;
    problem::ok(&LinkAnswer::from(links::to_answer(&app, &call, (id.parse()?, name), ttl_ms).await?))
}

/// Make a link by which a browser without a key follows the stream of a run, for up to a day.
#[utoipa::path(
    post,
    path = paths::JOB_STREAM_LINK,
    tag = "runs",
    operation_id = "makeStreamLink",
    params(("id" = String, Path, description = "The run.")),
    request_body = LinkBody,
    responses((status = 200, description = "The link.", body = LinkAnswer)),
)]
pub(super) async fn to_stream(State(app): State<Arc<App>>, call: Call, Job(id): Job, body: Taken) -> Answered {
    let LinkBody { ttl_ms } = json::parse(&body.bytes)?;
    problem::ok(&LinkAnswer::from(links::to_stream(&app, &call, id, ttl_ms).await?))
}
