//! One layer of the overlay: rows and tombstones, and what they weigh.

use bravo_model::{Key, Value};

use super::rows::Rows;

/// A row, or the mark that the layers below no longer count.
pub(super) type Slot = Option<Value>;

/// What a row costs beside its value's bytes: key and value handle inline in leaves that are
/// two thirds full if keys come in no order, and the allocation behind the value.
pub(super) const ROW_OVERHEAD: u64 = 128;

/// One table for each first byte of a key.
pub(crate) const TABLES: usize = 1 << u8::BITS;

/// Rows of one layer with their weight.
///
/// Each table has a map of its own, which remembers where that table was used last.
pub(super) struct Layer {
    tables: Box<[Option<Box<Rows<Slot>>>; TABLES]>,
    /// Those before this one are empty.
    lowest: usize,
    bytes: u64,
}

impl Default for Layer {
    fn default() -> Self {
        Self { tables: Box::new([const { None }; TABLES]), lowest: TABLES, bytes: 0 }
    }
}

/// What one row weighs in memory.
pub(crate) fn weight_of(value: &[u8]) -> u64 {
    ROW_OVERHEAD + value.len() as u64
}

fn weight(slot: &Slot) -> u64 {
    slot.as_deref().map_or(ROW_OVERHEAD, weight_of)
}

impl Layer {
    pub(super) fn get(&self, key: &Key) -> Option<&Slot> {
        self.tables[usize::from(key.tag())].as_ref()?.get(key)
    }

    /// Answers whether the key is new here.
    pub(super) fn put(&mut self, key: Key, slot: Slot) -> bool {
        let table = usize::from(key.tag());
        self.lowest = self.lowest.min(table);
        self.bytes += weight(&slot);
        let Some(old) = self.tables[table].get_or_insert_default().insert(key, slot) else { return true };
        self.bytes -= weight(&old);
        false
    }

    pub(super) fn remove(&mut self, key: &Key) -> Option<Slot> {
        let old = self.tables[usize::from(key.tag())].as_mut()?.remove(key)?;
        self.bytes -= weight(&old);
        Some(old)
    }

    /// Removes the rows with `from <= key < to`, which are keys of one table; answers how many there were.
    pub(super) fn remove_range(&mut self, from: &Key, to: &Key) -> usize {
        let Some(rows) = &mut self.tables[usize::from(from.tag())] else { return 0 };
        let mut count = 0;
        rows.remove_range(from, to, |slot| {
            self.bytes -= weight(&slot);
            count += 1;
        });
        count
    }

    pub(super) fn pop_first(&mut self) -> Option<(Key, Slot)> {
        loop {
            if let Some((key, slot)) = self.tables.get_mut(self.lowest)?.as_mut().and_then(|rows| rows.pop_first()) {
                self.bytes -= weight(&slot);
                return Some((key, slot));
            }
            self.lowest += 1;
        }
    }

    /// Rows with `from <= key`, and `key < to` if there is such an end.
    pub(super) fn range<'a>(
        &'a self,
        from: &Key,
        to: Option<&Key>,
    ) -> impl Iterator<Item = (&'a Key, &'a Slot)> + use<'a> {
        let (from, to) = (*from, to.copied());
        let end = to.map_or(TABLES, |to| {
            let begins_a_table = to <= Key::new(&[to.tag()]);
            usize::from(to.tag()) + usize::from(!begins_a_table)
        });
        let tables = self.tables.get(usize::from(from.tag())..end).unwrap_or_default();
        let rows = tables.iter().flatten().flat_map(move |rows| rows.upwards(&from));
        rows.map(|(key, slot)| (key, slot)).take_while(move |(key, _)| to.as_ref().is_none_or(|to| *key < to))
    }

    /// The rows of one table, descending; those with `key < to` if there is such an end.
    pub(super) fn downwards(&self, tag: u8, to: Option<Key>) -> impl Iterator<Item = (&Key, &Slot)> {
        let rows = self.tables[usize::from(tag)].iter().flat_map(move |rows| rows.downwards(to.as_ref()));
        rows.map(|(key, slot)| (key, slot))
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
        keys.iter().rev().for_each(|key| assert!(layer.put(*key, Some(Value::new()))));
        let range = |from: usize, to: Option<usize>| -> Vec<Key> {
            layer.range(&keys[from], to.map(|to| &keys[to])).map(|(key, _)| *key).collect()
        };
        for from in 0..keys.len() {
            assert_eq!(range(from, None), keys[from..]);
            for to in 0..keys.len() {
                assert_eq!(range(from, Some(to)), keys[from.min(to)..to], "{from}..{to}");
            }
        }
        let back: Vec<Key> = layer.downwards(3, Some(keys[3])).map(|(key, _)| *key).collect();
        assert_eq!(back, [keys[2], keys[1]]);
        assert_eq!(std::iter::from_fn(|| layer.pop_first()).map(|(key, _)| key).collect::<Vec<_>>(), keys);
        assert!(layer.is_empty());
        layer.put(keys[1], None);
        assert_eq!(layer.pop_first(), Some((keys[1], None)));
    }
}
