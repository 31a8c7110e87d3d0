//! What a seed decides before anything runs. Each seed leaves some things out, so that the others go deeper.

use std::ops::Range;
use std::time::Duration;

use bravo_common::config::Config;
use bravo_model::rules;
use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::faults::Fault;
use crate::operator::Change;
use crate::world;

/// How long faults are made.
pub(crate) const STORM: Duration = Duration::from_secs(15);

/// The cluster, its clients and its faults.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: usize,
    pub(crate) partitions: u32,
    pub(crate) threads: usize,
    /// By which the cluster begins. Older ones are raised during the run.
    pub(crate) rules: u32,
    /// Far below what the configuration allows, so that seconds bring new segments, snapshots and rows on disk.
    segment_bytes: u64,
    snapshot_log_bytes: u64,
    memory_bytes: u64,
    /// Between two rounds in which nodes look for damage.
    scrub_ms: u64,
    pub(crate) delay: Duration,
    /// The largest datagram that the network carries.
    pub(crate) datagram_bytes: usize,
    pub(crate) sync_time: Duration,
    pub(crate) faults: Vec<Fault>,
    /// The longest time between two faults.
    pub(crate) lull_ms: u64,
    pub(crate) change: Option<Change>,
    /// There are faults while the cluster is founded.
    pub(crate) has_rough_start: bool,
    /// After the last fault a minority stays down for as long as the others need to do without it.
    pub(crate) loses_a_minority: bool,
    has_backup: bool,
    pub(crate) has_batches: bool,
    pub(crate) has_workflows: bool,
    pub(crate) has_runs: bool,
    pub(crate) has_schedule: bool,
    pub(crate) has_artifacts: bool,
    /// They move to the cold folders.
    pub(crate) has_cold_tier: bool,
    pub(crate) has_webhooks: bool,
    pub(crate) has_queues: bool,
}

impl Plan {
    pub(crate) fn draw() -> Self {
        let mut faults: Vec<Fault> = Fault::ALL.into_iter().filter(|_| chance(0.4)).collect();
        faults.push(one_of(&Fault::ALL));
        let change = chance(0.4).then(|| one_of(&Change::ALL));
        Self {
            nodes: one_of(&[3, 3, 3, 3, 3, 5]),
            partitions: one_of(&[1, 2, 2, 3]),
            threads: one_of(&[1, 2]),
            rules: if chance(0.2) {
                between(u64::from(rules::OLDEST)..rules::NEWEST.into()) as u32
            } else {
                rules::NEWEST
            },
            segment_bytes: one_of(&[8 << 10, 8 << 10, 32 << 10, 128 << 10]),
            snapshot_log_bytes: one_of(&[8 << 10, 32 << 10, 256 << 10]),
            memory_bytes: one_of(&[64 << 10, 64 << 20, 64 << 20]),
            scrub_ms: one_of(&[1_000, 10_000]),
            delay: Duration::from_micros(one_of(&[100, 500, 5_000])),
            datagram_bytes: one_of(&[1_252, 1_252, 1_472, 8_972]),
            sync_time: Duration::from_micros(one_of(&[200, 2_000, 10_000])),
            faults,
            lull_ms: one_of(&[1_000, 2_000, 4_000]),
            change,
            has_rough_start: chance(0.3),
            loses_a_minority: change.is_none() && chance(0.5),
            has_backup: chance(0.25),
            has_batches: chance(0.3),
            has_workflows: chance(0.4),
            has_runs: chance(0.4),
            has_schedule: chance(0.5),
            has_artifacts: chance(0.4),
            has_cold_tier: chance(0.5),
            has_webhooks: chance(0.3),
            has_queues: chance(0.4),
        }
    }

    /// Whether replicas are made to differ, until the cluster repairs that.
    pub(crate) fn has_stray_row(&self) -> bool {
        matches!(self.change, Some(Change::StrayRow))
    }

    /// What all nodes have alike.
    pub(crate) fn config(&self) -> Config {
        let mut config = Config::default();
        config.cluster.partitions = self.partitions;
        config.raft.snapshot_log_bytes_max = self.snapshot_log_bytes;
        config.storage.log_segment_bytes = self.segment_bytes;
        config.storage.log_cache_bytes = self.segment_bytes;
        config.storage.memory_bytes_max = self.memory_bytes;
        config.storage.scrub_interval_ms = self.scrub_ms;
        config.storage.cache_disk_bytes = 0;
        config.artifacts.cache_disk_bytes = 0;
        config.artifacts.heal_interval_ms = 2_000;
        config.artifacts.move_interval_ms = 1_000;
        // As with many chunks: copies must not wait for the scrub.
        config.artifacts.scrub_pause_ms = 600_000;
        config.backup.dir = self.has_backup.then(|| "backup".into());
        (config.backup.interval_ms, config.backup.snapshot_interval_ms) = (1_000, 8_000);
        config.webhooks.allow_private = true;
        config.shutdown.drain_ms = 1_000;
        config
    }
}

pub(crate) fn chance(share: f64) -> bool {
    world::with(|world| world.dice.random_bool(share))
}

pub(crate) fn between(range: Range<u64>) -> u64 {
    world::with(|world| world.dice.random_range(range))
}

pub(crate) fn one_of<T: Clone>(all: &[T]) -> T {
    world::with(|world| all.choose(&mut world.dice).cloned()).expect("there is a choice")
}

/// Sleeps for some of these milliseconds.
pub(crate) async fn rest(ms: Range<u64>) {
    tokio::time::sleep(Duration::from_millis(between(ms))).await;
}
