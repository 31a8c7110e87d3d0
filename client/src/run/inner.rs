//! What the parts of a run share, and its way to the cluster.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bravo_api::proto;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::alarm::Alarm;
use super::children::Children;
use super::exchange::Exchange;
use super::state::{End, State};
use super::told::Told;
use crate::verdict::Verdict;
use crate::{Error, Failure, JobContext};

/// Until something is sent again that the cluster could not do just now.
const PAUSE: Duration = Duration::from_millis(200);

/// A run under one lease.
pub(super) struct Inner {
    pub(super) job: JobContext,
    pub(super) exchange: Arc<Exchange>,
    pub(super) alarm: Alarm,
    pub(super) state: Mutex<State>,
    pub(super) children: OnceLock<Children>,
    pub(super) told: Arc<Told>,
    /// The code has ended here. What it left behind, such as tasks, is to end too.
    pub(super) over: CancellationToken,
}

/// A call of the cluster that is under way.
struct Busy<'a>(&'a Inner);

impl<'a> Busy<'a> {
    fn new(run: &'a Inner) -> Self {
        run.state.lock().calls += 1;
        Self(run)
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.state.lock().calls -= 1;
    }
}

impl Inner {
    /// Reads the journal, of which this is the first part.
    pub(super) async fn open(
        job: JobContext,
        exchange: Arc<Exchange>,
        mut part: proto::JournalPart,
    ) -> Result<Self, Error> {
        let mut state = State::default();
        loop {
            state.add(part.entries);
            let Some(next) = part.next else { break };
            part = exchange.client.journal(job.id(), next).await?;
        }
        let told = Arc::new(Told::new(&exchange.client, &job));
        let (alarm, over) = (Alarm::new(), CancellationToken::new());
        Ok(Self { job, exchange, alarm, state: Mutex::new(state), children: OnceLock::new(), told, over })
    }

    /// Has the code of a step, or of the run itself, begin something: a replay will know what led to it.
    pub(super) async fn ready(&self, step: &str) -> Result<(), Failure> {
        let notes = self.state.lock().take_notes(step);
        if notes.is_empty() { Ok(()) } else { self.write(notes).await }
    }

    /// Writes entries into the journal for the code, which goes no further if the lease is over.
    pub(super) async fn write(&self, entries: Vec<proto::JournalEntry>) -> Result<(), Failure> {
        match self.try_write(entries).await {
            Ok(()) => Ok(()),
            Err(end) => Err(self.end(end).await),
        }
    }

    /// Writes entries into the journal. Where a key has one already, that one counts.
    pub(super) async fn try_write(&self, entries: Vec<proto::JournalEntry>) -> Result<(), End> {
        let _busy = Busy::new(self);
        let (id, lease_token) = (self.job.id().to_owned(), self.job.lease_token());
        let journal = proto::Journal { id, lease_token, lease_ms: None, entries };
        loop {
            let sent = self.exchange.journals.send(journal.clone()).await;
            if let Some(result) = self.heard(sent).await? {
                let is_new = |entry: &proto::JournalEntry| result.entries.iter().all(|there| there.key != entry.key);
                let new = journal.entries.into_iter().filter(is_new);
                let new: Vec<_> = new.map(|entry| proto::JournalEntry { lease_token, ..entry }).collect();
                self.state.lock().add(new.into_iter().chain(result.entries));
                return Ok(());
            }
        }
    }

    /// What the cluster says of the run; none: it is to be asked again.
    pub(super) async fn heard(&self, answer: Result<proto::RunResult, Error>) -> Result<Option<proto::RunResult>, End> {
        let result = answer.map_err(|error| End::Refused(error.to_string()))?;
        match Verdict::of(&result.code) {
            Verdict::Done => {
                if result.cancel_requested {
                    self.job.cancel();
                }
                Ok(Some(result))
            }
            Verdict::Later => {
                tokio::time::sleep(PAUSE).await;
                Ok(None)
            }
            Verdict::Lost => Err(End::Lost),
            Verdict::Refused(code) => Err(End::Refused(format!("the cluster does not take what the run does: {code}"))),
        }
    }

    /// Ends the code where it is. Only what it left behind goes on from here, and hears that it is over.
    pub(super) async fn end(&self, end: End) -> Failure {
        self.state.lock().end.get_or_insert(end);
        self.alarm.ring();
        self.over.cancelled().await;
        Failure::elsewhere()
    }
}
