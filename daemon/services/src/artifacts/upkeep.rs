//! Keeps a node's chunks in order, gently: fetches those that it lacks, finds damaged ones and replaces
//! them, and removes those that no version is made of.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::queries;
use bravo_common::ids::partition_group;
use bravo_common::telemetry::events::Chunks;
use bravo_model::{limits, view};
use bravo_storage::blob::{BlobStore, Hash};

use super::{Artifacts, mend, on_disk};

/// Chunks that are looked for at a time.
pub(super) const PAGE: usize = 1_000;
/// Pause between pages.
pub(super) const PAGE_PAUSE: Duration = Duration::from_millis(250);
/// Such chunks that are remembered from one search to the next.
const ORPHANS_MAX: usize = 100_000;
/// How long the leaders may take to answer.
const ASK_PATIENCE: Duration = Duration::from_secs(5);

/// Starts the tasks.
pub(crate) fn start(artifacts: &Arc<Artifacts>) {
    artifacts.cluster.tasks.spawn_essential("fetching missing chunks", heal(artifacts.clone()));
    artifacts.cluster.tasks.spawn_essential("scrubbing chunks", scrub(artifacts.clone()));
    artifacts.cluster.tasks.spawn_essential("sweeping chunks", sweep(artifacts.clone()));
    artifacts.cluster.tasks.spawn_essential("mending shards", mend::mend(artifacts.clone()));
    artifacts.cluster.tasks.spawn_essential("giving up shards", mend::give_up(artifacts.clone()));
}

/// Fetches what a version is made of that this node is to have and that is not here: it was away, or is new.
async fn heal(artifacts: Arc<Artifacts>) {
    loop {
        tokio::time::sleep(artifacts.pace.heal_every).await;
        let mut fetched = 0_u64;
        for group in artifacts.cluster.job_groups().filter(|group| artifacts.keeps_chunks_of(group.replica.group)) {
            let mut after = None;
            loop {
                let page = view::chunks(&*group.replica.state.read(), after, PAGE);
                let Some(last) = page.last() else { break };
                after = Some(last.chunk.hash);
                let full = page.len() == PAGE;
                let missing = on_disk(&artifacts.store, move |blobs| {
                    let hashes = page.into_iter().map(|refs| refs.chunk.hash);
                    Ok(hashes.filter(|hash| !blobs.contains(hash)).collect::<Vec<_>>())
                });
                let missing = missing.await.unwrap_or_default();
                // What could not be kept need not be fetched, again and again.
                let has_room = |blobs: &BlobStore| blobs.has_room(limits::CHUNK_BYTES as u64);
                if !missing.is_empty() && on_disk(&artifacts.store, has_room).await.is_err() {
                    break;
                }
                for hash in missing {
                    fetched += u64::from(artifacts.fetch_chunk(hash).await.is_some());
                }
                if !full {
                    break;
                }
                tokio::time::sleep(PAGE_PAUSE).await;
            }
        }
        if fetched > 0 {
            tracing::info!(fetched, "fetched chunks of artifacts that this node lacked");
        }
    }
}

/// All first bytes of hashes, from one on. A scrub begins anywhere, since a node may be restarted before it is through.
pub(super) fn round_from(first: u8) -> [Range<u16>; 2] {
    [first.into()..256, 0..first.into()]
}

/// Reads every chunk now and then, and replaces those that are not what their name says.
async fn scrub(artifacts: Arc<Artifacts>) {
    let begin = rand::random();
    loop {
        tokio::time::sleep(artifacts.pace.scrub_every).await;
        for first in round_from(begin).into_iter().flatten().filter_map(|first| u8::try_from(first).ok()) {
            for hash in on_disk(&artifacts.store, move |blobs| blobs.names(first)).await.unwrap_or_default() {
                tokio::time::sleep(artifacts.pace.scrub_pause).await;
                let read = on_disk(&artifacts.store, move |blobs| blobs.get(&hash).map(|_| ())).await;
                Chunks::Scrubbed(read.is_ok()).emit();
                if let Err(detail) = read {
                    let mended = artifacts.fetch_chunk(hash).await.is_some();
                    tracing::warn!(detail, mended, "a chunk of an artifact was damaged");
                }
            }
        }
    }
}

/// Removes what no version is made of: of uploads that came to no end, and of deleted artifacts. A chunk goes
/// when two searches found it so, that those who read a version as it is deleted have time to the end.
async fn sweep(artifacts: Arc<Artifacts>) {
    let mut seen = HashSet::new();
    loop {
        tokio::time::sleep(artifacts.pace.sweep_every).await;
        let (mut now, mut removed, age) = (HashSet::new(), 0_u64, artifacts.pace.orphan_age);
        for first in 0..=u8::MAX {
            let old = on_disk(&artifacts.store, move |blobs| {
                let names = blobs.names(first)?.into_iter();
                Ok(names.filter(|hash| blobs.is_older(hash, age)).collect::<Vec<Hash>>())
            });
            let mut orphans = old.await.unwrap_or_default();
            if orphans.is_empty() {
                continue;
            }
            orphans.retain(|hash| !is_referred(&artifacts, hash));
            let (again, new): (Vec<_>, Vec<_>) = orphans.into_iter().partition(|hash| seen.contains(hash));
            now.extend(new.into_iter().take(ORPHANS_MAX.saturating_sub(now.len())));
            for part in again.chunks(PAGE) {
                removed += remove(&artifacts, part.to_vec()).await;
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        seen = now;
        Chunks::Swept(removed).emit();
        if removed > 0 {
            tracing::info!(removed, "removed chunks that no artifact is made of");
        }
    }
}

fn is_referred(artifacts: &Artifacts, hash: &Hash) -> bool {
    artifacts.cluster.groups().iter().any(|group| view::is_referred(&*group.replica.state.read(), hash))
}

/// Removes chunks that all leaders say are in no version: this node may not have applied the newest ones yet.
async fn remove(artifacts: &Arc<Artifacts>, mut orphans: Vec<Hash>) -> u64 {
    for partition in 0..artifacts.cluster.partitions() {
        let (query, deadline) = (queries::Referred { chunks: orphans.clone() }, Instant::now() + ASK_PATIENCE);
        let Ok(referred) = artifacts.cluster.read(partition_group(partition), query, deadline).await else { return 0 };
        if referred.len() != orphans.len() {
            return 0;
        }
        let mut referred = referred.into_iter();
        orphans.retain(|_| referred.next() == Some(false));
    }
    let age = artifacts.pace.orphan_age;
    let removed = on_disk(&artifacts.store, move |blobs| {
        let mut removed = 0;
        for hash in &orphans {
            removed += u64::from(blobs.remove_older(hash, age)?);
        }
        Ok(removed)
    });
    removed.await.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_each_first_byte_once_wherever_it_begins() {
        for first in [0, 1, 200, 255] {
            let mut round: Vec<u16> = round_from(first).into_iter().flatten().collect();
            round.rotate_right(first.into());
            assert!(round.into_iter().eq(0..256), "{first}");
        }
    }
}
