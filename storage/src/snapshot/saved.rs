//! A snapshot as a store uses it: pieces are read when one of their rows is asked for.

use std::collections::BTreeSet;
use std::sync::Arc;

use bravo_model::Key;

use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::format;
use super::piece::Piece;
use super::rows::SnapshotRows;
use crate::state::{EngineError, KeyHash, Page, Probed, Saved, SavedPiece, StateStore};

impl SnapshotFile {
    /// Gives an empty store these rows. Tables that its memory has room for are read, the smallest first, but not their bundles. Of
    /// the others only the ends are. After an error the store is of no use.
    pub fn fill(&self, store: &mut StateStore) -> Result<(), SnapshotError> {
        fill(store, &self.pieces)
    }
}

/// Nearly each command uses the small tables. A part of a large one would take their room, and hardly spare a read.
pub(super) fn fill(store: &mut StateStore, pieces: &[Piece]) -> Result<(), SnapshotError> {
    let mut tables: Vec<_> = pieces.chunk_by(|one, next| one.first.tag() == next.first.tag()).collect();
    tables.sort_by_cached_key(|table| unbundled(table).count());
    for table in tables {
        let fits = store.has_room(unbundled(table).map(Piece::row_count).fold(0, u64::saturating_add));
        fill_table(store, table, fits)?;
    }
    Ok(())
}

fn unbundled(pieces: &[Piece]) -> impl Iterator<Item = &Piece> {
    pieces.iter().filter(|piece| piece.bundle.is_none())
}

/// The last piece may go on into other tables.
fn fill_table(store: &mut StateStore, pieces: &[Piece], fits: bool) -> Result<(), SnapshotError> {
    for (index, piece) in pieces.iter().enumerate() {
        let is_bundle = piece.bundle.is_some();
        match pieces.get(index + 1).map(|next| next.first).filter(|end| end.tag() == piece.first.tag()) {
            Some(end) if end <= piece.first => return Err(piece.damaged("its pieces are out of order")),
            Some(end) if is_bundle || !fits || !store.has_room(0) => {
                store.fill_unread(piece.first, end, Arc::new(piece.clone()));
            }
            _ if is_bundle => fill_table(store, &piece.unfolded()?, fits)?,
            _ => {
                piece.verify()?;
                store.fill(SnapshotRows::new([piece.clone()].into()))?;
            }
        }
    }
    Ok(())
}

impl Saved for SnapshotFile {
    fn pieces(&self) -> usize {
        self.pieces.len()
    }

    fn first_key(&self, piece: usize) -> Key {
        self.pieces[piece].first
    }

    fn piece(&self, piece: usize) -> Arc<dyn SavedPiece> {
        Arc::new(self.pieces[piece].clone())
    }

    fn files(&self) -> BTreeSet<u64> {
        self.leans_on().iter().map(|name| name.index).collect()
    }

    fn takes_additions(&self) -> bool {
        self.version >= format::VERSION_ADDITIONS
    }
}

impl SavedPiece for Piece {
    fn lies_in(&self, files: &BTreeSet<u64>) -> bool {
        self.uses().all(|(source, _)| files.contains(&source.name.index))
    }

    fn hash(&self) -> &[u8; 32] {
        self.whole_hash()
    }

    fn members(&self) -> Option<u16> {
        self.bundle.as_ref().map(|bundle| bundle.members)
    }

    fn member(&self, value: &[u8]) -> Result<Arc<dyn SavedPiece>, EngineError> {
        Ok(Arc::new(self.read_member(value).map_err(|error| unreadable(&error))?))
    }

    fn addition_to(&self, earlier: &[u8; 32]) -> Option<&dyn SavedPiece> {
        Some(Self::addition_to(self, earlier)?)
    }

    fn rows(&self) -> usize {
        self.row_count() as usize
    }

    fn read(&self) -> Result<Page, EngineError> {
        self.page().map_err(|error| unreadable(&error))
    }

    fn key_hashes(&self) -> Option<Vec<KeyHash>> {
        Self::key_hashes(self)
    }

    fn probe(&self, key: &Key) -> Result<Probed, EngineError> {
        Self::probe(self, key).map_err(|error| unreadable(&error))
    }
}

fn unreadable(error: &SnapshotError) -> EngineError {
    EngineError::Snapshot(error.to_string())
}
