//! What can be asked of the state: the alphabet of the Raft log.
//!
//! Commands are encoded with postcard inside an [`Envelope`] whose first byte is the format
//! version. Variants are only ever added at the end, and are proposed when the group's [`rules`](crate::rules) have them. A replica that
//! meets a command which its build does not know ends there: to pass it over would lead to another state.

mod jobs;
mod leases;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::jobs::{Eta, NewJob, UNIQUE_WHILE_KEPT, When};
pub use self::leases::{Ack, Extend, Lease, Lend, Nack, Sticky};
use crate::Time;
use crate::artifact::{ArtifactPath, PutArtifact};
use crate::audit::NewEntry;
use crate::bulk;
pub use crate::envelope::{Envelope, Idempotency};
use crate::id::Name;
use crate::job::JobState;
use crate::key::NewKey;
use crate::lifecycle::{Lifecycle, Rule, Stay, VersionId};
use crate::placement;
use crate::queue::QueueConfig;
use crate::quota::Quota;
use crate::reply::KeptLease;
use crate::restore::Restore;
use crate::rules::Rules;
use crate::run;
use crate::scaling::ScalingPolicy;
use crate::schedule::{NewSchedule, Timetables};
use crate::template::{Expected, PutTemplate};
use crate::webhook::{PutWebhook, Subscription};
use crate::workflow::{NewTask, NewWorkflow, TaskRef};

/// The payload of one Raft log entry: whatever commands arrived while the last one was on its way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's stamp on the state's clock. The state keeps max(stamp, last): time never goes back.
    pub at: Time,
    /// Encoded envelopes, each applied as one atomic command, in order.
    pub commands: Vec<Bytes>,
}

