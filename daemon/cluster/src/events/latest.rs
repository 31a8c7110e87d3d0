//! A node's latest events, numbered in the order in which they came.
//!
//! Each entry's events stay in the list that they were made in. One ring for all would copy each event to memory that the
//! processor has long dropped from its cache.

use std::collections::VecDeque;

use bravo_model::happened::Happened;

use super::{Noted, Place};

#[derive(Default)]
pub(super) struct Latest {
    entries: VecDeque<OfEntry>,
    end: u64,
}

/// What is left of one entry's events: at least one.
struct OfEntry {
    partition: u16,
    index: u64,
    /// How many are gone from its front.
    gone: u32,
    /// The number of the first one that is left.
    first: u64,
    events: VecDeque<Happened>,
}

impl Latest {
    /// The number of the oldest event.
    pub(super) fn first(&self) -> u64 {
        self.entries.front().map_or(self.end, |entry| entry.first)
    }

    /// The number that the next event gets.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Adds the events of an entry that has some.
    pub(super) fn add(&mut self, partition: u16, index: u64, events: Vec<Happened>) {
        let mut entry = OfEntry { partition, index, gone: 0, first: self.end, events: events.into() };
        entry.give_room_back();
        self.end += entry.events.len() as u64;
        self.entries.push_back(entry);
    }

    /// Forgets the older events, and tells for each of their entries the last place that went.
    pub(super) fn keep_last(&mut self, count: usize, mut went: impl FnMut(u16, Place)) {
        let first = self.end.saturating_sub(count as u64);
        while let Some(entry) = self.entries.front_mut().filter(|entry| entry.first < first) {
            let count = entry.events.len().min((first - entry.first) as usize);
            entry.gone += count as u32;
            went(entry.partition, (entry.index, entry.gone));
            if count == entry.events.len() {
                self.entries.pop_front();
            } else {
                entry.first = first;
                entry.events.drain(..count);
                entry.give_room_back();
            }
        }
    }

    /// Forgets all, and leaves a number out: even a reader who had them all is then behind.
    pub(super) fn leave_gap(&mut self) {
        self.entries.clear();
        self.end += 1;
    }

    /// The events from this number on.
    pub(super) fn since(&self, number: u64) -> impl Iterator<Item = Noted> {
        let before = self.entries.partition_point(|entry| entry.first + entry.events.len() as u64 <= number);
        self.entries.range(before..).flat_map(move |entry| {
            let seen = number.saturating_sub(entry.first) as usize;
            (entry.gone + seen as u32 + 1..).zip(entry.events.range(seen..)).map(|(place, happened)| Noted {
                partition: entry.partition,
                place: (entry.index, place),
                happened: happened.clone(),
            })
        })
    }
}

impl OfEntry {
    /// So that a bound on the count of events is one on their memory.
    fn give_room_back(&mut self) {
        if self.events.capacity() > 2 * self.events.len() {
            self.events.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::event;
    use super::*;

    #[test]
    fn entries_of_any_size_read_as_one_list_of_the_last_events() {
        let (mut latest, mut all, mut last_gone) = (Latest::default(), Vec::new(), None);
        for (index, count) in (1..).zip([1, 3, 6, 2, 1, 1, 50, 4, 6, 10, 1]) {
            let (partition, happened) = (index as u16 % 2, |place: u32| event(index * 100 + u64::from(place)));
            all.extend((1..=count).map(|place| (partition, (index, place), happened(place))));
            latest.add(partition, index, (1..=count).map(happened).collect());
            latest.keep_last(10, |partition, place| last_gone = Some((partition, place)));
            let first = all.len().saturating_sub(10);
            assert_eq!((latest.first(), latest.end()), (first as u64, all.len() as u64));
            assert_eq!(last_gone, all[..first].last().map(|(partition, place, _)| (*partition, *place)));
            for from in first..=all.len() {
                let read = latest.since(from as u64).map(|noted| (noted.partition, noted.place, noted.happened));
                assert_eq!(read.collect::<Vec<_>>(), all[from..]);
            }
            assert!(latest.entries.iter().map(|entry| entry.events.capacity()).sum::<usize>() <= 20);
        }
    }
}
