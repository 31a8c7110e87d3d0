//! A batch: what one message carries, and what becomes of its callers.

use bravo_api::{Code, proto};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;

use super::relay::{Answer, Others, Relays};
use crate::net::Backoff;
use crate::{Enqueued, Error};

/// How long a key is kept after the last repetition of its batch was sent: longer than any node works on it.
const KEY_KEPT_AFTER: Duration = Duration::from_secs(120);

/// What one caller handed over.
pub(super) struct Entry {
    pub(super) jobs: Vec<proto::NewJob>,
    pub(super) bytes: usize,
    pub(super) end: Instant,
    /// Its caller waits for the answer from now on.
    pub(super) is_awaited: bool,
    /// None: its caller was told that the outcome is not known.
    pub(super) reply: Option<oneshot::Sender<Answer>>,
    pub(super) _room: OwnedSemaphorePermit,
}

impl Entry {
    pub(super) fn answer(mut self, outcome: Result<Vec<Enqueued>, Error>, others: Option<Others>) {
        self.tell(Answer { outcome, _others: others });
    }

    fn tell(&mut self, answer: Answer) {
        // A caller that went away does not want to know.
        let _ = self.reply.take().map(|reply| reply.send(answer));
    }

    /// What a node looks at when it has too much to do: others may well be taken in.
    fn kind(&self) -> Option<(String, String, Option<u32>, bool)> {
        let job = self.jobs.first()?;
        Some((job.queue.clone(), job.project_id.clone(), job.priority, job.end.is_some()))
    }
}

/// What goes as one message.
pub(super) struct Batch {
    /// What its keys begin with.
    producer: Arc<str>,
    /// The idempotency key: the same as long as it is the same batch.
    key: String,
    entries: Vec<Entry>,
    /// When the first of its callers stops waiting.
    pub(super) end: Instant,
    /// When it is sent, or sent again; once it was, since when it is under way.
    pub(super) due: Instant,
    /// When the first of it was handed over.
    pub(super) made: Instant,
    /// It was sent, and may have been carried out.
    pub(super) unknown: bool,
    /// Answers that were no answer, in a row.
    pub(super) failures: u32,
    backoff: Backoff,
}

/// What to do after a batch was answered with an error.
pub(super) enum Verdict {
    /// Its callers were told.
    Over,
    /// Send these.
    Again(Vec<Batch>),
}

impl Batch {
    /// A batch under a new key. Keys of one producer begin alike, so that its batches go to one
    /// partition: larger entries there, and its jobs keep their order.
    pub(super) fn new(producer: &Arc<str>, entries: Vec<Entry>, now: Instant) -> Self {
        let end = entries.iter().map(|entry| entry.end).min().unwrap_or(now);
        let key = format!("{producer}/{}", crate::random_id().simple());
        Self {
            producer: producer.clone(),
            key,
            entries,
            end,
            due: now,
            made: now,
            unknown: false,
            failures: 0,
            backoff: Backoff::default(),
        }
    }

    /// When the last of its callers stops waiting.
    fn last_end(&self) -> Instant {
        self.entries.iter().map(|entry| entry.end).max().unwrap_or(self.end)
    }

    fn jobs(&self) -> usize {
        self.entries.iter().map(|entry| entry.jobs.len()).sum()
    }

    pub(super) fn message(&self, id: u64) -> proto::EnqueueBatch {
        let mut jobs = Vec::with_capacity(self.jobs());
        self.entries.iter().for_each(|entry| jobs.extend_from_slice(&entry.jobs));
        // It is repeated until its callers stop waiting, and no longer.
        let left = self.last_end().saturating_duration_since(Instant::now()) + KEY_KEPT_AFTER;
        let key_kept_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        proto::EnqueueBatch { id, jobs, idempotency_key: self.key.clone(), key_kept_ms }
    }

