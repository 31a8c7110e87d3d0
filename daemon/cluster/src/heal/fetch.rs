//! Fetches a snapshot for a repair from the group's leader. It needs no running group, so a start can use it too.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use bravo_common::ids::{GroupId, NodeId};
use bravo_storage::snapshot::{SnapshotFile, SnapshotName, SnapshotReceiver};
use bytes::Bytes;
use tokio::time::Instant;

use super::offer::TURN_LASTS;
use super::{Healing, on_disk};
use crate::members::Member;
use crate::protocol::{AskRepair, Call, ReadRepair, RepairOffer};
use crate::raft::machine::{read_meta, snapshot_name};
use crate::raft_types::stored::Vote;
use crate::router::CallError;
use crate::transport::Peer;

/// How long one call may take.
const PATIENCE: Duration = Duration::from_secs(10);
/// Pause before the leader is asked again: whether the snapshot is ready, or for a part that did not come.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// A snapshot that is checked and durable, and does not count yet.
pub(super) struct Fetched {
    pub(super) file: SnapshotFile,
    /// Who gave it.
    pub(super) leader: NodeId,
    /// The leader's vote.
    pub(super) vote: Vote,
}

/// A node that may lead.
struct Asked(NodeId, Arc<Peer>);

impl Healing {
    /// One try. The snapshot has the entry at `index_min`.
    pub(super) async fn fetch(
        &self,
        group: GroupId,
        members: BTreeMap<NodeId, Member>,
        index_min: u64,
    ) -> anyhow::Result<Fetched> {
        let (leader, offer) = self.find_offer(group, members).await?;
        ensure!(offer.index >= index_min, "the leader's snapshot is older than what this node has");
        ensure!(self.space.has(offer.bytes), "the disk has no room for a snapshot of {} bytes", offer.bytes);
        let (folder, name) = (self.snapshots.clone(), SnapshotName::new(offer.index, offer.term));
        let mut receiver = on_disk(move || SnapshotReceiver::new(&folder, group, name)).await?;
        while let Some(part) = leader.read(ReadRepair { group, offset: receiver.len() }).await? {
            ensure!(self.space.has(part.len() as u64), "the disk has no room for the rest of the snapshot");
            receiver = on_disk(move || receiver.write_chunk(&part).map(|()| receiver)).await?;
        }
        let file = on_disk(move || receiver.finish()).await?;
        ensure!(snapshot_name(&read_meta(&file)?) == name, "another snapshot came than was offered");
        Ok(Fetched { file, leader: leader.0, vote: offer.vote })
    }

    /// Keeps the files of the group's snapshot in `damaged/`; answers where.
    pub(super) async fn keep_snapshot(&self, group: GroupId) -> anyhow::Result<PathBuf> {
        let (damaged, snapshots) = (self.damaged.clone(), self.snapshots.clone());
        let kept = on_disk(move || damaged.keep_snapshot(&snapshots, group)).await;
        kept.map_err(|error| error.context("the old files could not be kept in damaged/"))
    }

    async fn find_offer(
        &self,
        group: GroupId,
        members: BTreeMap<NodeId, Member>,
    ) -> anyhow::Result<(Asked, RepairOffer)> {
        let mut problem = anyhow!("no other node leads the group");
        for (node, member) in members {
            if node == self.node {
                continue;
            }
            let asked = Asked(node, self.transport.peer(node, &member.peer));
            loop {
                match asked.call(AskRepair { group }).await {
                    Ok(Some(offer)) => return Ok((asked, offer)),
                    Ok(None) => tokio::time::sleep(ASK_EVERY).await,
                    Err(CallError::Refused(refusal)) => return Err(anyhow!("node {node}: {}", refusal.detail)),
                    Err(CallError::NotLeader(_)) => break,
                    Err(error) => {
                        problem = anyhow!("no node that answers leads the group; node {node}: {error}");
                        break;
                    }
                }
            }
        }
        Err(problem)
    }
}

impl Asked {
    /// Asks again while the link is broken, as long as the leader keeps this node's turn.
    async fn read(&self, call: ReadRepair) -> Result<Option<Bytes>, CallError> {
        let until = Instant::now() + TURN_LASTS;
        loop {
            match self.call(call.clone()).await {
                Err(CallError::Transport(_) | CallError::Unknown(_)) if Instant::now() < until => {}
                answer => return answer,
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }

    async fn call<C: Call>(&self, call: C) -> Result<C::Reply, CallError> {
        let response = tokio::time::timeout(PATIENCE, self.1.request(call.into())).await;
        let response = response.map_err(|_| CallError::Unknown("no answer in time".into()))??;
        C::from_response(response).map_err(|other| CallError::of(self.0, other))
    }
}
