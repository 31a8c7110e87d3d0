//! The runs of a schedule: history, run now, backfill.

use std::sync::Arc;

use axum::extract::State;
use bravo_api::json::{
    self, BackfillAnswer, BackfillBody, ScheduleRunAnswer, ScheduleRunListAnswer, ScheduleRunsQuery,
};
use http::StatusCode;

use super::extract::{Asked, Schedule};
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::schedule_runs;

/// List the last 500 runs that a schedule started, newest first.
#[utoipa::path(
    get,
    path = paths::SCHEDULE_RUNS,
    tag = "schedules",
    operation_id = "listScheduleRuns",
    params(("name" = String, Path, description = "The schedule; a slash in its name is written %2F."), ScheduleRunsQuery),
    responses((status = 200, description = "A page.", body = ScheduleRunListAnswer)),
)]
pub(super) async fn list(
    State(app): State<Arc<App>>,
    call: Call,
    Schedule(name): Schedule,
    Asked(query): Asked<ScheduleRunsQuery>,
) -> Answered {
    problem::ok(&schedule_runs::list(&app, &call, &name, query).await?)
}

/// Start a run now, also if the schedule is paused or its last run is not over.
#[utoipa::path(
    post,
    path = paths::SCHEDULE_RUNS,
    tag = "schedules",
    operation_id = "runSchedule",
    params(("name" = String, Path, description = "The schedule; a slash in its name is written %2F."), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 201, description = "Started, durably.", body = ScheduleRunAnswer)),
)]
pub(super) async fn start(State(app): State<Arc<App>>, call: Call, Schedule(name): Schedule) -> Answered {
    problem::json(StatusCode::CREATED, &schedule_runs::start(&app, &call, &name).await?)
}

/// Start a run for each past tick that has none in the history. After a failure, repeat the call.
#[utoipa::path(
    post,
    path = paths::SCHEDULE_BACKFILL,
    tag = "schedules",
    operation_id = "backfillSchedule",
    params(("name" = String, Path, description = "The schedule; a slash in its name is written %2F.")),
    request_body = BackfillBody,
    responses((status = 200, description = "The runs of the ticks.", body = BackfillAnswer)),
)]
pub(super) async fn backfill(
    State(app): State<Arc<App>>,
    call: Call,
    Schedule(name): Schedule,
    body: Taken,
) -> Answered {
    problem::ok(&schedule_runs::backfill(&app, &call, &name, json::parse::<BackfillBody>(&body.bytes)?).await?)
}
