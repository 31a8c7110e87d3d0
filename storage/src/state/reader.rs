//! Reading pages: through the caches, and with a memory for failure.

use std::sync::{Arc, OnceLock};

use bravo_model::{Key, Value};

use super::caches::{BlockCache, PageCache};
use super::engine::{Engine, EngineError};
use super::filter::{Filter, KeyHash};
use super::options::StateOptions;
use super::page::{Page, PageId};
use super::page_index::PageMeta;
use super::page_keys::{PageKeys, Walk};
use super::saved::{Probed, SavedPiece};

/// The store's and its frozen views' way to spilled rows.
pub(super) struct PageReader {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) cache: Arc<dyn PageCache>,
    blocks: Option<Arc<dyn BlockCache>>,
    poison: OnceLock<EngineError>,
}

impl PageReader {
    pub(super) fn new(engine: Arc<dyn Engine>, options: &StateOptions) -> Self {
        Self { engine, cache: options.cache.clone(), blocks: options.blocks.clone(), poison: OnceLock::new() }
    }

    /// The first failure stays: what was answered since may be wrong.
    pub(super) fn poison(&self, error: EngineError) {
        if self.poison.set(error.clone()).is_ok() {
            tracing::error!(%error, "the state engine failed; the state must be rebuilt from snapshot and log");
        }
    }

    pub(super) fn health(&self) -> Result<(), EngineError> {
        self.poison.get().cloned().map_or(Ok(()), Err)
    }

    /// The page, and it stays in the cache.
    pub(super) fn page(&self, meta: &PageMeta) -> Result<Arc<Page>, EngineError> {
        self.cached(meta, rows_of(meta)?)
    }

    /// The list of a bundle, and it stays in the cache.
    pub(super) fn list(&self, bundle: &PageMeta) -> Result<Arc<Page>, EngineError> {
        self.cached(bundle, bundle.members().map_or(0, usize::from))
    }

    fn cached(&self, meta: &PageMeta, rows: usize) -> Result<Arc<Page>, EngineError> {
        if let Some(page) = self.cache.get(meta.id) {
            return Ok(page);
        }
        Ok(self.keep(meta, self.read(meta.id, meta.piece(), rows)?))
    }

    /// Gives the cache a page that it did not have.
    fn keep(&self, meta: &PageMeta, page: Page) -> Arc<Page> {
        meta.note_miss();
        let page = Arc::new(page);
        self.cache.insert(meta.id, page.clone());
        page
    }

    /// The same for one that was read for a single row.
    fn keep_for_rows(&self, meta: &PageMeta, page: Page) -> Arc<Page> {
        self.offer(meta.id, &page, page.keys.as_ref().filter(|_| meta.keys().is_none()));
        self.keep(meta, page)
    }

    pub(super) fn offer(&self, id: PageId, page: &Page, keys: Option<&Arc<PageKeys>>) {
        if let Some(blocks) = &self.blocks {
            blocks.offer(id, page, keys, &*self.engine);
        }
    }

    pub(super) fn in_blocks(&self, id: PageId, position: usize) -> Option<Value> {
        self.blocks.as_ref()?.value(id, position, &*self.engine)
    }

    /// Takes a page out of the caches.
    pub(super) fn forget(&self, id: PageId) {
        self.cache.remove(id);
        if let Some(blocks) = &self.blocks {
            blocks.remove(id);
        }
    }

    /// The page, past the cache: a whole pass must not push out what is hot.
    pub(super) fn page_uncached(&self, meta: &PageMeta) -> Result<Page, EngineError> {
        self.read(meta.id, meta.piece(), rows_of(meta)?)
    }

    /// A page that is about to go. It is often in the cache, and else does not get there.
    pub(super) fn page_once_more(&self, meta: &PageMeta) -> Result<Arc<Page>, EngineError> {
        rows_of(meta)?;
        self.cache.get(meta.id).map_or_else(|| self.page_uncached(meta).map(Arc::new), Ok)
    }

    /// Reads from a snapshot, under the engine's watch.
    pub(super) fn beside<T>(&self, read: impl Fn() -> T) -> T {
        self.engine.watching(read)
    }

    /// A piece that is no page yet.
    pub(super) fn read_piece(&self, piece: &Arc<dyn SavedPiece>) -> Result<Page, EngineError> {
        self.read(PageId::fresh(), Some(piece), piece.rows())
    }

    /// The page from its piece of a snapshot, or else from the engine.
    pub(super) fn read(
        &self,
        id: PageId,
        piece: Option<&Arc<dyn SavedPiece>>,
        rows: usize,
    ) -> Result<Page, EngineError> {
        let page = if let Some(piece) = piece {
            self.beside(|| piece.read())?
        } else {
            let bytes = self.engine.get(&id.engine_key())?;
            Page::decode(id, &bytes.ok_or_else(|| EngineError::Damaged(format!("page {} is missing", id.0)))?)?
        };
        if page.rows() != rows {
            return Err(EngineError::Damaged(format!("page {} has another number of rows", id.0)));
        }
        Ok(page)
    }

    /// The keys of a page: from the index, or else from the page itself.
    pub(super) fn keys(&self, meta: &PageMeta) -> Result<Arc<PageKeys>, EngineError> {
        match self.keys_at_hand(meta) {
            Some(keys) => Ok(keys),
            None => self.read_keys(meta),
        }
    }

    fn read_keys(&self, meta: &PageMeta) -> Result<Arc<PageKeys>, EngineError> {
        keys_of(meta, &self.keep_for_rows(meta, self.page_uncached(meta)?))
    }

