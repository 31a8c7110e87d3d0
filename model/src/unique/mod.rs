//! Unique keys: one job per project, queue and key, until it is final, its window is over, or it is removed.

pub(crate) mod release;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use self::release::{Release, Tally};
use crate::Time;
use crate::command::NewJob;
use crate::id::Name;
use crate::job::Job;
use crate::reply::Enqueued;
use crate::row::{self, Unique};
use crate::state::State;
use crate::table::{self, H16, tag};
use crate::txn::{Key, Read};

/// The end of a window that is open until its job is removed. Nothing is due then.
pub(crate) const UNTIL_REMOVED: Time = Time::MAX;

/// A unique key as tables have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UniqueKey {
    queue: u32,
    hash: H16,
}

impl UniqueKey {
    pub(crate) fn new(queue: u32, project: &Name, key: &str) -> Self {
        Self { queue, hash: table::h16(&[project.as_str(), key]) }
    }

    pub(crate) fn of_job(job: &Job) -> Option<Self> {
        Some(Self::new(job.keeping.queue_number, &job.project, job.unique_key.as_ref()?))
    }

    /// Of a row of UNIQUE, RELEASED or DUE, whose keys all end with it.
    pub(crate) fn of_row(key: &Key) -> Option<Self> {
        let (before, hash) = key.as_slice().split_last_chunk()?;
        Some(Self { queue: u32::from_be_bytes(*before.last_chunk()?), hash: *hash })
    }

    pub(crate) fn in_table(self, tag: u8) -> Key {
        table::by_key(tag, self.queue, &self.hash)
    }

    pub(crate) fn due(self, until: Time) -> Key {
        table::due_unique(until, self.queue, &self.hash)
    }

    /// Who holds it at that time.
    pub(crate) fn held(self, rows: &(impl Read + ?Sized), now: Time) -> Option<Unique> {
        let unique = release::after(row::read(rows, &self.in_table(tag::UNIQUE))?, &release::noted(rows, self), now)?;
        unique.until.is_none_or(|until| until > now).then_some(unique)
    }
}

impl State<'_> {
    /// The job that holds the new one's unique key, as the answer to a second enqueue.
    pub(crate) fn holder(&mut self, new: &NewJob) -> Option<Enqueued> {
        let key = new.unique_key.as_ref()?;
        let key = UniqueKey::new(self.known(&new.queue)?, &new.project, key);
        let unique = key.held(self.rows(), self.now())?;
        let state = self.job(unique.seq).map(|job| job.state).or(unique.ended)?;
        Some(Enqueued { seq: unique.seq, state, duplicate: true, eta: None })
    }

    /// Claims the job's unique key for a window, or until the job is final.
    pub(crate) fn claim(&mut self, job: &Job, until: Option<Time>) {
        let Some(key) = UniqueKey::of_job(job) else { return };
        self.tallied(|state, tally| {
            if let Some(old) = state.read(&key.in_table(tag::UNIQUE)) {
                state.unclaim(key, &old, tally);
            }
            let unique = Unique { seq: job.seq, until, ended: None };
            state.put(key.in_table(tag::UNIQUE), &unique);
            tally.step(&unique, true);
            if let Some(until) = until.filter(|until| *until != UNTIL_REMOVED) {
                state.mark(key.due(until));
            }
        });
    }

    fn unclaim(&mut self, key: UniqueKey, unique: &Unique, tally: &mut Tally) {
        self.txn.delete(&key.in_table(tag::UNIQUE));
        tally.step(unique, false);
        if let Some(until) = unique.until {
            self.txn.delete(&key.due(until));
        }
    }

    /// The other job that holds the key of a job which is to be put back.
    pub(crate) fn rival(&self, job: &Job) -> Option<u64> {
        let unique = UniqueKey::of_job(job)?.held(self.rows(), self.now())?;
        (unique.seq != job.seq).then_some(unique.seq)
    }

    /// Claims the key again for a job that is put back, unless its window still holds.
    pub(crate) fn reclaim(&mut self, job: &Job) {
        let Some(key) = UniqueKey::of_job(job) else { return };
        // The note of its end would take the key from it again.
        self.tallied(|state, tally| state.settle_note(key, tally));
        if key.held(self.rows(), self.now()).is_none() {
            self.claim(job, None);
        }
    }

    /// Lets go of the key of a job that is final, unless its window still holds.
    pub(crate) fn release(&mut self, job: &Job) {
        if let Some(key) = UniqueKey::of_job(job) {
            self.note_release(key, Release::Final { seq: job.seq });
        }
    }

    /// Lets go of the key of a job that is gone, unless it has ended and its window still holds.
    pub(crate) fn release_gone(&mut self, job: &Job) {
        if let Some(key) = UniqueKey::of_job(job) {
            self.note_release(key, Release::Gone { seq: job.seq, state: job.state });
        }
    }

    /// Ends a window: the key is free, whatever became of the job.
    pub(crate) fn end_window(&mut self, key: UniqueKey, until: Time) {
        self.note_release(key, Release::Window { until });
    }

    /// Whether a unique key of the queue is held by a window, whatever became of its job.
    pub(crate) fn holds_windows(&self, queue: u32) -> bool {
        let (rows, prefix, now, mut holds) = (self.rows(), table::by_queue(tag::UNIQUE, queue), self.now(), false);
        row::walk(rows, &prefix, &prefix, &mut |key, unique| {
            let until = row::parse::<Unique>(rows, key, unique).and_then(|unique| unique.until);
            holds = until > Some(now) && UniqueKey::of_row(key).is_some_and(|key| key.held(rows, now).is_some());
            !holds
        });
        holds
    }
}
