//! What a DUE row says of its job or workflow, so that a tick can pass the row without reading their records.

use serde::{Deserialize, Serialize};

use crate::job::{Job, JobState};
use crate::row;
use crate::rules;
use crate::state::State;
use crate::table;
use crate::txn::{Key, Read, Value};
use crate::workflow::Workflow;

/// The value of such a row. That of a leased job is empty, and so is each that earlier rules wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Label {
    /// It is final, and will be removed.
    Removal,
    /// It waits for a time, or has a deadline.
    Waits(Peers),
}

/// Set in [`Peers::queue`] for the timers of runs and workflows, which are no part of a crowd of jobs.
const TIMERS: u32 = 1 << 31;

/// Jobs of one queue, state, priority, project and fairness key; the sleeps of such; or workflows of one template and project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Peers {
    /// The queue's number, or a hash of the template's name.
    pub(crate) queue: u32,
    /// Of the rest. Where two have the same, the one may have to wait for a crowd of the other.
    hash: [u8; 4],
}

impl Peers {
    pub(crate) fn of(job: &Job) -> Self {
        let priority = &mut itoa::Buffer::new();
        let key = job.fairness_key.as_deref().unwrap_or_default();
        let [a, b, c, d, ..] =
            table::h16(&[job.state.as_str(), priority.format(job.priority), job.project.as_str(), key]);
        Self { queue: job.keeping.queue_number, hash: [a, b, c, d] }
    }

    pub(crate) fn of_workflow(workflow: &Workflow) -> Self {
        let short = |text: &str| table::h16(&[text]).first_chunk().copied().unwrap_or_default();
        let template = workflow.template.as_ref().map_or("", |template| template.name.as_str());
        Self { queue: u32::from_be_bytes(short(template)) | TIMERS, hash: short(workflow.project.as_str()) }
    }

    pub(crate) fn of_sleep(run: &Job) -> Self {
        Self { queue: run.keeping.queue_number | TIMERS, ..Self::of(run) }
    }
}

/// Whether a [`Peers::queue`] stands for timers of runs or workflows.
pub(crate) fn is_of_timers(queue: u32) -> bool {
    queue & TIMERS != 0
}

impl Label {
    /// [`Label::Removal`] as a value. Every job gets one, so it is not allocated.
    pub(crate) const REMOVAL: Value = Value::from_static(&[0]);

    pub(crate) fn of(job: &Job) -> Option<Self> {
        match job.state {
            JobState::Leased => None,
            state if state.is_final() => Some(Self::Removal),
            _ => Some(Self::Waits(Peers::of(job))),
        }
    }

    pub(crate) fn of_workflow(workflow: &Workflow) -> Self {
        if workflow.status.is_final() { Self::Removal } else { Self::Waits(Peers::of_workflow(workflow)) }
    }

    pub(crate) fn peers(self) -> Option<Peers> {
        match self {
            Self::Removal => None,
            Self::Waits(peers) => Some(peers),
        }
    }

    /// That of a DUE row.
    pub(crate) fn read(rows: &(impl Read + ?Sized), key: &Key, value: &Value) -> Option<Self> {
        if value.is_empty() { None } else { row::parse(rows, key, value) }
    }
}

impl State<'_> {
    /// Writes a DUE row of a workflow, of one of its tasks, or of a run's waits.
    pub(crate) fn set_timer(&mut self, key: Key, label: impl FnOnce(&Self) -> Option<Label>) {
        match (self.rules >= rules::LABELLED_TIMERS).then(|| label(self)).flatten() {
            Some(label) => self.put(key, &label),
            None => self.mark(key),
        }
    }
}
