//! Calls by which jobs and workers find each other across the nodes.

use std::collections::BTreeMap;

use bravo_common::ids::GroupId;
use bravo_model::command::{Lease, Lend};
use bravo_model::grown::Later;
use bravo_model::reply::LeasedJob;
use bravo_model::{Name, Payload, Time};
use serde::{Deserialize, Serialize};

use super::JournalRead;

/// Leases ready jobs at a partition's leader; if there are none, the asker is told when there are.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeaseJobs {
    /// The partition's group.
    pub group: GroupId,
    /// Which jobs, and for whom; with a `max` of 0 it is asked what there is.
    pub lease: Lease,
    /// Jobs that lanes of the queue were given in other partitions since the last call, by lane.
    pub served_elsewhere: Vec<(u64, u32)>,
    /// The priority that the jobs have at least.
    pub priority_min: u8,
}

/// Leased jobs on their way to a worker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Delivery {
    /// The jobs with their payloads.
    pub jobs: Vec<(LeasedJob, Payload)>,
    /// Ready jobs left at the leader.
    pub ready_left: u64,
    /// Milliseconds until a rate limit gives more, if that is what holds them.
    pub retry_in_ms: Option<u64>,
    /// The partition that they are in.
    pub partition: u16,
    /// Slots of sticky keys whose jobs are kept for other workers, and may go to anybody when `retry_in_ms` is over.
    pub kept: u64,
    /// The same of jobs that require something.
    pub kept_alike: u64,
    /// Work that the lane has had which is next for the asker, on the partition's own clock.
    pub front: Option<u64>,
    /// What those of the jobs have done so far that are runs, by their numbers in the partition.
    pub journals: Later<Vec<(u64, JournalRead)>>,
}

impl Delivery {
    /// Of all its jobs.
    pub fn payload_bytes(&self) -> usize {
        self.jobs.iter().map(|(_, payload)| payload.bytes.len()).sum()
    }
}

/// Tells a node whose workers wait that the queue has jobs now; answers whether one still does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobsReady {
    /// Where they are.
    pub group: GroupId,
    /// The queue.
    pub queue: Name,
    /// How many they are.
    pub ready: u64,
}

/// Tells that nobody wants these jobs any more: whoever has a stream to one of the workers passes it on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TellCancelled {
    /// The jobs.
    pub jobs: Vec<Cancelled>,
}

/// A leased job that a caller wants cancelled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cancelled {
    /// Where the job is.
    pub group: GroupId,
    /// The job.
    pub seq: u64,
    /// The lease.
    pub token: u64,
    /// Who holds it.
    pub worker: Name,
}

/// Tells the leader of a queue's home how many leases another partition holds, and asks for more.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BorrowLeases {
    /// The home's group.
    pub home: GroupId,
    /// What is held, and what is wanted.
    pub lend: Lend,
    /// The priority of the job that they are for.
    pub priority: u8,
}

/// What a queue's home lends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lent {
    /// So many leases.
    pub leases: u32,
    /// If there are none for the queue's rate alone, in how many milliseconds there are.
    pub retry_in_ms: Option<u64>,
}

/// Tells a partition's leader that the queue's home may have leases for it, and asks how many it holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeasesAvailable {
    /// The partition's group.
    pub group: GroupId,
    /// The queue.
    pub queue: Name,
}

/// Tells how leases ended in partitions that the caller leads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TellLeasesEnded {
    /// One for each worker and queue.
    pub ended: Vec<Ended>,
}

/// How leases of one worker in one queue ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// Who held them.
    pub worker: Name,
    /// The jobs' queue.
    pub queue: Name,
    /// With success.
    pub done: u32,
    /// With a failure.
    pub failed: u32,
    /// Jobs of the failed that did so again or for good, each once within the breakers' window.
    pub jobs_failed: u32,
    /// In ways that say nothing of the worker.
    pub other: u32,
}

/// Asks who works at the node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetRoster {
    /// The hash of the roster that the asker knows; 0: none.
    pub known: u64,
}

/// Who works at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// A hash of all of them.
    pub hash: u64,
    /// The workers; none: they are those that the asker knows.
    pub workers: Option<Vec<RosterEntry>>,
}

/// A worker as other nodes need to know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterEntry {
    /// The worker.
    pub worker: Name,
    /// The queues that it works for.
    pub queues: Vec<Name>,
    /// Its weight.
    pub weight: u32,
    /// A hash of its labels.
    pub labels: u64,
    /// A hash of the project whose jobs alone it gets; 0: of any.
    pub project: u64,
    /// Whether it can be counted on to take jobs.
    pub is_fresh: bool,
}

/// Asks for the workers that the node saw lately.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListWorkers;

/// A worker that a node saw lately.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkerSeen {
    /// The worker.
    pub worker: Name,
    /// The type that it says it is.
    pub agent_type: Option<Name>,
    /// The queues that it asked for.
    pub queues: Vec<Name>,
    /// Jobs that it works on at once, or the most that it asked for.
    pub capacity: u32,
    /// Jobs that it holds, as far as the node knows.
    pub in_flight: u32,
    /// When it was heard of last, by the node's wall clock.
    pub last_heartbeat: Time,
    /// What it says it is.
    pub labels: BTreeMap<String, String>,
    /// Its weight.
    pub weight: u32,
    /// The project whose jobs alone it gets.
    pub project: Option<Name>,
    /// Its breaker, as the node sees it.
    pub breaker: String,
    /// Until when the node sets it aside, by its wall clock.
    pub set_aside_until: Option<Time>,
    /// Whether it takes no more jobs, and ends those that it holds.
    pub leaves: bool,
}

/// Asks how many jobs ask the node to be let in.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetOfferedRates;

/// Jobs a millisecond that ask a node to be let in, by queue.
pub type OfferedRates = Vec<(Name, f64)>;
