//! Moves what the state says is to be moved, and keeps the tier in order.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bravo_cluster::Repeat;
use bravo_cluster::protocol::{ColdName, queries};
use bravo_common::ids::{GroupId, partition_group};
use bravo_common::last::Last;
use bravo_common::telemetry::events::{Chunks, ColdMoved};
use bravo_model::artifact::Part;
use bravo_model::lifecycle::{Class, Move, Stays, VersionId};
use bravo_model::{Command, Envelope, view};
use bravo_storage::blob::{self, Effort};
use bytes::Bytes;
use futures_util::{StreamExt, stream};

use super::{ASK_PATIENCE, Frozen, copies, frozen};
use crate::artifacts::Artifacts;
use crate::artifacts::upkeep::{PAGE as LISTED, PAGE_PAUSE};

/// Versions that are looked up at a time.
const PAGE: usize = 16;
/// After each such page, once the tier has refused a chunk: most versions may be passed over then.
const REFUSED_PAUSE: Duration = Duration::from_millis(20);
/// Objects about which a leader is asked at a time.
const ASKED: usize = 500;
/// Orphans that are remembered from one search to the next.
const ORPHANS_MAX: usize = 100_000;

/// Starts the tasks.
pub(crate) fn start(artifacts: &Arc<Artifacts>) {
    artifacts.cluster.tasks.spawn_essential("moving versions to the cold tier", moves(artifacts.clone()));
    artifacts.cluster.tasks.spawn_essential("sweeping the cold tier", sweep(artifacts.clone()));
    if !artifacts.tier.is_shared() {
        artifacts.cluster.tasks.spawn_essential("healing the cold tier", copies::fetch_missing(artifacts.clone()));
        artifacts.cluster.tasks.spawn_essential("checking the cold tier", copies::scrub(artifacts.clone()));
    }
}

/// Works off what is to be moved in the groups that this node leads. What cannot be moved now waits.
async fn moves(artifacts: Arc<Artifacts>) {
    loop {
        tokio::time::sleep(artifacts.pace.move_every).await;
        for group in artifacts.cluster.job_groups() {
            let mut after: Option<VersionId> = None;
            // When the tier last took no chunk of a class. Further ones would be read and packed in vain.
            let mut refused: BTreeMap<Class, Instant> = BTreeMap::new();
            while group.replica.is_leader() {
                let page = view::moves(&*group.replica.state.read(), after.as_ref(), PAGE);
                let Some(last) = page.last() else { break };
                after = Some(last.id);
                for one in page {
                    let (id, to) = (one.id, one.to);
                    if refused.get(&to.class).is_some_and(|at| at.elapsed() < artifacts.pace.move_every) {
                        continue;
                    }
                    let Err(unmoved) = move_one(&artifacts, group.replica.partition, one).await else { continue };
                    let (Unmoved::Refused(detail) | Unmoved::Other(detail)) = &unmoved;
                    tracing::warn!(?id, ?to, detail, "a version could not be moved yet");
                    if matches!(unmoved, Unmoved::Refused(_)) {
                        refused.insert(to.class, Instant::now());
                    }
                }
                if !refused.is_empty() {
                    tokio::time::sleep(REFUSED_PAUSE).await;
                }
            }
        }
    }
}

/// Why a version was not moved.
enum Unmoved {
    /// The tier did not take a chunk.
    Refused(String),
    Other(String),
}

async fn move_one(artifacts: &Arc<Artifacts>, partition: u16, of: Move) -> Result<(), Unmoved> {
    let Move { id, from, to, manifest } = of;
    let effort = if to.class == Class::Archive { Effort::Thorough } else { Effort::Quick };
    for (index, part) in manifest.parts().enumerate() {
        let name = ColdName { partition, id, stay: from, index: u32::try_from(index).unwrap_or(u32::MAX) };
        let bytes = read(artifacts, name, part).await.map_err(Unmoved::Other)?;
        let form = tokio::task::spawn_blocking(move || blob::encode(&bytes, effort)).await;
        let form = form.map_err(|error| Unmoved::Other(error.to_string()))?;
        artifacts.put_cold(ColdName { stay: to, ..name }, form).await.map_err(Unmoved::Refused)?;
    }
    let (envelope, deadline) = (Envelope::plain(Command::MoveVersion { id, to }), Instant::now() + ASK_PATIENCE);
    let moved = artifacts.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, deadline).await;
    moved.map_err(|refusal| Unmoved::Other(refusal.detail))?;
    ColdMoved { to: to.class, bytes: manifest.size }.emit();
    Ok(())
}

