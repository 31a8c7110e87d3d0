//! Deletes the files of a group that no time which is to be kept needs.

use std::collections::HashSet;

use bravo_model::Time;
use bravo_storage::blob::Hash;

use super::catalog::Catalog;
use super::names::{ChunkFile, Named, Piece, Snapshot};
use super::target::Files;

/// Keeps the last snapshot that `oldest` can be restored from, and all behind it. This node was confirmed as leader at
/// `led_at`, so a snapshot that was begun before and is not whole is nobody's any more.
pub(super) async fn run(files: &Files, catalog: &Catalog, oldest: Time, led_at: Time) -> anyhow::Result<()> {
    let group = catalog.group;
    let first_kept = catalog.snapshots.iter().rposition(|snapshot| snapshot.from <= oldest).unwrap_or(0);
    let kept = &catalog.snapshots[first_kept..];
    // Snapshots go first: what is left when this breaks off is not taken for restorable.
    let pieces = catalog.pieces.iter().filter(|piece| piece.of.made < led_at && !kept.contains(&piece.of));
    files.remove(pieces.map(|piece| piece.path(group)).collect()).await?;
    let Some(base) = kept.first() else { return Ok(()) };
    let log = catalog.log.iter().filter(|file| file.last < base.index);
    files.remove(log.map(|file| file.path(group)).collect()).await?;
    if first_kept > 0 { sweep(files, catalog, base.index, kept).await } else { Ok(()) }
}

/// Deletes chunks that were written for entries up to `index`, unless a kept snapshot has them. Later entries have their own
/// copies, under other names, so that no chunk is deleted while it is written again.
async fn sweep(files: &Files, catalog: &Catalog, index: u64, kept: &[Snapshot]) -> anyhow::Result<()> {
    let mut old: Vec<ChunkFile> = files.list(catalog.group).await?;
    old.retain(|file| file.index <= index);
    let mut unused: HashSet<Hash> = old.iter().map(|file| file.hash).collect();
    for of in kept {
        if unused.is_empty() {
            break;
        }
        let hashes = files.get(&Piece { of: *of, number: 0 }.path(catalog.group)).await?;
        for hash in hashes.as_chunks::<32>().0 {
            unused.remove(hash);
        }
    }
    let mut gone = Vec::new();
    for copies in old.chunk_by(|a, b| (a.hash, a.coded) == (b.hash, b.coded)) {
        let stay = usize::from(!unused.contains(&copies[0].hash));
        gone.extend(copies[..copies.len() - stay].iter().map(|file| file.path(catalog.group)));
    }
    files.remove(gone).await
}
