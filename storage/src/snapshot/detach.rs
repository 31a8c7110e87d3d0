//! Views that hold nothing of their store, for readers that take long.

use std::sync::Arc;

use super::draft::Draft;
use super::error::SnapshotError;
use super::frames::Frames;
use super::piece::Piece;
use super::room::Room;
use super::temp::Temp;
use super::writer::{Base, Pass};
use super::{format, saved};
use crate::state::{Frozen, LocalPages, MemoryEngine, StateOptions, StateStore};

/// Such readers go through the rows in order.
const CACHED_PAGES: usize = 8;

impl Base {
    /// The rows of `view`, read from disk: from this snapshot, and what has changed since from a file without a name. Once
    /// `view` is dropped, the store can move rows out of memory again. Blocks while the changes are written.
    pub fn detach(&self, view: &Frozen) -> Result<Frozen, SnapshotError> {
        let pieces = self.pieces_of(view)?;
        let cache = Arc::new(LocalPages::new(CACHED_PAGES));
        let options = StateOptions { memory_bytes_max: 0, cache, ..StateOptions::default() };
        let mut store = StateStore::new(Arc::new(MemoryEngine::new()), options);
        saved::fill(&mut store, &pieces)?;
        Ok(store.freeze())
    }

    /// What a snapshot of `view` would consist of.
    pub(super) fn pieces_of(&self, view: &Frozen) -> Result<Vec<Piece>, SnapshotError> {
        let temp = Temp::create_in(self.file.folder().to_owned(), self.file.name())?;
        let draft = Draft::new(Frames::new(temp, Room::in_folder(self.file.folder())?)?, format::VERSION_FLAT, &[])?;
        // The only piece of a snapshot of the first version may have any size, and would be read into memory.
        let base = Some(self).filter(|base| base.moment <= view.moment() && base.file.pieces.len() > 1);
        let pieces = Pass::run(draft, view, base)?.into_pieces(self.file.name())?;
        view.health()?;
        Ok(pieces)
    }
}
