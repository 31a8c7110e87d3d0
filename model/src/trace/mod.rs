//! Spans of jobs and workflows, for a leader that exports traces. Not part of the state: nothing here is stored.
//!
//! A span is made from the rows when what it stands for ends, and its id follows from the cluster, the job and the lease. So
//! nothing is held while a job waits or works, and whoever leads at the end makes the span that any other node would.
//!
//! ```text
//!   the producer's span ─┬─ enqueue ─┬─ wait
//!                        │           └─ process ── ack, or nack
//!                        └─ workflow ─┬─ enqueue of a task's job, as above
//!                                     ├─ wait of a task for a time or a signal
//!                                     └─ workflow that is a part of it
//! ```

mod context;
mod jobs;
mod sampler;
mod workflows;

use std::sync::Arc;

pub use context::Context;
pub use sampler::Sampler;

use crate::workflow::{Status, WorkflowId};
use crate::{Job, JobId, Name, Time};

/// What an entry ended.
#[derive(Debug, Default)]
pub struct Traced {
    /// Its spans.
    pub spans: Vec<Span>,
    /// Sampled jobs whose turn in their order key has come. Their records do not show that they waited for it.
    pub turns: Vec<u64>,
    /// The names of its spans' jobs. Jobs in a row that have the same ones share them.
    pub names: Vec<Names>,
}

impl Traced {
    /// Empties it, and keeps its memory.
    pub fn clear(&mut self) {
        self.spans.clear();
        self.turns.clear();
        self.names.clear();
    }

    fn names_of(&mut self, job: &Job) -> usize {
        if self.names.last().is_none_or(|last| last.queue != job.queue || last.project != job.project) {
            self.names.push(Names { queue: job.queue.clone(), project: job.project.clone() });
        }
        self.names.len() - 1
    }
}

/// A stretch of time in a trace.
#[derive(Clone, Debug)]
pub struct Span {
    /// The trace, and the span above this one.
    pub under: Under,
    /// Its own id.
    pub id: u64,
    /// When it began.
    pub from: Time,
    /// When it ended.
    pub until: Time,
    /// Why it ended badly, if it did.
    pub error: Option<String>,
    /// What it stands for.
    pub what: What,
}

/// Where in a trace a span is.
#[derive(Clone, Debug)]
pub struct Under {
    /// The trace's id.
    pub trace: u128,
    /// The span above; none for the first of a trace.
    pub parent: Option<u64>,
    /// That span is a caller's.
    pub is_remote: bool,
    /// The caller's `tracestate`.
    pub state: Option<Arc<str>>,
}

impl Under {
    /// The place under another span of the same trace.
    fn span(&self, id: u64) -> Self {
        Self { parent: Some(id), is_remote: false, ..self.clone() }
    }
}

/// What a span stands for.
#[derive(Clone, Debug)]
pub enum What {
    /// A part of a job's life.
    Job(OfJob, Step),
    /// A workflow from its start, or from a retry, to its end.
    Workflow(Box<OfWorkflow>),
    /// A task that waited for a time, a signal or a person.
    Task {
        /// Its workflow.
        workflow: WorkflowId,
        /// Its name there.
        task: Name,
        /// For what: a word of [`Why`](crate::view::Why).
        why: &'static str,
    },
}

/// What all spans of a job say.
#[derive(Clone, Copy, Debug)]
pub struct OfJob {
    /// Its id.
    pub id: JobId,
    /// Where it is and whose: a place in [`Traced::names`].
    pub names: usize,
}

/// The names of a job.
#[derive(Debug)]
pub struct Names {
    /// Its queue.
    pub queue: Name,
    /// Its project.
    pub project: Name,
}

/// A part of a job's life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It was taken in.
    Enqueue {
        /// Size of its payload.
        payload_bytes: u32,
        /// The task that it does.
        task: Option<(WorkflowId, Name)>,
    },
    /// It waited, for a reason of [`Why`](crate::view::Why); none: it was ready, and its record names no reason.
    Wait(Option<&'static str>),
    /// A worker held it.
    Process {
        /// Which attempt, from 1.
        attempt: u32,
        /// Who.
        worker: Option<Name>,
        /// `succeeded`, `failed`, `expired`, `released`, `parked`, `cancelled` or `purged`.
        outcome: &'static str,
    },
    /// The worker said that it is done.
    Ack,
    /// The worker said that it is not.
    Nack,
}

/// What the span of a workflow says.
#[derive(Clone, Debug)]
pub struct OfWorkflow {
    /// Its id.
    pub id: WorkflowId,
    /// Its name for people.
    pub name: String,
    /// The template that it was made from.
    pub template: Option<Name>,
    /// Its project.
    pub project: Name,
    /// How it ended.
    pub status: Status,
    /// Tasks that succeeded or were skipped.
    pub tasks_completed: u32,
}

/// The notes of an entry that is being applied.
pub struct Tracing {
    sampler: Sampler,
    pub(crate) traced: Traced,
}

impl Tracing {
    /// Adds to `traced`, which may be an emptied one whose memory is used again.
    pub fn new(sampler: Sampler, traced: Traced) -> Self {
        Self { sampler, traced }
    }
}
