//! Rows that moved to disk, found under the store's lock and read without it.

use std::sync::Arc;

use bravo_model::{Key, Value};
use serde::{Deserialize, Serialize};

use super::engine::EngineError;
use super::page::PageId;
use super::page_index::PageMeta;
use super::reader::{self, PageReader};
use super::saved::SavedPiece;
use super::store::StateStore;

/// Where a row is at one moment.
pub enum Place {
    /// In memory: this is its value.
    Memory(Value),
    /// In a page on disk.
    Engine(SpilledRow),
    /// There is no such row.
    Nowhere,
}

/// A row in a page. Pages never change, so that what is read here is right for as long as it can be read;
/// a page that was given up meanwhile cannot, and the row is to be looked for again.
#[derive(Clone)]
pub struct SpilledRow {
    reader: Arc<PageReader>,
    page: PageId,
    piece: Option<Arc<dyn SavedPiece>>,
    rows: usize,
    position: usize,
}

/// Names a value that was written once: no other row of this process ever has the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RowId {
    /// The page.
    pub page: PageId,
    /// Where in the page.
    pub position: u32,
}

impl StateStore {
    /// The row, if it is in memory.
    pub fn resident(&self, key: &Key) -> Option<&Value> {
        self.slot(key)?.as_ref()
    }

    /// Where the row is now. Reads the disk only for a piece of a snapshot whose keys are not in memory.
    pub fn place(&self, key: &Key) -> Place {
        match self.slot(key) {
            Some(Some(value)) => Place::Memory(value.clone()),
            Some(None) => Place::Nowhere,
            None => match self.spilled(key) {
                Some((page, position)) => Place::Engine(SpilledRow::new(self.reader.clone(), &page, position)),
                None => Place::Nowhere,
            },
        }
    }
}

impl SpilledRow {
    fn new(reader: Arc<PageReader>, page: &PageMeta, position: usize) -> Self {
        Self { reader, page: page.id, piece: page.piece().cloned(), rows: page.rows(), position }
    }

    /// What no other value has.
    pub fn id(&self) -> RowId {
        RowId { page: self.page, position: u32::try_from(self.position).unwrap_or(u32::MAX) }
    }

    /// The value, if its page is among the decoded ones, in memory or in blocks.
    pub fn decoded(&self) -> Option<Value> {
        match self.reader.cache.get(self.page) {
            Some(page) => page.value(self.position),
            None => self.reader.in_blocks(self.page, self.position),
        }
    }

    /// Reads the page, for which it may have to wait for the disk.
    pub fn read(&self) -> Result<Value, EngineError> {
        let page = Arc::new(self.reader.read(self.page, self.piece.as_ref(), self.rows)?);
        self.reader.offer(self.page, &page, page.keys.as_ref());
        self.reader.cache.insert(self.page, page.clone());
        reader::value_of(self.page, &page, self.position)
    }
}
