//! Calls by which runs tell those who watch them what they do.

use std::sync::Arc;

use bravo_common::ids::GroupId;
use bravo_model::{JobState, Name};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Has the leader of a run's partition hand on what the run's worker tells.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Emit {
    /// The partition's group.
    pub group: GroupId,
    /// The run.
    pub seq: u64,
    /// Its lease.
    pub token: u64,
    /// The project that the caller is bound to.
    pub scope: Option<Name>,
    /// The call's own number: when it is sent again, its events are not.
    pub call: [u8; 16],
    /// In order.
    pub events: Vec<Emitted>,
}

/// Something that a step of a run tells.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Emitted {
    /// The step's key.
    pub step: Arc<str>,
    /// JSON text; none: the step begins anew, and what it told before does not count.
    pub data: Option<Bytes>,
}

/// Asks the leader of a run's partition for what the run told after a position, and waits if there is nothing yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadStream {
    /// The partition's group.
    pub group: GroupId,
    /// The run.
    pub seq: u64,
    /// The position; 0: the beginning.
    pub after: u64,
    /// How long to wait.
    pub wait_ms: u64,
}

/// Asks a partition's leader whether a job or a workflow is still under way, once it is not or the wait is over.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct AwaitEnd {
    /// The partition's group.
    pub group: GroupId,
    /// The job's number there, or the workflow's.
    pub seq: u64,
    /// Which of the two.
    pub is_workflow: bool,
    /// How long to wait.
    pub wait_ms: u64,
}

/// An event with its position, which grows from each to the next. None: some that came before may be lost.
pub type StreamItem = (u64, Option<Emitted>);

/// A part of what a run told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamPart {
    /// In order; empty if nothing came in time.
    pub items: Vec<StreamItem>,
    /// How the run ended. It comes alone, after all that there was.
    pub ended: Option<JobState>,
}
