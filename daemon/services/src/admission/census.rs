//! What one round over all lanes of a queue has found.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::PRIORITIES;
use super::turns::{Turns, Waiting};

/// So many of the lanes with the most jobs are named.
pub(super) const LARGEST: usize = 32;

/// The jobs of one lane and priority, in all partitions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Count {
    pub(super) number: u64,
    pub(super) jobs: u32,
    pub(super) weight: u16,
    pub(super) priority: u8,
    /// Whether a live worker may have them.
    pub(super) is_met: bool,
}

impl Count {
    pub(super) fn waiting(&self) -> Waiting {
        Waiting { jobs: self.jobs.into(), weight: self.weight.into() }
    }
}

/// All lanes, each as it was when the round came by.
#[derive(Debug, Default)]
pub(super) struct Census {
    /// By number. Where room was short, the smallest are missing here, but not from the sums.
    counts: Vec<Count>,
    /// The mean of the missing ones, by priority.
    forgotten: [f64; PRIORITIES],
    /// Lanes that had jobs.
    pub(super) lanes: usize,
    /// Jobs that live workers may have, by priority.
    pub(super) met: [f64; PRIORITIES],
    /// The others.
    pub(super) unmet: [f64; PRIORITIES],
    /// Of the former.
    pub(super) turns: [Turns; PRIORITIES],
    /// The numbers of the lanes with the most jobs, the largest first.
    pub(super) largest: Vec<u64>,
}

impl Census {
    /// The counts of one lane.
    pub(super) fn of(&self, number: u64) -> impl Iterator<Item = &Count> {
        let first = self.counts.partition_point(|count| count.number < number);
        self.counts.iter().skip(first).take_while(move |count| count.number == number)
    }

    /// The jobs of one lane. One that it does not know may have been forgotten.
    pub(super) fn jobs(&self, number: u64, priority: usize) -> f64 {
        let count = self.of(number).find(|count| usize::from(count.priority) == priority);
        count.map_or(self.forgotten.get(priority).copied().unwrap_or(0.0), |count| count.jobs.into())
    }
}

/// A census that is under way.
#[derive(Debug, Default)]
pub(super) struct Tally {
    census: Census,
    /// Counts with fewer jobs are not kept.
    jobs_min: u32,
    /// How many lanes are alike, by priority, jobs and weight.
    alike: BTreeMap<(u8, u32, u16), u32>,
    largest: BinaryHeap<Reverse<(u64, u64)>>,
}

impl Tally {
    /// Takes in the counts of the lane with the next higher number. There is room for so many.
    pub(super) fn add(&mut self, lane: &[Count], room: usize) {
        let Some(number) = lane.first().map(|count| count.number) else { return };
        let census = &mut self.census;
        census.lanes += 1;
        for count in lane {
            let sums = if count.is_met { &mut census.met } else { &mut census.unmet };
            sums[usize::from(count.priority)] += f64::from(count.jobs);
            if count.is_met {
                *self.alike.entry((count.priority, count.jobs, count.weight)).or_default() += 1;
            }
        }
        census.counts.extend(lane.iter().filter(|count| count.jobs >= self.jobs_min));
        while census.counts.len() > room && self.jobs_min < u32::MAX {
            self.jobs_min = self.jobs_min.saturating_mul(2).max(2);
            census.counts.retain(|count| count.jobs >= self.jobs_min);
        }
        self.largest.push(Reverse((lane.iter().map(|count| u64::from(count.jobs)).sum(), number)));
        if self.largest.len() > LARGEST {
            self.largest.pop();
        }
    }

    /// The round has been everywhere.
    pub(super) fn finish(self) -> Census {
        let Self { mut census, alike, largest, jobs_min } = self;
        census.counts.shrink_to_fit();
        census.largest = largest.into_sorted_vec().into_iter().map(|Reverse((_, number))| number).collect();
        for (priority, turns) in (0..).zip(&mut census.turns) {
            let alike = alike.range((priority, 0, 0)..=(priority, u32::MAX, u16::MAX));
            let small = alike.clone().take_while(|((_, jobs, _), _)| *jobs < jobs_min);
            let (jobs, lanes) = small.fold((0.0, 0.0), |sums, (&(_, jobs, _), &lanes)| {
                (sums.0 + f64::from(jobs) * f64::from(lanes), sums.1 + f64::from(lanes))
            });
            census.forgotten[usize::from(priority)] = jobs / f64::max(lanes, 1.0);
            // Lanes that are alike are done after the same turn, like one with all their jobs and weight.
            *turns = Turns::of(alike.map(|(&(_, jobs, weight), &lanes)| Waiting {
                jobs: f64::from(jobs) * f64::from(lanes),
                weight: f64::from(weight) * f64::from(lanes),
            }));
        }
        census
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn where_room_is_short_the_smallest_lanes_are_forgotten_and_still_count() {
        let mut tally = Tally::default();
        for number in 1..=1_000 {
            let jobs = if number % 100 == 0 { number as u32 } else { 3 };
            tally.add(&[Count { number, jobs, weight: 1, priority: 4, is_met: true }], 50);
        }
        let census = tally.finish();
        assert_eq!((census.counts.len(), census.lanes, census.met[4]), (10, 1_000, 990.0 * 3.0 + 5_500.0));
        assert_eq!([census.jobs(300, 4), census.jobs(301, 4), census.jobs(301, 5)], [300.0, 3.0, 0.0]);
        assert_eq!(census.turns[4].served(5.0), 990.0 * 3.0 + 10.0 * 5.0);
        assert_eq!((census.largest.len(), &census.largest[..2]), (LARGEST, &[1_000, 900][..]));
    }
}
