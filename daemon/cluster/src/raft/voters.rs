//! The members of one group: learners, and those that vote.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bravo_common::ids::{META_GROUP, NodeId, group_label};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, Instant as _};

use super::group::Group;
use super::proposer::{ProposeError, unconfirmed};
use crate::members::Member;
use crate::raft_types::TypeConfig;

/// Voters of a job group; further nodes are learners.
const JOB_VOTERS_MAX: usize = 5;
/// Voters of the meta group.
const META_VOTERS_MAX: usize = 7;
/// How long a group may take to bring a new member up to date.
pub(crate) const CATCH_UP_MAX: Duration = Duration::from_secs(120);
/// Entries that a follower may miss and still count as caught up.
pub(super) const CATCH_UP_ENTRIES: u64 = 64;
/// For at least so long a voter is counted on that answers no heartbeat.
const ALIVE_WITHIN_MIN: Duration = Duration::from_secs(1);
/// Pause between two looks at how far a node is.
const PAUSE: Duration = Duration::from_millis(100);

impl Group {
    /// At the leader: makes the node a learner, waits until it has caught up, and makes it a voter if
    /// there is room. Of a member that has moved, notes where it is.
    pub async fn add_member(&self, node: NodeId, member: Member) -> Result<(), ProposeError> {
        self.must_lead()?;
        let (voters, nodes) = self.membership();
        match nodes.get(&node) {
            None => drop(self.raft.add_learner(node, member, false).await.map_err(unknown)?),
            Some(known) if *known != member => {
                let change = ChangeMembers::SetNodes(BTreeMap::from([(node, member)]));
                self.raft.change_membership(change, true).await.map_err(unknown)?;
            }
            Some(_) => {}
        }
        if voters.contains(&node) || voters.len() >= self.voters_max() {
            return Ok(());
        }
        let deadline = Instant::now() + CATCH_UP_MAX;
        while !self.has_caught_up(node) {
            self.must_lead()?;
            if Instant::now() >= deadline {
                return Err(ProposeError::Unknown(format!("node {node} does not catch up")));
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.promote(|_| true).await
    }

    /// A voter that answered no heartbeat for so long is not counted on.
    fn alive_within(&self) -> Duration {
        ALIVE_WITHIN_MIN.max(3 * Duration::from_millis(self.raft.config().heartbeat_interval))
    }

    /// Whether the node answered a heartbeat lately, and the entries that it was sent.
    fn is_alive(&self, node: NodeId) -> bool {
        let metrics = self.metrics();
        let heard = metrics.heartbeat.as_ref().and_then(|beats| beats.get(&node)).and_then(|at| at.as_ref());
        heard.is_some_and(|at| at.elapsed() < self.alive_within())
            && self.replica.leadership.followers.stalled_for(node) < self.alive_within()
    }

    /// At the leader: whether the node could take over without a pause.
    pub(crate) fn may_lead(&self, node: NodeId) -> bool {
        self.is_alive(node) && self.has_caught_up(node) && !self.replica.knows_set_aside(node)
    }

    /// At the leader: who can take over when it goes; not the same node first for all groups.
    pub(crate) fn candidates(&self) -> Vec<NodeId> {
        let own = *self.raft.node_id();
        let mut able: Vec<NodeId> = self.voters().into_iter().filter(|id| *id != own && self.may_lead(*id)).collect();
        let first = self.replica.group as usize % able.len().max(1);
        able.rotate_left(first);
        able
    }

    fn voters_max(&self) -> usize {
        if self.replica.group == META_GROUP { META_VOTERS_MAX } else { JOB_VOTERS_MAX }
    }

    /// Learners that have caught up come to vote where there is room for them.
    async fn promote(&self, may_vote: impl Fn(NodeId) -> bool) -> Result<(), ProposeError> {
        let (voters, nodes) = self.membership();
        let is_ready = |node: &NodeId| !voters.contains(node) && may_vote(*node) && self.has_caught_up(*node);
        let ready: BTreeSet<NodeId> = nodes.into_keys().filter(is_ready).collect();
        let chosen: BTreeSet<NodeId> = ready.into_iter().take(self.voters_max().saturating_sub(voters.len())).collect();
        if chosen.is_empty() {
            return Ok(());
        }
        tracing::info!(partition = group_label(self.replica.group), nodes = ?chosen, "learners become voters");
        self.raft.change_membership(ChangeMembers::AddVoterIds(chosen), true).await.map(|_| ()).map_err(unknown)
    }

    /// At the leader: learners that have caught up take the places that voters left when they were removed.
    pub(crate) async fn fill_voters(&self) {
        let voters = self.voters().len();
        if !self.replica.is_leader() || voters == 0 {
            return;
        }
        if self.metrics().membership_config.membership().get_joint_config().len() > 1 {
            // Whoever changed the voters was stopped between the two steps of it, and both majorities are needed until the
            // second is done.
            let rest = ChangeMembers::AddVoterIds(BTreeSet::new());
            if let Err(error) = self.raft.change_membership(rest, false).await {
                tracing::debug!(group = self.replica.group, %error, "the change of voters is not over yet");
            }
            return;
        }
        if voters >= self.voters_max() {
            return;
        }
        if let Err(error) = self.promote(|node| self.is_alive(node)).await {
            tracing::debug!(group = self.replica.group, %error, "not yet voters");
        }
    }

    /// At the leader: removes the node; if it is this one, hands leadership to the successor instead, if there is any.
    pub(crate) async fn remove_member(
        &self,
        node: NodeId,
        successor: impl Future<Output = Option<NodeId>>,
    ) -> Result<(), ProposeError> {
        self.must_lead()?;
        let (voters, nodes) = self.membership();
        if voters.contains(&node) {
            self.can_do_without(node, &voters).await?;
        }
        if node == *self.raft.node_id()
            && let Some(other) = successor.await
        {
            let _ = self.transfer(other).await;
            return Err(ProposeError::NotLeader(Some(other)));
        }
        if voters.contains(&node) {
            let change = ChangeMembers::RemoveVoters(BTreeSet::from([node]));
            self.raft.change_membership(change, false).await.map_err(unknown)?;
        } else if nodes.contains_key(&node) {
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([node]));
            self.raft.change_membership(change, false).await.map_err(unknown)?;
        }
        Ok(())
    }

    /// Refuses a removal after which no majority of the remaining voters would be alive. It takes effect as soon as it
    /// is written, and could never be committed.
    async fn can_do_without(&self, node: NodeId, voters: &BTreeSet<NodeId>) -> Result<(), ProposeError> {
        let own = *self.raft.node_id();
        let left: Vec<NodeId> = voters.iter().copied().filter(|id| *id != node).collect();
        // Who has just come to lead has not heard of anybody yet.
        let deadline = Instant::now() + self.alive_within();
        loop {
            self.must_lead()?;
            let alive = left.iter().filter(|id| **id == own || self.is_alive(**id)).count();
            if 2 * alive > left.len() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let of = left.len();
                return Err(ProposeError::Harmful(format!(
                    "{alive} of the {of} voters without node {node} answer, and that is no majority: bring one back \
                     first, or remove one that is lost"
                )));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// At the leader: the last entry that the node said it has on disk.
    pub fn acknowledged(&self, node: NodeId) -> Option<u64> {
        self.metrics().replication.as_ref()?.get(&node)?.map(|id| id.index)
    }

    /// Whether the node answers heartbeats and misses no more than a few entries, as the leader sees it.
    pub(crate) fn has_caught_up(&self, node: NodeId) -> bool {
        let last = self.metrics().last_log_index.unwrap_or(0);
        self.acknowledged(node).is_some_and(|matched| matched + CATCH_UP_ENTRIES >= last)
    }

    /// The group's voters, in the order of their numbers.
    pub fn voters(&self) -> Vec<NodeId> {
        self.membership().0.into_iter().collect()
    }

    /// Whether the node votes by the last change of members that is known here to be committed.
    pub(super) fn is_committed_voter(&self, node: NodeId) -> bool {
        self.look(|metrics| metrics.committed_membership_config.voter_ids().any(|voter| voter == node))
    }

    fn must_lead(&self) -> Result<(), ProposeError> {
        self.replica.foreign_leader().map_or(Ok(()), |leader| Err(ProposeError::NotLeader(leader)))
    }

    /// Voters, and all nodes.
    pub fn membership(&self) -> (BTreeSet<NodeId>, BTreeMap<NodeId, Member>) {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        (membership.voter_ids().collect(), membership.nodes().map(|(id, member)| (*id, member.clone())).collect())
    }
}

fn unknown(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ProposeError {
    match error {
        // For instance, another change is under way: the caller can act on that.
        RaftError::APIError(ClientWriteError::ChangeMembershipError(why)) => ProposeError::Unknown(why.to_string()),
        error => unconfirmed(error),
    }
}
