//! `/api/v1/scaling/{agent_type}/events…`: times in which more jobs are expected than usual.

use std::sync::Arc;

use axum::extract::State;
use axum::response::IntoResponse;
use bravo_api::json::{self, PageQuery, ScalingEventAnswer, ScalingEventBody, ScalingEventListAnswer};
use bravo_model::Name;
use http::StatusCode;

use super::extract::{AgentType, Asked, PoolEvent};
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::scaling_events;

/// List the events that are announced for any type of agents, and those of the last 30 days with their scores.
#[utoipa::path(
    get,
    path = paths::SCALING_EVENTS,
    tag = "scaling",
    operation_id = "listScalingEvents",
    params(PageQuery),
    responses((status = 200, description = "A page.", body = ScalingEventListAnswer)),
)]
pub(super) async fn list(State(app): State<Arc<App>>, call: Call, Asked(page): Asked<PageQuery>) -> Answered {
    page_of(&app, &call, None, page).await
}

/// List the events that are announced for one type of agents, and those of the last 30 days with their scores.
#[utoipa::path(
    get,
    path = paths::POOL_EVENTS,
    tag = "scaling",
    operation_id = "listPoolEvents",
    params(("agent_type" = String, Path, description = "The type of agents; a slash in it is written %2F."), PageQuery),
    responses((status = 200, description = "A page.", body = ScalingEventListAnswer)),
)]
pub(super) async fn list_of_pool(
    State(app): State<Arc<App>>,
    call: Call,
    AgentType(name): AgentType,
    Asked(page): Asked<PageQuery>,
) -> Answered {
    page_of(&app, &call, Some(&name), page).await
}

/// Announce a time in which more jobs come than usual, so that agents are ready for them; or replace that announcement.
#[utoipa::path(
    put,
    path = paths::POOL_EVENT,
    tag = "scaling",
    operation_id = "putScalingEvent",
    params(
        ("agent_type" = String, Path, description = "The type of agents; a slash in it is written %2F."),
        ("name" = String, Path, description = "The event."),
        ("Idempotency-Key" = Option<String>, Header),
    ),
    request_body = ScalingEventBody,
    responses((status = 200, description = "The event.", body = ScalingEventAnswer)),
)]
pub(super) async fn put(State(app): State<Arc<App>>, call: Call, event: PoolEvent, body: Taken) -> Answered {
    let body = json::parse_put::<ScalingEventBody>(&body.bytes)?;
    let request = body.into_message(event.agent_type.into(), event.name.into());
    problem::ok(&ScalingEventAnswer::from(scaling_events::put(&app, &call, request).await?))
}

/// Withdraw an event, or forget one that is over.
#[utoipa::path(
    delete,
    path = paths::POOL_EVENT,
    tag = "scaling",
    operation_id = "deleteScalingEvent",
    params(
        ("agent_type" = String, Path, description = "The type of agents; a slash in it is written %2F."),
        ("name" = String, Path, description = "The event."),
        ("Idempotency-Key" = Option<String>, Header),
    ),
    responses((status = 204, description = "It is gone.")),
)]
pub(super) async fn delete(State(app): State<Arc<App>>, call: Call, event: PoolEvent) -> Answered {
    scaling_events::delete(&app, &call, event.agent_type, event.name).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn page_of(app: &Arc<App>, call: &Call, agent_type: Option<&Name>, page: PageQuery) -> Answered {
    let mut list = ScalingEventListAnswer::from(scaling_events::list(app, call, agent_type).await?);
    let key = |event: &ScalingEventAnswer| format!("{:015},{},{}", event.from.0, event.agent_type, event.name);
    (list.events, list.next_cursor) = page.cut(list.events, key)?;
    problem::ok(&list)
}
