//! Searches: what a filter takes, in the order of its seq or against it, a bounded number of rows a page.
//!
//! An index says which rows may match, the bounds of their time of birth cut it short, and each row is then held
//! against the whole filter.

mod index;
mod plan;

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::filter::{Filter, Number, Subject};
use crate::job::Job;
use crate::limits;
use crate::row::{self, Meta};
use crate::table::{self, tag};
use crate::txn::Read;
use crate::workflow::Workflow;
use index::Index;

/// So many bytes of metadata or errors that are read cost as much as a row.
const BYTES_A_ROW: usize = 256;
/// Bytes of metadata and errors after which a page ends.
const PAGE_BYTES: usize = 4 << 20;

/// Which come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// The lowest seq.
    Oldest,
    /// The highest.
    Newest,
}

/// Which page of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paging {
    /// Which come first.
    pub order: Order,
    /// The seq behind which it begins; none: with the first.
    pub after: Option<u64>,
    /// At most so many, and at most [`limits::LIST_PAGE_MAX`].
    pub limit: usize,
}

/// Jobs that match, and where the next page goes on; none at the end. A page may be short, even empty, and have a next one:
/// it stops after [`limits::LIST_SCAN_MAX`] rows.
pub fn search_jobs(rows: &impl Read, filter: &Filter, paging: Paging) -> (Vec<Job>, Option<u64>) {
    let partition = partition(rows);
    let search = Search { rows, filter, paging, table: tag::JOB, partition };
    search.page(plan::of_jobs(rows, filter, partition), |seq| row::job(rows, seq), |at, job| Subject::Job(at, job))
}

/// Likewise workflows, each with its metadata; parts of others are left out.
pub fn search_workflows(rows: &impl Read, filter: &Filter, paging: Paging) -> (Vec<(Workflow, Bytes)>, Option<u64>) {
    let partition = partition(rows);
    let search = Search { rows, filter, paging, table: tag::WORKFLOW, partition };
    let read = |seq| Some((super::workflow(rows, seq)?, super::workflow_metadata(rows, seq)));
    search.page(plan::of_workflows(rows, filter, partition), read, |at, (workflow, metadata)| {
        Subject::Workflow(at, workflow, metadata)
    })
}

fn partition(rows: &impl Read) -> u16 {
    row::read::<Meta>(rows, &table::meta()).map_or(0, |meta| meta.partition)
}

struct Search<'a, R> {
    rows: &'a R,
    filter: &'a Filter,
    paging: Paging,
    /// The table of the records.
    table: u8,
    partition: u16,
}

impl<R: Read> Search<'_, R> {
    fn page<T>(
        &self,
        mut indexes: Vec<Index>,
        read: impl Fn(u64) -> Option<T>,
        subject: impl for<'t> Fn(u16, &'t T) -> Subject<'t>,
    ) -> (Vec<T>, Option<u64>) {
        let Paging { order, after, limit } = self.paging;
        let (limit, long_reads) = (limit.clamp(1, limits::LIST_PAGE_MAX), self.filter.long_reads());
        let born = |seq| subject(self.partition, &read(seq)?).number(Number::CreatedAt);
        let mut left = self.seqs_in_time(born);
        let pass = |left: &mut Range<u64>, seq: u64| match order {
            Order::Oldest => left.start = left.start.max(seq.saturating_add(1)),
            Order::Newest => left.end = left.end.min(seq),
        };
        after.into_iter().for_each(|seq| pass(&mut left, seq));
        let (mut found, mut last_found, mut bytes, mut cost) = (Vec::new(), None, 0, 0);
        loop {
            // Where few match, ever more are looked at in one go.
            let wanted = (limit - found.len() + 1).max(cost).min(limits::LIST_SCAN_MAX - cost);
            let seqs = index::merge(self.rows, &mut indexes, &left, order, wanted);
            if seqs.is_empty() {
                return (found, None);
            }
            for seq in seqs {
                if found.len() == limit || bytes > PAGE_BYTES {
                    return (found, last_found);
                }
                cost += 1;
                if let Some(record) = read(seq) {
                    let subject = subject(self.partition, &record);
                    let long_bytes = subject.long_bytes();
                    cost += long_bytes * long_reads / BYTES_A_ROW;
                    if self.filter.matches(&subject) {
                        found.push(record);
                        (last_found, bytes) = (Some(seq), bytes + long_bytes);
                    }
                }
                if cost >= limits::LIST_SCAN_MAX {
                    return (found, Some(seq));
                }
                pass(&mut left, seq);
            }
        }
    }

    /// The seqs of those that were made within the filter's bounds of that time. Seqs are given in the order of time.
    fn seqs_in_time(&self, born: impl Fn(u64) -> Option<u64>) -> Range<u64> {
        let first_from = |time: u64| {
            let (mut low, mut high) = (0, u64::MAX);
            while low < high {
                let middle = low + (high - low) / 2;
                let first = self.rows.first(&table::by_seq(self.table, middle), &table::by_seq(self.table, high));
                match first.map(|(key, _)| table::last_u64(&key)) {
                    Some(seq) if born(seq).is_some_and(|born| born < time) => low = seq + 1,
                    _ => high = middle,
                }
            }
            low
        };
        let times = self.filter.range_of(Number::CreatedAt);
        let start = if *times.start() == 0 { 0 } else { first_from(*times.start()) };
        start..times.end().checked_add(1).map_or(u64::MAX, first_from)
    }
}

#[cfg(test)]
mod tests;
