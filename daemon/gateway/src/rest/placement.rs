//! `/api/v1/placement`: which partitions get the work of which projects.

use std::sync::Arc;

use axum::extract::State;
use bravo_api::json::{self, PlacementAnswer, PlacementBody};

use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::placement_rules;

/// Read the rules that put projects on partitions.
#[utoipa::path(
    get,
    path = paths::PLACEMENT,
    tag = "cluster",
    operation_id = "getPlacement",
    responses((status = 200, description = "The rules.", body = PlacementAnswer)),
)]
pub(super) async fn read(State(app): State<Arc<App>>, call: Call) -> Answered {
    problem::ok(&PlacementAnswer::from(placement_rules::read(&app, &call).await?))
}

/// Replace the rules that put projects on partitions. They apply to new jobs and workflows; nothing is moved.
#[utoipa::path(
    put,
    path = paths::PLACEMENT,
    tag = "cluster",
    operation_id = "putPlacement",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = PlacementBody,
    responses((status = 200, description = "The rules.", body = PlacementAnswer)),
)]
pub(super) async fn put(State(app): State<Arc<App>>, call: Call, body: Taken) -> Answered {
    let asked: PlacementBody = json::parse(&body.bytes)?;
    problem::ok(&PlacementAnswer::from(placement_rules::put(&app, &call, asked.into()).await?))
}
