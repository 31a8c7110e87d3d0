//! Ships the committed entries of a group. Each round goes on from the head in the target, so a new leader needs nothing
//! from the old one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context, ensure};
use bravo_cluster::raft::group::Group;
use bravo_cluster::raft::tail::{Committed, Stretch};
use bravo_cluster::raft_types::Batch;
use bravo_common::telemetry::events::Archiving;
use bravo_model::restore::{Restore, Step};
use bravo_model::{Command, Envelope, Time};
use bytes::Bytes;

use super::names::{LogFile, Named};
use super::target::{Damaged, Files, Head};
use super::{Archived, blocking};
use crate::backup::Chunk;

const ZSTD_LEVEL: i32 = 1;

/// Entries as one file.
struct Packed {
    last: u64,
    /// The newest stamp among them.
    stamp: Time,
    body: Bytes,
    /// Of the artifacts that they put, each with the index of its entry.
    chunks: Vec<(u64, Chunk)>,
}

/// Ships while this node leads, and else notes how far the leader has.
pub(super) async fn run(of: Arc<Archived>) {
    let (mut written, mut is_failing) = (None, false);
    loop {
        tokio::time::sleep(of.archiver.interval()).await;
        if of.group.replica.is_leader() {
            let round = of.lead(&mut written).await;
            of.report(round, &mut is_failing);
        } else if let Ok(Some(files)) = of.archiver.files().await
            && let Ok(Some(head)) = files.head(of.group.replica.group).await
            // Of another history's head nothing is purged: it could not be told from one of this history then.
            && let Ok(Some(here)) = of.fingerprint(head.index).await
            && head.fingerprint.is_none_or(|there| there == here)
        {
            of.group.note_archived(head.index);
        }
    }
}

impl Archived {
    /// One round. `written` is the head as this node left it, and the target's claim then.
    async fn lead(&self, written: &mut Option<(Head, u64)>) -> anyhow::Result<()> {
        let Some(files) = self.archiver.files().await? else { return Ok(()) };
        let claim = files.claim().await?;
        let found = match files.head(self.group.replica.group).await {
            Err(error) if error.is::<Damaged>() => None,
            found => found?,
        };
        if found.map(|head| (head, claim)) != *written {
            // Another node has led meanwhile, or the target is not the same any more.
            self.reach.store(0, Ordering::Relaxed);
        }
        let found = match (found, *written) {
            // A leader that was deposed in the middle of a round has put its head over a later one.
            (Some(there), Some((ours, of))) if of == claim && there.index < ours.index => Some(ours),
            _ => found,
        };
        // After the head was read, so that no head of this history is ahead of it.
        let Some(committed) = self.group.committed().await else { return Ok(()) };
        let mut head = match found {
            Some(head) => self.must_be_ours(head, committed).await?,
            None => skipped_to(committed, 0),
        };
        // After a restart with wall clocks that were set back, new entries must not get times that are shipped already.
        self.group.replica.clock.at_least(head.until);
        loop {
            head = self.ship(&files, head, committed).await?;
            let is_based = self.reach.load(Ordering::Relaxed) >= head.since.max(1);
            head.restorable = if is_based { head.until } else { head.restorable };
            head.fingerprint = self.fingerprint(head.index).await?.or(head.fingerprint);
            files.put_head(self.group.replica.group, &head).await?;
            *written = Some((head, claim));
            self.group.note_archived(head.index);
            if !is_based {
                self.look.notify_one();
            }
            if head.index >= committed.index {
                return Ok(());
            }
        }
    }

    /// Refuses to go on from a head of another history, which there is after all data folders were put back from copies.
    pub(super) async fn must_be_ours(&self, head: Head, committed: Committed) -> anyhow::Result<Head> {
        let is_ours = head.index <= committed.index
            && self.fingerprint(head.index).await?.zip(head.fingerprint).is_none_or(|(here, there)| here == there);
        ensure!(
            is_ours,
            "the backup has entries that this cluster has not, as if its data folders were put back from copies: name \
             an empty folder or another prefix"
        );
        Ok(head)
    }

    async fn fingerprint(&self, index: u64) -> anyhow::Result<Option<[u8; 32]>> {
        let group = self.group.clone();
        blocking(move || Ok(group.fingerprint(index)?)).await
    }

    /// Writes the next file, if there are new entries; answers the head behind it.
    async fn ship(&self, files: &Files, head: Head, committed: Committed) -> anyhow::Result<Head> {
        if head.index == committed.index {
            return Ok(Head { until: head.until.max(committed.at), ..head });
        }
        let (group, id, first) = (self.group.clone(), self.group.replica.group, head.index + 1);
        let Some(packed) = blocking(move || pack(&group, first, committed.index)).await? else {
            // Only the head knows for how long nothing came before the gap, and it is about to be replaced.
            files.put(&LogFile { first, last: head.index, until: head.until }.path(id), Bytes::new()).await?;
            return Ok(skipped_to(committed, head.restorable));
        };
        let missed = self.put_chunks(files, packed.chunks).await?;
        if missed > 0 {
            Archiving::ChunksMissed(id, missed).emit();
            self.wants_snapshot.store(true, Ordering::Relaxed);
            self.look.notify_one();
        }
        let until = head.until.max(if packed.last == committed.index { committed.at } else { packed.stamp });
        files.put(&LogFile { first, last: packed.last, until }.path(id), packed.body).await?;
        Ok(Head { index: packed.last, fingerprint: None, until, ..head })
    }
}

/// The head of a log that begins now, and needs a snapshot to go on from.
fn skipped_to(Committed { index, at }: Committed, restorable: Time) -> Head {
    Head { index, fingerprint: None, until: at, since: index, restorable }
}

/// The first of these entries as a file. None where a snapshot must take their place: they are purged, or they fill the
/// group from a backup, whose chunks no entry names. Blocks.
fn pack(group: &Group, first: u64, last: u64) -> anyhow::Result<Option<Packed>> {
    let Some(Stretch { last, batches }) = group.stretch(first, last)? else { return Ok(None) };
    let (partition, mut stamp, mut chunks) = (group.replica.partition, 0, Vec::new());
    for (index, batch) in &batches {
        let entry = batch.decode().with_context(|| format!("the format of entry {index} is unknown"))?;
        stamp = entry.at.max(stamp);
        for envelope in entry.commands.iter().filter_map(|command| Envelope::decode(command)) {
            match envelope.command {
                Command::PutArtifact(put) => {
                    chunks.extend(put.manifest.parts().map(|part| (*index, Chunk { partition, part, cold: None })));
                }
                Command::Restore(Restore { step, .. }) if step != Step::Check => return Ok(None),
                _ => {}
            }
        }
    }
    let body = zstd::bulk::compress(&postcard::to_vec(&batches)?, ZSTD_LEVEL)?.into();
    Ok(Some(Packed { last, stamp, body, chunks }))
}

/// The entries in the body of a file, with their indexes.
pub(super) fn unpack(body: &[u8]) -> anyhow::Result<Vec<(u64, Batch)>> {
    Ok(postcard::from_bytes(&zstd::decode_all(body)?)?)
}
