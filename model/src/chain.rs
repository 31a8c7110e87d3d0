//! The backlog of a concurrency key waits in chains, so that a lease parks all of it in one step.
//!
//! ```text
//!   READY or PARKED   … x  a1  y  z …     of a chain only the first job stands here
//!   CHAINED                a1 a2 a3 a4 …
//! ```
//!
//! The jobs of a chain share their key, lane, priority and sticky slot, so a worker may have all of them or none, and takes them in
//! their order. While the chain is open they all count as in the ready order: estimates and fair shares are what they would be
//! without it. A lease that finds the key saturated parks the chain. Its jobs then come back one by one, as other parked jobs do.
//! The next backlog of the key opens it again. So the lane of a chained job is that of its chain, whatever its record says.

use serde::{Deserialize, Serialize};

use crate::footprint::{Hashes, slot_key, slot_of};
use crate::job::{Job, Place};
use crate::row::{self, Slot, step};
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::{Key, Read};

/// A row of CHAIN.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chain {
    /// How many jobs it has; at least one.
    pub(crate) jobs: u64,
    /// The `ready_seq` of the first.
    pub(crate) first: u64,
    pub(crate) priority: u8,
    /// The lane in which they count; none once they are parked.
    pub(crate) lane: Option<u64>,
}

impl Chain {
    /// The row of READY or PARKED that stands for its first job. `member` is any of its jobs.
    pub(crate) fn front(&self, member: &Job, hashes: &Hashes) -> Key {
        let queue = member.keeping.queue_number;
        match self.lane {
            Some(lane) => table::ready(queue, self.priority, lane, slot_of(member), self.first),
            None => table::parked(queue, &hashes.concurrency.unwrap_or_default(), self.priority, self.first),
        }
    }
}

/// The key in CHAIN of the chain that such a job belongs in; none without a concurrency key.
pub(crate) fn key_of(job: &Job, hashes: &Hashes) -> Option<Key> {
    let mut name = hashes.concurrency?;
    // Each job with a concurrency key asks, so the usual ones are spared a second hash.
    if job.fairness_key.is_some() || !job.requirements.is_empty() {
        let lane = postcard::to_vec(&(name, &job.fairness_key, &job.requirements)).ok()?;
        name = *blake3::hash(&lane).as_bytes().first_chunk()?;
    }
    *name.last_chunk_mut()? = [job.priority, slot_of(job)];
    Some(table::by_key(tag::CHAIN, job.keeping.queue_number, &name))
}

/// Where a job waits as far as leases and counts go: a chained one is open or parked, as its chain is.
pub(crate) fn place_of(rows: &(impl Read + ?Sized), job: &Job, hashes: &Hashes) -> Place {
    match chain_of(rows, job, hashes) {
        Some((_, Chain { lane: None, .. })) => Place::Parked,
        _ if job.keeping.place == Place::Chained => Place::Open,
        _ => job.keeping.place,
    }
}

/// The chain of a chained job.
pub(crate) fn chain_of(rows: &(impl Read + ?Sized), job: &Job, hashes: &Hashes) -> Option<(Key, Chain)> {
    if job.keeping.place != Place::Chained {
        return None;
    }
    let key = key_of(job, hashes)?;
    Some((key, row::read(rows, &key)?))
}

/// Visits the chains of a queue while `visit` says so.
pub(crate) fn walk(rows: &(impl Read + ?Sized), queue: u32, mut visit: impl FnMut(Key, Chain) -> bool) {
    let prefix = table::by_queue(tag::CHAIN, queue);
    row::walk(rows, &prefix, &prefix, &mut |key, value| row::parse(rows, key, value).is_none_or(|it| visit(*key, it)));
}

