//! Which artifacts are not whole where some of their chunks could not be read.

use std::collections::HashSet;

use bravo_api::json::MissingArtifact;
use bravo_model::artifact::{Coded, Part};
use bravo_model::lifecycle::{Class, VersionId};
use bravo_model::{Read, view};

use super::format::Chunk;

/// Chunks that could not be read.
#[derive(Clone, Default)]
pub struct Missing {
    /// On the nodes' disks, by [`id`].
    hot: HashSet<[u8; 32]>,
    /// Versions that lack one in the cold tier.
    cold: HashSet<VersionId>,
}

impl Missing {
    /// Notes a chunk that could not be read.
    pub fn note(&mut self, chunk: &Chunk) {
        match chunk.cold {
            Some(name) => _ = self.cold.insert(name.id),
            None => _ = self.hot.insert(id(&chunk.part)),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.hot.is_empty() && self.cold.is_empty()
    }

    /// Those on the nodes' disks of which no version of a partition is made there.
    pub(super) fn not_in(self, rows: &impl Read) -> Self {
        let mut hot = self.hot;
        view::each_version(rows, &mut |version| {
            if version.stay.class == Class::Hot {
                version.of.manifest.parts().for_each(|part| _ = hot.remove(&id(&part)));
            }
        });
        Self { hot, cold: HashSet::new() }
    }

    /// The versions of a partition that lack any.
    pub fn versions(&self, rows: &impl Read) -> Vec<MissingArtifact> {
        let mut found = Vec::new();
        view::each_version(rows, &mut |version| {
            let is_cut = match version.stay.class {
                Class::Hot => version.of.manifest.parts().any(|part| self.hot.contains(&id(&part))),
                Class::Cold | Class::Archive => self.cold.contains(&version.id),
            };
            if is_cut {
                let (project_id, path) = (version.head.project.to_string(), version.head.path.to_string());
                found.push(MissingArtifact { project_id, path, version: version.id.version });
            }
        });
        found
    }
}

/// One chunk may be kept whole by one version and in shards by another.
fn id(part: &Part) -> [u8; 32] {
    part.shards.map_or(part.chunk.hash, |shards| Coded { chunk: part.chunk, shards }.id())
}
