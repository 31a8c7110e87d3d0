//! Where somebody is in `bravo top`: a view, or something that was opened from it.

use std::time::Duration;

use bravo_client::proto::{JobState, WorkflowStatus};

use super::EVERY;

const WORKFLOW_STATES: [WorkflowStatus; 4] =
    [WorkflowStatus::Unspecified, WorkflowStatus::Running, WorkflowStatus::Failed, WorkflowStatus::Paused];
const RUN_STATES: [JobState; 6] =
    [JobState::Blocked, JobState::Dead, JobState::Leased, JobState::Ready, JobState::Scheduled, JobState::Cancelled];
const JOB_STATES: [JobState; 5] =
    [JobState::Dead, JobState::Ready, JobState::Leased, JobState::Scheduled, JobState::Blocked];

/// What is read and shown. A `cursor` is where the page of a list begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Place {
    #[default]
    Cluster,
    Queues,
    Workflows {
        status: WorkflowStatus,
        cursor: String,
    },
    Runs {
        state: JobState,
        cursor: String,
    },
    Questions {
        cursor: String,
    },
    Scaling,
    Queue {
        name: String,
        state: JobState,
        cursor: String,
    },
    Workflow(String),
    /// A job or a run, with the entries of its journal behind a number.
    Job {
        id: String,
        after: u32,
    },
    Pool(String),
}

impl Place {
    /// The views, in the order of their keys.
    pub(super) fn views() -> [(&'static str, Self); 6] {
        [
            ("Cluster", Self::Cluster),
            ("Queues", Self::Queues),
            ("Workflows", Self::Workflows { status: WORKFLOW_STATES[0], cursor: String::new() }),
            ("Runs", Self::Runs { state: RUN_STATES[0], cursor: String::new() }),
            ("Questions", Self::Questions { cursor: String::new() }),
            ("Scaling", Self::Scaling),
        ]
    }

    pub(super) fn job(id: &str) -> Self {
        Self::Job { id: id.to_owned(), after: 0 }
    }

    /// The same list in its next state, if it has states.
    pub(super) fn filtered(&self) -> Option<Self> {
        let cursor = String::new();
        match self {
            Self::Workflows { status, .. } => Some(Self::Workflows { status: next(&WORKFLOW_STATES, *status), cursor }),
            Self::Runs { state, .. } => Some(Self::Runs { state: next(&RUN_STATES, *state), cursor }),
            Self::Queue { name, state, .. } => {
                Some(Self::Queue { name: name.clone(), state: next(&JOB_STATES, *state), cursor })
            }
            _ => None,
        }
    }

    /// The time between two reads. What runs wait for takes a call for each of them.
    pub(super) fn pause(&self) -> Duration {
        if matches!(self, Self::Runs { state: JobState::Blocked, .. }) { 3 * EVERY } else { EVERY }
    }
}

fn next<T: Copy + PartialEq>(all: &[T], now: T) -> T {
    let following = all.iter().position(|one| *one == now).map_or(0, |at| at + 1);
    all[following % all.len()]
}
