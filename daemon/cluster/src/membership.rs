//! Who belongs to the cluster: nodes are added to all groups and removed from them, and each node follows who is a member.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_common::ids::{META_GROUP, NodeId};
use bravo_common::time::next_beat;
use bravo_model::command::NodeRecord;
use bravo_model::{Code, Command, Envelope, Refusal, view};
use openraft::async_runtime::watch::WatchReceiver;

use crate::joining::{HELLO_TIMEOUT, PAUSE};
use crate::members::Member;
use crate::protocol::{AddMember, Hello, Join, Leave, RemoveMember, Welcome, queries};
use crate::raft::group::{Group, changes_from};
use crate::raft::voters::CATCH_UP_MAX;
use crate::router::{CallError, Cluster, Repeat};

/// If the meta group does not answer within this time, a hello is answered from what this node knows itself.
const CERTAIN_WITHIN: Duration = Duration::from_secs(1);
/// A replica of the meta group that is no older than this knows the present members.
const CURRENT_MS: u64 = 5_000;
/// How often that is looked at.
const CURRENT_LOOK: Duration = Duration::from_millis(500);

/// Follows the members of the meta group.
pub(crate) async fn follow_members(cluster: Arc<Cluster>) {
    let Some(meta) = cluster.group(META_GROUP).cloned() else { return };
    let mut metrics = meta.raft.server_metrics();
    loop {
        let is_current = cluster.staleness_ms(META_GROUP) <= CURRENT_MS;
        let told = metrics.borrow_and_update().clone();
        let members: BTreeMap<NodeId, Member> =
            told.membership_config.nodes().map(|(id, member)| (*id, member.clone())).collect();
        if !members.is_empty() {
            cluster.set_members(members, is_current);
        }
        if let Ok(false) = tokio::time::timeout_at(next_beat(CURRENT_LOOK), changes_from(&mut metrics, &told)).await {
            return;
        }
    }
}

/// What a node that says hello is told.
async fn welcome(cluster: &Cluster, node: NodeId) -> Option<Welcome> {
    if !cluster.groups().iter().any(Group::is_formed) {
        return None;
    }
    let meta = cluster.group(META_GROUP);
    let members = meta.map(|meta| meta.membership().1).unwrap_or_default();
    let asked = async {
        // Do not keep the caller waiting if there is no leader.
        meta?.replica.leader()?;
        let nodes = cluster.read(META_GROUP, queries::Nodes, Instant::now() + CERTAIN_WITHIN).await.ok()?;
        Some(nodes.into_iter().find(|record| record.id == node))
    };
    let known = tokio::time::timeout(CERTAIN_WITHIN, asked).await.ok().flatten();
    let is_certain = known.is_some();
    Some(Welcome {
        cluster: cluster.name.clone(),
        partitions: cluster.partitions(),
        incarnation: known.unwrap_or_else(|| cluster.noted(node)).map(|record| record.incarnation),
        acknowledged: cluster.groups().iter().filter_map(|g| Some((g.replica.group, g.acknowledged(node)?))).collect(),
        is_stranger: !members.is_empty() && !members.contains_key(&node),
        is_certain,
        is_complete: meta.is_some_and(|meta| {
            let metrics = meta.metrics();
            metrics.last_applied.map(|last| last.index) == metrics.last_log_index
        }),
    })
}

impl Cluster {
    /// Answers nodes that come, and those that go.
    pub(crate) fn answer_for_members(self: &Arc<Self>) {
        self.answer(self, async |cluster: Arc<Self>, _, Hello { node }| Ok(welcome(&cluster, node).await));
        self.answer(self, async |cluster: Arc<Self>, from, Join { node, member }| {
            // A certificate of the nodes' authority stands for the node that it names and for no other.
            if node != from {
                let detail = format!("node {from} asks for node {node} to be added; each node joins for itself");
                return Err(Refusal::new(Code::PermissionDenied, detail).into());
            }
            Ok(cluster.add_member(node, member).await?)
        });
        // In a task of its own: the call is cut off when the asker's membership ends, which is before the removal is
        // complete.
        self.answer(self, async |cluster: Arc<Self>, from, Leave| {
            let removal = tokio::spawn(async move { cluster.remove_member(from).await });
            Ok(removal.await.map_err(|error| CallError::Unknown(error.to_string()))??)
        });
    }

    /// Adds a node to every group, or tells each where it is by now.
    pub async fn add_member(&self, node: NodeId, member: Member) -> Result<(), Refusal> {
        for group in self.groups() {
            let group = group.replica.group;
            let call = AddMember { group, node, member: member.clone() };
            self.call_leader(group, call, Repeat::Safe, Instant::now() + CATCH_UP_MAX).await?;
        }
        Ok(())
    }

    /// Removes a node from every group and forgets its incarnation. A removal that was interrupted can be repeated:
    /// until it is complete, the node is still a member of the meta group or recorded there.
    pub async fn remove_member(&self, node: NodeId) -> Result<(), Refusal> {
        if node == self.node {
            return self.leave().await;
        }
        // Meta is the first group, and the last to forget it.
        for group in self.groups().iter().rev() {
            let group = group.replica.group;
            let call = RemoveMember { group, node };
            self.call_leader(group, call, Repeat::Safe, Instant::now() + CATCH_UP_MAX).await?;
        }
        let envelope = Envelope::plain(Command::DeleteNode(node));
        match self.propose(META_GROUP, &envelope, Repeat::Safe, Instant::now() + HELLO_TIMEOUT).await {
            // It was added and never started.
            Err(refusal) if refusal.code == Code::NotFound => Ok(()),
            done => done.map(drop),
        }
    }

    /// Has another member remove this node: once it is removed from some groups, its peers no longer accept its calls.
    async fn leave(&self) -> Result<(), Refusal> {
        let mut last = Refusal::retry_after(Code::NoLeader, "no other member answers", 1_000);
        for other in self.other_members() {
            let answer = self.call(other, Leave).await;
            // The connection ends with the membership, usually before the answer arrives.
            if answer.is_ok() || self.is_out(other).await {
                return Ok(());
            }
            match answer {
                Err(CallError::Refused(refusal)) => last = refusal,
                Err(CallError::Transport(_)) | Ok(()) => {}
                Err(error) => last = Refusal::retry_after(Code::NoLeader, error.to_string(), 1_000),
            }
        }
        Err(last)
    }

    /// Whether this node is removed, as another one has it; waits for the end of a removal that is under way.
    async fn is_out(&self, other: NodeId) -> bool {
        let until = Instant::now() + HELLO_TIMEOUT;
        while Instant::now() < until {
            match self.call(other, Hello { node: self.node }).await {
                Ok(Some(welcome)) if !welcome.is_stranger => return false,
                Ok(Some(welcome)) if welcome.incarnation.is_none() => return true,
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
        false
    }

    /// What the meta group has noted of a node.
    pub fn noted(&self, node: NodeId) -> Option<NodeRecord> {
        let meta = self.group(META_GROUP)?;
        view::nodes(&*meta.replica.state.read()).into_iter().find(|record| record.id == node)
    }
}
