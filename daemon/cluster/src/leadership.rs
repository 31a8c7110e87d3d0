//! Who leads and who votes: spreads leaders over the nodes, fills the places of voters that left, and hands over what a
//! node leads before it stops.

use std::sync::Arc;
use std::time::Duration;

use bravo_common::ids::{NodeId, group_label};
use futures_util::future::join_all;
use tokio::time::MissedTickBehavior;

use crate::raft::group::Group;
use crate::router::Cluster;

/// How often leaders and voters are looked at.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Groups that are handed over in one round, so that a node that comes back is not swamped.
const HANDOVERS_PER_ROUND: usize = 3;
/// Groups that a node may lead beyond its share before any is moved.
const SLACK: usize = 1;
/// How long a successor may take to lead when this node stops.
const SUCCEEDS_WITHIN: Duration = Duration::from_secs(2);
/// How long a node stays after a handover, so that its last answers leave and the others learn whom to ask.
const STAYS_AFTER: Duration = Duration::from_millis(100);
/// How often a node that stops hands over: a successor may fail, and nodes of earlier versions give groups back.
const HANDOVERS_MAX: usize = 3;

/// Gives all that this node leads to other voters that have caught up and stay.
pub(crate) async fn hand_over(cluster: &Cluster) {
    cluster.decline_leadership();
    for _ in 0..HANDOVERS_MAX {
        let handed = join_all(cluster.groups().iter().map(|group| hand_over_group(cluster, group))).await;
        if !handed.contains(&true) {
            return;
        }
        tokio::time::sleep(STAYS_AFTER).await;
    }
}

/// False if this node does not lead the group, or nobody takes it.
async fn hand_over_group(cluster: &Cluster, group: &Group) -> bool {
    if !group.raft.is_leader() {
        return false;
    }
    let Some(successor) = cluster.successor(group).await else { return false };
    if group.hand_to(successor).await.is_err() {
        return false;
    }
    let _ = tokio::time::timeout(SUCCEEDS_WITHIN, succeeded(cluster.node, group)).await;
    true
}

/// Ready when another node leads, and all that this one proposed is applied here: only then are its callers answered.
async fn succeeded(node: NodeId, group: &Group) {
    while group.replica.leader().is_none_or(|leader| leader == node) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    group.replica.wait_applied(group.log_status().last).await;
}

/// Each group has a preferred leader. A node that leads more than its share hands others' groups over when these have
/// caught up.
pub(crate) async fn spread_leaders(cluster: Arc<Cluster>) {
    let mut rounds = tokio::time::interval(LOOK_EVERY);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        rounds.tick().await;
        let mut moved = 0;
        let mut led = cluster.groups().iter().filter(|group| group.replica.is_leader()).count();
        for group in cluster.groups() {
            let share = cluster.groups().len().div_ceil(group.voters().len().max(1));
            if led <= share + SLACK {
                break;
            }
            let Some(preferred) = preferred_leader(group) else { continue };
            let stays = preferred == cluster.node || cluster.was_moved_here(group.replica.group);
            if stays || !group.replica.is_leader() || !group.may_lead(preferred) {
                continue;
            }
            if !cluster.takes_leadership(preferred).await {
                continue;
            }
            tracing::info!(partition = group_label(group.replica.group), to = preferred, "handing leadership over");
            let _ = group.hand_to(preferred).await;
            moved += 1;
            led -= 1;
            if moved == HANDOVERS_PER_ROUND {
                break;
            }
        }
    }
}

fn preferred_leader(group: &Group) -> Option<NodeId> {
    let voters = group.voters();
    voters.get(group.replica.group as usize % voters.len().max(1)).copied()
}

/// Replaces a voter that was removed by a learner, so that the group survives the next failure.
pub(crate) async fn fill_voters(cluster: Arc<Cluster>) {
    let mut rounds = tokio::time::interval(LOOK_EVERY);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        for group in cluster.groups() {
            group.fill_voters().await;
        }
    }
}
