//! The runs of a schedule: its history, and those that callers ask for.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::Timestamp;

/// The query of `GET /api/v1/schedules/{name}/runs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ScheduleRunsQuery {
    /// 1 to 1,000; 100 if absent.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
    /// From the last page.
    pub cursor: Option<String>,
}

/// A page of the runs that a schedule remembers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleRunListAnswer {
    /// The one that was started last comes first.
    pub runs: Vec<ScheduleRunAnswer>,
    /// Where the next page starts; null: this was the last.
    pub next_cursor: Option<String>,
}

/// A run that a schedule started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleRunAnswer {
    /// The job or workflow.
    pub id: String,
    /// `tick`, `manual` or `backfill`.
    pub cause: String,
    /// The tick that it is for; of a manual run, when it was asked for.
    pub scheduled_at: Timestamp,
    /// When it was started.
    pub started_at: Timestamp,
    /// In the history: the job's state or the workflow's status, while that is kept.
    pub state: Option<String>,
    /// In the history: when it was over.
    pub finished_at: Option<Timestamp>,
}

/// The body of `POST /api/v1/schedules/{name}/backfill`. At most 100 ticks may lie between its times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackfillBody {
    /// Ticks from this time on.
    pub from: Timestamp,
    /// Ticks up to and including this time; up to now if absent or later.
    pub to: Option<Timestamp>,
}

/// What a backfill did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackfillAnswer {
    /// The runs that it started, in the order of their ticks.
    pub started: Vec<ScheduleRunAnswer>,
    /// The runs that ticks had already.
    pub existing: Vec<ScheduleRunAnswer>,
}
