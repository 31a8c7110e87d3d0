//! Events that people announce to scaling: a time in which more jobs come than usual, and how it went.
//!
//! Meta's leader gives them to its controllers and counts what comes. All numbers are whole ones, as everywhere in the state.

use serde::{Deserialize, Serialize};

use crate::code::{Code, Refusal};
use crate::id::Name;
use crate::{Time, limits};

const DAY_MS: u64 = 86_400_000;

/// What somebody expects for one type of agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The type.
    pub agent_type: Name,
    /// Tells it from other events of the type.
    pub name: Name,
    /// When it begins.
    pub from: Time,
    /// When it is over.
    pub until: Time,
    /// The jobs that arrive, in percent of the usual ones.
    pub percent: u32,
}

impl Announcement {
    /// Whether it may be announced at `now`.
    pub fn validate(&self, now: Time) -> Result<(), Refusal> {
        let detail = if !(100..=limits::SCALING_EVENT_PERCENT_MAX).contains(&self.percent) {
            format!("factor: 1 to {}", limits::SCALING_EVENT_PERCENT_MAX / 100)
        } else if self.until <= self.from {
            "until: must be later than from".to_owned()
        } else if self.until <= now {
            "until: this time has passed".to_owned()
        } else if self.until - self.from > limits::SCALING_EVENT_MS_MAX {
            format!("until: at most {} days after from", limits::SCALING_EVENT_MS_MAX / DAY_MS)
        } else if self.from.saturating_sub(now) > limits::SCALING_EVENT_AHEAD_MS_MAX {
            format!("from: at most {} days from now", limits::SCALING_EVENT_AHEAD_MS_MAX / DAY_MS)
        } else {
            return Ok(());
        };
        Err(Refusal::new(Code::InvalidArgument, detail))
    }

    /// Whether it ended so long ago that it is kept no more.
    pub fn is_old(&self, now: Time) -> bool {
        now.saturating_sub(self.until) > limits::SCALING_EVENT_KEPT_MS
    }
}

/// What was seen of an event, at the looks at the load that fell into it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Score {
    /// Jobs that were forecast without it, in hundredths.
    pub usual_centijobs: u64,
    /// Jobs that arrived.
    pub jobs: u64,
    /// For how long agents and waits were watched. Nobody looks while leadership moves.
    pub seen_ms: u64,
    /// Agents that were ready when it began, if that was seen.
    pub agents_at_start: Option<u32>,
    /// The most agents.
    pub agents_max: u32,
    /// The most jobs that waited.
    pub waiting_max: u64,
    /// The longest that a job had waited.
    pub wait_ms_max: u64,
    /// Whether the event is over, and nothing is added any more.
    pub is_final: bool,
}

/// An event as it is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScalingEvent {
    /// What was announced.
    pub announced: Announcement,
    /// What came; none before it begins.
    pub score: Option<Score>,
}

impl ScalingEvent {
    /// Whether its score is complete.
    pub fn is_scored(&self) -> bool {
        self.score.is_some_and(|score| score.is_final)
    }
}

/// What is done to events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Makes an event, or replaces the one of that name.
    Put(Announcement),
    /// Withdraws an event, or forgets one that is over.
    Delete {
        /// The type of agents.
        agent_type: Name,
        /// The event.
        name: Name,
    },
    /// Keeps the scores of events that are still as they were announced, and removes old events.
    Score(Vec<(Announcement, Score)>),
}
