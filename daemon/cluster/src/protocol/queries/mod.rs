//! What may be asked of one group's state. Those for the meta group alone are in `meta`.

mod meta;

use bravo_model::artifact::ArtifactPath;
use bravo_model::command::{Idempotency, ListFilter, NodeRecord, QueueDefinition};
use bravo_model::key::ApiKey;
use bravo_model::lifecycle::{self, VersionId};
use bravo_model::scaling::ScalingPolicy;
use bravo_model::schedule::Timetable;
use bravo_model::view::OpenQuestion;
use bravo_model::webhook::Subscription;
use bravo_model::workflow::TaskState;
use bravo_model::{Name, Reply, Time, quota, view, webhook};
use serde::{Deserialize, Serialize};

pub use self::meta::{
    AllWebhooks, Audit, Definition, Definitions, Key, Keys, Lifecycle, LinkSecret, Nodes, Quota, Quotas, ScalingEvents,
    Scalings, Template, Templates, Webhook, Webhooks,
};
use super::answers::{
    ArtifactsPage, AuditPage, EventsRead, ItemsRead, JobRead, JobsPage, JournalRead, LeasesLeft, QueueCounts,
    ScheduleRead, TaskRead, TemplateRead, TemplatesRead, WorkflowRead, WorkflowsPage,
};
use super::any_answer::AnyAnswer;

/// A query of a group's state.
pub trait Query: Into<AnyQuery> + Clone + Send + 'static {
    /// What it is answered with.
    type Answer: Send + 'static;

    /// The answer that came, or what came in its place.
    #[expect(clippy::result_large_err, reason = "a wrong answer is a fault, and seldom")]
    fn from_answer(answer: AnyAnswer) -> Result<Self::Answer, AnyAnswer>;
}

/// Declares [`AnyQuery`] and the type of each query's answer: `query => variant of AnyAnswer (type)`.
macro_rules! queries {
    ($($query:ident $(=> $answer:ident($type:ty))?,)*) => {
        /// Any query, as it travels.
        #[derive(Clone, Debug, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "each is described where its struct is")]
        pub enum AnyQuery {
            $($query($query),)*
        }

        $(
            impl From<$query> for AnyQuery {
                fn from(query: $query) -> Self {
                    Self::$query(query)
                }
            }

            $(impl Query for $query {
                type Answer = $type;

                fn from_answer(answer: AnyAnswer) -> Result<$type, AnyAnswer> {
                    if let AnyAnswer::$answer(answer) = answer { Ok(answer) } else { Err(answer) }
                }
            })?
        )*
    };
}

// New ones at the end.
queries! {
    Job => Job(Option<Box<JobRead>>),
    Why => Why(Option<super::Why>),
    Jobs => Jobs(JobsPage),
    Queue => Queues(Vec<QueueCounts>),
    Queues => Queues(Vec<QueueCounts>),
    Definitions => Definitions(Vec<QueueDefinition>),
    Definition => Definitions(Vec<QueueDefinition>),
    Nodes => Nodes(Vec<NodeRecord>),
    Templates => Templates(TemplatesRead),
    Template => Template(Option<TemplateRead>),
    Workflow,
    Task => Task(Option<TaskRead>),
    Workflows => Workflows(WorkflowsPage),
    WorkflowEvents => WorkflowEvents(Option<EventsRead>),
    TaskIds => TaskIds(Option<Vec<Name>>),
    Schedule,
    Schedules,
    Artifact => Artifact(Option<Box<view::Found>>),
    Artifacts => Artifacts(ArtifactsPage),
    Referred => Referred(Vec<bool>),
    Kept => Kept(Option<Reply>),
    Webhook => Webhooks(Vec<webhook::Webhook>),
    Webhooks => Webhooks(Vec<webhook::Webhook>),
    AllWebhooks => Subscriptions(Vec<Subscription>),
    Subscriptions => Subscriptions(Vec<Subscription>),
    Lifecycle => Lifecycles(Vec<lifecycle::Lifecycle>),
    Lifecycles => Lifecycles(Vec<lifecycle::Lifecycle>),
    Stays => Stays(Vec<Option<lifecycle::Stays>>),
    Key => Keys(Vec<ApiKey>),
    Keys => Keys(Vec<ApiKey>),
    Quota => Quotas(Vec<quota::Quota>),
    Quotas => Quotas(Vec<quota::Quota>),
    Audit => Audit(AuditPage),
    Scalings => Scalings(Vec<ScalingPolicy>),
    Retired34,
    Retired35,
    Retired36,
    Known => Known(Box<view::Known>),
    Claimed => Claimed(Vec<bool>),
    JobRecord => Job(Option<Box<JobRead>>),
    Applied => Applied(u64),
    Items => Items(Option<Box<ItemsRead>>),
    Lendable => Lendable(LeasesLeft),
    Journal => Journal(Option<JournalRead>),
    Questions => Questions(Vec<OpenQuestion>),
    Question => Questions(Vec<OpenQuestion>),
    LinkSecret => LinkSecret(Option<bravo_model::run::LinkSecret>),
    SearchJobs => Jobs(JobsPage),
    SearchWorkflows => WorkflowsFound(super::WorkflowsFound),
    Mandate => Mandate(Option<(bravo_model::bulk::Mandate, Time)>),
    ScalingEvents => ScalingEvents(Vec<bravo_model::scaling_event::ScalingEvent>),
}

/// Schedules come with their timetables, or without from groups that go by the first rules.
#[expect(clippy::result_large_err, reason = "a wrong answer is a fault, and seldom")]
fn timetables(answer: AnyAnswer) -> Result<Vec<(ScheduleRead, Timetable)>, AnyAnswer> {
    match answer {
        AnyAnswer::Timetables(schedules) => Ok(schedules),
        AnyAnswer::Schedules(schedules) => Ok(schedules.into_iter().map(|one| (one, Timetable::default())).collect()),
        other => Err(other),
    }
}

