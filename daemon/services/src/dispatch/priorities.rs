//! Priorities over partitions. Each partition gives its most urgent jobs first, and knows of no other one: where jobs of
//! several priorities lie in several partitions, whoever asks takes from each what is more urgent than all others have.

use bravo_model::command::Lease;
use bravo_model::row::PRIORITIES;
use bravo_model::{Name, view};
use bravo_storage::state::StateStore;
use rand::seq::SliceRandom;

use bravo_cluster::Cluster;
use bravo_common::ids::partition_group;

/// What is ready where for one asker, by this node's replicas, which may be a moment behind.
pub(super) struct ByPriority(Vec<Ready>);

/// A partition, and its jobs by priority.
type Ready = (u16, [u64; PRIORITIES]);

/// What to ask of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ask {
    pub(super) partition: u16,
    /// So many jobs at most.
    pub(super) jobs: u32,
    /// None of a lower priority.
    pub(super) floor: u8,
}

impl ByPriority {
    /// None if it does not matter whom one asks: all is in one partition, or of one priority.
    pub(super) fn of(cluster: &Cluster, asker: &Lease) -> Option<Self> {
        let mut all = differing(before_limits(cluster, &asker.queue)?.into_iter().filter_map(|(partition, _)| {
            let replica = &cluster.group(partition_group(partition))?.replica;
            Some((partition, view::ready_by_priority(&*replica.state.read(), asker, replica.clock.now())))
        }))?;
        // Of jobs that are alike no partition's are always first.
        all.shuffle(&mut rand::rng());
        Some(Self(all))
    }

    /// The next partition to ask for up to so many jobs.
    pub(super) fn next(&self, max: u32) -> Option<Ask> {
        let &(partition, _) = self.0.iter().max_by_key(|(_, ready)| top(ready))?;
        let jobs = u32::try_from(self.first_in(partition)).unwrap_or(u32::MAX).min(max);
        (jobs > 0).then(|| Ask { partition, jobs, floor: u8::try_from(self.floor(partition)).unwrap_or_default() })
    }

    /// The jobs of a partition that none of the others goes before.
    pub(super) fn first_in(&self, partition: u16) -> u64 {
        let own = self.0.iter().find(|(of, _)| *of == partition);
        own.map_or(0, |(_, ready)| ready[self.floor(partition)..].iter().sum())
    }

    /// The highest priority in the other partitions.
    fn floor(&self, partition: u16) -> usize {
        let others = self.0.iter().filter(|(other, _)| *other != partition);
        others.filter_map(|(_, ready)| top(ready)).max().unwrap_or_default()
    }

    /// The partition gave so many. If these are fewer than it was asked for, it has no more that are so urgent.
    pub(super) fn gave(&mut self, ask: Ask, jobs: u32) {
        let Some((_, ready)) = self.0.iter_mut().find(|(partition, _)| *partition == ask.partition) else { return };
        let mut given = if jobs < ask.jobs { u64::MAX } else { jobs.into() };
        for left in ready[usize::from(ask.floor)..].iter_mut().rev() {
            let taken = given.min(*left);
            *left -= taken;
            given -= taken;
        }
    }
}

/// What [`differing`] makes of the queue's counts, whatever its limits let out.
pub(super) fn before_limits(cluster: &Cluster, queue: &Name) -> Option<Vec<Ready>> {
    let open = view::open_by_priority::<StateStore>(queue);
    differing(cluster.job_groups().map(|group| (group.replica.partition, open(&group.replica.state.read()))))
        .inspect(|_| cluster.keep_current())
}

/// The partitions that have jobs, if there are several, and several priorities among them.
fn differing(all: impl Iterator<Item = Ready>) -> Option<Vec<Ready>> {
    let all: Vec<Ready> = all.filter(|(_, ready)| top(ready).is_some()).collect();
    let priorities = (0..PRIORITIES).filter(|priority| all.iter().any(|(_, ready)| ready[*priority] > 0));
    (all.len() > 1 && priorities.count() > 1).then_some(all)
}

/// The highest priority of which any job is ready.
pub(super) fn top(ready: &[u64; PRIORITIES]) -> Option<usize> {
    ready.iter().rposition(|jobs| *jobs > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(jobs: &[(usize, u64)]) -> [u64; PRIORITIES] {
        let mut by_priority = [0; PRIORITIES];
        jobs.iter().for_each(|(priority, count)| by_priority[*priority] = *count);
        by_priority
    }

    fn ask(partition: u16, jobs: u32, floor: u8) -> Option<Ask> {
        Some(Ask { partition, jobs, floor })
    }

    #[test]
    fn each_partition_gives_what_is_more_urgent_than_all_that_others_have() {
        let mut stock =
            ByPriority(vec![(0, ready(&[(9, 2), (4, 5)])), (1, ready(&[(0, 9)])), (2, ready(&[(7, 1), (4, 1)]))]);
        assert_eq!([0, 1, 2, 3].map(|partition| stock.first_in(partition)), [2, 0, 0, 0]);
        for (next, gave) in [(ask(0, 2, 7), 2), (ask(2, 2, 4), 2), (ask(0, 5, 0), 5), (ask(1, 9, 0), 9)] {
            assert_eq!(stock.next(100), next);
            stock.gave(next.unwrap(), gave);
        }
        assert_eq!(stock.next(100), None);
    }

    #[test]
    fn one_that_has_less_than_it_seemed_is_asked_again_for_what_is_less_urgent_only() {
        let mut stock = ByPriority(vec![(0, ready(&[(9, 2), (4, 5)])), (1, ready(&[(7, 9)]))]);
        stock.gave(stock.next(1).unwrap(), 0);
        assert_eq!(stock.next(3), ask(1, 3, 4));
        stock.gave(stock.next(3).unwrap(), 3);
        assert_eq!(stock.next(100), ask(1, 6, 4));
    }
}
