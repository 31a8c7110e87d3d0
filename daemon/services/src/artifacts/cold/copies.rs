//! Where the tier is a folder on each node: every voter has a sound copy of every chunk.

use std::ops::Range;
use std::sync::Arc;

use bravo_cluster::protocol::{ColdName, HasColdChunks};
use bravo_cluster::raft::group::Group;
use bravo_common::telemetry::events::Chunks;
use bravo_model::view;
use bravo_storage::blob;
use rand::seq::SliceRandom;

use super::Found;
use super::name::path_of;
use crate::artifacts::Artifacts;
use crate::artifacts::upkeep::{PAGE, PAGE_PAUSE, round_from};

/// Versions that are looked up at a time.
const VERSIONS: usize = 250;
/// Missing chunks are searched for so many times less often than hot ones.
const RARER: u32 = 3;

/// Every first byte of a hash.
const ALL: Range<u16> = 0..256;

/// The chunks of a group that are in the tier, of artifacts whose hashes begin so. Each page is read when it is asked for, and
/// may be empty.
fn pages(group: &Group, firsts: Range<u16>) -> impl Iterator<Item = Vec<(ColdName, blob::Hash)>> {
    let [mut next, end] = [firsts.start, firsts.end].map(|first| u8::try_from(first).ok().map(view::put_away_from));
    let partition = group.replica.partition;
    std::iter::from_fn(move || {
        let mut page = view::put_away(&*group.replica.state.read(), &next?, VERSIONS);
        page.versions.retain(|(id, ..)| firsts.contains(&id.artifact[0].into()));
        next = page.next.filter(|next| end.is_none_or(|end| *next < end));
        if page.versions.is_empty() && next.is_none() {
            return None;
        }
        let chunks = |(id, stay, hashes)| (0..).map(move |index| ColdName { partition, id, stay, index }).zip(hashes);
        Some(page.versions.into_iter().flat_map(chunks).collect())
    })
}

impl Artifacts {
    /// Whether all voters of a group say that they have its chunks.
    pub(in crate::artifacts) async fn has_all_cold_copies(&self, group: &Group) -> bool {
        if self.tier.is_shared() {
            return true;
        }
        for page in pages(group, ALL) {
            let names: Vec<ColdName> = page.into_iter().map(|(name, _)| name).collect();
            for names in names.chunks(PAGE) {
                for node in group.voters() {
                    let held = self.held_at(node, names.len(), HasColdChunks { names: names.to_vec() }).await;
                    if held.is_empty() || held.contains(&false) {
                        return false;
                    }
                }
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        true
    }
}

/// Fetches what this node's folder lacks, without waiting for the scrub, which takes hours.
pub(super) async fn fetch_missing(artifacts: Arc<Artifacts>) {
    'rounds: loop {
        tokio::time::sleep(artifacts.pace.heal_every * RARER).await;
        for group in artifacts.cluster.job_groups().filter(|group| artifacts.keeps_chunks_of(group.replica.group)) {
            for page in pages(group, ALL) {
                for (name, hash) in page {
                    // A failure ends the round, or a full folder would keep the network busy.
                    if !artifacts.tier.has(&name).await && !heal_one(&artifacts, name, hash).await {
                        continue 'rounds;
                    }
                }
                tokio::time::sleep(PAGE_PAUSE).await;
            }
        }
    }
}

/// Reads this node's copies slowly, and replaces those that are damaged.
pub(super) async fn scrub(artifacts: Arc<Artifacts>) {
    let (begin, mut groups) = (rand::random(), artifacts.cluster.job_groups().collect::<Vec<_>>());
    groups.shuffle(&mut rand::rng());
    loop {
        tokio::time::sleep(artifacts.pace.scrub_every).await;
        for group in groups.iter().filter(|group| artifacts.keeps_chunks_of(group.replica.group)) {
            for page in round_from(begin).into_iter().flat_map(|firsts| pages(group, firsts)) {
                for (name, hash) in page {
                    heal_one(&artifacts, name, hash).await;
                    tokio::time::sleep(artifacts.pace.scrub_pause).await;
                }
                tokio::time::sleep(PAGE_PAUSE).await;
            }
        }
    }
}

/// False if a copy was fetched and could not be written.
async fn heal_one(artifacts: &Arc<Artifacts>, name: ColdName, hash: blob::Hash) -> bool {
    let problem = match artifacts.tier.get(&name).await {
        Ok(Some(form)) if Found::check(hash, form.clone()).await.is_some() => {
            Chunks::Scrubbed(true).emit();
            return true;
        }
        Ok(Some(_)) => "damaged",
        Ok(None) => "missing",
        Err(_) => "unreadable",
    };
    let Some(found) = artifacts.get_others_cold(name, hash).await else {
        // It may have moved on since this replica was looked at.
        tracing::debug!(path = %path_of(&name), problem, "a chunk of the cold tier cannot be mended now");
        return true;
    };
    let mended = artifacts.tier.put(&name, found.form).await.is_ok();
    if problem == "damaged" {
        Chunks::Scrubbed(false).emit();
    }
    if mended {
        Chunks::Repaired.emit();
    }
    tracing::warn!(path = %path_of(&name), problem, mended, "a chunk of the cold tier was not what it should be");
    mended
}
