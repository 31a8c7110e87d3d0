//! What the DUE row of a job says of it, so that a tick can pass the row without reading the job's record.

use serde::{Deserialize, Serialize};

use crate::job::{Job, JobState};
use crate::row;
use crate::table;
use crate::txn::{Key, Read, Value};

/// The value of such a row. That of a leased job is empty, and so is each that earlier rules wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Label {
    /// The job is final, and will be removed.
    Removal,
    /// It waits for its `run_at`, or has a deadline.
    Waits(Peers),
}

/// Jobs of one queue, state, priority, project and fairness key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Peers {
    pub(crate) queue: u32,
    /// Of the rest. Where two have the same, the one may have to wait for a crowd of the other.
    hash: [u8; 4],
}

impl Peers {
    pub(crate) fn of(job: &Job) -> Self {
        let priority = &mut itoa::Buffer::new();
        let key = job.fairness_key.as_deref().unwrap_or_default();
        let [a, b, c, d, ..] =
            table::h16(&[job.state.as_str(), priority.format(job.priority), job.project.as_str(), key]);
        Self { queue: job.keeping.queue_number, hash: [a, b, c, d] }
    }
}

impl Label {
    /// [`Label::Removal`] as a value. Every job gets one, so it is not allocated.
    pub(crate) const REMOVAL: Value = Value::from_static(&[0]);

    pub(crate) fn of(job: &Job) -> Option<Self> {
        match job.state {
            JobState::Leased => None,
            state if state.is_final() => Some(Self::Removal),
            _ => Some(Self::Waits(Peers::of(job))),
        }
    }

    pub(crate) fn peers(self) -> Option<Peers> {
        match self {
            Self::Removal => None,
            Self::Waits(peers) => Some(peers),
        }
    }

    /// That of a DUE row.
    pub(crate) fn read(rows: &(impl Read + ?Sized), key: &Key, value: &Value) -> Option<Self> {
        if value.is_empty() { None } else { row::parse(rows, key, value) }
    }
}
