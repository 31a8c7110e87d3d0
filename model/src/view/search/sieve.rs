//! Finds the seqs that may be of some projects, by the marks of their [stretches](crate::stretch).

use std::ops::Range;

use super::Order;
use super::index::Index;
use crate::filter::{Filter, Text};
use crate::row::Meta;
use crate::stretch::{self, Mark, Marks, SEQS};
use crate::table::{self, tag};
use crate::txn::Read;

/// Bytes of marks that one page reads: those of four million jobs whose projects take turns.
const PAGE_BYTES: usize = 8 << 20;
/// A row counts as so many at least.
const ROW_BYTES_MIN: usize = 256;
/// Stretches that are listed in one go at first; then ever more.
const STRETCHES_MIN: usize = 4;

pub(super) struct Sieve {
    /// In order.
    wanted: Vec<Mark>,
    /// The seqs that have marks.
    marked: Range<u64>,
    bytes_read: usize,
}

/// All seqs that may match, up to one.
pub(super) struct Candidates {
    pub(super) seqs: Vec<u64>,
    /// The last seq that was gone over.
    pub(super) reach: u64,
}

impl Sieve {
    /// None unless the filter names projects, and there are marks.
    pub(super) fn of(rows: &impl Read, filter: &Filter, meta: &Meta) -> Option<Self> {
        let mut wanted: Vec<_> = filter.values_of(Text::Project)?.iter().map(|name| stretch::mark_of(name)).collect();
        wanted.sort_unstable();
        Some(Self { wanted, marked: stretch::first_marked(rows)?..meta.last_seq.saturating_add(1), bytes_read: 0 })
    }

    /// Whether it has read as much as a page may.
    pub(super) fn is_spent(&self) -> bool {
        self.bytes_read >= PAGE_BYTES
    }

    /// Up to `most` seqs within bounds; none if the first seq there has no mark.
    pub(super) fn sift(
        &mut self,
        rows: &impl Read,
        within: &Range<u64>,
        order: Order,
        most: usize,
    ) -> Option<Candidates> {
        if self.is_spent() || !self.marked.contains(&order.first_of(within)) {
            return None;
        }
        let mut left = within.start.max(self.marked.start)..within.end.min(self.marked.end);
        let (end, mut seqs) = (order.last_of(&left), Vec::new());
        let (counts, mut listed) = (Index::Rising(table::key(tag::MARKED, &[])), STRETCHES_MIN);
        while !left.is_empty() {
            let stretches = counts.seqs(rows, &(left.start / SEQS..left.end.div_ceil(SEQS)), order, listed);
            if stretches.is_empty() {
                break;
            }
            for stretch in stretches {
                let part = left.start.max(stretch * SEQS)..left.end.min((stretch * SEQS).saturating_add(SEQS));
                seqs.extend(self.of_stretch(rows, part.clone(), order));
                seqs.truncate(most);
                let reach = seqs.last().copied().filter(|_| seqs.len() == most).unwrap_or(order.last_of(&part));
                if seqs.len() == most || self.is_spent() {
                    return Some(Candidates { seqs, reach });
                }
                order.pass(&mut left, reach);
            }
            listed *= 2;
        }
        Some(Candidates { seqs, reach: end })
    }

    /// Those among some seqs of one stretch.
    fn of_stretch(&mut self, rows: &impl Read, part: Range<u64>, order: Order) -> Vec<u64> {
        let value = rows.peek(&stretch::marks_key(part.start / SEQS)).unwrap_or_default();
        self.bytes_read += value.len().max(ROW_BYTES_MIN);
        let (marks, is_wanted) = (Marks::of(&value), |mark: &Mark| self.wanted.binary_search(mark).is_ok());
        let has_any = match self.wanted.as_slice() {
            [only] => marks.any(|mark| mark == only),
            _ => marks.any(is_wanted),
        };
        if !has_any {
            return Vec::new();
        }
        let seqs = part.filter(|seq| is_wanted(&marks.at(*seq)));
        if order == Order::Oldest { seqs.collect() } else { seqs.rev().collect() }
    }
}
