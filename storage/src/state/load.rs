//! Filling a store with the rows of a snapshot.

use std::sync::Arc;

use bravo_model::{Key, Value};

use super::engine::EngineError;
use super::layer::ROW_OVERHEAD;
use super::page_index::PageMeta;
use super::saved::SavedPiece;
use super::store::StateStore;

/// Rows between two looks at the memory budget.
const CHUNK_ROWS: usize = 4096;

impl StateStore {
    /// Puts `rows`, which must come in key order, behind all that the store has of their table; returns how many there were.
    /// Memory stays within the budget as far as tables may be spilled. After an error the store is of no use.
    pub fn fill<E: From<EngineError>>(
        &mut self,
        rows: impl IntoIterator<Item = Result<(Key, Value), E>>,
    ) -> Result<u64, E> {
        let mut count = 0u64;
        let mut last: Option<Key> = None;
        for row in rows {
            let (key, value) = row?;
            if last.is_some_and(|last| last >= key) {
                return Err(EngineError::Damaged(format!("rows to load are out of order at {key:?}")).into());
            }
            last = Some(key);
            self.active.put(key, Some(value));
            count += 1;
            if count.is_multiple_of(CHUNK_ROWS as u64) {
                while self.spill() > 0 || self.is_spilling() {}
                // Before the other rows fill memory.
                self.health()?;
            }
        }
        self.health()?;
        Ok(count)
    }

    /// Whether a store that is being filled has room for so many small rows, and for what the log will add to them.
    pub(crate) fn has_room(&self, rows: u64) -> bool {
        self.bytes().saturating_add(rows.saturating_mul(ROW_OVERHEAD)) < self.options.memory_bytes_max / 2
    }

    /// Has the rows of a piece, from `first` to before `end` in one table, behind its other rows, without reading them.
    pub(crate) fn fill_unread(&mut self, first: Key, end: Key, piece: Arc<dyn SavedPiece>) {
        Arc::make_mut(&mut self.pages).insert(PageMeta::of_piece(first, end, piece));
    }

    /// Replaces the contents by `rows`, as a node does with a snapshot that its leader sent.
    #[cfg(test)]
    pub(crate) fn load<E: From<EngineError>>(
        &mut self,
        rows: impl IntoIterator<Item = Result<(Key, Value), E>>,
    ) -> Result<u64, E> {
        let mut next = self.successor();
        let count = next.fill(rows)?;
        self.replace(next);
        Ok(count)
    }
}
