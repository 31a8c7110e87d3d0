//! What asks for leases, prolongs them and ends them.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::id::Name;
use crate::job::Payload;

/// Leases of a queue whose limits hold at its home, for jobs that are in another partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lend {
    /// The queue.
    pub queue: Name,
    /// The other partition.
    pub to: u16,
    /// The last entry that it had applied when it said this; what it said before that does not count any more.
    pub as_of: u64,
    /// Leases that it holds.
    pub held: u64,
    /// Of those that it was lent, so many found no job: what the queue's rate gave for them comes back.
    pub unused: u32,
    /// More that it wants.
    pub max: u32,
}

/// Asks for ready jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The queue.
    pub queue: Name,
    /// Who will hold them.
    pub worker: Name,
    /// At most this many.
    pub max: u32,
    /// At most this many bytes of payloads, metadata, progress and errors, but at least one job.
    pub bytes_max: u32,
    /// Overrides the queue's.
    pub lease_ms: Option<u64>,
    /// Jobs of this project only.
    pub project: Option<Name>,
    /// What the worker is: it gets jobs whose requirements are among these.
    pub labels: BTreeMap<String, String>,
    /// Which jobs with a sticky key look for this worker; none: it takes any.
    pub sticky: Option<Sticky>,
    /// Where the queue's limits hold at its home: leases that this partition may hold afterwards, by what that lent.
    pub held_max: u64,
}

impl Lease {
    /// Asks for up to `max` jobs of any project that require nothing, whatever their payloads' size.
    pub fn new(queue: Name, worker: Name, max: u32) -> Self {
        Self {
            queue,
            worker,
            max,
            bytes_max: u32::MAX,
            lease_ms: None,
            project: None,
            labels: BTreeMap::new(),
            sticky: None,
            held_max: 0,
        }
    }

    /// Whether the jobs in a slot of a lane look for this worker, or for nobody.
    pub(crate) fn is_sought(&self, slot: u8, requires: bool) -> bool {
        let Some((sticky, bit)) = self.sticky.zip(slot.checked_sub(1)) else { return true };
        let slots = if requires { sticky.alike } else { sticky.slots };
        slots.checked_shr(bit.into()).unwrap_or(0) & 1 == 1
    }
}

/// Which jobs with a sticky key look for a worker. Bit `n` stands for the keys of slot `n` (see
/// [`crate::sticky_slot`]). Which worker a slot looks for is for the asker to say; the state only holds
/// its jobs back from others for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sticky {
    /// Slots that look for this worker, of all workers of the queue.
    pub slots: u64,
    /// Slots that look for it of the workers with its labels: these count for jobs that require something.
    pub alike: u64,
    /// How long a ready job waits for the worker that it looks for before anybody may have it.
    pub wait_ms: u64,
}

/// Ends a lease with success.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The job.
    pub seq: u64,
    /// The lease.
    pub token: u64,
    /// Kept with the job.
    pub result: Option<Payload>,
}

/// Ends a lease with failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nack {
    /// The job.
    pub seq: u64,
    /// The lease.
    pub token: u64,
    /// Kept with the job.
    pub error: Option<String>,
    /// Overrides the backoff.
    pub retry_in_ms: Option<u64>,
    /// No further attempt.
    pub dead: bool,
    /// The worker gives the job back, or never got it: nobody failed, and there is one attempt more.
    pub released: bool,
}

/// Prolongs a lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extend {
    /// The job.
    pub seq: u64,
    /// The lease.
    pub token: u64,
    /// From now; the length of the lease if absent.
    pub lease_ms: Option<u64>,
    /// JSON text.
    pub progress: Option<Bytes>,
}
