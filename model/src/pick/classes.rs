//! Which classes of requirements an asker may have.
//!
//! A few are gone over one by one. Among many, those that the asker's labels make are looked up by their hashes.

use std::collections::BTreeMap;

use super::{Picker, begin};
use crate::fair;
use crate::limits::LABELS_MAX;
use crate::row::PRIORITIES;
use crate::table;
use crate::txn::{Key, Read};

/// Sets of an asker's labels that are looked up: all of one or two labels, and all of any size where it has up to nine.
const SETS_MAX: usize = LABELS_MAX * (LABELS_MAX + 1) / 2;
/// Rows that one command looks at for that: enough to do it once for each priority.
pub(super) const SEARCH_LOOKS: usize = PRIORITIES * 2 * SETS_MAX;

/// How many sets so many labels make, unless they are more than are looked up.
fn set_count(labels: usize) -> Option<usize> {
    let sets = 1_usize.checked_shl(labels.try_into().ok()?)? - 1;
    (sets <= SETS_MAX).then_some(sets)
}

/// The classes that sets of the labels make, the smallest sets first.
fn classes_of(labels: &BTreeMap<String, String>) -> Vec<u64> {
    let labels: Vec<_> = labels.iter().take(LABELS_MAX).collect();
    // A bit for each label. A set leads to those that have one later label more.
    let (mut sets, mut next) = (vec![0_u64], 0);
    while let Some(&set) = sets.get(next).filter(|_| sets.len() <= SETS_MAX) {
        let later = (u64::BITS - set.leading_zeros()) as usize..labels.len();
        sets.extend(later.map(|label| set | 1 << label));
        next += 1;
    }
    let members = |set: u64| (0..).zip(&labels).filter(move |(bit, _)| set >> bit & 1 == 1).map(|(_, label)| *label);
    sets.into_iter().skip(1).take(SETS_MAX).map(|set| fair::class_of(members(set))).collect()
}

impl<R: Read + ?Sized> Picker<'_, R> {
    /// The classes with requirements that have jobs of a priority, and may have some for the asker.
    pub(super) fn find_classes(&mut self, priority: u8) -> Vec<u64> {
        if !self.sight.searches || self.sight.search_looks == 0 {
            return self.survey(priority);
        }
        if self.lease.labels.is_empty() {
            return Vec::new();
        }
        let sets = set_count(self.lease.labels.len());
        let mut classes = Vec::new();
        if self.go_over_few(priority, sets.unwrap_or(SETS_MAX), &mut classes).is_none() {
            classes.extend(self.look_up(priority));
            if sets.is_none() {
                classes.extend(self.survey(priority));
            }
        }
        classes.sort_unstable();
        classes.dedup();
        if classes.len() > 1 {
            // The looks may not suffice for all of them, so none is always the last.
            let begin = begin(self.now);
            let before = classes.partition_point(|class| *class < begin);
            classes.rotate_left(before);
        }
        classes
    }

    /// Adds those among the first `most`; none unless these are all. For an asker of one project it goes over that project's lanes.
    fn go_over_few(&mut self, priority: u8, most: usize, classes: &mut Vec<u64>) -> Option<()> {
        let (mut from, end) = (self.class(priority, 1), table::after(&self.class(priority, u64::MAX)));
        for _ in 0..=most {
            let Some(key) = self.search(&from, &end) else { return Some(()) };
            classes.extend(self.judge(table::last_u64(&key), |lane| self.is_for_asker(lane).then_some(lane.class))?);
            let passed = if self.lease.project.is_some() { key } else { self.class(priority, table::class_of(&key)) };
            from = table::after(&passed);
        }
        None
    }

    fn look_up(&mut self, priority: u8) -> Vec<u64> {
        let sets = self.sight.sets.take().unwrap_or_else(|| classes_of(&self.lease.labels));
        let is_there = |class: &u64| {
            let prefix = table::next_class(self.queue, priority, *class);
            self.search(&prefix, &table::after(&prefix)).is_some()
        };
        let classes = sets.iter().copied().filter(is_there).collect();
        self.sight.sets = Some(sets);
        classes
    }

    fn search(&mut self, from: &Key, end: &Key) -> Option<Key> {
        self.sight.search_looks = self.sight.search_looks.saturating_sub(1);
        self.rows.first(from, end).map(|(key, _)| key)
    }

    /// Goes round the classes, with half of the looks that there are. Where that is not all the way, it begins elsewhere
    /// each millisecond, so that none is out of sight for good.
    fn survey(&mut self, priority: u8) -> Vec<u64> {
        let (reserve, is_short) = (self.reserve, self.is_short);
        self.reserve += self.sight.looks.saturating_sub(reserve) / 2;
        let (begin, by_shelves) = (begin(self.now), self.lease.project.is_some() && !self.sight.searches);
        let prefix = |this: &Self, class| {
            if by_shelves { this.class(priority, class) } else { table::next_class(this.queue, priority, class) }
        };
        let mut classes = Vec::new();
        for (mut from, to) in [(begin, u64::MAX), (1, begin.saturating_sub(1))] {
            let end = table::after(&prefix(self, to));
            while from <= to
                && let Some((key, _)) = self.look(&prefix(self, from), &end)
            {
                let (class, next) = if by_shelves {
                    // The classes of a shelf are looked at one by one.
                    let shelf = u64::from(table::shelf_in(&key)) << 56;
                    (Some(shelf), shelf.checked_add(1 << 56))
                } else {
                    let class = table::class_of(&key);
                    let fits = self.judge(table::last_u64(&key), |lane| self.has_labels_for(lane));
                    (fits.unwrap_or(true).then_some(class), class.checked_add(1))
                };
                classes.extend(class);
                let Some(next) = next else { break };
                from = next;
            }
        }
        // Not to have gone all the way round is usual.
        (self.reserve, self.is_short) = (reserve, is_short);
        classes
    }
}

#[cfg(test)]
mod tests;