/// Everything that can change a partition, or the meta group (the commands from [`Command::PutQueue`] on).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Takes jobs in; all of them or none.
    Enqueue(Vec<NewJob>),
    /// Gives ready jobs of a queue to a worker.
    Lease(Lease),
    /// Ends leases with success; each item stands for itself.
    Ack(Vec<Ack>),
    /// Ends leases with failure; each item stands for itself.
    Nack(Vec<Nack>),
    /// Prolongs leases; each item stands for itself.
    Extend(Vec<Extend>),
    /// Cancels a waiting job at once, asks the worker of a leased one.
    Cancel(u64),
    /// Puts a dead or cancelled job back, with as many attempts again.
    Retry(u64),
    /// Makes a queue's definition known to this partition (pushed from the meta group).
    SetQueue(QueueDefinition),
    /// Forgets a queue's definition, if the queue is empty here; up to that meta version.
    ForgetQueue {
        /// The queue.
        name: Name,
        /// The meta version of the deletion.
        version: u64,
    },
    /// Removes what waits in a queue, up to [`crate::limits::SWEEP_MAX`] jobs a command.
    Purge(Name),
    /// Puts the dead jobs of a queue back, up to [`crate::limits::SWEEP_MAX`] jobs a command.
    Redrive(Name),
    /// Does what is due: run_at, lease ends, deadlines, windows, retention; a bounded number a command.
    Tick,
    /// Records the idempotency key alone (the envelope's).
    Reserve,
    /// Changes nothing: a place in the log, at which replicas compare their digests.
    Marker(u64),
    /// Meta: creates or replaces a queue's configuration.
    PutQueue {
        /// The queue.
        name: Name,
        /// Its whole configuration.
        config: QueueConfig,
    },
    /// Meta: pauses, resumes, drains or undrains a queue.
    SwitchQueue {
        /// The queue; it is defined with defaults if it was not.
        name: Name,
        /// New value of the pause switch, if it changes.
        paused: Option<bool>,
        /// New value of the drain switch, if it changes.
        draining: Option<bool>,
    },
    /// Meta: deletes a queue's definition.
    DeleteQueue(Name),
    /// Meta: records a node's addresses.
    PutNode(NodeRecord),
    /// Meta: forgets a node.
    DeleteNode(u64),
    /// Meta: gives the cluster its number, unless it has one. It tells it from another one of the same name.
    FormCluster(u64),
    /// Meta: makes a template, or its next version.
    PutTemplate(PutTemplate),
    /// Meta: deletes a template with all its versions.
    DeleteTemplate {
        /// The template.
        name: Name,
        /// What must be true of the template that is there.
        expected: Expected,
    },
    /// Starts a workflow.
    StartWorkflow(Box<NewWorkflow>),
    /// Cancels a workflow with all that runs in it.
    CancelWorkflow(u64),
    /// Pauses a workflow (nothing new begins), or lets it go on.
    PauseWorkflow {
        /// The workflow.
        seq: u64,
        /// Pause, or resume.
        paused: bool,
    },
    /// Goes on with a failed or cancelled workflow from what did not succeed.
    RetryWorkflow(u64),
    /// Tells a workflow something that a task waits for, or will.
    Signal {
        /// The workflow.
        seq: u64,
        /// Which signal.
        name: String,
        /// JSON text.
        payload: Bytes,
    },
    /// Adds tasks to a workflow, under the lease of one of its tasks.
    AddTasks(Box<AddTasks>),
    /// Makes a schedule, or replaces it.
    PutSchedule(Box<NewSchedule>),
    /// Pauses a schedule, or lets it go on.
    PauseSchedule {
        /// The schedule.
        name: Name,
        /// Pause, or resume.
        paused: bool,
    },
    /// Deletes a schedule; what it started goes on.
    DeleteSchedule(Name),
    /// Makes an artifact, or its next version; a majority has its chunks already.
    PutArtifact(Box<PutArtifact>),
    /// Deletes an artifact with all its versions.
    DeleteArtifact {
        /// Where it belongs.
        project: Name,
        /// Where it is there.
        path: ArtifactPath,
        /// What must be true of the artifact that is there.
        expected: Expected,
    },
    /// Meta: makes a webhook, or replaces it.
    PutWebhook(Box<PutWebhook>),
    /// Meta: disables a webhook, if it is still of that version.
    DisableWebhook {
        /// The project whose events it tells.
        project: Name,
        /// The webhook.
        name: Name,
        /// Its version.
        version: u64,
    },
    /// Meta: deletes a webhook.
    DeleteWebhook {
        /// The project whose events it tells.
        project: Name,
        /// The webhook.
        name: Name,
    },
    /// Makes a webhook known to this partition (pushed from the meta group).
    SetWebhook(Box<Subscription>),
    /// Forgets a webhook; up to that meta version.
    ForgetWebhook {
        /// The project whose events it told.
        project: Name,
        /// The webhook.
        name: Name,
        /// Its newest version that is to be forgotten.
        version: u64,
    },
    /// Meta: makes or replaces what becomes of a project's artifacts as they grow old.
    PutLifecycle {
        /// The project.
        project: Name,
        /// Its rules.
        rules: Vec<Rule>,
    },
    /// Meta: deletes such rules; what was moved stays where it is.
    DeleteLifecycle(Name),
    /// Makes a project's rules known to this partition (pushed from the meta group).
    SetLifecycle(Lifecycle),
    /// A version's chunks were moved.
    MoveVersion {
        /// Which.
        id: VersionId,
        /// Where they are now: where they were to be.
        to: Stay,
    },
    /// Meta: makes an API key.
    MakeKey(Box<NewKey>),
    /// Meta: revokes an API key.
    RevokeKey(Name),
    /// Meta: notes when keys were used last, up to [`crate::limits::KEY_USES_MAX`] a command.
    UseKeys(Vec<(Name, Time)>),
    /// Meta: appends to the audit log, up to [`crate::limits::AUDIT_APPEND_MAX`] entries a command.
    AppendAudit(Vec<NewEntry>),
    /// Meta: makes or replaces a project's quota.
    PutQuota(Box<Quota>),
    /// Meta: deletes a project's quota.
    DeleteQuota(Name),
    /// Meta: makes or replaces how the pool of an agent type is sized.
    PutScaling(ScalingPolicy),
    /// Meta: deletes it.
    DeleteScaling(Name),
    /// Meta: keeps what the controller of an agent type has learned, in a form that the controller knows; nothing: it
    /// is forgotten.
    SaveScaling {
        /// The type.
        agent_type: Name,
        /// At most [`crate::limits::SCALING_MEMORY_BYTES_MAX`].
        bytes: Bytes,
    },
    /// Fills an empty group from a backup, one step of it.
    Restore(Restore),
    /// Records the idempotency key (the envelope's) of an enqueue that spans partitions, and a number that is drawn
    /// for it: the keys of its parts are made of both.
    Begin(u64),
    /// Takes back one part of an enqueue that spans partitions, since another part was refused.
    Withdraw {
        /// The part's key. Whatever comes under it later finds nothing to do.
        idempotency: Idempotency,
        /// What to do if its jobs are in: take them out again, or leave them and answer with them.
        undo: bool,
    },
    /// Forgets the key of an enqueue whose parts were all taken back, if it still has this number.
    Release {
        /// The call's key.
        idempotency: Idempotency,
        /// The number that it began with.
        number: u64,
    },
    /// Records what a lease call gave out, under its idempotency key (the envelope's).
    KeepLeases(Vec<KeptLease>),
    /// Tells how many jobs lanes of a queue were given in other partitions, which are to count here as well.
    ServedElsewhere {
        /// The queue.
        queue: Name,
        /// Lanes by [`LeasedJob::lane`](crate::reply::LeasedJob::lane), each with its jobs.
        lanes: Vec<(u64, u32)>,
    },
    /// Says what a template makes of an input that expressions gave to a sub-workflow.
    Prepared(Box<PreparedInput>),
    /// Tells a queue's home how many leases another partition holds, and asks for more.
    Lend(Lend),
    /// What follows is applied by these rules, unless they are older than those in force.
    Raise(Rules),
    /// Has nothing in the group delivered or become due, or lets it go on.
    PauseGroup(bool),
    /// Rules 2: gives schedules their next ticks.
    SetTimetables(Timetables),
    /// Rules 4: writes entries into journals of runs; each item stands for itself.
    Journal(Vec<run::Journal>),
    /// Rules 4: gives leases of runs back until something is there that they wait for; each item stands for itself.
    Park(Vec<run::Park>),
    /// Rules 4: makes children of a run.
    Spawn(Box<run::Spawn>),
    /// Rules 4: tells a run something that it waits for, or will.
    Tell(run::Tell),
    /// Rules 4: puts a dead or cancelled run back, without what is in its journal from an entry on.
    RetryFrom(run::Retry),
    /// Rules 4: starts a workflow as a child of a run.
    SpawnWorkflow(Box<run::SpawnWorkflow>),
    /// Rules 4, meta: gives the cluster the secret that signs its links, unless it has one.
    SetLinkSecret(run::LinkSecret),
    /// Rules 5: starts a workflow with metadata, JSON object text.
    StartWorkflowWith(Box<NewWorkflow>, Bytes),
    /// Rules 5: the same as a child of a run.
    SpawnWorkflowWith(Box<run::SpawnWorkflow>, Bytes),
    /// Rules 5: takes in the job of a bulk action, with [`bulk::Mandate::last_seqs`].
    StartBulk(Box<NewJob>, Vec<u64>),
    /// Rules 5: carries a bulk action out on some jobs; each stands for itself.
    ChangeEach(bulk::Action, Vec<bulk::Found>),
    /// Rules 5: starts what a schedule starts, beside its own ticks.
    RunSchedule {
        /// The schedule.
        name: Name,
        /// The past tick that it is for; none: it is for no tick.
        tick: Option<Time>,
    },
    /// Rules 5: goes on with a workflow that is over from a task, which is done anew with all that depends on it.
    RetryWorkflowFrom {
        /// The workflow.
        seq: u64,
        /// The task.
        task: Name,
    },
    /// Rules 5, meta: announces, withdraws or scores events that scaling expects.
    ScalingEvents(crate::scaling_event::Change),
    /// Rules 6, meta: replaces all placement rules.
    PutPlacement {
        /// The new ones; empty: none.
        rules: Vec<placement::Rule>,
        /// The version that they replace, if the caller says.
        expected: Option<u64>,
    },
    /// Rules 6: as [`Command::Begin`], for a call whose work goes where placement rules say.
    BeginPlaced(placement::Plan),
    /// Rules 13: as [`Command::Redrive`], but it goes on where the last one stopped, and looks at each job once.
    RedriveFrom {
        /// The queue.
        queue: Name,
        /// The lowest seq to look at.
        from: u64,
    },
}

