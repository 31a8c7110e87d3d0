//! Some neighbouring rows, and the range of keys that belongs to them.

use std::cmp::Ordering::{Equal, Greater, Less};
use std::collections::VecDeque;

use bravo_model::Key;

use crate::state::hint::Hint;

/// A full leaf takes 4 KiB.
pub(super) const ROWS_MAX: usize = GROUP_ROWS * GROUP_ROWS;
/// A search picks one group of so many rows, then one of these.
const GROUP_ROWS: usize = 8;

/// The place of a leaf among all of its table.
pub(super) type LeafId = usize;

pub(super) struct Leaf<V> {
    /// Ascending. Empty only in a table's only leaf.
    pub(super) rows: VecDeque<(Key, V)>,
    /// The lowest key that belongs here.
    pub(super) from: Key,
    /// The lowest key of the next leaf, and that leaf.
    pub(super) next: Option<(Key, LeafId)>,
    pub(super) previous: Option<LeafId>,
    /// The row that was found or added last.
    recent: Hint,
}

impl<V> Leaf<V> {
    /// A leaf for all keys.
    pub(super) fn whole() -> Self {
        Self { rows: VecDeque::new(), from: Key::LOWEST, next: None, previous: None, recent: Hint::default() }
    }

    /// A leaf for no key, so that a hint at it misses.
    pub(super) fn unused() -> Self {
        Self { next: Some((Key::LOWEST, 0)), ..Self::whole() }
    }

    #[inline]
    pub(super) fn covers(&self, key: &Key) -> bool {
        self.from <= *key && self.next.as_ref().is_none_or(|(end, _)| key < end)
    }

    /// Where the key is, or else where it would be.
    #[inline]
    pub(super) fn find(&self, key: &Key) -> Result<usize, usize> {
        let (at, compare) = (self.recent.get(), |at: usize| self.rows.get(at).map(|(other, _)| key.cmp(other)));
        let found = match compare(at) {
            Some(Equal) => return Ok(at),
            Some(Greater) => match compare(at + 1) {
                Some(Equal) => Ok(at + 1),
                Some(Less) | None => Err(at + 1),
                Some(Greater) => self.search(key),
            },
            Some(Less) | None => self.search(key),
        };
        found.inspect(|at| self.recent.set(*at))
    }

    /// How many rows are below the key.
    pub(super) fn rank(&self, key: &Key) -> usize {
        self.find(key).unwrap_or_else(|at| at)
    }

    #[inline]
    pub(super) fn insert(&mut self, at: usize, row: (Key, V)) {
        self.recent.set(at);
        if at == self.rows.len() { self.rows.push_back(row) } else { self.rows.insert(at, row) }
    }

    /// Adds a row to this full leaf, and answers a new one with the upper rows, which is yet to be linked. While keys ascend
    /// the cut is where they are added, so that they leave full leaves behind.
    pub(super) fn split(&mut self, at: usize, row: (Key, V)) -> Self {
        let cut = if at == ROWS_MAX || at == self.recent.get() + 1 { at } else { ROWS_MAX / 2 };
        let mut upper = Self { rows: VecDeque::with_capacity(ROWS_MAX), ..Self::whole() };
        upper.rows.extend(self.rows.drain(cut..));
        if at > cut || cut == ROWS_MAX {
            upper.insert(at - cut, row);
        } else {
            self.insert(at, row);
        }
        Self { from: upper.rows[0].0, ..upper }
    }

    /// Such a leaf is seldom in the processor's cache. A binary search would wait for memory six times, one after the other. Here
    /// the reads of each round do not depend on each other: first the last rows of the groups, then the rows of one group.
    #[inline(never)]
    fn search(&self, key: &Key) -> Result<usize, usize> {
        let is_below = |at: &usize| self.rows.get(*at).is_some_and(|(other, _)| other < key);
        let group = GROUP_ROWS * (1..ROWS_MAX / GROUP_ROWS).map(|next| next * GROUP_ROWS - 1).filter(is_below).count();
        let at = group + (group..group + GROUP_ROWS).filter(is_below).count();
        if self.rows.get(at).is_some_and(|(other, _)| other == key) { Ok(at) } else { Err(at) }
    }
}