impl Query for Workflow {
    type Answer = Option<Box<WorkflowRead>>;

    fn from_answer(answer: AnyAnswer) -> Result<Self::Answer, AnyAnswer> {
        match answer {
            AnyAnswer::Workflow(read) => Ok(read),
            AnyAnswer::DescribedWorkflow(read, metadata) => Ok(Some(Box::new(WorkflowRead { metadata, ..*read }))),
            other => Err(other),
        }
    }
}

impl Query for Schedule {
    type Answer = Vec<(ScheduleRead, Timetable)>;

    fn from_answer(answer: AnyAnswer) -> Result<Self::Answer, AnyAnswer> {
        timetables(answer)
    }
}

impl Query for Schedules {
    type Answer = Vec<(ScheduleRead, Timetable)>;

    fn from_answer(answer: AnyAnswer) -> Result<Self::Answer, AnyAnswer> {
        timetables(answer)
    }
}

/// A job with payload and result.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    /// Its number in the partition.
    pub seq: u64,
}

/// A job without payload and result.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobRecord {
    /// Its number in the partition.
    pub seq: u64,
}

/// Why a job waits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Why {
    /// Its number in the partition.
    pub seq: u64,
}

/// What a search asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Searched {
    /// Filters, of which all must hold.
    pub filters: Vec<String>,
    /// The time from which theirs count.
    pub now: Time,
    /// Which page.
    pub paging: view::Paging,
}

/// A page of the jobs that filters take.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SearchJobs(pub Searched);

/// A page of the workflows that filters take.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SearchWorkflows(pub Searched);

/// Whose bulk action a job is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mandate {
    /// Its number in the partition.
    pub seq: u64,
}

/// A page of jobs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Jobs {
    /// Which.
    pub filter: ListFilter,
    /// From the cursor's number on.
    pub after: Option<u64>,
    /// At most this many.
    pub limit: u32,
}

/// One queue's counts; none if the partition does not know it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Queue {
    /// The queue.
    pub name: Name,
}

/// All queues' counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Queues;

/// How many leases a queue's limits leave at its home.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lendable {
    /// The queue.
    pub queue: Name,
}

/// A workflow, with as many of its tasks as fit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Workflow {
    /// Its number in the partition.
    pub seq: u64,
    /// The place of the first task.
    pub from: u32,
}

/// One task of a workflow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Task {
    /// The workflow's number in the partition.
    pub seq: u64,
    /// The task.
    pub task: Name,
}

/// Items of a workflow's task with `foreach`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Items {
    /// The workflow's number in the partition.
    pub seq: u64,
    /// The task.
    pub task: Name,
    /// In this state only.
    pub state: Option<TaskState>,
    /// From this one on.
    pub from: u32,
    /// At most this many.
    pub limit: u32,
}

/// A page of workflows, newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Workflows {
    /// Which.
    pub filter: view::WorkflowFilter,
    /// Below the cursor's number.
    pub before: Option<u64>,
    /// At most this many.
    pub limit: u32,
}

/// Events of a workflow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WorkflowEvents {
    /// Its number in the partition.
    pub seq: u64,
    /// The number of the last event that the asker has.
    pub after: u32,
}

/// The names of a workflow's tasks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TaskIds {
    /// Its number in the partition.
    pub seq: u64,
}

/// One schedule, if it is there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Schedule {
    /// The schedule.
    pub name: Name,
}

/// All schedules of the partition, without what may be large of them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Schedules;

/// One version of an artifact.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Artifact {
    /// The project.
    pub project: Name,
    /// Its path.
    pub path: ArtifactPath,
    /// The newest if none is named.
    pub version: Option<u32>,
}

/// A page of a project's artifacts in the partition, by path.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Artifacts {
    /// The project.
    pub project: Name,
    /// What the paths begin with.
    pub prefix: String,
    /// Behind the cursor's path.
    pub after: Option<String>,
    /// At most this many.
    pub limit: u32,
}

/// Whether any version is made of these chunks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Referred {
    /// Their names.
    pub chunks: Vec<[u8; 32]>,
}

/// Where these versions' chunks are, and are to be.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stays {
    /// The versions.
    pub versions: Vec<VersionId>,
}

/// The reply that is kept under an idempotency key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Kept {
    /// The key.
    pub key: Idempotency,
}

/// Whether unique keys are held.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Claimed {
    /// Each of a queue and a project.
    pub keys: Vec<(Name, Name, String)>,
}

/// What the partition knows of webhooks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Subscriptions;

/// All projects' lifecycle rules.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lifecycles;

/// What is known of the work that becomes ready in the next slots of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Known {
    /// The length of a slot.
    pub slot_ms: u64,
    /// How many.
    pub slots: u32,
}

/// The last entry that is applied.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Applied;

/// A part of a run's journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Journal {
    /// The job's number in the partition.
    pub seq: u64,
    /// Entries behind this number.
    pub after: u32,
}

/// Questions that nobody has answered, of a project or of all.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Questions {
    /// The project.
    pub project: Option<Name>,
    /// Behind this place; empty: from the first on.
    pub after: Vec<u8>,
    /// At most so many.
    pub limit: u32,
}

/// The open question of one run that a signal answers, if there is one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Question {
    /// The job's number in the partition.
    pub seq: u64,
    /// The signal.
    pub name: String,
    /// That of this wait alone.
    pub wait: Option<u32>,
}

/// Was sent by no release. Its number stays taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Retired34;

/// Was sent by no release. Its number stays taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Retired35;

/// Was sent by no release. Its number stays taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Retired36;
