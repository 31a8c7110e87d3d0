//! Reads the lanes of queues, no more of them in a tick however many there are.
//!
//! A queue with few lanes is read whole. Over one with many goes a round, which takes as many ticks as it needs and ends in
//! a census. Each tick also reads the lanes that matter most: the largest, those that jobs came to at this node, and those
//! that have changed most since the census.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bravo_model::Name;
use bravo_model::limits::FAIRNESS_KEYS_MAX;
use bravo_model::view::{LaneLoad, QueueLanes, QueueLoad};

use super::PRIORITIES;
use super::census::{Census, Count, LARGEST, Tally};
use super::lanes::{LANES_MAX, Lanes};
use super::rest::Rest;
use super::served::Served;

/// Rows that a tick reads of all queues with few lanes, and as many of all others: some milliseconds.
const LOOKS: usize = 4_096;
/// Rows that are read while a replica is held.
const PAGE: usize = 512;
/// Counts that the censuses of all queues keep, and as many those under way: 4 MiB.
const COUNTS_MAX: usize = 262_144;

/// A queue in a partition where jobs of it wait; see [`bravo_model::view::lanes`] and its like.
pub(super) trait Partition {
    fn load(&self) -> &QueueLoad;
    fn lanes(&self, max: usize) -> Option<QueueLanes>;
    fn lanes_from(&self, from: u64, max: usize) -> (QueueLanes, Option<u64>);
    fn lanes_at(&self, numbers: &[u64]) -> QueueLanes;
}

/// The surveys of all queues with many lanes.
#[derive(Default)]
pub(super) struct Surveys {
    /// Those of this tick.
    current: HashMap<Name, Survey>,
    /// Those of the tick before whose queues were not looked at yet.
    earlier: HashMap<Name, Survey>,
    /// How many that tick had, and their rows.
    sharers: (usize, usize),
    /// The rows of those of this tick.
    rows: usize,
    /// Rows that this tick may still read of queues with few lanes.
    looks: usize,
}

impl Surveys {
    /// A tick begins. Queues that the last one did not look at are forgotten.
    pub(super) fn tick(&mut self) {
        self.earlier = std::mem::take(&mut self.current);
        (self.sharers, self.looks) = ((self.earlier.len(), std::mem::take(&mut self.rows)), LOOKS);
    }

    /// The lanes of a queue. Since the last tick, this node let the most jobs into the `busiest`.
    pub(super) fn lanes(
        &mut self,
        name: &Name,
        partitions: &[impl Partition],
        served: &Served,
        busiest: &[u64],
    ) -> Option<Lanes> {
        let survey = self.earlier.remove(name);
        let has_many = survey.as_ref().is_some_and(|survey| survey.census.lanes > LANES_MAX);
        let rows = rows(partitions);
        if rows <= if has_many { self.looks.min(LANES_MAX) } else { self.looks }
            && let Some(lanes) = self.whole(partitions, served)
        {
            return Some(lanes);
        }
        self.rows += rows;
        let (queues, all) = (self.sharers.0.max(self.current.len() + 1), self.sharers.1.max(self.rows).max(1));
        // Half is shared equally, and half by size.
        let share = |of: usize| of / 2 / queues + of / 2 * rows / all;
        let survey = self.current.entry(name.clone()).or_insert(survey.unwrap_or_default());
        let looks = share(LOOKS).max(1);
        let near = (looks / 4 / partitions.len().max(1)).min(4 * LARGEST);
        survey.go_on(partitions, served, looks - near * partitions.len(), share(COUNTS_MAX));
        survey.look(partitions, served, busiest, near)
    }

    fn whole(&mut self, partitions: &[impl Partition], served: &Served) -> Option<Lanes> {
        let mut all = Vec::new();
        for partition in partitions {
            let lanes = partition.lanes(self.looks.min(LANES_MAX))?;
            self.looks = self.looks.saturating_sub(lanes.looks);
            all.push(lanes);
        }
        Lanes::of(all, served)
    }
}

fn rows(partitions: &[impl Partition]) -> usize {
    partitions.iter().map(|partition| partition.load().lanes as usize).sum()
}

/// What is known of the lanes of one queue.
#[derive(Default)]
struct Survey {
    /// Before the first round is over it knows no lane.
    census: Arc<Census>,
    /// The round that is under way, and the number at which it goes on.
    round: Option<(Tally, u64)>,
    /// How the queue was when the last round began: jobs that had come, jobs that waited, and its workers.
    began: Option<(u64, u64, u64)>,
    /// Lanes of the last look that differ from the census, those that differ most first.
    changed: Vec<u64>,
}

