//! Tells which concurrency keys have a long backlog in the ready order.
//!
//! A lease parks the jobs of a saturated key one by one, and gets to no other job meanwhile. Where no worker came for a while, those
//! could be millions. So more jobs of a key with a backlog go into a [chain](crate::chain). One job in 64 is counted, so that a
//! backlog with a key for each job has few rows here.
//!
//! A backlog is counted by class, since a worker gets to all lanes of its class, however many they are. Rules before 18 count by lane.
//! Their rows go as the jobs of those lanes leave.
//!
//! Rules 16 have no chains, and park such jobs as they come. Parked jobs count in no estimate and take no turns by lane. So that is done
//! only where a few workers would park them anyway: the key has one slot, and a large part of the queue's jobs.

use crate::fair;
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
/// By rules 16 it also has one in so many of all that are there with its priority.
const SHARE: u64 = 4;

/// By a hash, since keys may take turns with any period.
pub(crate) fn is_counted(seq: u64) -> bool {
    seq.wrapping_mul(0x9e37_79b9_7f4a_7c15) <= u64::MAX / SAMPLE
}

/// The row for the lane of a job that has one.
pub(crate) fn of_lane(job: &Job, hashes: &Hashes) -> Option<Key> {
    hashes.concurrency.map(|hash| table::key_backlog(job.keeping.queue_number, &hash, job.priority, job.keeping.lane))
}

/// The row for a job's class. Its number is inverted, since there is a class 0 and a lane 0.
pub(crate) fn of_class(job: &Job, hashes: &Hashes) -> Option<Key> {
    let hash = hashes.concurrency?;
    Some(table::key_backlog(job.keeping.queue_number, &hash, job.priority, !fair::class_of(job.requirements.iter())))
}

/// Whether workers take such jobs of a key in the order in which parked ones come back.
fn has_one_order(job: &Job) -> bool {
    let has_one_lane = job.fairness_key.is_none() || job.fairness_key == job.concurrency_key;
    has_one_lane && job.requirements.is_empty() && job.sticky_key.is_none()
}

impl State<'_> {
    /// Whether the job's key has a backlog with its priority, in its class or, by earlier rules, its lane.
    pub(crate) fn has_key_backlog(&self, job: &Job, hashes: &Hashes) -> bool {
        let row = self.class_row(job, hashes).or_else(|| self.lane_row(job, hashes));
        row.and_then(|key| self.read::<u64>(&key)).is_some_and(|counted| counted >= COUNTED_MIN)
    }

    /// Whether rules 16 park a job as it comes.
    pub(crate) fn is_behind_key_backlog(&mut self, job: &Job, hashes: &Hashes) -> bool {
        let Some(key) = self.lane_row(job, hashes) else { return false };
        let queue = self.queue(job.keeping.queue_number);
        let open = queue.stats.open.get(usize::from(job.priority)).copied().unwrap_or(0);
        queue.def.config.concurrency_per_key == 1
            && job.ready_seq == queue.stats.ready_seq
            && self.read::<u64>(&key).is_some_and(|counted| counted >= COUNTED_MIN.max(open / SAMPLE / SHARE))
    }

    /// A job comes into the ready order, or leaves it. One from earlier rules may leave uncounted, so a count may be too low.
    pub(crate) fn count_in_key_backlog(&mut self, job: &Job, hashes: &Hashes, up: bool) {
        if !is_counted(job.seq) {
            return;
        }
        let class = self.class_row(job, hashes);
        let lane = self.lane_row(job, hashes).filter(|_| class.is_none() || !up);
        for key in class.into_iter().chain(lane) {
            let mut counted = self.read(&key).unwrap_or(0);
            step(&mut counted, up);
            if counted == 0 { self.txn.delete(&key) } else { self.put(key, &counted) }
        }
    }

    /// The row of such jobs, if the rules count them by class.
    fn class_row(&self, job: &Job, hashes: &Hashes) -> Option<Key> {
        (self.rules >= rules::CLASS_BACKLOGS).then(|| of_class(job, hashes))?
    }

    /// The row of such jobs, if these or earlier rules count them by lane.
    fn lane_row(&self, job: &Job, hashes: &Hashes) -> Option<Key> {
        of_lane(job, hashes)
            .filter(|_| self.rules >= rules::CHAINS || self.rules >= rules::KEY_BACKLOGS && has_one_order(job))
    }
}

#[cfg(test)]
mod tests;
