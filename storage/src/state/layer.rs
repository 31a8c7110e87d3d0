//! One layer of the overlay: rows and tombstones, and what they weigh.

use std::collections::BTreeMap;

use bravo_model::{Key, Value};

/// A row, or the mark that the layers below no longer count.
pub(super) type Slot = Option<Value>;

/// What a row costs beside its value's bytes: key and value handle inline in tree nodes that are
/// about two thirds full, and the allocation behind the value.
const ROW_OVERHEAD: u64 = 128;

/// One table for each first byte of a key.
const TABLES: usize = 1 << u8::BITS;

/// Rows of one layer with their weight.
///
/// Each table has a tree of its own: most of them hold a few rows that each command asks for, and would lie deep in one
/// tree with the many rows of the others.
pub(super) struct Layer {
    tables: Box<[BTreeMap<Key, Slot>; TABLES]>,
    /// Those before this one are empty.
    lowest: usize,
    bytes: u64,
}

impl Default for Layer {
    fn default() -> Self {
        Self { tables: Box::new([const { BTreeMap::new() }; TABLES]), lowest: TABLES, bytes: 0 }
    }
}

/// What one row weighs in memory.
pub(super) fn weight_of(value: &Value) -> u64 {
    ROW_OVERHEAD + value.len() as u64
}

fn weight(slot: &Slot) -> u64 {
    slot.as_ref().map_or(ROW_OVERHEAD, weight_of)
}

impl Layer {
    pub(super) fn get(&self, key: &Key) -> Option<&Slot> {
        self.tables[usize::from(key.tag())].get(key)
    }

    pub(super) fn put(&mut self, key: Key, slot: Slot) {
        let table = usize::from(key.tag());
        self.lowest = self.lowest.min(table);
        self.bytes += weight(&slot);
        if let Some(old) = self.tables[table].insert(key, slot) {
            self.bytes -= weight(&old);
        }
    }

    pub(super) fn remove(&mut self, key: &Key) -> Option<Slot> {
        let old = self.tables[usize::from(key.tag())].remove(key)?;
        self.bytes -= weight(&old);
        Some(old)
    }

    /// Removes the rows with `from <= key < to`, which are keys of one table; answers how many there were.
    pub(super) fn remove_range(&mut self, from: &Key, to: &Key) -> usize {
        let removed = self.tables[usize::from(from.tag())].extract_if(*from..*to, |_, _| true);
        removed.map(|(_, slot)| self.bytes -= weight(&slot)).count()
    }

    pub(super) fn pop_first(&mut self) -> Option<(Key, Slot)> {
        while self.tables.get(self.lowest)?.is_empty() {
            self.lowest += 1;
        }
        let (key, slot) = self.tables[self.lowest].pop_first()?;
        self.bytes -= weight(&slot);
        Some((key, slot))
    }

    /// Rows with `from <= key`, and `key < to` if there is such an end.
    pub(super) fn range<'a>(
        &'a self,
        from: &Key,
        to: Option<&Key>,
    ) -> impl DoubleEndedIterator<Item = (&'a Key, &'a Slot)> + use<'a> {
        let (from, to) = (*from, to.copied());
        let end = to.map_or(TABLES, |to| {
            let begins_a_table = to <= Key::new(&[to.tag()]);
            usize::from(to.tag()) + usize::from(!begins_a_table)
        });
        let tables = self.tables.get(usize::from(from.tag())..end).unwrap_or_default();
        tables.iter().flat_map(move |rows| match to {
            // An end before the beginning is an empty range, and not a panic.
            Some(to) => rows.range(from..to.max(from)),
            None => rows.range(from..),
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_all_tables_are_in_one_order() {
        let keys = [&[][..], &[3], &[3, 0], &[3, 7], &[4], &[200, 1], &[255]].map(Key::new);
        let mut layer = Layer::default();
        keys.iter().rev().for_each(|key| layer.put(*key, Some(Value::new())));
        let range = |from: usize, to: Option<usize>| -> Vec<Key> {
            layer.range(&keys[from], to.map(|to| &keys[to])).map(|(key, _)| *key).collect()
        };
        for from in 0..keys.len() {
            assert_eq!(range(from, None), keys[from..]);
            for to in 0..keys.len() {
                assert_eq!(range(from, Some(to)), keys[from.min(to)..to], "{from}..{to}");
            }
        }
        let back: Vec<Key> = layer.range(&keys[1], Some(&keys[5])).rev().map(|(key, _)| *key).collect();
        assert_eq!(back, [keys[4], keys[3], keys[2], keys[1]]);
        assert_eq!(std::iter::from_fn(|| layer.pop_first()).map(|(key, _)| key).collect::<Vec<_>>(), keys);
        assert!(layer.is_empty());
        layer.put(keys[1], None);
        assert_eq!(layer.pop_first(), Some((keys[1], None)));
    }
}
