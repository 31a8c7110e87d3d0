//! What queries of a group's state are answered with.

use bravo_model::artifact::Artifact;
use bravo_model::audit;
use bravo_model::row::{Flow, PRIORITIES};
use bravo_model::run;
use bravo_model::schedule::{Schedule, Target};
use bravo_model::template::{Template, TemplateVersion};
use bravo_model::workflow::{Event, NewTask, Plan, Workflow};
use bravo_model::{FailedAttempt, Job, Name, Payload, Time, view};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A job with what belongs to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JobRead {
    /// Its record.
    pub job: Job,
    /// What it was enqueued with; none if that was not asked for.
    pub payload: Option<Payload>,
    /// What its worker answered.
    pub result: Option<Payload>,
    /// Attempts that failed.
    pub failed: Vec<FailedAttempt>,
}

/// A part of a run's journal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct JournalRead {
    /// In order.
    pub entries: Vec<run::Entry>,
    /// The number after which it goes on.
    pub next: Option<u32>,
}

/// A page of jobs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JobsPage {
    /// The jobs.
    pub jobs: Vec<Job>,
    /// Where the next page starts.
    pub next: Option<u64>,
}

/// Why a job waits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Why {
    /// The reason's name.
    pub reason: String,
    /// What would change it.
    pub detail: String,
    /// Until when, where that is known.
    pub until: Option<Time>,
}

/// One queue's counts in one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueueCounts {
    /// The queue.
    pub name: Name,
    /// Ready jobs, also those behind a limit.
    pub ready: u64,
    /// Jobs that wait for their time.
    pub scheduled: u64,
    /// Jobs that wait for other tasks.
    pub blocked: u64,
    /// Jobs that workers hold.
    pub leased: u64,
    /// Dead jobs.
    pub dead: u64,
    /// Jobs that are done with, and kept.
    pub finished: u64,
    /// When the oldest ready job became ready.
    pub oldest_ready_at: Option<Time>,
    /// The version of its definition that the partition knows; 0 if nobody defined it.
    pub version: u64,
    /// It does what a definition says, and not what queues do that nobody defined.
    pub is_defined: bool,
    /// It was deleted, and holds nothing but jobs that had finished before.
    pub is_deleted: bool,
    /// The state's time when this was counted.
    pub now: Time,
    /// What has gone through it.
    pub flow: Flow,
    /// Jobs that a lease would be given now, by priority.
    pub open: [u64; PRIORITIES],
    /// Nothing is delivered.
    pub paused: bool,
}

impl QueueCounts {
    /// Whether the partition has no job of it.
    pub fn is_empty(&self) -> bool {
        let jobs = [self.ready, self.scheduled, self.blocked, self.leased, self.dead, self.finished];
        jobs.iter().all(|count| *count == 0)
    }

    /// Whether the queue is there by its use, whatever meta says: a partition may have been told of a definition just as
    /// it was deleted, and finished jobs are kept for longer than their queue.
    pub fn is_used(&self) -> bool {
        !self.is_deleted && (self.version == 0 || !self.is_empty())
    }
}

/// How many leases a queue's limits leave at its home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasesLeft {
    /// So many.
    pub leases: u64,
    /// If there are none for the queue's rate alone, when there are.
    pub until: Option<Time>,
}

/// All templates.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TemplatesRead {
    /// How many changes they had.
    pub changes: u64,
    /// By name; none if that is how many changes the asker knew of.
    pub templates: Option<Vec<Template>>,
}

/// One version of a template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemplateRead {
    /// The template.
    pub head: Template,
    /// Which version it is.
    pub version: u32,
    /// The version.
    pub of: TemplateVersion,
}

/// A workflow with a part of its tasks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkflowRead {
    /// Its record.
    pub workflow: Workflow,
    /// What it was started with, as JSON text.
    pub input: Bytes,
    /// Its tasks from the place that was asked for.
    pub tasks: Vec<view::TaskView>,
    /// The place of the next one; none: these were the last.
    pub next: Option<u32>,
    /// JSON object text, or empty. It travels beside the rest, in [`AnyAnswer::DescribedWorkflow`](super::AnyAnswer).
    #[serde(skip)]
    pub metadata: Bytes,
}

/// A page of workflows with their metadata.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkflowsFound {
    /// Each with JSON object text, or none.
    pub workflows: Vec<(Workflow, Bytes)>,
    /// The number behind which the next page begins; none: this was the last.
    pub next: Option<u64>,
}

/// A page of workflows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkflowsPage {
    /// The workflows.
    pub workflows: Vec<Workflow>,
    /// Where the next page starts.
    pub next: Option<u64>,
}

/// One task of a workflow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TaskRead {
    /// The project that the workflow belongs to.
    pub project: Name,
    /// The task; none if the workflow has no such task.
    pub task: Option<Box<view::TaskView>>,
}

/// Items of a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ItemsRead {
    /// The project that the workflow belongs to.
    pub project: Name,
    /// What was asked for; none if the workflow has no such task.
    pub spec: Option<NewTask>,
    /// The items, in order.
    pub items: Vec<view::ItemView>,
    /// Where the next page starts; none: these were the last.
    pub next: Option<u32>,
}

/// Some of a workflow's events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EventsRead {
    /// Each with its number and its task's name.
    pub events: Vec<(u32, Event, Option<Name>)>,
    /// The workflow is over: after these there are no more unless somebody retries it.
    pub over: bool,
}

/// A schedule with what it starts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScheduleRead {
    /// Its record.
    pub schedule: Schedule,
    /// What a tick starts.
    pub target: Target,
    /// The same as the caller wrote it; may be empty.
    pub source: Bytes,
    /// The clock that it runs by.
    pub now: Time,
}

impl ScheduleRead {
    /// The same for a list: without what may be large of what it starts.
    pub(crate) fn brief(mut self) -> Self {
        self.source = Bytes::new();
        match &mut self.target {
            Target::Job(job) => (job.payload.bytes, job.metadata) = (Bytes::new(), Bytes::new()),
            Target::Workflow(new) => (new.input, new.plan) = (Bytes::new(), Plan::default()),
        }
        self
    }
}

/// A page of artifacts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ArtifactsPage {
    /// The artifacts, by path.
    pub artifacts: Vec<Artifact>,
    /// Whether there are more.
    pub has_more: bool,
}

/// A page of the audit log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditPage {
    /// The entries, the oldest first.
    pub entries: Vec<audit::Entry>,
    /// Where the next page starts.
    pub next: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_that_was_deleted_while_a_partition_was_told_of_it_does_not_count_as_there() {
        let told = QueueCounts {
            name: Name::parse("name", "q").unwrap(),
            ready: 0,
            scheduled: 0,
            blocked: 0,
            leased: 0,
            dead: 0,
            finished: 0,
            oldest_ready_at: None,
            version: 7,
            is_defined: true,
            is_deleted: false,
            now: 1,
            flow: Flow::default(),
            open: [0; PRIORITIES],
            paused: false,
        };
        assert!(!told.is_used());
        assert!(QueueCounts { version: 0, ..told.clone() }.is_used());
        assert!(QueueCounts { finished: 1, ..told.clone() }.is_used());
        assert!(!QueueCounts { finished: 1, is_deleted: true, ..told.clone() }.is_used());
        assert!(QueueCounts { dead: 1, ..told }.is_used());
    }
}