    /// The keys of a page, if that needs no read.
    fn keys_at_hand(&self, meta: &PageMeta) -> Option<Arc<PageKeys>> {
        if meta.is_bundle() {
            return None;
        }
        let known = meta.keys().cloned().or_else(|| self.cache.get(meta.id)?.keys.clone());
        known.or_else(|| self.blocks.as_ref()?.keys(meta.id))
    }

    /// Where `key` is in the page, if it still counts there.
    pub(super) fn position(&self, meta: &PageMeta, key: &Key) -> Option<usize> {
        let found = match meta.keys() {
            Some(keys) => keys.find(key).ok(),
            None if meta.lacks(key) => return None,
            None => self.find(meta, key).map_err(|error| self.poison(error)).ok()?.map(|(_, position)| position),
        };
        found.filter(|position| meta.is_live(*position))
    }

    /// The hashes that a page's piece has of its keys, if they rule this one out.
    fn hashes_without(&self, meta: &PageMeta, key: &Key) -> Option<Vec<KeyHash>> {
        let (piece, wanted) = (meta.piece().filter(|_| !meta.is_bundle())?, KeyHash::of(key.as_slice()));
        // Without an early end, many are compared at once.
        self.beside(|| piece.key_hashes()).filter(|hashes| hashes.iter().filter(|hash| **hash == wanted).count() == 0)
    }

    /// The keys of a page and the place of `key` among them, unless it never had that one.
    pub(super) fn find(&self, meta: &PageMeta, key: &Key) -> Result<Option<(Arc<PageKeys>, usize)>, EngineError> {
        let keys = match self.keys_at_hand(meta) {
            Some(keys) => keys,
            None if self.hashes_without(meta, key).is_some() => return Ok(None),
            None => self.read_keys(meta)?,
        };
        Ok(keys.find(key).ok().map(|position| (keys, position)))
    }

    /// The same, and if it never had that one, `in_vain` gets its filter.
    pub(super) fn probe(
        &self,
        meta: &PageMeta,
        key: &Key,
        in_vain: impl FnOnce(Filter),
    ) -> Result<Option<(Arc<PageKeys>, usize)>, EngineError> {
        let keys = match (self.keys_at_hand(meta), meta.piece()) {
            (Some(keys), _) => keys,
            (None, None) => self.read_keys(meta)?,
            (None, Some(piece)) => {
                let probed = match self.hashes_without(meta, key) {
                    Some(hashes) => Probed::Lacks(Filter::of_hashes(hashes.into_iter())),
                    None => self.beside(|| piece.probe(key))?,
                };
                match probed {
                    Probed::Has(page) => keys_of(meta, &self.keep_for_rows(meta, page))?,
                    Probed::Lacks(filter) => {
                        in_vain(filter);
                        return Ok(None);
                    }
                }
            }
        };
        let position = keys.find(key).inspect_err(|_| in_vain(Filter::of(keys.iter())));
        Ok(position.ok().map(|position| (keys, position)))
    }

    /// The value under `key`, if the page has it.
    pub(super) fn get(&self, meta: &PageMeta, key: &Key) -> Option<Value> {
        let meta = &*self.plain(meta, key)?;
        self.value(meta, self.position(meta, key)?)
    }

    /// The value at a position of the page.
    pub(super) fn value(&self, meta: &PageMeta, position: usize) -> Option<Value> {
        self.single(meta, position).map(|(value, _)| value).map_err(|error| self.poison(error)).ok()
    }

    /// The same, with the page unless the value was read without it.
    pub(super) fn single(&self, meta: &PageMeta, position: usize) -> Result<(Value, Option<Arc<Page>>), EngineError> {
        let rows = rows_of(meta)?;
        let page = match self.cache.get(meta.id) {
            Some(page) => page,
            None => match self.in_blocks(meta.id, position) {
                Some(value) => return Ok((value, None)),
                None => self.keep_for_rows(meta, self.read(meta.id, meta.piece(), rows)?),
            },
        };
        Ok((value_of(meta.id, &page, position)?, Some(page)))
    }
}

/// How many rows a page has. The list of a bundle must never be taken for rows.
fn rows_of(meta: &PageMeta) -> Result<usize, EngineError> {
    if meta.is_bundle() {
        Err(EngineError::Damaged(format!("page {} is a bundle", meta.id.0)))
    } else {
        Ok(meta.rows())
    }
}

/// The keys of a page that was read.
pub(super) fn keys_of(meta: &PageMeta, page: &Page) -> Result<Arc<PageKeys>, EngineError> {
    let keys = meta.keys().or(page.keys.as_ref()).cloned();
    keys.ok_or_else(|| EngineError::Damaged(format!("page {} has no keys", meta.id.0)))
}

/// One value of a page that was read.
pub(super) fn value_of(id: PageId, page: &Page, position: usize) -> Result<Value, EngineError> {
    page.value(position).ok_or_else(|| EngineError::Damaged(format!("page {} has no row {position}", id.0)))
}

/// The rows of a page that was read, as far as they still count.
pub(super) fn live_rows(meta: &PageMeta, page: &Page) -> Result<Vec<(Key, Value)>, EngineError> {
    let mut keys = Walk::new(keys_of(meta, page)?);
    let positions = std::iter::successors(meta.next_live(0), |position| meta.next_live(position + 1));
    positions.map(|position| Ok((keys.key(position), value_of(meta.id, page, position)?))).collect()
}
