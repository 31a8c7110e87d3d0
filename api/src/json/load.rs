//! `GET /api/v1/load`: what went through queues lately.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::Timestamp;

/// The query of `GET /api/v1/load`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct LoadQuery {
    /// Of this queue; of all together if absent.
    pub queue: Option<String>,
    /// How far back, up to a day; 15 minutes if absent.
    #[param(minimum = 1, maximum = 86_400_000)]
    pub span_ms: Option<u64>,
}

/// The load over time, as the node that answers has seen it since it started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoadAnswer {
    /// The time from one point to the next; longer for longer spans.
    pub step_ms: u64,
    /// The oldest first. There are none for times at which the node had no fresh replicas, or the queue was not among
    /// the 100 busiest.
    pub points: Vec<LoadPoint>,
}

/// The load of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoadPoint {
    /// When it ended.
    pub at: Timestamp,
    /// How much of the step was observed; the counts of events are of that time.
    pub observed_ms: u64,
    /// Times that a job became ready, retries too.
    pub arrived: u64,
    /// Jobs that succeeded.
    pub succeeded: u64,
    /// Attempts that failed.
    pub failed: u64,
    /// How long workers held a job, on average; null if none came back.
    pub work_ms: Option<u64>,
    /// The longest that a ready job had waited.
    pub wait_ms: u64,
    /// The most ready jobs that there were.
    pub ready: u64,
    /// The most jobs that workers held.
    pub leased: u64,
    /// The most dead jobs that there were.
    pub dead: u64,
}
