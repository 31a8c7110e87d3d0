//! Bulk actions: cancel, retry or redrive all that a filter takes.
//!
//! One is a job of a reserved queue, which a worker on each node leases. That worker searches, and proposes what is to
//! change by name: filters stay out of the log.

use serde::{Deserialize, Serialize};

use crate::code::{Code, Refusal};
use crate::filter::Kind;
use crate::id::Name;
use crate::job::JobState;

/// The queue of the bulk actions.
pub const QUEUE: &str = "bravo.bulk";

/// What is done to each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Cancels what is not over.
    Cancel,
    /// Puts back what is dead, failed or cancelled.
    Retry,
    /// Puts back what is dead or failed.
    Redrive,
}

impl Action {
    /// A filter for all that it can be done to.
    pub const fn applies_to(self, kind: Kind) -> &'static str {
        match (self, kind) {
            (Self::Cancel, Kind::Jobs) => "state in (blocked, scheduled, ready, leased)",
            (Self::Retry, Kind::Jobs) => "state in (dead, cancelled)",
            (Self::Redrive, Kind::Jobs) => "state = dead",
            (Self::Cancel, Kind::Workflows) => "status in (pending, running, paused)",
            (Self::Retry, Kind::Workflows) => "status in (failed, cancelled)",
            (Self::Redrive, Kind::Workflows) => "status = failed",
        }
    }
}

/// What is asked for: the job's payload, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// What is done.
    pub action: Action,
    /// To jobs or to workflows.
    pub kind: Kind,
    /// To which of them.
    pub filter: String,
}

/// Whose bulk action a job is. A job without this row came into the queue in another way, and is not carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mandate {
    /// The project that its caller was bound to.
    pub scope: Option<Name>,
    /// The last seq of each partition when it was asked for. What came later is not meant, or a busy queue would keep it
    /// going for ever.
    pub last_seqs: Vec<u64>,
}

/// A job as it was when a search found it. One that has moved on since is left alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The job.
    pub seq: u64,
    /// Where it stood.
    pub state: JobState,
    /// Its leases until then.
    pub attempt: u32,
}

/// Refuses the reserved queue; `what` is the field that names it.
pub fn refuse_queue(what: &str, name: &Name) -> Result<(), Refusal> {
    if name.as_str() != QUEUE {
        return Ok(());
    }
    Err(Refusal::new(Code::InvalidArgument, format!("{what}: the queue {QUEUE} is reserved for bulk actions")))
}
