//! Replicas of groups, and the disk that they are on.

use std::time::Duration;

use metrics::{counter, gauge, histogram};
use tracing::{debug, info, warn};

use crate::ids::group_label;
use crate::telemetry::metric;

/// A node looked at its disk.
#[derive(Debug)]
pub struct DiskSeen {
    /// Bytes that are free.
    pub free: u64,
    /// Bytes that are to stay free.
    pub needed: u64,
    /// Fewer are.
    pub is_low: bool,
    /// That was otherwise when it looked last.
    pub has_changed: bool,
}

impl DiskSeen {
    /// Sets the gauges, and says so when the reserve begins or ends to be touched.
    pub fn emit(&self) {
        let Self { free, needed, is_low, has_changed } = *self;
        gauge!(metric::DISK_FREE_BYTES).set(free as f64);
        gauge!(metric::DISK_RESERVE_BYTES).set(needed as f64);
        match (has_changed, is_low) {
            (true, true) => warn!(free, needed, "the disk is nearly full"),
            (true, false) => info!(free, needed, "the disk has room again"),
            (false, _) => {}
        }
    }
}

/// A log entry was applied.
#[derive(Debug)]
pub struct BatchApplied {
    /// The commands in it.
    pub commands: usize,
    /// How long that took.
    pub took: Duration,
}

impl BatchApplied {
    /// Observes it.
    pub fn emit(&self) {
        histogram!(metric::RAFT_APPLY_SECONDS).record(self.took.as_secs_f64());
        histogram!(metric::RAFT_BATCH_COMMANDS).record(self.commands as f64);
    }
}

/// A group has another leader, or none.
#[derive(Debug)]
pub struct LeaderChanged {
    /// The group.
    pub group: u32,
    /// The new leader's node.
    pub leader: Option<u64>,
    /// The term.
    pub term: u64,
}

impl LeaderChanged {
    /// Counts it and says who leads now.
    pub fn emit(&self) {
        let partition = group_label(self.group);
        counter!(metric::RAFT_LEADER_CHANGES, "partition" => partition.clone()).increment(1);
        info!(partition, leader = self.leader.unwrap_or(0), term = self.term, "leader changed");
    }
}

/// A snapshot is durable.
#[derive(Debug)]
pub struct SnapshotMade {
    /// Its group.
    pub group: u32,
    /// The last entry in it.
    pub index: u64,
    /// What was written for it.
    pub bytes: u64,
    /// How long it took.
    pub took: Duration,
}

impl SnapshotMade {
    /// Counts it.
    pub fn emit(&self) {
        counter!(metric::RAFT_SNAPSHOTS).increment(1);
        counter!(metric::RAFT_SNAPSHOT_BYTES).increment(self.bytes);
        let took_ms = self.took.as_millis() as u64;
        debug!(group = self.group, index = self.index, bytes = self.bytes, took_ms, "snapshot made");
    }
}

/// A snapshot was not made, since the disk had no room for it.
#[derive(Debug)]
pub struct SnapshotPutOff {
    /// Its group.
    pub group: u32,
    /// The last entry that it would have had.
    pub index: u64,
}

impl SnapshotPutOff {
    /// Logs it.
    pub fn emit(&self) {
        let Self { group, index } = *self;
        warn!(group, index, "the disk has no room for a snapshot: the log stays until there is");
    }
}

/// A leader purges entries that a follower was about to get.
#[derive(Debug)]
pub struct LeftBehind {
    /// Their group.
    pub group: u32,
    /// The follower.
    pub node: u64,
}

impl LeftBehind {
    /// Counts and logs it.
    pub fn emit(&self) {
        counter!(metric::RAFT_LEFT_BEHIND).increment(1);
        warn!(
            partition = group_label(self.group),
            node = self.node,
            "a node catches up too slowly for raft.catch_up_bytes_max or for this disk: it is sent the whole partition"
        );
    }
}
