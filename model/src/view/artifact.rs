//! Artifacts, and the chunks that they are made of.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::artifact::{Artifact, ArtifactPath, ArtifactVersion, ChunkRefs, CodedRefs};
use crate::id::Name;
use crate::lifecycle::{Class, Life, Lifecycle, Move, Stay, Stays, VersionId};
use crate::row;
use crate::table::{self, H16, tag};
use crate::txn::{Key, Read};

/// Versions that are looked at for each one that a page of those which were put away may have.
const LOOKS_FOR_EACH: usize = 20;

/// One version of an artifact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The artifact.
    pub head: Artifact,
    /// Which one it is.
    pub id: VersionId,
    /// The version.
    pub of: ArtifactVersion,
    /// Where its chunks are kept.
    pub stay: Stay,
}

/// One version of an artifact: the newest, or the one asked for.
pub fn artifact(rows: &impl Read, project: &Name, path: &ArtifactPath, version: Option<u32>) -> Option<Found> {
    let hash = table::artifact_hash(project, path);
    let head: Artifact = row::read(rows, &table::by_hash(tag::ARTIFACT, &hash))?;
    let version = version.unwrap_or(head.version);
    if head.forget_at.is_some() || version < head.first {
        return None;
    }
    let of: ArtifactVersion = row::read(rows, &table::artifact_version(&hash, version))?;
    let stay = life(rows, &hash, version).stay;
    Some(Found { head, id: VersionId { artifact: hash, version, made_at: of.updated_at }, of, stay })
}

/// Visits the versions that are made of chunks, but for those that are about to go.
pub fn each_version(rows: &impl Read, visit: &mut dyn FnMut(&Found)) {
    let all = table::key(tag::ARTIFACT_VERSION, &[]);
    let mut last: Option<(H16, Option<Artifact>)> = None;
    row::walk(rows, &all, &all, &mut |key, value| {
        let Some((hash, version)) = table::version_in(key) else { return true };
        let of: Option<ArtifactVersion> = row::parse(rows, key, value);
        let Some(of) = of.filter(|of| of.manifest.parts().next().is_some()) else { return true };
        if last.as_ref().is_none_or(|(artifact, _)| *artifact != hash) {
            last = Some((hash, row::read(rows, &table::by_hash(tag::ARTIFACT, &hash))));
        }
        let head = last.as_ref().and_then(|(_, head)| head.clone());
        if let Some(head) = head.filter(|head| head.forget_at.is_none() && version >= head.first) {
            let id = VersionId { artifact: hash, version, made_at: of.updated_at };
            visit(&Found { head, id, of, stay: life(rows, &hash, version).stay });
        }
        true
    });
}

/// A page of a project's artifacts in the order of their paths, and whether there are more. Rows are in the
/// order of hashes, since paths are longer than keys may be: all of the project's are looked at
/// (at most [`crate::limits::ARTIFACTS_OF_PROJECT_MAX`]), and no more than a page is held.
pub fn artifacts(
    rows: &impl Read,
    project: &Name,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
) -> (Vec<Artifact>, bool) {
    let mut found: BTreeMap<String, H16> = BTreeMap::new();
    let mut more = false;
    let all = table::artifacts_listed(project);
    row::walk(rows, &all, &all, &mut |key, value| {
        let path: Option<&str> = postcard::from_bytes(value).ok();
        let wanted = |path: &&str| path.starts_with(prefix) && after.is_none_or(|after| *path > after);
        let full = found.len() >= limit;
        if let (Some(path), Some(hash)) = (path.filter(wanted), key.as_slice().last_chunk::<16>()) {
            let late = full && found.last_key_value().is_none_or(|(last, _)| path > last.as_str());
            if !late {
                found.insert(path.to_owned(), *hash);
                if full {
                    found.pop_last();
                }
            }
            more |= full;
        }
        true
    });
    let heads = found.values().filter_map(|hash| row::read(rows, &table::by_hash(tag::ARTIFACT, hash)));
    (heads.collect(), more)
}

/// Chunks that versions keep whole, in the order of their hashes, behind one of them.
pub fn chunks(rows: &impl Read, after: Option<[u8; 32]>, limit: usize) -> Vec<ChunkRefs> {
    let prefix = table::key(tag::CHUNK_REFS, &[]);
    let from = after.map_or(prefix, |hash| table::after(&table::chunk_refs(&hash)));
    let mut found = Vec::new();
    row::walk(rows, &from, &prefix, &mut |key, value| {
        found.extend(row::parse::<ChunkRefs>(rows, key, value));
        found.len() < limit
    });
    found
}

/// Chunks that versions keep in shards, in the order of their ids, behind one of these.
pub fn coded(rows: &impl Read, after: Option<[u8; 32]>, limit: usize) -> Vec<CodedRefs> {
    let prefix = table::key(tag::CODED, &[]);
    let from = after.map_or(prefix, |id| table::after(&table::coded(&id)));
    let mut found = Vec::new();
    row::walk(rows, &from, &prefix, &mut |key, value| {
        found.extend(row::parse::<CodedRefs>(rows, key, value));
        found.len() < limit
    });
    found
}

