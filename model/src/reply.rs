//! What comes back: a reply to the caller and a to-do list for the leader.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::code::{Code, Refusal};
use crate::command::Eta;
use crate::id::Name;
use crate::job::JobState;
use crate::run::Entry;
use crate::schedule::Started;
use crate::workflow::{Status, TemplateRef};

/// What applying one command answers.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// For the caller.
    pub reply: Reply,
    /// For the leader alone.
    pub effects: Vec<Effect>,
}

/// The answer to one command. Part of the replicated state where an idempotency key keeps it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// Nothing was changed.
    Refused(Refusal),
    /// One per job of the enqueue, in order.
    Enqueued(Vec<Enqueued>),
    /// What the worker now holds.
    Leased(Leased),
    /// One per item of the ack, nack or extend, in order.
    Items(Vec<ItemResult>),
    /// The job's state after a cancel or retry.
    State(JobState),
    /// A sweep (purge, redrive, tick).
    Swept {
        /// Things done.
        done: u64,
        /// There is more to do: ask again.
        more: bool,
    },
    /// A definition was changed: its new version.
    Version(u64),
    /// Done; nothing to say.
    Done,
    /// A template was put.
    TemplatePut {
        /// The newest version now.
        version: u32,
        /// There was none of that name.
        created: bool,
        /// The content is another than before.
        changed: bool,
        /// When the newest version was made.
        updated_at: Time,
    },
    /// A workflow, and how it stands now.
    Workflow {
        /// Its sequence within the partition.
        seq: u64,
        /// Where it stands.
        status: Status,
    },
    /// A schedule was put.
    SchedulePut {
        /// There was none of that name.
        created: bool,
    },
    /// An artifact was put.
    ArtifactPut {
        /// The newest version now.
        version: u32,
        /// There was none at that path.
        created: bool,
        /// It is another version than before.
        changed: bool,
        /// When the newest version was made.
        updated_at: Time,
    },
    /// A webhook was put.
    WebhookPut {
        /// Its version now.
        version: u64,
        /// There was none of that name.
        created: bool,
    },
    /// An API key was made.
    KeyMade {
        /// Its id.
        id: Name,
        /// When.
        at: Time,
    },
    /// What the first lease call under this key was given.
    LeasesKept(Vec<KeptLease>),
    /// So many leases were lent.
    Lent(u32),
    /// One per journal or park, in order.
    Runs(Vec<RunResult>),
    /// A schedule's run for a tick, or for none.
    ScheduleRun {
        /// The run.
        started: Started,
        /// The tick had it already.
        duplicate: bool,
    },
    /// Where the first call under this key was sent.
    Placed(crate::placement::Plan),
    /// A part of a queue's dead jobs was looked at.
    Redriven {
        /// Jobs that were put back.
        done: u64,
        /// The seq to go on from, if there are more.
        next: Option<u64>,
    },
}

/// A lease as it was when it was given out, in whatever partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptLease {
    /// The job's partition.
    pub partition: u16,
    /// The job's sequence there.
    pub seq: u64,
    /// From 1.
    pub attempt: u32,
    /// The fencing token.
    pub token: u64,
    /// On the state's clock.
    pub expires_at: Time,
    /// How long the lease lasts from its start.
    pub lease_ms: u64,
}

/// A job that was taken in, or found by its unique key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enqueued {
    /// Sequence within the partition.
    pub seq: u64,
    /// Where it stands.
    pub state: JobState,
    /// It was there already, by its unique key.
    pub duplicate: bool,
    /// When it is expected to start. It is kept with the answer, so that a repetition tells the same.
    pub eta: Option<Eta>,
}

/// The answer to a lease.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Leased {
    /// What the worker now holds. Payloads are read beside it, on the leader.
    pub jobs: Vec<LeasedJob>,
    /// Ready jobs are left that a further lease would be given now.
    pub more: bool,
    /// Ready jobs are left that a rate limit gives out from then on.
    pub next_at: Option<Time>,
}

