//! Writes a snapshot of a group into the archive. Its rows go to a file here first, since a view that waits for a slow
//! target holds memory or old snapshots.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use bravo_cluster::raft::group::Group;
use bravo_common::ids::META_GROUP;
use bravo_common::telemetry::events::Archiving;
use bravo_model::{Refusal, view};
use bravo_storage::state::Frozen;
use bytes::Bytes;

use super::chunks::files_for;
use super::names::{ChunkFile, Named, Piece, Snapshot};
use super::target::Files;
use super::{Archived, blocking};
use crate::backup::chunks::List;
use crate::backup::format::pack;
use crate::backup::{each_batch, failed, unnamed};

/// Bytes of packed rows that make a piece.
const PIECE_BYTES: usize = 4 << 20;

/// A snapshot that waits on this node's disk.
struct Staged {
    file: Arc<File>,
    /// The lengths of the pieces in the file. Each is a list of packed batches of rows.
    pieces: Vec<usize>,
    chunks: List,
}

impl Archived {
    /// Writes one; none if this node does not lead any more, or its replica is being repaired or restored.
    pub(super) async fn put_snapshot(&self, files: &Files) -> anyhow::Result<Option<Snapshot>> {
        let _turn = self.archiver.turn.lock().await;
        let Some(committed) = self.group.committed().await else { return Ok(None) };
        let Some((index, rows)) = self.group.freeze().await else { return Ok(None) };
        if view::is_restoring(rows.peek()) {
            return Ok(None);
        }
        let (group, dir, from) = (self.group.clone(), self.archiver.dir.clone(), view::now(rows.peek()));
        let Staged { file, pieces, chunks } =
            blocking(move || Ok(rows.read(|rows| Staged::of(&group, rows, &dir))?)).await?;
        let of = Snapshot { index, from, made: committed.at, pieces: pieces.len() as u64 + 1 };
        let id = self.group.replica.group;
        let hashes = self.put_new_chunks(files, &chunks, index).await?;
        files.put(&Piece { of, number: 0 }.path(id), hashes).await?;
        let mut at = 0;
        for (number, length) in (1..).zip(pieces) {
            let file = file.clone();
            let body = blocking(move || {
                let mut body = vec![0; length];
                file.read_exact_at(&mut body, at)?;
                Ok(Bytes::from(body))
            });
            files.put(&Piece { of, number }.path(id), body.await?).await?;
            at += length as u64;
        }
        Archiving::Snapshot(id, index).emit();
        Ok(Some(of))
    }

    /// Writes the chunks that the archive lacks; answers the hashes of all, one behind the other.
    async fn put_new_chunks(&self, files: &Files, list: &List, index: u64) -> anyhow::Result<Bytes> {
        let (id, artifacts) = (self.group.replica.group, &self.archiver.artifacts);
        let there: Vec<ChunkFile> = files.list(id).await?;
        let (mut pages, mut hashes, mut missed, mut renewed) = (list.pages(), Vec::new(), 0, None::<Instant>);
        while let Some(mut page) = pages.next().await? {
            hashes.extend(page.iter().flat_map(|chunk| chunk.part.chunk.hash));
            page.retain(|chunk| files_for(&there, chunk).next().is_none());
            if !page.is_empty() && renewed.is_none_or(|at| at.elapsed() > artifacts.pace.renew_every()) {
                list.renew(artifacts).await?;
                renewed = Some(Instant::now());
            }
            missed += self.put_chunks(files, page.into_iter().map(|chunk| (index, chunk)).collect()).await?;
        }
        if missed > 0 {
            Archiving::ChunksMissed(id, missed).emit();
        }
        Ok(hashes.into())
    }
}

impl Staged {
    /// Blocks.
    fn of(group: &Group, rows: &Frozen, dir: &Path) -> Result<Self, Refusal> {
        let mut staged = Self { file: unnamed(dir)?, pieces: Vec::new(), chunks: List::new(dir)? };
        let mut piece: Vec<Bytes> = Vec::new();
        each_batch(rows, &mut |batch| {
            piece.push(pack(batch)?);
            if piece.iter().map(Bytes::len).sum::<usize>() < PIECE_BYTES {
                return Ok(());
            }
            if group.is_disk_tight() {
                return Err(failed(&"its disk has no room for a snapshot"));
            }
            staged.put(&std::mem::take(&mut piece))
        })?;
        staged.put(&piece)?;
        if group.replica.group != META_GROUP {
            staged.chunks.note(group.replica.group, rows)?;
        }
        rows.health().map_err(|error| failed(&error))?;
        Ok(staged)
    }

    fn put(&mut self, piece: &[Bytes]) -> Result<(), Refusal> {
        let body = postcard::to_vec(piece).map_err(|error| failed(&error))?;
        self.pieces.push(body.len());
        (&*self.file).write_all(&body).map_err(|error| failed(&error))
    }
}