impl State<'_> {
    /// Whether a job whose key has a free slot goes into a chain or into the ready order. Gives it its lane.
    pub(crate) fn chained_or_open(&mut self, job: &mut Job, hashes: &Hashes) -> Place {
        let chain = key_of(job, hashes).and_then(|key| self.read::<Chain>(&key));
        if let Some(lane) = chain.and_then(|chain| chain.lane) {
            job.keeping.lane = lane;
            return Place::Chained;
        }
        job.keeping.lane = self.lane_for(job);
        let may_join = self.has_key_backlog(job, hashes)
            && match chain {
                None => true,
                // Parked, it would lose its lane's turn to the backlog that is open.
                Some(_) if self.rules >= rules::REOPENED_CHAINS => self.reopen_chain(job, hashes),
                // A job that keeps a place before a parked chain may be the one that a free slot is for.
                Some(parked) => parked.first < job.ready_seq,
            };
        if may_join { Place::Chained } else { Place::Open }
    }

    /// Puts the parked chain that a job belongs in back into the ready order, in that job's lane. False if its rows are damaged.
    fn reopen_chain(&mut self, job: &Job, hashes: &Hashes) -> bool {
        let Some(key) = key_of(job, hashes) else { return false };
        let Some(parked) = self.read::<Chain>(&key) else { return false };
        let Some(first) = self.read::<u64>(&parked.front(job, hashes)) else { return false };
        let (queue, lane) = (job.keeping.queue_number, job.keeping.lane);
        let open = Chain { lane: Some(lane), ..parked };
        self.txn.delete(&parked.front(job, hashes));
        self.put(open.front(job, hashes), &first);
        self.put(key, &open);
        self.count_parked_chain(job, hashes, false);
        self.lane_open_by(queue, lane, job.priority, open.jobs, true);
        true
    }

    /// Counts a job into its chain, which it may begin. `row` is its key in CHAINED.
    pub(crate) fn join_chain(&mut self, job: &Job, hashes: &Hashes, row: &Key) {
        let (queue, key) = (job.keeping.queue_number, table::chain_of(row));
        let known = self.read::<Chain>(&key);
        let new = Chain { jobs: 0, first: job.ready_seq, priority: job.priority, lane: Some(job.keeping.lane) };
        let mut chain = known.unwrap_or(new);
        chain.jobs += 1;
        if job.ready_seq <= chain.first {
            self.txn.delete(&chain.front(job, hashes));
            chain.first = job.ready_seq;
            self.put(chain.front(job, hashes), &job.seq);
        }
        self.put(key, &chain);
        if let Some(lane) = chain.lane {
            self.lane_open(queue, lane, job.priority, true);
            self.wake(queue);
        }
    }

    /// Counts a job out of its chain, where the next one moves up. `row` was its key in CHAINED, and `stays` is the row of the
    /// place that it has now.
    pub(crate) fn leave_chain(&mut self, job: &Job, hashes: &Hashes, row: &Key, stays: Option<Key>) {
        let key = table::chain_of(row);
        let Some(mut chain) = self.read::<Chain>(&key) else { return };
        step(&mut chain.jobs, false);
        if job.ready_seq == chain.first {
            let front = chain.front(job, hashes);
            if stays != Some(front) {
                self.txn.delete(&front);
            }
            if let Some((next, seq)) = self.rows().first(row, &table::after(&table::chained_in(&key))) {
                chain.first = table::last_u64(&next);
                self.txn.put(chain.front(job, hashes), seq);
            }
        }
        self.put_chain(key, &chain);
        match chain.lane {
            Some(lane) => self.lane_open(job.keeping.queue_number, lane, job.priority, false),
            None if chain.jobs == 0 => self.count_parked_chain(job, hashes, false),
            None => {}
        }
    }

    /// Takes all jobs of this job's chain out of the ready order.
    pub(crate) fn park_chain(&mut self, job: &Job, hashes: &Hashes) {
        let Some(key) = key_of(job, hashes) else { return };
        let Some(open @ Chain { lane: Some(lane), .. }) = self.read(&key) else { return };
        let parked = Chain { lane: None, ..open };
        self.txn.delete(&open.front(job, hashes));
        self.put(parked.front(job, hashes), &job.seq);
        self.put(key, &parked);
        self.count_parked_chain(job, hashes, true);
        self.lane_open_by(job.keeping.queue_number, lane, job.priority, open.jobs, false);
    }

    /// Damage must not strand the jobs behind a chain's first one. So each open chain of a priority and lane that has lost that job or
    /// its row in READY gets a new front. Whether there was any.
    pub(crate) fn mend_chains(&mut self, queue: u32, priority: u8, lane: u64) -> bool {
        let (mut has_mended, mut chains) = (false, Vec::new());
        walk(self.rows(), queue, |key, chain| {
            chains.extend((chain.priority == priority && chain.lane == Some(lane)).then_some((key, chain)));
            true
        });
        for (key, mut chain) in chains {
            while let Some((row, seq)) = row::front(self.rows(), &table::chained_in(&key)) {
                let Some(job) = row::parse(self.rows(), &row, &seq).and_then(|seq| self.job(seq)) else {
                    self.txn.delete(&row);
                    step(&mut chain.jobs, false);
                    continue;
                };
                chain.first = job.ready_seq;
                let front = chain.front(&job, &Hashes::of(&job));
                has_mended |= self.rows().get(&front).is_none();
                self.txn.put(front, seq);
                break;
            }
            self.put_chain(key, &chain);
        }
        has_mended
    }

    fn put_chain(&mut self, key: Key, chain: &Chain) {
        if chain.jobs == 0 { self.txn.delete(&key) } else { self.put(key, chain) }
    }

    /// A parked chain counts as one job of its key, since it has one row in PARKED.
    fn count_parked_chain(&mut self, member: &Job, hashes: &Hashes, up: bool) {
        let Some(key) = slot_key(member, hashes) else { return };
        let mut slot: Slot = self.read(&key).unwrap_or_default();
        step(&mut slot.parked, up);
        if slot == Slot::default() { self.txn.delete(&key) } else { self.put(key, &slot) }
    }
}

#[cfg(test)]
mod tests;