/// One leased job.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LeasedJob {
    /// Sequence within the partition.
    pub seq: u64,
    /// The queue it came from.
    pub queue: Name,
    /// The project it belongs to.
    pub project: Name,
    /// From 1.
    pub attempt: u32,
    /// It dies when `attempt` has reached this and fails.
    pub max_attempts: u32,
    /// What the worker of an earlier attempt last said about how far it is: JSON text.
    pub progress: Option<Bytes>,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// The fencing token.
    pub token: u64,
    /// On the state's clock.
    pub expires_at: Time,
    /// How long the lease lasts from its start.
    pub lease_ms: u64,
    /// JSON object text, or empty.
    pub metadata: Bytes,
    /// The workflow it is a step of.
    pub workflow: Option<Name>,
    /// 0 to 9.
    pub priority: u8,
    /// When it became ready, or soon before.
    pub ready_at: Time,
    /// Who was served with it: the same for all jobs of a project, fairness key and set of requirements, in any
    /// partition.
    pub lane: u64,
}

impl LeasedJob {
    /// What a worker is given beside the payload, in bytes, as far as callers said how long it is.
    pub fn bytes_beside(metadata: &[u8], progress: Option<&[u8]>, error: Option<&str>) -> usize {
        metadata.len() + progress.map_or(0, <[u8]>::len) + error.map_or(0, str::len)
    }
}

/// The answer to one ack, nack or extend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemResult {
    /// None: it was done.
    pub code: Option<Code>,
    /// The caller wants the job cancelled (extend only).
    pub cancel_requested: bool,
    /// When the lease now ends (extend only).
    pub expires_at: Option<Time>,
}

/// The answer to one journal or park of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunResult {
    /// None: it was done.
    pub code: Option<Code>,
    /// The run has given its lease back.
    pub is_parked: bool,
    /// The caller wants the run cancelled.
    pub cancel_requested: bool,
    /// When the lease now ends.
    pub expires_at: Option<Time>,
    /// Of a journal those that were there already under a key, of a park those that meet its waits. There may be more than
    /// an answer has room for.
    pub entries: Vec<Entry>,
}

/// A lease that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailedLease {
    /// Its job.
    pub seq: u64,
    /// The job has failed before, or had no further attempt: it was not just one of those that go well the next time.
    pub is_repeated: bool,
}

/// How leases of one worker in one queue ended: what breakers go by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeasesEnded {
    /// Who held them.
    pub worker: Name,
    /// The jobs' queue.
    pub queue: Name,
    /// With success.
    pub done: u32,
    /// With a nack, by their time, or by the time of the workflow's task.
    pub failed: Vec<FailedLease>,
    /// In ways that say nothing of the worker: nobody wanted the job any more, or it never got there.
    pub other: u32,
}

/// What the leader does after an entry was applied. Replicas drop it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The queue has something to deliver that it did not have, or a limit was freed.
    QueueReady(Name),
    /// Queue definitions or lifecycle rules changed (meta): push them to the partitions.
    DefinitionsChanged,
    /// Somebody wants a leased job cancelled: tell its worker now. Should that fail, the next extend does.
    CancelRequested {
        /// The job.
        seq: u64,
        /// The lease.
        token: u64,
        /// Who holds it.
        worker: Name,
    },
    /// Leases of a worker ended.
    LeasesEnded(LeasesEnded),
    /// So many deliveries were not made, as too many of their webhooks wait.
    DeliveriesDropped(u64),
    /// A workflow that is no other's part came to its end.
    WorkflowEnded {
        /// How.
        status: Status,
        /// How long it took.
        took_ms: u64,
        /// What it was made from.
        template: Option<TemplateRef>,
    },
    /// A sub-workflow waits for what its template makes of its input.
    InputWaits,
    /// Leases ended that count in another partition, the home of this queue.
    LeasesReturned(Name),
    /// Schedules want to know their next ticks.
    TicksWanted,
}
