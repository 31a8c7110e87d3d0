//! Any answer to a query, as it travels.

use super::answers::{
    ArtifactsPage, AuditPage, EventsRead, ItemsRead, JobRead, JobsPage, JournalRead, LeasesLeft, QueueCounts,
    ScheduleRead, TaskRead, TemplateRead, TemplatesRead, WorkflowRead, WorkflowsPage,
};
use bravo_model::command::{NodeRecord, QueueDefinition};
use bravo_model::key::ApiKey;
use bravo_model::lifecycle;
use bravo_model::scaling::{ScalingMemory, ScalingPolicy};
use bravo_model::schedule::Timetable;
use bravo_model::view::OpenQuestion;
use bravo_model::webhook::Subscription;
use bravo_model::{Name, Reply, quota, view, webhook};
use serde::{Deserialize, Serialize};

/// Any answer, as it travels.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum AnyAnswer {
    /// A job.
    Job(Option<Box<JobRead>>),
    /// Why a job waits.
    Why(Option<super::Why>),
    /// A page of jobs.
    Jobs(JobsPage),
    /// Counts of queues.
    Queues(Vec<QueueCounts>),
    /// Definitions of queues.
    Definitions(Vec<QueueDefinition>),
    /// Nodes.
    Nodes(Vec<NodeRecord>),
    /// All templates.
    Templates(TemplatesRead),
    /// One version of a template.
    Template(Option<TemplateRead>),
    /// A workflow.
    Workflow(Option<Box<WorkflowRead>>),
    /// A page of workflows.
    Workflows(WorkflowsPage),
    /// Events of a workflow; none if there is no such workflow.
    WorkflowEvents(Option<EventsRead>),
    /// The names of a workflow's tasks; none if there is no such workflow.
    TaskIds(Option<Vec<Name>>),
    /// Schedules of a group that goes by the first rules.
    Schedules(Vec<ScheduleRead>),
    /// One version of an artifact.
    Artifact(Option<Box<view::Found>>),
    /// A page of artifacts.
    Artifacts(ArtifactsPage),
    /// Whether chunks are in use, in order.
    Referred(Vec<bool>),
    /// A kept reply; none if nothing is.
    Kept(Option<Reply>),
    /// Webhooks.
    Webhooks(Vec<webhook::Webhook>),
    /// What partitions know of webhooks.
    Subscriptions(Vec<Subscription>),
    /// Lifecycle rules.
    Lifecycles(Vec<lifecycle::Lifecycle>),
    /// Where versions are, in order; none: it is not there.
    Stays(Vec<Option<lifecycle::Stays>>),
    /// API keys.
    Keys(Vec<ApiKey>),
    /// Quotas.
    Quotas(Vec<quota::Quota>),
    /// A page of the audit log.
    Audit(AuditPage),
    /// Scaling policies.
    Scalings(Vec<ScalingPolicy>),
    /// To a query that is not sent any more.
    ScalingMemory(Option<ScalingMemory>),
    /// To a query that is not sent any more.
    ScalingMemories(Vec<Name>),
    /// To a query that is not sent any more.
    Coming(Vec<(Name, u32, u32)>),
    /// What is known of the work to come.
    Known(Box<view::Known>),
    /// Whether unique keys are held, in order.
    Claimed(Vec<bool>),
    /// A log index.
    Applied(u64),
    /// Items of a task; none if there is no such workflow.
    Items(Option<Box<ItemsRead>>),
    /// One task of a workflow; none if there is no such workflow.
    Task(Option<TaskRead>),
    /// Leases that a queue's limits leave.
    Lendable(LeasesLeft),
    /// Schedules of a group that goes by rules 2 or newer ones.
    Timetables(Vec<(ScheduleRead, Timetable)>),
    /// A part of a journal; none if there is no such job, or it is no run.
    Journal(Option<JournalRead>),
    /// Questions that nobody has answered.
    Questions(Vec<OpenQuestion>),
    /// What signs links; none before the first one.
    LinkSecret(Option<bravo_model::run::LinkSecret>),
    /// A workflow with its metadata, of which it has some.
    DescribedWorkflow(Box<WorkflowRead>, bytes::Bytes),
    /// What a search found.
    WorkflowsFound(super::WorkflowsFound),
    /// Whose bulk action a job is, and when it was asked for; none if it is no such job.
    Mandate(Option<(bravo_model::bulk::Mandate, bravo_model::Time)>),
    /// Events that were announced to scaling.
    ScalingEvents(Vec<bravo_model::scaling_event::ScalingEvent>),
}
