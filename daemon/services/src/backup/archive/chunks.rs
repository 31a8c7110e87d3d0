//! The chunks of artifacts in an archive. Each is written before the entry or snapshot that names it.

use std::time::Duration;

use bravo_model::artifact::Coded;
use bravo_storage::blob::Hash;

use super::Archived;
use super::names::{ChunkFile, Named};
use super::target::Files;
use crate::backup::Chunk;
use crate::backup::chunks::fetch;

/// Before chunks that nobody had are asked for again: a node that is started anew has its chunks a moment later.
const PAUSE: Duration = Duration::from_secs(3);

impl Archived {
    /// Writes chunks, each for the entry at its index, so that a round which is repeated writes the same files. Answers how
    /// many no node could read. These are left out, or one lost chunk would end the backup of all jobs.
    pub(super) async fn put_chunks(&self, files: &Files, chunks: Vec<(u64, Chunk)>) -> anyhow::Result<usize> {
        let absent = self.put_chunks_once(files, chunks).await?;
        if absent.is_empty() {
            return Ok(0);
        }
        tokio::time::sleep(PAUSE).await;
        Ok(self.put_chunks_once(files, absent).await?.len())
    }

    async fn put_chunks_once(&self, files: &Files, chunks: Vec<(u64, Chunk)>) -> anyhow::Result<Vec<(u64, Chunk)>> {
        let mut absent = Vec::new();
        for (index, chunk) in chunks {
            let file = ChunkFile { hash: chunk.part.chunk.hash, coded: coded(&chunk), index };
            match fetch(&self.archiver.artifacts, &chunk).await {
                Ok(Some(form)) => files.put(&file.path(self.group.replica.group), form).await?,
                Ok(None) => {}
                Err(_) => absent.push((index, chunk)),
            }
        }
        Ok(absent)
    }
}

/// Of files in order, those that will do for a chunk: any form of it, unless it is to be cut into the shards that it had.
pub(super) fn files_for<'a>(all: &'a [ChunkFile], chunk: &Chunk) -> impl Iterator<Item = &'a ChunkFile> + use<'a> {
    let (hash, coded) = (chunk.part.chunk.hash, coded(chunk));
    let same = all[all.partition_point(|file| file.hash < hash)..].iter().take_while(move |file| file.hash == hash);
    same.filter(move |file| coded.is_none() || file.coded == coded)
}

fn coded(chunk: &Chunk) -> Option<Hash> {
    chunk.part.shards.map(|shards| Coded { chunk: chunk.part.chunk, shards }.id())
}
