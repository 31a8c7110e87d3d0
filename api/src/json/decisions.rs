//! `GET /api/v1/scaling/{agent_type}/decisions`.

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
