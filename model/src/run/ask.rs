//! What workers and others ask of runs: the data of the commands, and what is true of it whatever the state is.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{On, Question, What};
use crate::code::{Code, Refusal};
use crate::command::{NewJob, When};
use crate::limits;
use crate::workflow::NewWorkflow;

/// Writes entries under a lease, and prolongs it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// The job.
    pub seq: u64,
    /// The lease.
    pub token: u64,
    /// How long the lease lasts from now; its own length if absent.
    pub lease_ms: Option<u64>,
    /// In order.
    pub entries: Vec<NewEntry>,
}

/// An entry as a worker writes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewEntry {
    /// See [`super::Entry::key`].
    pub key: String,
    /// See [`super::Entry::took_ms`].
    pub took_ms: Option<u32>,
    /// See [`super::Entry::what`].
    pub what: What,
}

/// Gives a lease back until one of these waits is met.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Park {
    /// The job.
    pub seq: u64,
    /// The lease.
    pub token: u64,
    /// All that the code waits for now. What it waited for before and does not name is forgotten.
    pub waits: Vec<NewWait>,
    /// See [`super::Run::cleans_up`].
    pub cleans_up: bool,
    /// The code knows that the run is cancelled, and waits all the same.
    pub knows_of_cancel: bool,
}

/// A wait as a worker asks for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewWait {
    /// See [`super::Wait::key`].
    pub key: String,
    /// See [`super::Wait::on`].
    pub on: On,
    /// Counts where the run did not wait for the key before.
    pub until: Option<When>,
    /// See [`super::Wait::question`].
    pub question: Option<Question>,
}

/// Makes children of a run: all of them or none. A key that is there already stands for the child that it had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Spawn {
    /// The parent.
    pub seq: u64,
    /// Its lease.
    pub token: u64,
    /// The children.
    pub jobs: Vec<NewChild>,
}

/// One child.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewChild {
    /// See [`super::Parent::key`].
    pub key: String,
    /// See [`super::Parent::is_detached`].
    pub is_detached: bool,
    /// What is to be done; its project is the parent's.
    pub job: NewJob,
}

/// Starts a workflow as a child of a run. A key that is there already stands for the workflow that it had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SpawnWorkflow {
    /// The parent.
    pub seq: u64,
    /// Its lease.
    pub token: u64,
    /// See [`super::Parent::key`].
    pub key: String,
    /// See [`super::Parent::is_detached`].
    pub is_detached: bool,
    /// What is to be done; its project is the parent's.
    pub workflow: NewWorkflow,
}

/// Tells a run something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tell {
    /// The job.
    pub seq: u64,
    /// Which signal.
    pub name: String,
    /// JSON text.
    pub payload: Bytes,
    /// It is the answer to the wait with this [number](super::Wait::number), and is refused when that is over.
    pub wait: Option<u32>,
}

/// Puts a run back that is dead or cancelled, and forgets a part of its journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retry {
    /// The job.
    pub seq: u64,
    /// The first entry that is forgotten; all later ones go with it.
    pub from: String,
}

impl NewEntry {
    /// Refuses what would be refused of any run.
    pub(crate) fn check(&self) -> Result<(), Code> {
        check_key(&self.key)?;
        if self.what.bytes() > limits::JOURNAL_ENTRY_BYTES_MAX {
            return Err(Code::PayloadTooLarge);
        }
        // The state alone says that a time is over.
        if self.what == What::TimedOut { Err(Code::InvalidArgument) } else { Ok(()) }
    }
}

impl NewWait {
    /// The same of a wait.
    pub(crate) fn check(&self) -> Result<(), Code> {
        check_key(&self.key)?;
        let is_good = match &self.on {
            On::Time => self.until.is_some() && self.question.is_none(),
            On::Signal(name) => is_signal(name),
            On::Child => self.question.is_none(),
        };
        let question = self.question.as_ref();
        let is_short = question.is_none_or(|question| {
            question.title.len() <= limits::TITLE_BYTES_MAX
                && question.data.len() + question.schema.len() <= limits::QUESTION_BYTES_MAX
        });
        match (is_good, is_short) {
            (true, true) => Ok(()),
            (false, _) => Err(Code::InvalidArgument),
            (true, false) => Err(Code::PayloadTooLarge),
        }
    }
}

impl Tell {
    /// The same of a signal.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if !is_signal(&self.name) {
            let detail = format!("a signal's name has 1 to {} bytes", limits::NAME_BYTES_MAX);
            return Err(Refusal::new(Code::InvalidArgument, detail));
        }
        if self.payload.len() > limits::JOURNAL_ENTRY_BYTES_MAX {
            let detail = format!("a signal has at most {} bytes", limits::JOURNAL_ENTRY_BYTES_MAX);
            return Err(Refusal::new(Code::PayloadTooLarge, detail));
        }
        Ok(())
    }
}

pub(crate) fn check_key(key: &str) -> Result<(), Code> {
    match key.len() {
        0 => Err(Code::InvalidArgument),
        bytes if bytes > limits::JOURNAL_KEY_BYTES_MAX => Err(Code::PayloadTooLarge),
        _ => Ok(()),
    }
}

fn is_signal(name: &str) -> bool {
    (1..=limits::NAME_BYTES_MAX).contains(&name.len())
}
