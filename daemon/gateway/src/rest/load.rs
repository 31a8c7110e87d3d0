//! What an open dashboard lives on: a node's memory of load and scaling, and word of changes. None of it costs anything for a
//! single job.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use bravo_api::json::{DecisionListAnswer, LoadAnswer, LoadQuery, PastForecastListAnswer};
use http::Uri;

use super::extract::{AgentType, Asked};
use crate::app::App;
use crate::call::Call;
use crate::front::InFlight;
use crate::paths;
use crate::problem::{self, Answered, Refused};
use crate::service::changes::Changes;
use crate::service::load;

/// Read rates, waits and failures of up to a day, from this node's memory.
#[utoipa::path(
    get,
    path = paths::LOAD,
    tag = "queues",
    operation_id = "getLoad",
    params(LoadQuery),
    responses((status = 200, description = "Up to 180 points.", body = LoadAnswer)),
)]
pub(super) async fn read(State(app): State<Arc<App>>, Asked(query): Asked<LoadQuery>) -> Answered {
    problem::ok(&load::read(&app, query)?)
}

/// List how a pool's size and the advice for it changed, from this node's memory.
#[utoipa::path(
    get,
    path = paths::POOL_DECISIONS,
    tag = "scaling",
    operation_id = "listScalingDecisions",
    params(("agent_type" = String, Path, description = "The type of agents.")),
    responses((status = 200, description = "The changes; none of a pool that is not known.", body = DecisionListAnswer)),
)]
pub(super) async fn decisions(State(app): State<Arc<App>>, AgentType(of): AgentType, uri: Uri) -> Answered {
    super::refuse_query(&uri)?;
    problem::ok(&app.decisions.of(&of))
}

/// List what was forecast for a pool, from this node's memory.
#[utoipa::path(
    get,
    path = paths::POOL_FORECASTS,
    tag = "scaling",
    operation_id = "listScalingForecasts",
    params(("agent_type" = String, Path, description = "The type of agents.")),
    responses((status = 200, description = "The forecasts; none of a pool that is not known.", body = PastForecastListAnswer)),
)]
pub(super) async fn forecasts(State(app): State<Arc<App>>, AgentType(of): AgentType, uri: Uri) -> Answered {
    super::refuse_query(&uri)?;
    problem::ok(&app.forecasts.of(&of))
}

/// Hear that something has changed, and not what: at most once a second, and every five seconds while the cluster is busy.
#[utoipa::path(
    get,
    path = paths::CHANGES,
    tag = "cluster",
    operation_id = "changes",
    responses((status = 200, description = "Server-sent events `changed`, the first one at once. `busy` in their JSON data says whether the next one waits longer. The stream has no end.", body = String, content_type = "text/event-stream")),
)]
pub(super) async fn changes(
    State(app): State<Arc<App>>,
    call: Call,
    in_flight: InFlight,
    uri: Uri,
) -> Result<Response, Refused> {
    super::refuse_query(&uri)?;
    let changes = Changes::start(&app, &call.caller)?;
    in_flight.leave();
    let events = futures_util::stream::unfold(changes, |mut changes| async move {
        let data = serde_json::json!({ "busy": changes.next().await?.is_busy });
        Some((Ok::<_, Infallible>(Event::default().event("changed").data(data.to_string())), changes))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(Duration::from_secs(15))).into_response())
}
