//! Reads seqs from tables whose keys end in one, in either direction. The store scans upwards only.

use std::ops::Range;

use super::Order;
use crate::table;
use crate::txn::{Key, Read};

/// Seqs that may match.
pub(super) enum Index {
    /// Those at the end of the keys with this beginning.
    Rising(Key),
    /// Likewise, where keys end in the seq's complement.
    Falling(Key),
    /// This one.
    One(u64),
}

/// The first `wanted` seqs within bounds over all indexes; one that has none is dropped.
pub(super) fn merge(
    rows: &impl Read,
    indexes: &mut Vec<Index>,
    within: &Range<u64>,
    order: Order,
    wanted: usize,
) -> Vec<u64> {
    let (mut seqs, mut within) = (Vec::new(), within.clone());
    indexes.retain(|index| {
        let (is_narrowed, some) = (seqs.len() == wanted, index.seqs(rows, &within, order, wanted));
        let has_more = is_narrowed || !some.is_empty();
        seqs.extend(some);
        seqs.sort_by_key(|seq| if order == Order::Oldest { *seq } else { !*seq });
        seqs.dedup();
        seqs.truncate(wanted);
        // What lies behind the last of a full list is of no use in the other indexes.
        match (seqs.get(wanted.saturating_sub(1)), order) {
            (Some(last), Order::Oldest) => within.end = *last,
            (Some(last), Order::Newest) => within.start = *last + 1,
            (None, _) => {}
        }
        has_more
    });
    seqs
}

impl Index {
    /// How many seqs it has, counted up to a bound.
    pub(super) fn count(&self, rows: &impl Read, max: usize) -> usize {
        let order = if matches!(self, Self::Falling(_)) { Order::Newest } else { Order::Oldest };
        self.seqs(rows, &(0..u64::MAX), order, max).len()
    }

    /// The first `wanted` of them within bounds.
    pub(super) fn seqs(&self, rows: &impl Read, within: &Range<u64>, order: Order, wanted: usize) -> Vec<u64> {
        if within.is_empty() {
            return Vec::new();
        }
        let turned = || !(within.end - 1)..(!within.start).saturating_add(1);
        let back = |numbers: Vec<u64>| numbers.into_iter().map(|number| !number).collect();
        match (self, order) {
            (Self::One(seq), _) => within.contains(seq).then_some(*seq).into_iter().collect(),
            (Self::Rising(prefix), Order::Oldest) => lowest(rows, prefix, within.clone(), wanted),
            (Self::Rising(prefix), Order::Newest) => highest(rows, prefix, within.clone(), wanted),
            (Self::Falling(prefix), Order::Newest) => back(lowest(rows, prefix, turned(), wanted)),
            (Self::Falling(prefix), Order::Oldest) => back(highest(rows, prefix, turned(), wanted)),
        }
    }
}

/// The lowest numbers at the end of the keys with a prefix.
fn lowest(rows: &impl Read, prefix: &Key, within: Range<u64>, wanted: usize) -> Vec<u64> {
    let key = |number: u64| Key::new(&[prefix.as_slice(), &number.to_be_bytes()].concat());
    let mut numbers = Vec::new();
    if !within.is_empty() {
        rows.scan(&key(within.start), &key(within.end), &mut |key, _| {
            numbers.push(table::last_u64(key));
            numbers.len() < wanted
        });
    }
    numbers
}

/// The highest ones, the highest first: the last is found by halving, and windows that double go down from there.
fn highest(rows: &impl Read, prefix: &Key, mut within: Range<u64>, wanted: usize) -> Vec<u64> {
    let mut numbers = Vec::new();
    let mut width = wanted as u64;
    let Some(first) = lowest(rows, prefix, within.clone(), 1).pop() else { return numbers };
    within = first..last(rows, prefix, first..within.end) + 1;
    while numbers.len() < wanted && !within.is_empty() {
        let start = within.end.saturating_sub(width).max(within.start);
        let too_many = 2 * wanted + 1;
        let window = lowest(rows, prefix, start..within.end, too_many);
        if window.len() == too_many {
            // The window has reached over a gap into what is dense: begin anew at the gap's far end.
            (within.end, width) = (last(rows, prefix, window[0]..within.end) + 1, wanted as u64);
            continue;
        }
        numbers.extend(window.into_iter().rev());
        (within.end, width) = (start, width.saturating_mul(2));
    }
    numbers.truncate(wanted);
    numbers
}

/// The highest number within bounds, whose start is one.
fn last(rows: &impl Read, prefix: &Key, Range { start: mut low, end: mut high }: Range<u64>) -> u64 {
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        match lowest(rows, prefix, middle..high, 1).pop() {
            Some(number) => low = number,
            None => high = middle,
        }
    }
    low
}
