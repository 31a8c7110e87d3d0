//! The rows of one table in memory: an ordered map that is quick where the last row was.
//!
//! Nearly all work on a queue goes from one key to the next. A `BTreeMap` would descend from its root for each of them, and
//! leave its nodes half empty behind ascending keys. Here rows lie in linked leaves, the last places are remembered, and
//! only a miss asks the index.
//!
//! ```text
//!   index     lowest key of each leaf ──► leaf
//!   leaves    [LOWEST, k) ◄─► [k, m) ◄─► [m, ∞)      at most 64 rows each, and more than 48 in two neighbours
//! ```

mod leaf;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::iter::successors;

use bravo_model::Key;

use self::leaf::{Leaf, LeafId, ROWS_MAX};
use super::hint::Hint;

/// Neighbours with at most so many rows together become one leaf.
const JOINED_MAX: usize = ROWS_MAX / 4 * 3;
/// The leaf of the lowest keys, which is always there.
const FIRST: LeafId = 0;

/// Values in the order of their keys.
pub(super) struct Rows<V> {
    leaves: Vec<Leaf<V>>,
    /// Places in `leaves` that can be used again.
    unused: Vec<LeafId>,
    /// All leaves but the first.
    index: BTreeMap<Key, LeafId>,
    /// The leaves that were used last, the latest first. There are two, since a command moves rows from one place to another.
    recent: [Hint; 2],
}

impl<V> Default for Rows<V> {
    fn default() -> Self {
        Self { leaves: vec![Leaf::whole()], unused: Vec::new(), index: BTreeMap::new(), recent: Default::default() }
    }
}

impl<V> Rows<V> {
    pub(super) fn get(&self, key: &Key) -> Option<&V> {
        let leaf = &self.leaves[self.leaf_of(key)];
        leaf.find(key).ok().map(|at| &leaf.rows[at].1)
    }

    /// Answers the value that was there.
    pub(super) fn insert(&mut self, key: Key, value: V) -> Option<V> {
        let id = self.leaf_of(&key);
        let leaf = &mut self.leaves[id];
        match leaf.find(&key) {
            Ok(at) => return Some(std::mem::replace(&mut leaf.rows[at].1, value)),
            Err(at) if leaf.rows.len() < ROWS_MAX => leaf.insert(at, (key, value)),
            Err(at) => self.split(id, at, (key, value)),
        }
        None
    }

    pub(super) fn remove(&mut self, key: &Key) -> Option<V> {
        let id = self.leaf_of(key);
        let leaf = &mut self.leaves[id];
        let (_, value) = match leaf.find(key).ok()? {
            0 => leaf.rows.pop_front()?,
            at => leaf.rows.remove(at)?,
        };
        self.join_around(id);
        Some(value)
    }

    /// Removes the rows with `from <= key < to`, and hands over their values.
    pub(super) fn remove_range(&mut self, from: &Key, to: &Key, mut removed: impl FnMut(V)) {
        let mut rest = Some(*from);
        while let Some(from) = rest.filter(|from| from < to) {
            let id = self.leaf_of(&from);
            let leaf = &mut self.leaves[id];
            leaf.rows.drain(leaf.rank(&from)..leaf.rank(to)).for_each(|(_, value)| removed(value));
            rest = leaf.next.map(|(end, _)| end);
            self.join_around(id);
        }
    }

    pub(super) fn pop_first(&mut self) -> Option<(Key, V)> {
        let row = self.leaves[FIRST].rows.pop_front()?;
        self.join_around(FIRST);
        Some(row)
    }

    /// The rows with `from <= key`, ascending.
    pub(super) fn upwards(&self, from: &Key) -> impl Iterator<Item = &(Key, V)> + use<'_, V> {
        let mut leaf = &self.leaves[self.leaf_of(from)];
        let mut at = leaf.rank(from);
        std::iter::from_fn(move || {
            if at == leaf.rows.len() {
                (leaf, at) = (&self.leaves[leaf.next?.1], 0);
            }
            at += 1;
            leaf.rows.get(at - 1)
        })
    }

    /// The rows with `key < to`, or all if there is no such end, descending.
    pub(super) fn downwards(&self, to: Option<&Key>) -> impl Iterator<Item = &(Key, V)> + use<'_, V> {
        let last = || self.index.last_key_value().map_or(FIRST, |(_, id)| *id);
        let leaf = &self.leaves[to.map_or_else(last, |to| self.leaf_of(to))];
        let end = to.map_or(leaf.rows.len(), |to| leaf.rank(to));
        let lower = successors(leaf.previous, |id| self.leaves[*id].previous);
        leaf.rows.range(..end).rev().chain(lower.flat_map(|id| self.leaves[id].rows.iter().rev()))
    }

    #[inline]
    fn leaf_of(&self, key: &Key) -> LeafId {
        let latest = self.recent[0].get();
        if self.leaves[latest].covers(key) {
            return latest;
        }
        let earlier = self.recent[1].get();
        let id = if self.leaves[earlier].covers(key) { earlier } else { self.look_up(key) };
        self.recent[0].set(id);
        self.recent[1].set(latest);
        id
    }

    #[inline(never)]
    fn look_up(&self, key: &Key) -> LeafId {
        self.index.range(..=key).next_back().map_or(FIRST, |(_, id)| *id)
    }

    /// Adds a row to a full leaf, which becomes two.
    #[inline(never)]
    fn split(&mut self, id: LeafId, at: usize, row: (Key, V)) {
        let new = self.unused.pop().unwrap_or_else(|| {
            self.leaves.push(Leaf::unused());
            self.leaves.len() - 1
        });
        self.leaves[new] = self.leaves[id].split(at, row);
        self.index.insert(self.leaves[new].from, new);
        self.link(new, self.leaves[id].next);
        self.link(id, Some((self.leaves[new].from, new)));
        self.join_around(new);
        self.join_around(id);
    }

    /// Joins a leaf that has become smaller with its neighbours, where that is due.
    #[inline]
    fn join_around(&mut self, mut id: LeafId) {
        while self.leaves[id].rows.len() < JOINED_MAX {
            let leaf = &self.leaves[id];
            let fits =
                |other: &LeafId| leaf.rows.is_empty() || leaf.rows.len() + self.leaves[*other].rows.len() <= JOINED_MAX;
            id = match (leaf.previous.filter(fits), leaf.next.map(|(_, next)| next).filter(fits)) {
                (Some(previous), _) => self.join(previous, id),
                (None, Some(next)) => self.join(id, next),
                (None, None) => return,
            };
        }
    }

    /// Answers the leaf that is left: the lower one.
    #[inline(never)]
    fn join(&mut self, lower: LeafId, upper: LeafId) -> LeafId {
        let mut gone = std::mem::replace(&mut self.leaves[upper], Leaf::unused());
        self.unused.push(upper);
        self.index.remove(&gone.from);
        self.link(lower, gone.next);
        let rows = &mut self.leaves[lower].rows;
        if rows.is_empty() {
            *rows = gone.rows;
        } else {
            rows.append(&mut gone.rows);
        }
        lower
    }

    fn link(&mut self, id: LeafId, next: Option<(Key, LeafId)>) {
        self.leaves[id].next = next;
        if let Some((_, next)) = next {
            self.leaves[next].previous = Some(id);
        }
    }
}
