//! What a filter can ask about, by name, and where a job or workflow has it.

use super::Kind;
use crate::id::Name;
use crate::job::Job;
use crate::workflow::Workflow;

/// A field that has a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Text {
    State,
    Project,
    Queue,
    Worker,
    Workflow,
    Error,
    OrderKey,
    ConcurrencyKey,
    UniqueKey,
    Name,
    Template,
}

/// A field that has a whole number or a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Number {
    Priority,
    Attempt,
    /// When a job was enqueued, or a workflow started. It grows with the seq.
    CreatedAt,
    RunAt,
    StartedAt,
    FinishedAt,
    Deadline,
}

/// A field that has a fixed name.
#[derive(Clone, Copy)]
pub(super) enum Field {
    Id,
    Text(Text),
    Count(Number),
    Time(Number),
}

const OF_JOBS: [(&str, Field); 17] = [
    ("id", Field::Id),
    ("queue", Field::Text(Text::Queue)),
    ("project", Field::Text(Text::Project)),
    ("state", Field::Text(Text::State)),
    ("priority", Field::Count(Number::Priority)),
    ("attempt", Field::Count(Number::Attempt)),
    ("worker", Field::Text(Text::Worker)),
    ("workflow", Field::Text(Text::Workflow)),
    ("error", Field::Text(Text::Error)),
    ("order_key", Field::Text(Text::OrderKey)),
    ("concurrency_key", Field::Text(Text::ConcurrencyKey)),
    ("unique_key", Field::Text(Text::UniqueKey)),
    ("enqueued_at", Field::Time(Number::CreatedAt)),
    ("run_at", Field::Time(Number::RunAt)),
    ("started_at", Field::Time(Number::StartedAt)),
    ("finished_at", Field::Time(Number::FinishedAt)),
    ("deadline", Field::Time(Number::Deadline)),
];

const OF_WORKFLOWS: [(&str, Field); 9] = [
    ("id", Field::Id),
    ("name", Field::Text(Text::Name)),
    ("project", Field::Text(Text::Project)),
    ("template", Field::Text(Text::Template)),
    ("status", Field::Text(Text::State)),
    ("error", Field::Text(Text::Error)),
    ("started_at", Field::Time(Number::CreatedAt)),
    ("finished_at", Field::Time(Number::FinishedAt)),
    ("deadline", Field::Time(Number::Deadline)),
];

/// The fields of a kind, by name.
pub(super) fn all(kind: Kind) -> &'static [(&'static str, Field)] {
    match kind {
        Kind::Jobs => &OF_JOBS,
        Kind::Workflows => &OF_WORKFLOWS,
    }
}

/// The field of a name, or of what answers and the other kind call it.
pub(super) fn named(kind: Kind, name: &str) -> Option<Field> {
    let name = match (kind, name) {
        (_, "project_id") => "project",
        (Kind::Jobs, "status") => "state",
        (Kind::Jobs, "worker_id") => "worker",
        (Kind::Jobs, "workflow_id") => "workflow",
        (Kind::Workflows, "state") => "status",
        _ => name,
    };
    all(kind).iter().find(|(known, _)| *known == name).map(|(_, field)| *field)
}

/// What a filter is held against, with its partition.
pub(crate) enum Subject<'a> {
    Job(u16, &'a Job),
    /// With its metadata.
    Workflow(u16, &'a Workflow, &'a [u8]),
}

impl Subject<'_> {
    pub(super) fn id(&self) -> (u16, u64) {
        match self {
            Self::Job(partition, job) => (*partition, job.seq),
            Self::Workflow(partition, workflow, _) => (*partition, workflow.seq),
        }
    }

    pub(super) fn metadata(&self) -> &[u8] {
        match self {
            Self::Job(_, job) => &job.metadata,
            Self::Workflow(.., metadata) => metadata,
        }
    }

    /// Bytes of the texts that may be long.
    pub(crate) fn long_bytes(&self) -> usize {
        self.metadata().len() + self.text(Text::Error).map_or(0, str::len)
    }

    pub(super) fn text(&self, field: Text) -> Option<&str> {
        match *self {
            Self::Job(_, job) => match field {
                Text::State => Some(job.state.as_str()),
                Text::Project => Some(job.project.as_str()),
                Text::Queue => Some(job.queue.as_str()),
                Text::Worker => job.worker.as_ref().map(Name::as_str),
                Text::Workflow => job.workflow.as_ref().map(Name::as_str),
                Text::Error => job.error.as_deref(),
                Text::OrderKey => job.order_key.as_deref(),
                Text::ConcurrencyKey => job.concurrency_key.as_deref(),
                Text::UniqueKey => job.unique_key.as_deref(),
                Text::Name | Text::Template => None,
            },
            Self::Workflow(_, workflow, _) => match field {
                Text::State => Some(workflow.status.as_str()),
                Text::Project => Some(workflow.project.as_str()),
                Text::Error => workflow.error.as_deref(),
                Text::Name => Some(&workflow.name),
                Text::Template => workflow.template.as_ref().map(|template| template.name.as_str()),
                _ => None,
            },
        }
    }

    pub(crate) fn number(&self, field: Number) -> Option<u64> {
        match *self {
            Self::Job(_, job) => match field {
                Number::Priority => Some(job.priority.into()),
                Number::Attempt => Some(job.attempt.into()),
                Number::CreatedAt => Some(job.enqueued_at),
                Number::RunAt => Some(job.run_at),
                Number::StartedAt => job.started_at,
                Number::FinishedAt => job.finished_at,
                Number::Deadline => job.deadline,
            },
            Self::Workflow(_, workflow, _) => match field {
                Number::CreatedAt => Some(workflow.started_at),
                Number::FinishedAt => workflow.finished_at,
                Number::Deadline => workflow.deadline,
                _ => None,
            },
        }
    }
}
