//! Keeps the log of a node short: a quiet group would keep all later segments from being purged.
//!
//! With a continuous backup all purging is done here, and spares the entries that the backup does not have yet, on every
//! node, since any may come to lead. That ends where the log gets too long or the disk too full: writes come first.

use std::sync::Arc;
use std::time::Duration;

use bravo_common::time::next_beat;
use bravo_storage::log::SharedLog;
use tokio::time::MissedTickBehavior;

use crate::raft::group::Group;
use crate::router::Cluster;

/// How often the log's size is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Entries behind a snapshot that are kept for followers that are a little behind.
pub(crate) const ENTRIES_KEPT: u64 = 512;

/// Segments of the log are deleted oldest first. When there are too many, the group that still needs the oldest one
/// makes a snapshot, so that the segment can go. `backlog_bytes_max` more are kept for a continuous backup, if there is one.
pub(crate) async fn run(cluster: Arc<Cluster>, log: SharedLog, bytes_max: u64, backlog_bytes_max: Option<u64>) {
    let mut rounds = tokio::time::interval_at(next_beat(LOOK_EVERY), LOOK_EVERY);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        let bytes = log.bytes_on_disk();
        let has_room = backlog_bytes_max.is_some_and(|backlog| bytes <= bytes_max.saturating_add(backlog));
        let may_go = |group: &Group| if has_room && !group.is_disk_tight() { group.archived() } else { u64::MAX };
        for group in cluster.groups().iter().filter(|_| backlog_bytes_max.is_some()) {
            let status = group.log_status();
            let upto = status.snapshot.saturating_sub(ENTRIES_KEPT).min(may_go(group));
            if upto > status.purged && group.raft.trigger().purge_log(upto).await.is_err() {
                return;
            }
        }
        if bytes <= bytes_max {
            continue;
        }
        let Some(group) = log.oldest_holder().and_then(|id| cluster.group(id)) else { continue };
        let metrics = group.metrics();
        // Purge the entries that a snapshot covers already. If that was not enough, the next round makes a new
        // snapshot.
        let done = match metrics.snapshot {
            Some(at) if metrics.purged < metrics.snapshot || metrics.last_applied == metrics.snapshot => {
                group.raft.trigger().purge_log(at.index.min(may_go(group))).await
            }
            _ => group.raft.trigger().snapshot().await,
        };
        if done.is_err() {
            return;
        }
    }
}
