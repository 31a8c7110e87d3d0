//! `GET /api/v1/scaling/{agent_type}/decisions` and `/forecasts`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Timestamp;

/// How a pool's size and the advice for it changed, as the node that answers has seen it since it started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DecisionListAnswer {
    /// The newest first; 200 at most.
    pub decisions: Vec<DecisionAnswer>,
}

/// A moment at which one of a pool's two numbers had changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DecisionAnswer {
    /// When it was seen.
    pub at: Timestamp,
    /// Agents that were there.
    pub current: u32,
    /// Agents that should have been.
    pub recommended: u32,
    /// One sentence with the numbers that led there.
    pub why: String,
}

/// What was forecast for a pool, as the node that answers has seen it since it started.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PastForecastListAnswer {
    /// One for every second tick, the newest first; 150 at most.
    pub forecasts: Vec<PastForecastAnswer>,
}

/// The nearest point of a forecast: the one for when an agent that was started then would be ready.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PastForecastAnswer {
    /// When it was made.
    pub made_at: Timestamp,
    /// The moment that it is for.
    pub at: Timestamp,
    /// Agents' worth of jobs that were to arrive, in the middle.
    pub p50: f64,
    /// The same, to be stayed below nine times in ten.
    pub p90: f64,
}
