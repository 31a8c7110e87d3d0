//! What this node answers for its replicas of the groups.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bravo_common::ids::{GroupId, NodeId};
use bravo_model::{Code, Refusal};

use super::Cluster;
use super::calls::CallError;
use super::leaders::no_group;
use crate::protocol::{
    AddMember, GetDigest, GetFullDigest, GetReceived, GetStatus, HasBegunDigest, NodeStatus, OfferLeadership, Propose,
    PutMarker, QueryLeader, QueryReplica, RemoveMember, TransferLeadership,
};
use crate::query;
use crate::raft::group::Group;
use crate::raft::long_view::Reading;
use crate::transport::TransportError;

/// A group whose leadership somebody moved on purpose is not handed on for so long.
const MOVED_STAYS: Duration = Duration::from_secs(600);
/// How long a node may take to say whether it takes leaderships.
const OFFER_PATIENCE: Duration = Duration::from_secs(1);
/// How long a node that somebody named is asked that. One that has just started is not reached at once.
const SUCCESSOR_PATIENCE: Duration = Duration::from_secs(3);
const OFFER_PAUSE: Duration = Duration::from_millis(50);

impl Cluster {
    /// Answers calls on this node's replicas.
    pub(super) fn answer_for_groups(self: &Arc<Self>) {
        self.answer(self, async |cluster: Arc<Self>, _, Propose { group, command, is_new }| {
            Ok(cluster.known_group(group)?.propose(command, is_new).await?)
        });
        self.answer(self, async |cluster: Arc<Self>, _, QueryLeader { group, query, is_linearizable }| {
            let here = cluster.known_group(group)?;
            if is_linearizable {
                here.linearize().await?;
            }
            Ok(Box::new(query::answer(&here.replica, &query).await?))
        });
        self.answer(self, async |cluster: Arc<Self>, _, QueryReplica { group, query, age_ms_max }| {
            Ok(cluster.query_here(group, &query, age_ms_max).await.map(Box::new))
        });
        self.answer(self, async |cluster: Arc<Self>, _, PutMarker { group }| {
            Ok(cluster.known_group(group)?.mark().await?)
        });
        self.answer(self, async |cluster: Arc<Self>, _, call: GetDigest| cluster.digest(call, Reading::Changes).await);
        self.answer(self, async |cluster: Arc<Self>, _, GetFullDigest(call)| cluster.digest(call, Reading::All).await);
        self.answer(self, async |cluster: Arc<Self>, _, HasBegunDigest(GetDigest { group, index })| {
            Ok(cluster.known_group(group)?.has_begun_digest(index))
        });
        self.answer(self, async |cluster: Arc<Self>, _, call: GetReceived| {
            Ok(cluster.known_group(call.group)?.replica.incoming.received(call))
        });
        self.answer(self, async |cluster: Arc<Self>, _, call: TransferLeadership| cluster.move_leadership(call).await);
        self.answer(self, async |cluster: Arc<Self>, _, OfferLeadership| Ok(cluster.consider_leadership()?));
        self.answer(self, async |cluster: Arc<Self>, _, AddMember { group, node, member }| {
            Ok(cluster.known_group(group)?.add_member(node, member).await?)
        });
        self.answer(self, async |cluster: Arc<Self>, _, RemoveMember { group, node }| {
            let here = cluster.known_group(group)?;
            Ok(here.remove_member(node, cluster.successor(here)).await?)
        });
        self.answer(self, async |cluster: Arc<Self>, _, GetStatus| {
            let applied = cluster.groups.iter().map(|group| (group.replica.group, group.replica.applied())).collect();
            Ok(NodeStatus { id: cluster.node, version: env!("CARGO_PKG_VERSION").into(), applied })
        });
    }

    pub(crate) fn known_group(&self, group: GroupId) -> Result<&Group, Refusal> {
        self.group(group).ok_or_else(|| no_group(group))
    }

    /// A group's replica, if this node leads it.
    pub fn led_group(&self, group: GroupId) -> Result<&Group, CallError> {
        let here = self.known_group(group)?;
        here.replica.foreign_leader().map_or(Ok(here), |leader| Err(CallError::NotLeader(leader)))
    }

    async fn digest(&self, GetDigest { group, index }: GetDigest, reading: Reading) -> Result<[u8; 32], CallError> {
        let digest = self.known_group(group)?.digest(index, reading).await;
        digest.ok_or_else(|| CallError::Unknown(format!("no marker at index {index}")))
    }

    async fn move_leadership(&self, TransferLeadership { group, to }: TransferLeadership) -> Result<(), CallError> {
        let here = self.led_group(group)?;
        if to == self.node {
            self.moved_here.lock().insert(group, Instant::now());
            return Ok(());
        }
        let give_up = Instant::now() + SUCCESSOR_PATIENCE;
        while !self.takes_leadership(to).await {
            self.led_group(group)?;
            if Instant::now() >= give_up {
                let detail =
                    format!("node {to} cannot take over: it is down, starting, stopping, or cut off from the leader");
                return Err(Refusal::retry_after(Code::NoLeader, detail, 1_000).into());
            }
            tokio::time::sleep(OFFER_PAUSE).await;
        }
        Ok(here.transfer(to).await?)
    }

    /// This node is about to stop, so the others are to hand it no leadership any more.
    pub fn decline_leadership(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    /// Why this node takes no leaderships, if it takes none.
    fn consider_leadership(&self) -> Result<(), Refusal> {
        if self.is_leaving.load(Ordering::Relaxed) {
            return Err(Refusal::new(Code::Conflict, "the node is about to stop"));
        }
        // Those who know the number would not hear its call for votes, and the group would have no leader until an election.
        if !self.has_number() {
            return Err(Refusal::new(Code::Conflict, "the node has not yet noted which cluster it belongs to"));
        }
        Ok(())
    }

    /// Whether another node takes leaderships. It is asked first, since a handover cannot be refused or taken back.
    pub async fn takes_leadership(&self, node: NodeId) -> bool {
        // A third node would pass this question on, but not the handover. The group would then have no leader until an election.
        if self.reachable(node).is_none() {
            return false;
        }
        let answer = tokio::time::timeout(OFFER_PATIENCE, self.call(node, OfferLeadership)).await;
        matches!(answer, Ok(Ok(()) | Err(CallError::Transport(TransportError::Unsupported(_)))))
    }

    /// At the leader: a voter that can take the group over without a pause, and says that it will.
    pub(crate) async fn successor(&self, group: &Group) -> Option<NodeId> {
        for candidate in group.candidates() {
            if self.takes_leadership(candidate).await {
                return Some(candidate);
            }
        }
        None
    }

    /// Whether somebody moved the group's leadership here lately, so that it is to stay.
    pub(crate) fn was_moved_here(&self, group: GroupId) -> bool {
        self.moved_here.lock().get(&group).is_some_and(|at| at.elapsed() < MOVED_STAYS)
    }

    /// Whether this node leads the group.
    pub fn leads(&self, group: GroupId) -> bool {
        self.group(group).is_some_and(|group| group.replica.is_leader())
    }

    /// Where programs reach the node that leads the group, if that is another one; empty if not.
    pub fn led_at(&self, group: GroupId) -> String {
        let leader = self.group(group).and_then(|group| group.replica.leader());
        let other = |leader: &NodeId| *leader != self.node;
        leader.filter(other).and_then(|leader| self.members.public(leader)).unwrap_or_default()
    }
}
