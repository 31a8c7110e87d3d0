//! `/api/v1/bulk`: act on all that a filter takes.

use std::sync::Arc;

use axum::extract::State;
use bravo_api::json::{self, BulkBody, JobStateAnswer};
use http::StatusCode;

use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::problem::{self, Answered};
use crate::{paths, service};

/// Cancel, retry or redrive all jobs or workflows that a filter takes.
#[utoipa::path(
    post,
    path = paths::BULK,
    tag = "jobs",
    operation_id = "startBulk",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = BulkBody,
    responses((status = 201, description = "The job that does it. Its progress and result are a BulkProgress; cancel it to stop.", body = JobStateAnswer)),
)]
pub(super) async fn start(State(app): State<Arc<App>>, call: Call, body: Taken) -> Answered {
    let request = json::parse::<BulkBody>(&body.bytes)?.into();
    problem::json(StatusCode::CREATED, &JobStateAnswer::from(service::bulk::start(&app, &call, request).await?))
}
