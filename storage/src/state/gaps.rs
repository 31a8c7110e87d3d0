//! Ranges of keys that are known to have no rows, so that scans need not pass the same tombstones again.
//!
//! While a view is held, each row that is removed leaves a tombstone. Queues lose their rows at the front, where every lease
//! begins to look: without gaps, working off a backlog during a backup would take quadratic time.

use std::collections::BTreeMap;

use bravo_model::{Key, Value};
use parking_lot::Mutex;

use super::engine::EngineError;

/// So many tombstones in a row cost about as much as to begin a pass again. Fewer are no gap.
const TOMBSTONES_MIN: usize = 16;
/// A forgotten gap costs one more pass over its tombstones.
const GAPS_MAX: usize = 1 << 14;

/// Is given rows, and tombstones without a value, until it answers false.
pub(super) type VisitSlots<'a> = &'a mut dyn FnMut(&Key, Option<&Value>) -> bool;

/// Pairs of keys with no row between them; the keys themselves may have one. No two pairs overlap.
#[derive(Default)]
pub(super) struct Gaps(Mutex<BTreeMap<Key, Key>>);

/// The tombstones that a scan has met since its last row.
struct Tombstones {
    first: Key,
    last: Key,
    count: usize,
}

impl Gaps {
    /// Visits the rows of `pass`, which goes upwards from a key. Jumps over the gaps that are known, and notes new ones.
    pub(super) fn scan(
        &self,
        from: &Key,
        mut pass: impl FnMut(&Key, VisitSlots<'_>) -> Result<(), EngineError>,
        visit: &mut dyn FnMut(&Key, &Value) -> bool,
    ) -> Result<(), EngineError> {
        let (mut rest, mut met) = (Some(*from), None);
        while let Some(from) = rest.take() {
            pass(&from, &mut |key, value| {
                if let Some(value) = value {
                    self.note(met.take());
                    return visit(key, value);
                }
                let met = met.get_or_insert(Tombstones { first: *key, last: *key, count: 0 });
                (met.last, met.count) = (*key, met.count + 1);
                if met.count.is_multiple_of(TOMBSTONES_MIN) {
                    rest = around(&self.0.lock(), key).map(|(_, end)| end);
                }
                rest.is_none()
            })?;
        }
        self.note(met);
        Ok(())
    }

    /// There is a row at `key` now.
    #[inline]
    pub(super) fn fill(&mut self, key: &Key) {
        let gaps = self.0.get_mut();
        if !gaps.is_empty()
            && let Some((start, end)) = around(gaps, key)
        {
            gaps.insert(start, *key);
            add(gaps, *key, end);
        }
    }

    pub(super) fn clear(&mut self) {
        self.0.get_mut().clear();
    }

    fn note(&self, met: Option<Tombstones>) {
        let Some(Tombstones { first, last, count: TOMBSTONES_MIN.. }) = met else { return };
        let gaps = &mut *self.0.lock();
        let start = around(gaps, &first).map_or(first, |(start, _)| start);
        let end = around(gaps, &last).map_or(last, |(_, end)| end);
        while let Some((&inner, _)) = gaps.range(start..end).next() {
            gaps.remove(&inner);
        }
        add(gaps, start, end);
    }
}

/// The gap with `start < key < end`.
fn around(gaps: &BTreeMap<Key, Key>, key: &Key) -> Option<(Key, Key)> {
    gaps.range(..key).next_back().filter(|(_, end)| key < *end).map(|(start, end)| (*start, *end))
}

fn add(gaps: &mut BTreeMap<Key, Key>, start: Key, end: Key) {
    if gaps.len() >= GAPS_MAX {
        gaps.clear();
    }
    gaps.insert(start, end);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: usize) -> Key {
        Key::new(&n.to_be_bytes())
    }

    /// The first row, and how many slots were looked at for it.
    fn front(gaps: &Gaps, slots: &BTreeMap<Key, Option<Value>>) -> (Option<Key>, usize) {
        let (mut found, mut looks) = (None, 0);
        let pass = |from: &Key, visit: VisitSlots<'_>| {
            let _ = slots.range(from..).inspect(|_| looks += 1).all(|(key, slot)| visit(key, slot.as_ref()));
            Ok(())
        };
        gaps.scan(&Key::LOWEST, pass, &mut |key, _| found.replace(*key).is_some()).unwrap();
        (found, looks)
    }

    #[test]
    fn the_front_of_a_queue_costs_the_same_behind_any_number_of_tombstones() {
        let mut slots: BTreeMap<_, _> = (0..10_000).map(|n| (key(n), Some(Value::new()))).collect();
        let mut gaps = Gaps::default();
        for n in 0..10_000 {
            // Now and then a job comes back to its old place.
            let back = (n % 100 == 99).then_some(key(n / 2));
            if let Some(back) = back {
                slots.insert(back, Some(Value::new()));
                gaps.fill(&back);
            }
            for next in back.into_iter().chain([key(n)]) {
                let (found, looks) = front(&gaps, &slots);
                assert_eq!(found, Some(next));
                assert!(looks <= 3 * TOMBSTONES_MIN, "{looks} looks for row {n}");
                slots.insert(next, None);
            }
        }
        assert_eq!(front(&gaps, &slots).0, None);
    }

    #[test]
    fn rows_that_split_a_gap_do_not_make_gaps_without_bound() {
        let mut gaps = Gaps::default();
        front(&gaps, &(0..100).map(|n| (key(n * GAPS_MAX), None)).collect());
        (0..3 * GAPS_MAX).for_each(|n| gaps.fill(&key(n)));
        assert!((1..=GAPS_MAX).contains(&gaps.0.lock().len()));
    }
}
