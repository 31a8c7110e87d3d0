//! Runs in the small world.

use bytes::Bytes;

use super::{World, new_job};
use crate::command::{Command, NewJob, When};
use crate::reply::{Enqueued, RunResult};
use crate::run::{Journal, NewChild, NewEntry, NewWait, On, Park, Question, Spawn, Tell, What};
use crate::{Code, Payload, Reply, view};

/// An entry with JSON text for its value.
pub(crate) fn gave(key: &str, json: &str) -> NewEntry {
    let payload = Payload { json: true, bytes: Bytes::copy_from_slice(json.as_bytes()) };
    NewEntry { key: key.into(), took_ms: Some(5), what: What::Value(payload) }
}

pub(crate) fn failed(key: &str) -> NewEntry {
    NewEntry { key: key.into(), took_ms: None, what: What::Failed(Bytes::from_static(b"\"no\"")) }
}

pub(crate) fn began(key: &str) -> NewEntry {
    NewEntry { key: key.into(), took_ms: None, what: What::Began }
}

pub(crate) fn pause(key: &str, ms: u64) -> NewWait {
    NewWait { key: key.into(), on: On::Time, until: Some(When::In(ms)), question: None }
}

/// Waits for the signal of the same name.
pub(crate) fn signal(key: &str, ms: Option<u64>) -> NewWait {
    NewWait { key: key.into(), on: On::Signal(key.into()), until: ms.map(When::In), question: None }
}

pub(crate) fn question(key: &str) -> NewWait {
    NewWait { question: Some(Question { title: "Well?".into(), ..Question::default() }), ..signal(key, None) }
}

pub(crate) fn end_of(child: &str) -> NewWait {
    NewWait { key: child.into(), on: On::Child, until: None, question: None }
}

/// The keys of a journal, in order.
pub(crate) fn keys(world: &World, seq: u64) -> Vec<String> {
    view::journal(&world.rows, seq, 0, usize::MAX).0.into_iter().map(|entry| entry.key).collect()
}

/// What the journal says of a key: JSON text, or a word.
pub(crate) fn said(world: &World, seq: u64, key: &str) -> String {
    let entry = view::journal(&world.rows, seq, 0, usize::MAX).0.into_iter().find(|entry| entry.key == key);
    match entry.map(|entry| entry.what) {
        Some(What::Value(payload)) => String::from_utf8(payload.bytes.to_vec()).expect("text"),
        Some(What::Failed(error)) => String::from_utf8(error.to_vec()).expect("text"),
        Some(what) => format!("{what:?}"),
        None => "nothing".into(),
    }
}

impl World {
    /// A job that a worker holds.
    pub(crate) fn leased(&mut self, with: impl FnOnce(&mut NewJob)) -> u64 {
        let seq = self.add(with);
        assert_eq!(self.lease(1), [seq]);
        seq
    }

    pub(crate) fn run_item(&mut self, command: Command) -> Result<RunResult, Code> {
        match self.ask(command) {
            Reply::Runs(mut items) => items.remove(0).code_or(),
            reply => panic!("{reply:?}"),
        }
    }

    pub(crate) fn journal(&mut self, seq: u64, entries: Vec<NewEntry>) -> Result<RunResult, Code> {
        let token = self.job(seq).lease_token;
        self.run_item(Command::Journal(vec![Journal { seq, token, lease_ms: None, entries }]))
    }

    pub(crate) fn park(&mut self, seq: u64, waits: Vec<NewWait>) -> Result<RunResult, Code> {
        self.park_as(seq, waits, |_| {})
    }

    pub(crate) fn park_as(
        &mut self,
        seq: u64,
        waits: Vec<NewWait>,
        with: impl FnOnce(&mut Park),
    ) -> Result<RunResult, Code> {
        let token = self.job(seq).lease_token;
        let mut park = Park { seq, token, waits, cleans_up: false, knows_of_cancel: false };
        with(&mut park);
        self.run_item(Command::Park(vec![park]))
    }

    pub(crate) fn tell(&mut self, seq: u64, name: &str, json: &'static str) -> Reply {
        self.ask(Command::Tell(Tell {
            seq,
            name: name.into(),
            payload: Bytes::from_static(json.as_bytes()),
            wait: None,
        }))
    }

    pub(crate) fn spawn(&mut self, seq: u64, keys: &[&str], with: impl Fn(&mut NewChild)) -> Vec<Enqueued> {
        let token = self.job(seq).lease_token;
        let child = |key: &&str| {
            let mut child = NewChild { key: (*key).into(), is_detached: false, job: new_job() };
            with(&mut child);
            child
        };
        match self.ask(Command::Spawn(Box::new(Spawn { seq, token, jobs: keys.iter().map(child).collect() }))) {
            Reply::Enqueued(jobs) => jobs,
            reply => panic!("{reply:?}"),
        }
    }
}

impl RunResult {
    fn code_or(self) -> Result<Self, Code> {
        match self.code {
            Some(code) => Err(code),
            None => Ok(self),
        }
    }
}
