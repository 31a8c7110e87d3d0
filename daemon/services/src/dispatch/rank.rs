//! Which partition is asked for jobs before others.

use std::cmp::Reverse;
use std::time::Instant;

use bravo_cluster::Cluster;
use bravo_common::ids::partition_group;
use bravo_model::command::Lease;
use bravo_model::{limits, view};

use super::shares::Shares;

/// Of so many asks, one goes to the partition that was asked longest ago; the others stay at this node if they can.
pub(super) const OLDEST_EVERY: u64 = 4;

/// What speaks for asking a partition, the weightiest first: the greatest is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// Priority of its next job.
    pub(super) priority: usize,
    /// How much more its next lane was given than the one that was given least.
    pub(super) ahead: Reverse<u64>,
    /// Asks since it was asked, at times, so that it does not wait behind a backlog of others; else 0.
    pub(super) age: u64,
    /// No other node has to be asked.
    pub(super) is_led_here: bool,
    /// Jobs that it has.
    pub(super) ready: u64,
}

impl Rank {
    /// That of a partition with `ready` jobs whose priorities do not matter.
    pub(super) fn of(cluster: &Cluster, shares: &Shares, partition: u16, ready: u64) -> Self {
        let ahead = Reverse(shares.ahead(partition.into(), Instant::now()));
        Self { priority: 0, ahead, age: 0, is_led_here: cluster.leads(partition_group(partition)), ready }
    }
}

/// Priority of a partition's next job for the asker, by this node's replica.
pub(super) fn next_priority(cluster: &Cluster, asker: &Lease, partition: u16) -> usize {
    let Some(group) = cluster.group(partition_group(partition)) else { return 0 };
    let priority = view::next_priority(&*group.replica.state.read(), asker, group.replica.clock.now());
    if priority.is_some_and(|priority| priority != limits::PRIORITY_DEFAULT) {
        cluster.keep_current();
    }
    priority.unwrap_or_default().into()
}