impl Survey {
    /// Reads about so many rows of the round. No new one begins while nothing changes.
    fn go_on(&mut self, partitions: &[impl Partition], served: &Served, mut looks: usize, room: usize) {
        let sum = |of: fn(&QueueLoad) -> u64| partitions.iter().map(|partition| of(partition.load())).sum();
        let now = (sum(|load| load.flow.arrived), sum(|load| load.open.iter().sum()), served.fingerprint());
        if self.round.is_none() && self.began.replace(now) == Some(now) {
            return;
        }
        let (mut tally, mut from) = self.round.take().unwrap_or_default();
        while looks > 0 {
            let (lanes, next, read) = page(partitions, from, looks);
            lanes.values().for_each(|(lane, weight)| tally.add(&counts(lane, *weight, served), room));
            let Some(next) = next else {
                self.census = Arc::new(tally.finish());
                return;
            };
            (from, looks) = (next, looks.saturating_sub(read.max(1)));
        }
        self.round = Some((tally, from));
    }

    /// Reads up to `max` lanes that matter, and takes the others from the census.
    fn look(&mut self, partitions: &[impl Partition], served: &Served, busiest: &[u64], max: usize) -> Option<Lanes> {
        let wanted = [(&self.census.largest[..], max / 4), (&self.changed, max / 4), (busiest, max / 2)];
        let mut numbers: Vec<u64> =
            wanted.iter().flat_map(|(numbers, max)| numbers.iter().take(*max)).copied().collect();
        numbers.sort_unstable();
        numbers.dedup();
        let near: Vec<QueueLanes> = partitions.iter().map(|partition| partition.lanes_at(&numbers)).collect();
        let counted = |number: u64| self.census.of(number).map(|count| i64::from(count.jobs)).sum::<i64>();
        let mut grown: BTreeMap<u64, i64> = numbers.iter().map(|number| (*number, -counted(*number))).collect();
        let mut rest = [0.0; PRIORITIES];
        for QueueLanes { lanes, open, .. } in &near {
            for (priority, (rest, open)) in rest.iter_mut().zip(open).enumerate() {
                *rest += open.saturating_sub(lanes.iter().map(|lane| lane.open[priority]).sum()) as f64;
            }
            for lane in lanes {
                *grown.entry(lane.number).or_default() += lane.open.iter().sum::<u64>() as i64;
            }
        }
        grown.retain(|number, grown| {
            *grown != 0 && !self.census.largest.iter().take(max / 4).any(|large| large == number)
        });
        self.changed = grown.keys().copied().collect();
        self.changed.sort_by_key(|number| grown.get(number).map(|grown| -grown.abs()));
        // Lanes without jobs make room for new ones.
        let is_full = self.census.lanes as u64 >= FAIRNESS_KEYS_MAX
            && partitions.iter().any(|partition| partition.load().lanes > FAIRNESS_KEYS_MAX);
        Some(Lanes::of(near, served)?.beside(Rest::new(self.census.clone(), numbers, rest, is_full)))
    }
}

/// The next lanes by number, summed over the partitions, with their weights; where more begin; and the rows that were read.
fn page(
    partitions: &[impl Partition],
    from: u64,
    looks: usize,
) -> (BTreeMap<u64, (LaneLoad, u32)>, Option<u64>, usize) {
    let all = rows(partitions).max(1);
    let most = partitions.iter().map(|partition| partition.load().lanes as usize).max().unwrap_or(1).max(1);
    let looks = looks.min(PAGE * all / most);
    let (mut sums, mut next, mut read) = (BTreeMap::<u64, (LaneLoad, u32)>::new(), None::<u64>, 0);
    for partition in partitions {
        // Numbers are hashes, so shares by size end at about the same one. A small share may end far too early by chance.
        let share = (looks * partition.load().lanes as usize).div_ceil(all).max(looks / partitions.len() / 4).max(1);
        let (QueueLanes { lanes, weights, looks, .. }, more) = partition.lanes_from(from, share);
        (next, read) = (next.into_iter().chain(more).min(), read + looks);
        for lane in lanes {
            if let Some((sum, _)) = sums.get_mut(&lane.number) {
                sum.open.iter_mut().zip(lane.open).for_each(|(sum, open)| *sum += open);
            } else {
                let weight = weights.get(lane.key.as_ref().unwrap_or(&lane.project)).copied().unwrap_or(1);
                sums.insert(lane.number, (lane, weight));
            }
        }
    }
    // Beyond it, not all partitions were read.
    if let Some(next) = next {
        sums.split_off(&next);
    }
    (sums, next, read)
}

fn counts(lane: &LaneLoad, weight: u32, served: &Served) -> Vec<Count> {
    let is_met = served.may_have(&lane.project, &lane.requirements);
    let weight = u16::try_from(weight).unwrap_or(u16::MAX).max(1);
    let open = (0..).zip(lane.open).filter(|(_, jobs)| *jobs > 0);
    let jobs = |jobs: u64| u32::try_from(jobs).unwrap_or(u32::MAX);
    open.map(|(priority, open)| Count { number: lane.number, jobs: jobs(open), weight, priority, is_met }).collect()
}

#[cfg(test)]
mod tests;