    /// Tells each caller what became of its jobs.
    pub(super) fn settle(self, jobs: Vec<proto::EnqueuedJob>, relays: &mut Relays) {
        let expected = self.jobs();
        if jobs.len() != expected {
            let detail = format!("{} answers for {expected} jobs", jobs.len());
            return self.fail(&Error::Broken(detail));
        }
        let mut jobs = jobs.into_iter().map(Enqueued::from);
        let answers = self.entries.into_iter().map(|entry| {
            let own = jobs.by_ref().take(entry.jobs.len()).collect();
            (entry, own)
        });
        relays.tell(answers.collect(), Instant::now());
    }

    /// Tells each caller that it failed.
    pub(super) fn fail(self, error: &Error) {
        let error = if self.unknown { error.clone().after_unclear() } else { error.clone() };
        for entry in self.entries {
            entry.answer(Err(error.clone()), None);
        }
    }

    /// Tells those callers whose time is up; what is left for the others. A batch that may have been carried out stays as it
    /// is, since its key stands for all of it.
    pub(super) fn expired(mut self, error: &Error, now: Instant) -> Option<Self> {
        let is_late = |entry: &Entry| entry.end <= now;
        if self.unknown {
            for entry in self.entries.iter_mut().filter(|entry| is_late(entry)) {
                entry.tell(Answer { outcome: Err(error.clone().after_unclear()), _others: None });
            }
            let waiting = self.entries.iter().filter(|entry| entry.reply.is_some());
            self.end = waiting.map(|entry| entry.end).min()?;
            return Some(self);
        }
        let (late, rest): (Vec<_>, Vec<_>) = self.entries.into_iter().partition(is_late);
        late.into_iter().for_each(|entry| entry.answer(Err(error.clone()), None));
        let left = Self::new(&self.producer, rest, now);
        (!left.entries.is_empty()).then_some(Self { due: self.due, made: self.made, ..left })
    }

    /// Takes out what is of another kind than the first.
    fn split_by_kind(&mut self) -> Vec<Entry> {
        let first = self.entries.first().map(Entry::kind);
        self.entries.extract_if(.., |entry| Some(entry.kind()) != first).collect()
    }

    /// Decides what follows a refusal.
    pub(super) fn refused(mut self, error: Error, now: Instant) -> Verdict {
        self.unknown |= error.outcome_unknown();
        // What an earlier try would have met too, so that it changed nothing either.
        let wrong = matches!(error.code(), Some(Code::InvalidArgument | Code::PayloadTooLarge));
        let may_split = self.entries.len() > 1 && (!self.unknown || wrong);
        let full = error.code() == Some(Code::QueueFull);
        if !self.unknown && matches!(error.code(), Some(Code::Shed | Code::RateLimited)) {
            let others = self.split_by_kind();
            if !others.is_empty() {
                // One queue, project or priority that has too much must not hold up the others. Which one it is shows when
                // they are asked for apart.
                let due = now + self.backoff.pause();
                let batches = [std::mem::take(&mut self.entries), others];
                let apart = |entries| Self { due, ..Self::new(&self.producer, entries, now) };
                return Verdict::Again(batches.map(apart).into());
            }
        }
        if error.is_retryable() && !(full && (may_split || self.entries.len() == 1)) {
            let pause = error.retry_after_ms().map(Duration::from_millis);
            self.due = now + pause.unwrap_or_default().max(self.backoff.pause());
            self.failures += 1;
            if self.due < self.last_end() {
                return Verdict::Again(vec![self]);
            }
        } else if may_split {
            // Someone's job is refused, and the others must not suffer. Nothing was changed, so
            // that the halves may go under new keys.
            let rest = self.entries.split_off(self.entries.len() / 2);
            return Verdict::Again(vec![
                Self::new(&self.producer, self.entries, now),
                Self::new(&self.producer, rest, now),
            ]);
        }
        self.fail(&error);
        Verdict::Over
    }
}