/// What a template makes of the input of a sub-workflow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedInput {
    /// The task that waits for it.
    pub at: TaskRef,
    /// The [hash](Self::hash) of the input.
    pub of: [u8; 16],
    /// What its schema refuses; or the input with its defaults, if it lacked any.
    pub input: Result<Option<Bytes>, String>,
}

impl PreparedInput {
    /// First 16 bytes of BLAKE3 over an input.
    pub fn hash(input: &[u8]) -> [u8; 16] {
        blake3::hash(input).as_bytes().first_chunk().copied().unwrap_or_default()
    }
}

/// Adds tasks to a running workflow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AddTasks {
    /// The workflow.
    pub seq: u64,
    /// The job of the workflow's running task, if the caller says.
    pub job: Option<u64>,
    /// The running task, if the caller says.
    pub task: Option<Name>,
    /// The lease of that task's job.
    pub token: u64,
    /// What is to be done. A task that is there already, exactly so, is left alone.
    pub tasks: Vec<NewTask>,
}

/// A queue as the meta group defines it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueueDefinition {
    /// The queue.
    pub name: Name,
    /// Grows with every change of the definition; a partition keeps the newest.
    pub version: u64,
    /// What it is configured to do.
    pub config: QueueConfig,
    /// Nothing is delivered.
    pub paused: bool,
    /// Nothing is taken in; what is there is worked off.
    pub draining: bool,
    /// Whether this partition is the queue's home (see [`QueueConfig::is_homed`]); set by the pusher.
    pub home: bool,
}