/// What is in the tier already is not kept on its way to the archive.
async fn read(artifacts: &Arc<Artifacts>, name: ColdName, part: Part) -> Result<Bytes, String> {
    if name.stay.class == Class::Cold {
        match artifacts.get_cold(name, part.chunk.hash).await {
            Ok(Some(found)) => return Ok(found.plain),
            Ok(None) => {}
            Err(Frozen) => return Err(frozen().detail),
        }
    }
    artifacts.chunk_of(name, part).await.map_err(|refusal| refusal.detail)
}

/// Removes objects of which the state knows nothing: of moves that were called off, of versions that moved on,
/// that expired or were deleted. One goes when two searches found it so, and the leader says the same; as no name
/// is used twice, nobody can come to need it while it goes.
async fn sweep(artifacts: Arc<Artifacts>) {
    let mut seen = HashSet::new();
    loop {
        tokio::time::sleep(artifacts.pace.sweep_every).await;
        let mut now = HashSet::new();
        for group in artifacts.cluster.job_groups() {
            if artifacts.tier.is_shared() && !group.replica.is_leader() {
                continue;
            }
            for class in [Class::Cold, Class::Archive] {
                let orphans = match orphans(&artifacts, group.replica.group, class).await {
                    Ok(orphans) => orphans,
                    Err(detail) => {
                        tracing::warn!(detail, "the cold tier could not be searched");
                        continue;
                    }
                };
                let (again, new): (Vec<_>, Vec<_>) = orphans.into_iter().partition(|name| seen.contains(name));
                now.extend(new.into_iter().take(ORPHANS_MAX.saturating_sub(now.len())));
                for part in again.chunks(ASKED) {
                    if let Err(detail) = remove(&artifacts, group.replica.group, part).await {
                        tracing::warn!(detail, "orphans stay in the cold tier until the next search");
                    }
                }
            }
        }
        seen = now;
    }
}

/// Old objects of stays that this replica knows to be over.
async fn orphans(artifacts: &Artifacts, group: GroupId, class: Class) -> Result<Vec<ColdName>, String> {
    let (Some(here), Some(partition)) = (artifacts.cluster.group(group), artifacts.partition_of(group)) else {
        return Ok(Vec::new());
    };
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |now| now.as_secs());
    let before = now.saturating_sub(artifacts.pace.orphan_age.as_secs());
    let (mut found, mut listed) = (Vec::new(), artifacts.tier.list(class, partition).zip(stream::iter(1_usize..)));
    // A version's objects are listed together, and each look decodes its whole manifest.
    let stays = Last::default();
    while let Some((one, count)) = listed.next().await {
        if count.is_multiple_of(LISTED) {
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        let (name, written) = one?;
        let old = u64::try_from(written).is_ok_and(|written| written <= before);
        let needed = |stays: Stays| stays.need(name.stay);
        if old && !stays.or_find(name.id, || view::stays(&*here.replica.state.read(), &name.id)).is_some_and(needed) {
            found.push(name);
        }
        if found.len() >= ORPHANS_MAX {
            break;
        }
    }
    Ok(found)
}

async fn remove(artifacts: &Arc<Artifacts>, group: GroupId, orphans: &[ColdName]) -> Result<(), String> {
    let query = queries::Stays { versions: orphans.iter().map(|name| name.id).collect() };
    let stays = artifacts.cluster.read(group, query, Instant::now() + ASK_PATIENCE).await;
    let stays = stays.map_err(|refusal| refusal.detail)?;
    let mut removed = 0_u64;
    for (name, stays) in orphans.iter().zip(stays) {
        if !stays.is_some_and(|stays| stays.need(name.stay)) {
            artifacts.tier.remove(name).await?;
            removed += 1;
        }
    }
    Chunks::SweptCold(removed).emit();
    if removed > 0 {
        tracing::info!(removed, "removed chunks from the cold tier that no version is made of");
    }
    Ok(())
}
