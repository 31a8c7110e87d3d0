//! The state of a cluster in memory: one partition, to which the model does what it does in a real one.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Deref;
use std::sync::Arc;

use bravo_api::{Code, JobId, Refusal, convert, proto};
use bravo_model::command::Lease;
use bravo_model::reply::Leased;
use bravo_model::rules::Rules;
use bravo_model::{Command, Effect, Entry, Envelope, Key, Payload, Reply, Value, apply, limits, view};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;
use tonic::Status;

/// The only partition.
const PARTITION: u16 = 0;
/// Cancels that a worker may not have read yet.
const CANCELS_MAX: usize = 1_000;

/// The cluster, as its services have it.
#[derive(Clone)]
pub(super) struct Node(pub(super) Arc<Memory>);

impl Deref for Node {
    type Target = Memory;

    fn deref(&self) -> &Memory {
        &self.0
    }
}

pub(super) struct Memory {
    pub(super) state: Mutex<State>,
    /// Something has changed.
    pub(super) changed: watch::Sender<()>,
    /// Leases of jobs that somebody wants cancelled.
    pub(super) cancels: broadcast::Sender<proto::HeldLease>,
}

pub(super) struct State {
    pub(super) rows: BTreeMap<Key, Value>,
    began: Instant,
    /// What its clock shows beyond the time that passed.
    pub(super) ahead_ms: u64,
    /// Calls that wait for the end of a job.
    pub(super) waiting: usize,
    /// Queues that the test has started workers for.
    pub(super) served: HashSet<String>,
    /// The tasks that the test has given for the names of templates, as JSON.
    pub(super) templates: HashMap<String, Bytes>,
    /// What runs told, by job.
    pub(super) told: HashMap<String, Vec<proto::Emitted>>,
    /// Versions of artifacts by their paths.
    pub(super) artifacts: HashMap<String, Vec<Bytes>>,
}

impl State {
    pub(super) fn now(&self) -> u64 {
        self.ahead_ms + u64::try_from(self.began.elapsed().as_millis()).unwrap_or(0)
    }

    fn ask(&mut self, command: Command) -> (Reply, Vec<Effect>) {
        let entry = Entry { at: self.now(), commands: vec![Envelope::plain(command).encode()] };
        let outcome = apply(&mut self.rows, PARTITION, &entry).pop();
        outcome.map_or((Reply::Done, Vec::new()), |outcome| (outcome.reply, outcome.effects))
    }

    /// Does what is due; whether there was anything.
    pub(super) fn tick(&mut self) -> bool {
        let is_due = view::next_due(&self.rows).is_some_and(|due| due <= self.now());
        while is_due && matches!(self.ask(Command::Tick).0, Reply::Swept { more: true, .. }) {}
        is_due
    }
}

impl Memory {
    pub(super) fn new() -> Self {
        let epoch = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mut state = State {
            rows: BTreeMap::new(),
            began: Instant::now(),
            ahead_ms: crate::job::millis(epoch),
            waiting: 0,
            served: HashSet::new(),
            templates: HashMap::new(),
            told: HashMap::new(),
            artifacts: HashMap::new(),
        };
        state.ask(Command::Raise(Rules::newest()));
        let (changed, cancels) = (watch::Sender::new(()), broadcast::Sender::new(CANCELS_MAX));
        Self { state: Mutex::new(state), changed, cancels }
    }

    /// The state with all done that is due. Workers hear of it, since a job may have become ready.
    fn present(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if state.tick() {
            self.changed.send_replace(());
        }
        state
    }

    /// Has the model do something.
    pub(super) fn ask(&self, command: Command) -> Result<Reply, Refusal> {
        let (reply, effects) = self.present().ask(command);
        for effect in effects {
            if let Effect::CancelRequested { seq, token, .. } = effect {
                // No worker may listen.
                drop(self.cancels.send(convert::leases::held(JobId { partition: PARTITION, seq }, token)));
            }
        }
        // Who asks for jobs in vain changes nothing.
        if !matches!(&reply, Reply::Leased(leased) if leased.jobs.is_empty()) {
            self.changed.send_replace(());
        }
        match reply {
            Reply::Refused(refusal) => Err(refusal),
            reply => Ok(reply),
        }
    }

    /// Whether a lease would be given its minimum now.
    pub(super) fn meets(&self, lease: &Lease, minimum: view::Minimum) -> bool {
        let state = self.present();
        view::leasable(&state.rows, PARTITION, lease.clone(), state.now()).meets(minimum)
    }

    /// A job as callers see it.
    pub(super) fn job(&self, id: &str) -> Result<proto::Job, Refusal> {
        let id = convert::jobs::job_id(id)?;
        let state = self.present();
        let job = view::job(&state.rows, id.seq).filter(|_| id.partition == PARTITION);
        let job = job.ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no job {id}")))?;
        let (payload, result) = (view::payload(&state.rows, id.seq), view::result(&state.rows, id.seq));
        Ok(convert::jobs::job(PARTITION, job, payload, result))
    }

    /// Jobs that a worker was given, with what they work on.
    pub(super) fn given(&self, leased: Leased) -> Vec<proto::LeasedJob> {
        let state = self.state.lock();
        let given = leased.jobs.into_iter().map(|job| {
            let seq = job.seq;
            let mut given =
                convert::leases::leased(PARTITION, job, view::payload(&state.rows, seq).unwrap_or_else(null));
            given.journal = view::run(&state.rows, seq)
                .map(|_| convert::runs::journal(view::journal(&state.rows, seq, 0, limits::JOURNAL_LEASED_BYTES)));
            given
        });
        given.collect()
    }

    /// Items that stand for themselves: what the model says of each, or why it was not asked.
    pub(super) fn each<T, R: From<Code>>(
        &self,
        items: Vec<convert::leases::Item<T>>,
        command: impl Fn(Vec<T>) -> Command,
        result: impl Fn(Reply) -> Option<R>,
    ) -> Vec<R> {
        let one = |item: convert::leases::Item<T>| {
            let reply = item.and_then(|(_, item)| self.ask(command(vec![item])));
            reply.map_or_else(
                |refusal| refusal.code.into(),
                |reply| result(reply).unwrap_or_else(|| Code::Internal.into()),
            )
        };
        items.into_iter().map(one).collect()
    }
}

fn null() -> Payload {
    Payload { json: true, bytes: Bytes::from_static(b"null") }
}

/// What a call answers that got a reply of another kind.
pub(super) fn wrong(reply: &Reply) -> Status {
    Status::internal(format!("an unexpected reply: {reply:?}"))
}

/// Where a job stands.
pub(super) fn state_of(id: &str, reply: Reply) -> Result<proto::JobStateResponse, Status> {
    match reply {
        Reply::State(state) => {
            Ok(proto::JobStateResponse { id: id.into(), state: proto::JobState::from(state).into() })
        }
        reply => Err(wrong(&reply)),
    }
}

/// Counts a call that waits for the end of a job.
pub(super) struct Waiting(Arc<Memory>);

impl Waiting {
    pub(super) fn new(memory: &Arc<Memory>) -> Self {
        memory.state.lock().waiting += 1;
        memory.changed.send_replace(());
        Self(memory.clone())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.state.lock().waiting -= 1;
    }
}
