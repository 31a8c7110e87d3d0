//! Searches: what a filter takes, in the order of its seq or against it, a bounded number of rows a page.
//!
//! An index says which rows may match, the bounds of their time of birth cut it short, and each row is then held
//! against the whole filter. Where the marks of projects get further than the index, they say so in its place.

mod index;
mod plan;
mod sieve;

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
use sieve::{Candidates, Sieve};

/// So many bytes of metadata or errors that are read cost as much as a row.
const BYTES_A_ROW: usize = 256;
/// Bytes of metadata and errors after which a page ends.
const PAGE_BYTES: usize = 4 << 20;
/// Where rows are so many seqs apart, reading them gets a page as far as marks do. So it goes on when those are used up.
const THIN_SEQS: u64 = 200;

/// Which come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// The lowest seq.
    Oldest,
    /// The highest.
    Newest,
}

impl Order {
    /// Of seqs, of which there are some.
    fn first_of(self, seqs: &Range<u64>) -> u64 {
        if self == Self::Oldest { seqs.start } else { seqs.end - 1 }
    }

    fn last_of(self, seqs: &Range<u64>) -> u64 {
        if self == Self::Oldest { seqs.end - 1 } else { seqs.start }
    }

    /// Leaves those behind a seq.
    fn pass(self, left: &mut Range<u64>, seq: u64) {
        match self {
            Self::Oldest => left.start = left.start.max(seq.saturating_add(1)),
            Self::Newest => left.end = left.end.min(seq),
        }
    }

    /// Leaves a seq, and those behind it.
    fn go_to(self, left: &mut Range<u64>, seq: u64) {
        match self {
            Self::Oldest => left.start = seq,
            Self::Newest => left.end = seq.saturating_add(1),
        }
    }

    fn is_behind(self, seq: u64, other: u64) -> bool {
        if self == Self::Oldest { seq > other } else { seq < other }
    }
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
    let meta = meta(rows);
    let search = Search { rows, filter, paging, table: tag::JOB, partition: meta.partition };
    let (indexes, sieve) = (plan::of_jobs(rows, filter, meta.partition), Sieve::of(rows, filter, &meta));
    search.page(indexes, sieve, |seq| row::job(rows, seq), |at, job| Subject::Job(at, job))
}

/// Likewise workflows, each with its metadata; parts of others are left out.
pub fn search_workflows(rows: &impl Read, filter: &Filter, paging: Paging) -> (Vec<(Workflow, Bytes)>, Option<u64>) {
    let partition = meta(rows).partition;
    let search = Search { rows, filter, paging, table: tag::WORKFLOW, partition };
    let read = |seq| Some((super::workflow(rows, seq)?, super::workflow_metadata(rows, seq)));
    search.page(plan::of_workflows(rows, filter, partition), None, read, |at, (workflow, metadata)| {
        Subject::Workflow(at, workflow, metadata)
    })
}

fn meta(rows: &impl Read) -> Meta {
    row::read(rows, &table::meta()).unwrap_or_default()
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
        mut sieve: Option<Sieve>,
        read: impl Fn(u64) -> Option<T>,
        subject: impl for<'t> Fn(u16, &'t T) -> Subject<'t>,
    ) -> (Vec<T>, Option<u64>) {
        let Paging { order, after, limit } = self.paging;
        let (limit, long_reads) = (limit.clamp(1, limits::LIST_PAGE_MAX), self.filter.long_reads());
        let born = |seq| subject(self.partition, &read(seq)?).number(Number::CreatedAt);
        let mut left = self.seqs_in_time(born);
        after.into_iter().for_each(|seq| order.pass(&mut left, seq));
        let (mut found, mut last_found, mut bytes, mut cost) = (Vec::new(), None, 0, 0);
        loop {
            // Where few match, ever more are looked at in one go.
            let wanted = (limit - found.len() + 1).max(cost).min(limits::LIST_SCAN_MAX - cost);
            let seqs = index::merge(self.rows, &mut indexes, &left, order, wanted);
            let (Some(&first), Some(&reach)) = (seqs.first(), seqs.last()) else { return (found, None) };
            order.go_to(&mut left, first);
            let sifted = sieve
                .as_mut()
                .filter(|_| seqs.len() == wanted)
                .and_then(|sieve| sieve.sift(self.rows, &left, order, wanted))
                .filter(|sifted| order.is_behind(sifted.reach, reach));
            let is_thin = reach.abs_diff(first) >= THIN_SEQS * seqs.len() as u64;
            let is_last = !is_thin && sifted.is_some() && sieve.as_ref().is_some_and(Sieve::is_spent);
            let Candidates { seqs, reach } = sifted.unwrap_or(Candidates { seqs, reach });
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
            }
            if is_last {
                return (found, Some(reach));
            }
            order.pass(&mut left, reach);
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
