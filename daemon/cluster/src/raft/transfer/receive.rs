//! The follower's part: reads one stream.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bravo_model::grown::Grown;
use bravo_storage::snapshot::SnapshotReceiver;
use quinn::{ReadError, RecvStream};
use tokio::task::block_in_place;

use super::incoming::Transfer;
use crate::protocol::{GetReceived, SnapshotStart};
use crate::raft::group::Group;
use crate::raft::machine::snapshot_name;
use crate::raft_types::alias::{Snapshot, SnapshotMeta};
use crate::raft_types::stored::Vote;
use crate::transport;

/// Longest head of a snapshot stream.
const HEAD_BYTES_MAX: usize = 1 << 20;

/// How long a snapshot waits for room on the disk. The leader sends one that was refused again at once, so this is also the
/// pause between its tries.
const SPACE_PATIENCE: Duration = Duration::from_secs(10);

impl Group {
    /// Takes a leader's snapshot, or the rest of one, and installs it. Answers this replica's vote.
    pub(crate) async fn receive_snapshot(&self, folder: &Path, mut stream: RecvStream) -> anyhow::Result<Vote> {
        let SnapshotStart { first: head, new: Grown { first: bytes, new: from } } = read_start(&mut stream).await?;
        let (incoming, meta) = (&self.replica.incoming, SnapshotMeta::from(head.meta));
        let name = snapshot_name(&meta);
        let id = GetReceived { group: self.replica.group, term: head.vote.term, index: name.index };
        let transfer = if from == 0 {
            block_in_place(|| incoming.make_way(id));
            let has_room = self.replica.disk_space.wait_for(bytes, SPACE_PATIENCE).await;
            ensure!(has_room, "the disk has no room for its {bytes} bytes");
            block_in_place(|| SnapshotReceiver::new(folder, id.group, name).map(|file| incoming.begin(id, file)))?
        } else {
            incoming.find(id).context("its first bytes are not here any more")?
        };
        let installed = async {
            self.read_rest(&transfer, from, stream).await?;
            transfer.answer.get_or_try_init(|| self.install(&transfer, head.vote, meta)).await.copied()
        };
        installed.await.inspect_err(|error| {
            if !matches!(error.downcast_ref(), Some(ReadError::ConnectionLost(_))) {
                block_in_place(|| incoming.give_up(&transfer));
            }
        })
    }

    async fn read_rest(&self, transfer: &Arc<Transfer>, from: u64, mut stream: RecvStream) -> anyhow::Result<()> {
        let (mut at, broke_off) = (from, || format!("it broke off after {} bytes", transfer.bytes()));
        while let Some(chunk) = stream.read_chunk(1 << 20, true).await.with_context(broke_off)? {
            // Other files grow too, and earlier versions do not announce the size of a snapshot.
            if !self.replica.disk_space.has(chunk.bytes.len() as u64) {
                block_in_place(|| self.replica.incoming.give_up(transfer));
                tokio::time::sleep(SPACE_PATIENCE).await;
                bail!("the disk has no room for more than {at} bytes of it");
            }
            block_in_place(|| transfer.write(at, &chunk.bytes))?;
            at += chunk.bytes.len() as u64;
        }
        Ok(())
    }

    async fn install(&self, transfer: &Transfer, vote: Vote, meta: SnapshotMeta) -> anyhow::Result<Vote> {
        let snapshot = Snapshot { meta, snapshot: block_in_place(|| transfer.finish())? };
        self.replica.hear();
        let answer = self.raft.install_full_snapshot(vote.into(), snapshot).await?;
        self.replica.hear();
        Ok(answer.vote.into())
    }
}

async fn read_start(stream: &mut RecvStream) -> anyhow::Result<SnapshotStart> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).await?;
    let len = u32::from_le_bytes(len) as usize;
    ensure!(len <= HEAD_BYTES_MAX, "a snapshot head of {len} bytes");
    let mut start = vec![0; len];
    stream.read_exact(&mut start).await?;
    Ok(transport::unpack(&start)?)
}