/// In how many places of chunks that are kept in shards this shard stands.
pub fn shard_refs(rows: &impl Read, hash: &[u8; 32]) -> u64 {
    row::read(rows, &table::shard_refs(hash)).unwrap_or(0)
}

/// Whether a version keeps this chunk whole, or one of its chunks in shards of which this is one.
pub fn is_referred(rows: &impl Read, hash: &[u8; 32]) -> bool {
    is_whole(rows, hash) || rows.contains(&table::shard_refs(hash))
}

/// Whether a version keeps this chunk whole.
pub fn is_whole(rows: &impl Read, hash: &[u8; 32]) -> bool {
    rows.contains(&table::chunk_refs(hash))
}

/// A project's lifecycle rules.
pub fn lifecycle(rows: &impl Read, project: &Name) -> Option<Lifecycle> {
    row::read(rows, &table::lifecycle(project))
}

/// All projects' lifecycle rules, at most [`crate::limits::LIFECYCLES_MAX`].
pub fn lifecycles(rows: &impl Read) -> Vec<Lifecycle> {
    let prefix = table::key(tag::LIFECYCLE, &[]);
    let mut found = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        found.extend(row::parse::<Lifecycle>(rows, key, value));
        true
    });
    found
}

/// Versions whose chunks are to be moved, behind one of them.
pub fn moves(rows: &impl Read, after: Option<&VersionId>, limit: usize) -> Vec<Move> {
    let prefix = table::key(tag::MOVE, &[]);
    let from = after.map_or(prefix, |id| table::after(&table::of_version(tag::MOVE, &id.artifact, id.version)));
    let mut wanted = Vec::new();
    row::walk(rows, &from, &prefix, &mut |key, value| {
        wanted.extend(table::version_in(key).zip(row::parse::<Stay>(rows, key, value)));
        wanted.len() < limit
    });
    let whole = |((artifact, version), to)| {
        let of: ArtifactVersion = row::read(rows, &table::artifact_version(&artifact, version))?;
        let id = VersionId { artifact, version, made_at: of.updated_at };
        Some(Move { id, from: life(rows, &artifact, version).stay, to, manifest: of.manifest })
    };
    wanted.into_iter().filter_map(whole).collect()
}

/// A page of the versions whose chunks are not hot any more.
#[derive(Debug)]
pub struct PutAway {
    /// Each with where its chunks are, and their hashes. There may be none though more follow.
    pub versions: Vec<(VersionId, Stay, Vec<[u8; 32]>)>,
    /// Where the next page begins, if there may be one.
    pub next: Option<Key>,
}

/// Such a page; the first one begins at [`Key::LOWEST`]. A version that is hot still has a row among them if a rule waits for it.
pub fn put_away(rows: &impl Read, from: &Key, limit: usize) -> PutAway {
    let prefix = table::key(tag::LIFE, &[]);
    let (mut found, mut looks, mut next) = (Vec::new(), 0, None);
    row::walk(rows, from.max(&prefix), &prefix, &mut |key, value| {
        if found.len() >= limit || looks >= limit.saturating_mul(LOOKS_FOR_EACH) {
            next = Some(*key);
            return false;
        }
        looks += 1;
        let life = row::parse::<Life>(rows, key, value).filter(|life| life.stay.class > Class::Hot);
        found.extend(table::version_in(key).zip(life));
        true
    });
    let whole = |((artifact, version), life): ((H16, u32), Life)| {
        let of: ArtifactVersion = row::read(rows, &table::artifact_version(&artifact, version))?;
        let chunks = of.manifest.parts().map(|part| part.chunk.hash).collect();
        Some((VersionId { artifact, version, made_at: of.updated_at }, life.stay, chunks))
    };
    PutAway { versions: found.into_iter().filter_map(whole).collect(), next }
}

/// Where a page begins with the artifacts whose hashes have this first byte.
pub fn put_away_from(first: u8) -> Key {
    table::key(tag::LIFE, &[&[first]])
}

/// Where a version's chunks are, and are to be; none if it is not there any more.
pub fn stays(rows: &impl Read, id: &VersionId) -> Option<Stays> {
    let of: ArtifactVersion = row::read(rows, &table::artifact_version(&id.artifact, id.version))?;
    (of.updated_at == id.made_at).then(|| Stays {
        is: life(rows, &id.artifact, id.version).stay,
        to: row::read(rows, &table::of_version(tag::MOVE, &id.artifact, id.version)),
    })
}

fn life(rows: &impl Read, artifact: &H16, version: u32) -> Life {
    row::read(rows, &table::of_version(tag::LIFE, artifact, version)).unwrap_or_default()
}
