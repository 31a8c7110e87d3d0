//! Artifacts: a put of other content makes the next version. What no longer counts goes in the background,
//! a bounded number of chunks an entry, since one artifact may have very many.

use super::Answer;
use crate::Time;
use crate::artifact::{
    Artifact, ArtifactPath, ArtifactVersion, Chunk, ChunkRefs, Coded, CodedRefs, Manifest, Part, PutArtifact, SHARDS,
};
use crate::code::{Code, Refusal};
use crate::id::Name;
use crate::lifecycle::{Class, Life, Stay};
use crate::limits;
use crate::reply::Reply;
use crate::row;
use crate::state::State;
use crate::table::{self, H16, tag};
use crate::template::Expected;

impl State<'_> {
    pub(super) fn put_artifact(&mut self, put: PutArtifact) -> Answer {
        let hash = table::artifact_hash(&put.project, &put.path);
        let head: Option<Artifact> = self.read(&table::by_hash(tag::ARTIFACT, &hash));
        let there = head.as_ref().filter(|head| head.forget_at.is_none());
        let newest = there.and_then(|head| self.newest(&hash, head));
        demand(&put.expected, &put.path, newest.as_ref())?;
        put.manifest.check()?;
        if let (Some(head), Some(newest)) = (there, newest)
            && newest.manifest.says_the_same(&put.manifest)
        {
            // It is as old as this, or what is put again and again would be removed for its age.
            let (version, updated_at) = (head.version, self.now());
            let head = Artifact { updated_at, ..head.clone() };
            self.put(table::by_hash(tag::ARTIFACT, &hash), &head);
            self.keep_as(&hash, version, ArtifactVersion { updated_at, ..newest }, put.manifest);
            self.look_at(&head, &hash, version);
            return Ok(Reply::ArtifactPut { version, created: false, changed: false, updated_at });
        }
        let created = there.is_none();
        if created {
            self.count_artifact(&put.project, head.is_none())?;
            self.put(table::artifact_listed(&put.project, &hash), &put.path);
        }
        let version = head.as_ref().map_or(0, |head| head.version).saturating_add(1);
        let kept = version.saturating_sub(limits::ARTIFACT_VERSIONS_MAX - 1).max(1);
        let first = head.as_ref().map_or(1, |head| head.first).max(kept);
        if head.as_ref().is_some_and(|head| head.first < first) {
            self.mark(table::due_artifact(self.now(), &hash));
        }
        put.manifest.parts().for_each(|part| self.refer(part));
        let updated_at = self.now();
        let manifest = put.manifest;
        let head = Artifact {
            project: put.project,
            path: put.path,
            version,
            first,
            size: manifest.size,
            etag: manifest.etag(),
            content_type: manifest.content_type.clone(),
            updated_at,
            forget_at: None,
        };
        self.put(table::artifact_version(&hash, version), &ArtifactVersion { manifest, updated_at });
        self.put(table::by_hash(tag::ARTIFACT, &hash), &head);
        self.look_at(&head, &hash, version);
        Ok(Reply::ArtifactPut { version, created, changed: true, updated_at })
    }

    fn newest(&self, hash: &H16, head: &Artifact) -> Option<ArtifactVersion> {
        self.read(&table::artifact_version(hash, head.version))
    }

    /// The newest version was put again: it is kept as its bytes came now, whole or in shards, and on the nodes' disks. What
    /// the cold tier has of it bears the time of the earlier put in its name, and is swept.
    fn keep_as(&mut self, hash: &H16, version: u32, was: ArtifactVersion, manifest: Manifest) {
        let life = self.life(hash, version);
        manifest.parts().for_each(|part| self.refer(part));
        if life.stay.class == Class::Hot {
            was.manifest.parts().for_each(|part| self.unrefer(part));
        } else {
            self.put_life(hash, version, Life { stay: Stay::default(), ..life });
        }
        self.put(table::artifact_version(hash, version), &ArtifactVersion { manifest, ..was });
    }

    pub(super) fn delete_artifact(&mut self, project: &Name, path: &ArtifactPath, expected: &Expected) -> Answer {
        let hash = table::artifact_hash(project, path);
        let head: Option<Artifact> = self.read(&table::by_hash(tag::ARTIFACT, &hash));
        let head = head.filter(|head| head.forget_at.is_none());
        demand(expected, path, head.as_ref().and_then(|head| self.newest(&hash, head)).as_ref())?;
        let Some(head) = head else { return Err(no_artifact(path)) };
        self.retire(head, &hash);
        Ok(Reply::Done)
    }

    /// Versions up to this one are too old; with the newest, the artifact goes.
    pub(super) fn expire_to(&mut self, hash: &H16, version: u32) {
        let key = table::by_hash(tag::ARTIFACT, hash);
        let Some(mut head) = self.read::<Artifact>(&key).filter(|head| head.forget_at.is_none()) else { return };
        if version >= head.version {
            return self.retire(head, hash);
        }
        head.first = head.first.max(version.saturating_add(1));
        self.put(key, &head);
        self.mark(table::due_artifact(self.now(), hash));
    }

    /// All versions are to go; the number is remembered for a while.
    fn retire(&mut self, mut head: Artifact, hash: &H16) {
        let project = head.project.clone();
        head.first = head.version.saturating_add(1);
        head.size = 0;
        head.etag = String::new();
        head.content_type = None;
        head.updated_at = self.now();
        head.forget_at = Some(self.now().saturating_add(limits::ARTIFACT_NUMBER_KEPT_MS));
        self.put(table::by_hash(tag::ARTIFACT, hash), &head);
        self.txn.delete(&table::artifact_listed(&project, hash));
        self.step_count(table::artifacts(&project), false);
        self.mark(table::due_artifact(self.now(), hash));
    }

    /// Versions are to go, or a deleted artifact's number is to be forgotten. Some: there is more to do.
    pub(super) fn artifact_due(&mut self, hash: &H16) -> Option<()> {
        let key = table::by_hash(tag::ARTIFACT, hash);
        let head: Artifact = self.read(&key)?;
        let prefix = table::by_hash(tag::ARTIFACT_VERSION, hash);
        while let Some((old, value)) =
            row::front(self.rows(), &prefix).filter(|(old, _)| table::last_u32(old) < head.first)
        {
            if self.chunks_swept >= limits::CHUNKS_SWEPT_MAX {
                return Some(());
            }
            let version: Option<ArtifactVersion> = row::parse(self.rows(), &old, &value);
            let hot = self.end_life(hash, table::last_u32(&old)) == Class::Hot;
            for part in version.iter().filter(|_| hot).flat_map(|version| version.manifest.parts()) {
                self.unrefer(part);
                self.chunks_swept += 1 + part.shards.map_or(0, |_| SHARDS);
            }
            self.chunks_swept += 1;
            self.txn.delete(&old);
        }
        let forget_at: Time = head.forget_at?;
        if forget_at <= self.now() {
            self.txn.delete(&key);
            self.step_count(table::key(tag::ARTIFACT_NUMBERS, &[]), false);
        } else {
            self.mark(table::due_artifact(forget_at, hash));
        }
        None
    }

    /// Counts a new artifact, if there is room for it.
    fn count_artifact(&mut self, project: &Name, number: bool) -> Result<(), Refusal> {
        let (listed, numbers) = (table::artifacts(project), table::key(tag::ARTIFACT_NUMBERS, &[]));
        let full = |what: &str, max: u64| {
            let detail = format!("{what} has {max} artifacts in this partition, and no more may be made");
            Err(Refusal::retry_after(Code::RateLimited, detail, 60_000))
        };
        if self.read::<u64>(&listed).unwrap_or(0) >= limits::ARTIFACTS_OF_PROJECT_MAX {
            return full(&format!("project {project}"), limits::ARTIFACTS_OF_PROJECT_MAX);
        }
        if number && self.read::<u64>(&numbers).unwrap_or(0) >= limits::ARTIFACTS_MAX {
            return full("the cluster", limits::ARTIFACTS_MAX);
        }
        self.step_count(listed, true);
        if number {
            self.step_count(numbers, true);
        }
        Ok(())
    }

    /// A row with a count, which is there while it is above zero.
    fn step_count(&mut self, key: crate::txn::Key, up: bool) {
        let mut count = self.read::<u64>(&key).unwrap_or(0);
        row::step(&mut count, up);
        if count == 0 { self.txn.delete(&key) } else { self.put(key, &count) }
    }

    fn refer(&mut self, Part { chunk, shards }: Part) {
        match shards {
            None => self.refer_whole(chunk),
            Some(shards) => self.refer_coded(Coded { chunk, shards }),
        }
    }

    pub(super) fn unrefer(&mut self, Part { chunk, shards }: Part) {
        match shards {
            None => self.unrefer_whole(chunk),
            Some(shards) => self.unrefer_coded(Coded { chunk, shards }),
        }
    }

    fn refer_whole(&mut self, chunk: Chunk) {
        let key = table::chunk_refs(&chunk.hash);
        let refs = self.read(&key).map_or(0, |known: ChunkRefs| known.refs);
        self.put(key, &ChunkRefs { chunk, refs: refs.saturating_add(1) });
    }

    fn unrefer_whole(&mut self, chunk: Chunk) {
        let key = table::chunk_refs(&chunk.hash);
        match self.read::<ChunkRefs>(&key) {
            Some(known) if known.refs > 1 => self.put(key, &ChunkRefs { refs: known.refs - 1, ..known }),
            _ => self.txn.delete(&key),
        }
    }

    /// The first place counts its shards.
    fn refer_coded(&mut self, coded: Coded) {
        let key = table::coded(&coded.id());
        let refs = self.read(&key).map_or(0, |known: CodedRefs| known.refs);
        self.put(key, &CodedRefs { coded, refs: refs.saturating_add(1) });
        if refs == 0 {
            coded.shards.hashes.iter().for_each(|hash| self.step_count(table::shard_refs(hash), true));
        }
    }

    /// The last place gives its shards up.
    fn unrefer_coded(&mut self, coded: Coded) {
        let key = table::coded(&coded.id());
        match self.read::<CodedRefs>(&key) {
            Some(known) if known.refs > 1 => self.put(key, &CodedRefs { refs: known.refs - 1, ..known }),
            Some(_) => {
                self.txn.delete(&key);
                coded.shards.hashes.iter().for_each(|hash| self.step_count(table::shard_refs(hash), false));
            }
            None => {}
        }
    }
}

fn demand(expected: &Expected, path: &ArtifactPath, newest: Option<&ArtifactVersion>) -> Result<(), Refusal> {
    let etag = newest.map(|newest| newest.manifest.etag());
    if expected.holds(etag.as_deref()) {
        return Ok(());
    }
    let detail = match etag {
        Some(etag) => format!("{path} is another one now, with the ETag \"{etag}\""),
        None => format!("there is no artifact {path}"),
    };
    Err(Refusal::new(Code::PreconditionFailed, detail))
}

fn no_artifact(path: &ArtifactPath) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no artifact {path}"))
}

#[cfg(test)]
mod tests;
