//! Tells the due rows of delayed jobs from those of deadlines, without reading the record of each.
//!
//! In a backlog those records lie apart on disk, and no entry is applied while they are read. So only a sample is, and any other row
//! is taken for what the last one of its queue was.

use std::collections::BTreeMap;

use crate::Time;
use crate::command::QueueDefinition;
use crate::id::Name;
use crate::job::JobState;
use crate::row::{self, Stats};
use crate::table::{self, tag};
use crate::txn::Read;

/// About so many records are read.
pub(super) const SAMPLE: usize = 64;

pub(super) struct Delayed {
    /// One row in so many is of the sample.
    stride: u64,
    /// By number: a queue's name, and whether its rows are of delayed jobs.
    queues: BTreeMap<u32, Option<(Name, bool)>>,
}

impl Delayed {
    /// For so many rows of waiting jobs.
    pub(super) fn among(rows: usize) -> Self {
        Self { stride: rows.div_ceil(SAMPLE).max(1) as u64, queues: BTreeMap::new() }
    }

    /// The name of the queue with this number, if its job becomes ready at that time.
    pub(super) fn queue(&mut self, rows: &impl Read, number: u32, seq: u64, at: Time) -> Option<Name> {
        let queue = self.queues.entry(number).or_insert_with(|| {
            let def: QueueDefinition = row::read(rows, &table::by_queue(tag::QUEUE, number))?;
            let stats: Stats = row::read(rows, &table::by_queue(tag::STATS, number))?;
            Some((def.name, stats.count(JobState::Scheduled) > 0))
        });
        let (name, is_delayed) = queue.as_mut()?;
        // By a hash, since both kinds may take turns with any period.
        if seq.wrapping_mul(0x9e37_79b9_7f4a_7c15) <= u64::MAX / self.stride {
            *is_delayed = row::job(rows, seq).is_some_and(|job| job.state == JobState::Scheduled && job.run_at == at);
        }
        is_delayed.then(|| name.clone())
    }
}
