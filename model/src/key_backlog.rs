//! Keeps a long backlog of one concurrency key out of the ready order.
//!
//! A lease parks the jobs of a saturated key one by one, and gets to no other job meanwhile. Where no worker came for a while, those
//! could be millions. So more jobs of a key with a backlog are parked as they come.
//!
//! Parked jobs count in no estimate and take no turns by lane. So this is done only where a few workers would park them anyway: the key has
//! one slot, and a large part of the queue's jobs.
//!
//! One job in 64 is counted, so that a backlog with a key for each job has few rows here.

use crate::footprint::Hashes;
use crate::job::Job;
use crate::row::step;
use crate::rules;
use crate::state::State;
use crate::table;
use crate::txn::Key;

/// One job in so many is counted.
const SAMPLE: u64 = 64;
/// A backlog has so many counted jobs in the ready order.
const COUNTED_MIN: u64 = 16;
/// And it has one in so many of all that are there with its priority.
const SHARE: u64 = 4;

/// By a hash, since keys may take turns with any period.
pub(crate) fn is_counted(seq: u64) -> bool {
    seq.wrapping_mul(0x9e37_79b9_7f4a_7c15) <= u64::MAX / SAMPLE
}

/// The row of a job that has its lane. There is none where workers may take the key's jobs in another order than that in which
/// parked ones come back.
pub(crate) fn key_of(job: &Job, hashes: &Hashes) -> Option<Key> {
    let hash = hashes.concurrency?;
    let has_one_lane = job.fairness_key.is_none() || job.fairness_key == job.concurrency_key;
    (has_one_lane && job.requirements.is_empty() && job.sticky_key.is_none())
        .then(|| table::key_backlog(job.keeping.queue_number, &hash, job.priority, job.keeping.lane))
}

impl State<'_> {
    /// Whether a job would come behind a backlog of its key, lane and priority.
    pub(crate) fn is_behind_key_backlog(&mut self, job: &Job, hashes: &Hashes) -> bool {
        let Some(key) = key_of(job, hashes).filter(|_| self.rules >= rules::KEY_BACKLOGS) else { return false };
        let queue = self.queue(job.keeping.queue_number);
        let open = queue.stats.open.get(usize::from(job.priority)).copied().unwrap_or(0);
        queue.def.config.concurrency_per_key == 1
            && job.ready_seq == queue.stats.ready_seq
            && self.read::<u64>(&key).is_some_and(|counted| counted >= COUNTED_MIN.max(open / SAMPLE / SHARE))
    }

    /// A job comes into the ready order, or leaves it. One from earlier rules may leave uncounted, so a count may be too low.
    pub(crate) fn count_in_key_backlog(&mut self, job: &Job, hashes: &Hashes, up: bool) {
        if self.rules < rules::KEY_BACKLOGS || !is_counted(job.seq) {
            return;
        }
        let Some(key) = key_of(job, hashes) else { return };
        let mut counted = self.read(&key).unwrap_or(0);
        step(&mut counted, up);
        if counted == 0 { self.txn.delete(&key) } else { self.put(key, &counted) }
    }
}

#[cfg(test)]
mod tests;
