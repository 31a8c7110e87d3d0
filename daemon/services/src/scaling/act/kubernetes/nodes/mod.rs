//! The cluster's own nodes, as pods of a StatefulSet: its size is written, and members whose pods are gone are removed.
//!
//! ```text
//!  more nodes:  the set grows, and new pods join by themselves
//!  fewer nodes: the set loses its last pod, which drains ──► its member is removed ──► all is well again ──► the next one
//!  a lost disk: its pod joined under a new id ──► the member that it was before is removed
//! ```
//!
//! The node that leads the metadata group takes one step at a time. Each follows from what there is now and not from the step
//! before it, so that another leader goes on where this one stopped.

mod set;
mod step;

use std::sync::Arc;
use std::time::{Duration, Instant};

pub(in crate::scaling::act) use set::Set;
use step::{Look, Seat, Step};

use bravo_cluster::Cluster;
use bravo_cluster::protocol::GetStatus;
use bravo_common::config::ActuatorKind;
use bravo_common::ids::{META_GROUP, NodeId};
use bravo_common::telemetry::events::ActFailed;

use crate::artifacts::Artifacts;
use crate::scaling::act::{ActError, poll_every};
use crate::scaling::{OWN, Scaling};

/// Who heard nothing of a leader for so long knows of none.
const SILENT_MS: u64 = 3_000;
/// Without a leader for so long, nodes bring back the pods of members that somebody took away.
const LEADERLESS_MAX: Duration = Duration::from_secs(15);
/// Fewer nodes must be recommended at so many looks in a row before one goes.
const LOW_LOOKS: u32 = 40;

/// How often a node is looked for that is about to be gone: until it is removed, the others must make up for it.
const DRAINING_EVERY: Duration = Duration::from_secs(1);

/// Compares the pods with the members until the node stops.
pub(crate) async fn run(scaling: Arc<Scaling>, artifacts: Arc<Artifacts>) {
    let agents = &scaling.agents;
    let Some(set) = &agents.nodes else { return };
    let every = poll_every(scaling.tick());
    let mut keeper = Keeper::new(scaling.clone(), artifacts);
    let following = async {
        loop {
            if let Err(error) = keeper.look(set).await {
                ActFailed { agent_type: OWN, actuator: ActuatorKind::Kubernetes.as_str(), error: &error }.emit();
            }
            tokio::time::sleep(if keeper.is_draining { DRAINING_EVERY.min(every) } else { every }).await;
        }
    };
    agents.stopping.run_until_cancelled(following).await;
}

/// What is known from one look to the next.
struct Keeper {
    scaling: Arc<Scaling>,
    artifacts: Arc<Artifacts>,
    leaderless_since: Option<Instant>,
    /// Since when the last pod could go.
    spare_since: Option<Instant>,
    /// Whether the last pod is on its way out, or gone and still a member.
    is_draining: bool,
    has_noted: bool,
}

impl Keeper {
    fn new(scaling: Arc<Scaling>, artifacts: Arc<Artifacts>) -> Self {
        let (leaderless_since, spare_since) = (None, None);
        Self { scaling, artifacts, leaderless_since, spare_since, is_draining: false, has_noted: false }
    }

    async fn look(&mut self, set: &Set) -> Result<(), ActError> {
        let cluster = self.scaling.cluster.clone();
        let Some(meta) = cluster.group(META_GROUP) else { return Ok(()) };
        if is_confirmed_leader(&cluster).await {
            self.leaderless_since = None;
            return self.lead(set).await;
        }
        (self.spare_since, self.is_draining, self.has_noted) = (None, false, false);
        if cluster.silent_ms(META_GROUP) < SILENT_MS {
            self.leaderless_since = None;
            return Ok(());
        }
        // Founders wait for each other, and need not wait for this.
        let since = *self.leaderless_since.get_or_insert_with(Instant::now);
        if meta.is_formed() && since.elapsed() < LEADERLESS_MAX {
            return Ok(());
        }
        let seen = set.read().await?;
        let needed = cluster.members().values().filter_map(|member| set.pod(&member.peer)).max().unwrap_or(0);
        if !seen.is_stopped() && seen.pods < needed {
            tracing::warn!(pods = needed, "there is no leader, and nodes have no pods: the StatefulSet gets them back");
            set.resize(needed, &seen).await?;
        }
        Ok(())
    }

    async fn lead(&mut self, set: &Set) -> Result<(), ActError> {
        let cluster = self.scaling.cluster.clone();
        let seen = set.read().await?;
        if seen.is_stopped() {
            return Ok(());
        }
        let look = self.look_at(set, &seen).await;
        if !self.has_noted && look.is_whole() {
            set.note_formed().await?;
            self.has_noted = true;
        }
        let step = look.step();
        self.is_draining = look.is_draining();
        if step != Some(Step::Shrink) {
            self.spare_since = None;
        }
        match step {
            None => Ok(()),
            Some(Step::Remove(node)) => {
                tracing::info!(node, "a member whose pod is gone is removed");
                cluster.remove_member(node).await.map_err(|refusal| ActError::Members(refusal.detail))
            }
            Some(Step::Grow(pods)) => {
                tracing::info!(pods, "the cluster gets more nodes");
                for pod in look.newcomers(pods) {
                    set.release_disk(pod).await?;
                }
                set.resize(pods, &seen).await
            }
            Some(Step::Shrink) => self.shrink(set, &look).await,
        }
    }

    /// The set as it was read, with the members and the recommendation as they are now.
    async fn look_at(&self, set: &Set, seen: &set::Seen) -> Look {
        Look {
            pods: seen.pods,
            is_updated: seen.is_updated,
            bounds: seen.bounds.clone(),
            recommended: self.scaling.nodes_recommended(),
            members: seats(&self.scaling.cluster, set).await,
        }
    }

    /// Lets the last pod go, when that was right for a while and costs no artifact a copy that it needs.
    async fn shrink(&mut self, set: &Set, look: &Look) -> Result<(), ActError> {
        let patience = if look.is_told() { self.artifacts.pace.heal_every } else { LOW_LOOKS * self.scaling.tick() };
        if self.spare_since.get_or_insert_with(Instant::now).elapsed() < patience {
            return Ok(());
        }
        if !self.artifacts.has_all_chunks().await {
            tracing::info!("no node goes yet: artifacts lack copies on other nodes");
            self.spare_since = None;
            return Ok(());
        }
        // The check takes long: meanwhile a node may have failed, an update begun or the leader changed.
        let seen = set.read().await?;
        if self.look_at(set, &seen).await.confirms_shrink(look) && is_confirmed_leader(&self.scaling.cluster).await {
            tracing::info!(pods = look.pods - 1, "the cluster gets one node fewer");
            set.resize(look.pods - 1, &seen).await?;
            self.is_draining = true;
        }
        Ok(())
    }
}

/// Whether a quorum confirms that this node leads the metadata group.
async fn is_confirmed_leader(cluster: &Cluster) -> bool {
    let Some(meta) = cluster.group(META_GROUP) else { return false };
    cluster.leads(META_GROUP) && meta.linearize().await.is_ok()
}

/// The members that are pods of the set, and which of them answer.
async fn seats(cluster: &Cluster, set: &Set) -> Vec<Seat> {
    let members = cluster.members();
    let asked = cluster.call_all(GetStatus).await;
    let seat = |(node, answer): (NodeId, Option<_>)| {
        Some(Seat { node, pod: set.pod(&members.get(&node)?.peer)?, is_up: answer.is_some() })
    };
    asked.into_iter().filter_map(seat).collect()
}
