//! Recovers and starts all groups of a node.

use std::sync::Arc;
use std::time::Duration;

use bravo_common::config::Config;
use bravo_common::ids::GroupId;
use bravo_common::tasks::Tasks;
use bravo_storage::snapshot::SnapshotFile;
use bravo_storage::state::{StateOptions, StateStore};
use futures_util::{StreamExt, stream};
use openraft::SnapshotPolicy;

use super::apart::apart;
use super::disk::Disk;
use super::shares::Shares;
use crate::events::Feed;
use crate::heal::Healing;
use crate::raft::effects::Effects;
use crate::raft::group::{Group, GroupOptions};
use crate::raft::heartbeat::Timing;
use crate::raft::maintenance::RECOVERING_MAX;
use crate::raft::network::NetworkFactory;
use crate::raft::proposer::ProposerOptions;
use crate::raft::replica::Replica;
use crate::raft::spill_order;
use crate::transport::Transport;

pub(super) async fn start(
    config: &Config,
    partitions: u16,
    disk: &Disk,
    transport: &Arc<Transport>,
    (effects, feed): (Effects, &Arc<Feed>),
    healing: &Healing,
    tasks: &Tasks,
) -> anyhow::Result<Vec<Group>> {
    let raft = Arc::new(raft_config(config)?);
    let groups = u64::from(partitions) + 1;
    let sizes = (0..=GroupId::from(partitions)).map(|id| SnapshotFile::folder_bytes(&disk.snapshots, id));
    let shares = Shares::new(config.storage.memory_bytes_max, sizes);
    let start = async |id: GroupId, memory_bytes_max| {
        let options = StateOptions {
            memory_bytes_max,
            spill_order: spill_order::tables(),
            cache: disk.caches.pages.clone(),
            blocks: disk.caches.blocks.clone(),
            ..StateOptions::default()
        };
        let state = StateStore::new(disk.calls.watch(disk.engines.engine(id)?), options);
        let (cache, space) = (disk.caches.values.clone(), disk.space.clone());
        let replica = Replica::new(id, config.node.id, state, cache, effects.clone(), feed.clone(), space);
        replica.keep_marks_in(healing.damaged.clone());
        let network = NetworkFactory::new(transport.clone(), replica.clone());
        let options = GroupOptions {
            raft: raft.clone(),
            proposer: proposer_options(config),
            snapshots: disk.snapshots.clone(),
            snapshot_log_bytes: config.raft.snapshot_log_bytes_max / groups..=config.raft.snapshot_log_bytes_max,
        };
        let (log, tasks) = (disk.log.group(id), tasks.clone());
        apart(Box::pin(async move { Group::start(replica, log, network, options, &tasks).await })).await?
    };
    let try_start = async |id| {
        let share = shares.take(id);
        let tried = if healing.is_suspect(id) { None } else { Some(start(id, share).await) };
        if let Some(Ok(group)) = &tried {
            shares.give_back(share.saturating_sub(group.replica.state.read().bytes()));
        }
        (id, share, tried)
    };
    let tries = stream::iter(shares.order().into_iter().map(try_start));
    let mut tried: Vec<_> = tries.buffer_unordered(RECOVERING_MAX as usize).collect().await;
    tried.sort_by_key(|(id, ..)| *id);
    // They know the members, from whom the others can be repaired.
    let running: Vec<Group> = tried.iter().flat_map(|(.., tried)| tried).flatten().cloned().collect();
    let mut groups = Vec::with_capacity(tried.len());
    for (id, share, tried) in tried {
        groups.push(match tried {
            Some(Ok(group)) => group,
            failed => {
                healing.repair_before_start(id, failed.and_then(Result::err), &running).await?;
                start(id, share).await?
            }
        });
    }
    Ok(groups)
}

fn proposer_options(config: &Config) -> ProposerOptions {
    ProposerOptions {
        batch_commands_max: config.raft.batch_jobs_max as usize,
        batch_bytes_max: config.raft.batch_bytes_max as usize,
        batch_wait: Duration::from_micros(config.raft.batch_wait_us.into()),
        inflight_max: config.raft.inflight_batches_max as usize,
        waiting_max: config.raft.queued_commands_max as usize,
        waiting_bytes_max: config.raft.queued_bytes_max as usize,
    }
}

/// The times of heartbeats and elections.
pub(super) fn timing(config: &Config) -> Timing {
    Timing {
        heartbeat: Duration::from_millis(config.raft.heartbeat_interval_ms),
        lease: Duration::from_millis(lease_ms(config)),
        silence_min: Duration::from_millis(config.raft.election_timeout_min_ms),
        silence_max: Duration::from_millis(config.raft.election_timeout_max_ms),
    }
}

/// A leader's lease, and each follower's promise not to vote. Nodes of all versions must come to the same.
fn lease_ms(config: &Config) -> u64 {
    config.raft.election_timeout_min_ms - config.raft.heartbeat_interval_ms / 4
}

fn raft_config(config: &Config) -> anyhow::Result<openraft::Config> {
    let (raft, lease) = (&config.raft, lease_ms(config));
    let built = openraft::Config {
        cluster_name: config.cluster.name.clone(),
        heartbeat_interval: raft.heartbeat_interval_ms,
        // A follower that has just answered need not be asked again.
        heartbeat_min_interval: Some(raft.heartbeat_interval_ms / 4),
        election_timeout_min: lease - 1,
        election_timeout_max: lease,
        // Heartbeats and elections are driven by `raft::heartbeat`.
        enable_tick: false,
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A leader without a majority pauses its heartbeats and entries for this long now and then. Otherwise the followers that
        // still hear it would never vote for a node that reaches a majority. Time for two elections.
        quorum_loss_probe_interval: Some(2 * raft.election_timeout_max_ms),
        // The node decides by bytes when a snapshot is due; see `raft::maintenance`.
        snapshot_policy: SnapshotPolicy::Never,
        // `free_log` says what may go.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: u64::MAX,
        max_payload_entries: 64,
        install_snapshot_timeout: 600_000,
        enable_leader_restore: Some(false),
        // A follower that lost the end of its log must not make the leader panic. Whether it may take part at all is
        // decided when it starts; see `joining::refuse_if_log_went_back`.
        allow_log_reversion: Some(true),
        ..openraft::Config::default()
    };
    Ok(built.validate()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_entry_waits_three_milliseconds_or_as_configured() {
        let mut config = Config::default();
        assert_eq!(proposer_options(&config).batch_wait, Duration::from_millis(3));
        config.raft.batch_wait_us = 250;
        assert_eq!(proposer_options(&config).batch_wait, Duration::from_micros(250));
    }
}