impl QueueDefinition {
    /// Whether the queue has limits that hold at its home, which is another partition: there it borrows what it leases.
    pub(crate) fn borrows(&self) -> bool {
        !self.home && (self.config.rate_limit.is_some() || self.config.max_in_flight.is_some())
    }
}

/// A node's place in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The node.
    pub id: u64,
    /// `host:port` of QUIC between nodes.
    pub peer: String,
    /// `host:port` of REST and gRPC.
    pub public: String,
    /// The version of its program.
    pub version: String,
    /// Made with its data folder: a node that lost its disk comes back under another one.
    pub incarnation: String,
}

impl Command {
    /// Whether it brings what is kept from then on, and is not part of work under way.
    pub fn brings_what_is_new(&self) -> bool {
        let starts = matches!(self, Self::StartWorkflow(_) | Self::StartWorkflowWith(..) | Self::RunSchedule { .. });
        starts || matches!(self, Self::Enqueue(_) | Self::PutTemplate(_) | Self::PutSchedule(_) | Self::PutArtifact(_))
    }
}

/// Filter of a list of jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListFilter {
    /// Jobs of this queue only.
    pub queue: Option<Name>,
    /// Jobs in this state only.
    pub state: Option<JobState>,
    /// Jobs of this project only.
    pub project: Option<Name>,
}

#[cfg(test)]
mod tests;
