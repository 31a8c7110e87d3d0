//! `/api/v1/scaling/{agent_type}/events…`: times in which more jobs are expected than usual.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Put;
use crate::{Timestamp, proto};

/// The body of `PUT /api/v1/scaling/{agent_type}/events/{name}`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScalingEventBody {
    /// When it begins: at most 366 days from now.
    pub from: Timestamp,
    /// When it is over: in the future, and at most 7 days after `from`.
    pub until: Timestamp,
    /// How many times the usual jobs arrive: 1 to 100, kept to two decimals.
    pub factor: f64,
}

impl Put for ScalingEventBody {
    const TOLD: &'static [&'static str] = &["agent_type", "name", "score", "state"];
}

impl ScalingEventBody {
    /// The event that is announced.
    pub fn into_message(self, agent_type: String, name: String) -> proto::PutScalingEventRequest {
        let Self { from, until, factor } = self;
        proto::PutScalingEventRequest { agent_type, name, from_ms: from.0, until_ms: until.0, factor }
    }
}

/// An event that was announced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScalingEventAnswer {
    /// The type of agents.
    pub agent_type: String,
    /// Tells it from other events of the type.
    pub name: String,
    /// When it begins.
    pub from: Timestamp,
    /// When it is over.
    pub until: Timestamp,
    /// How many times the usual jobs are expected.
    pub factor: f64,
    /// `announced`, `running`, or `over` once its score is complete.
    pub state: String,
    /// What came; null before it begins, and renewed each minute while it runs.
    pub score: Option<ScalingEventScoreAnswer>,
}

/// What was seen of an event, at the looks at the load that fell into it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScalingEventScoreAnswer {
    /// How many times the usual jobs arrived; null while less than one was usual.
    pub factor: Option<f64>,
    /// Jobs that were forecast without it.
    pub usual_jobs: f64,
    /// Jobs that arrived. Events that overlap share the surplus as they announced it.
    pub jobs: u64,
    /// For how long agents and waits were watched. Nobody looks while leadership moves.
    pub seen_ms: u64,
    /// Agents that were ready when it began; null if that was not seen.
    pub agents_at_start: Option<u32>,
    /// The most agents.
    pub agents_max: u32,
    /// The most jobs that waited.
    pub waiting_max: u64,
    /// The longest that a job had waited, in queues that are not paused and have no limit.
    pub wait_ms_max: u64,
}

impl From<proto::ScalingEvent> for ScalingEventAnswer {
    fn from(event: proto::ScalingEvent) -> Self {
        let score = |of: proto::ScalingEventScore| ScalingEventScoreAnswer {
            factor: of.factor,
            usual_jobs: of.usual_jobs,
            jobs: of.jobs,
            seen_ms: of.seen_ms,
            agents_at_start: of.agents_at_start,
            agents_max: of.agents_max,
            waiting_max: of.waiting_max,
            wait_ms_max: of.wait_ms_max,
        };
        Self {
            agent_type: event.agent_type,
            name: event.name,
            from: Timestamp(event.from_ms),
            until: Timestamp(event.until_ms),
            factor: event.factor,
            state: event.state,
            score: event.score.map(score),
        }
    }
}

/// A page of events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScalingEventListAnswer {
    /// By their beginning.
    pub events: Vec<ScalingEventAnswer>,
    /// Where the next page starts; null: this was the last.
    pub next_cursor: Option<String>,
    /// Of when the answer is.
    pub as_of: Timestamp,
}

impl From<proto::ListScalingEventsResponse> for ScalingEventListAnswer {
    fn from(list: proto::ListScalingEventsResponse) -> Self {
        Self {
            events: list.events.into_iter().map(ScalingEventAnswer::from).collect(),
            next_cursor: None,
            as_of: Timestamp(list.as_of_ms),
        }
    }
}
