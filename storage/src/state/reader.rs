//! Reading pages: through a cache of decoded ones, and with a memory for failure.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bravo_model::{Key, Value};
use parking_lot::Mutex;

use super::engine::{Engine, EngineError};
use super::filter::Filter;
use super::page::{Page, PageId};
use super::page_index::PageMeta;
use super::page_keys::{PageKeys, Walk};
use super::saved::{Probed, SavedPiece};

/// Keeps decoded pages for a while. Ids are unique in the process, so that one cache serves all
/// groups of a node.
pub trait PageCache: Send + Sync {
    /// The page, if it is still kept.
    fn get(&self, id: PageId) -> Option<Arc<Page>>;
    /// Keeps the page.
    fn insert(&self, id: PageId, page: Arc<Page>);
    /// Forgets a page that will not be asked for again.
    fn remove(&self, id: PageId);
}

/// The last few decoded pages, first in, first out: enough for tests and small stores.
pub struct LocalPages {
    pages: Mutex<VecDeque<(PageId, Arc<Page>)>>,
    pages_max: usize,
}

impl LocalPages {
    /// Keeps at most `pages_max` pages.
    pub fn new(pages_max: usize) -> Self {
        Self { pages: Mutex::default(), pages_max }
    }
}

impl PageCache for LocalPages {
    fn get(&self, id: PageId) -> Option<Arc<Page>> {
        self.pages.lock().iter().rev().find(|(other, _)| *other == id).map(|(_, page)| page.clone())
    }

    fn insert(&self, id: PageId, page: Arc<Page>) {
        let mut pages = self.pages.lock();
        while pages.len() >= self.pages_max.max(1) {
            pages.pop_front();
        }
        pages.push_back((id, page));
    }

    fn remove(&self, id: PageId) {
        self.pages.lock().retain(|(other, _)| *other != id);
    }
}

/// The store's and its frozen views' way to spilled rows.
pub(super) struct PageReader {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) cache: Arc<dyn PageCache>,
    poison: OnceLock<EngineError>,
}

impl PageReader {
    pub(super) fn new(engine: Arc<dyn Engine>, cache: Arc<dyn PageCache>) -> Self {
        Self { engine, cache, poison: OnceLock::new() }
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

    /// The page, past the cache: a whole pass must not push out what is hot.
    pub(super) fn page_uncached(&self, meta: &PageMeta) -> Result<Page, EngineError> {
        self.read(meta.id, meta.piece(), rows_of(meta)?)
    }

    /// Reads from a snapshot, under the engine's watch.
    pub(super) fn beside<T>(&self, read: impl Fn() -> Result<T, EngineError>) -> Result<T, EngineError> {
        let mut done = None;
        self.engine.beside(&mut || done = Some(read()));
        done.unwrap_or_else(read)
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
        meta.keys().map_or_else(|| keys_of(meta, &*self.page(meta)?), |keys| Ok(keys.clone()))
    }

    /// Where `key` is in the page, if it still counts there.
    pub(super) fn position(&self, meta: &PageMeta, key: &Key) -> Option<usize> {
        let found = match meta.keys() {
            Some(keys) => keys.find(key),
            None if meta.lacks(key) => return None,
            None => self.keys(meta).map_err(|error| self.poison(error)).ok()?.find(key),
        };
        found.ok().filter(|position| meta.is_live(*position))
    }

    /// The keys of a page and the place of `key` among them. If it never had that one, `in_vain` gets its filter.
    pub(super) fn probe(
        &self,
        meta: &PageMeta,
        key: &Key,
        in_vain: impl FnOnce(Filter),
    ) -> Result<Option<(Arc<PageKeys>, usize)>, EngineError> {
        let page = match (self.cache.get(meta.id), meta.piece()) {
            (Some(page), _) => page,
            (None, None) => self.page(meta)?,
            (None, Some(piece)) => match self.beside(|| piece.probe(key))? {
                Probed::Has(page) => self.keep(meta, page),
                Probed::Lacks(filter) => {
                    in_vain(filter);
                    return Ok(None);
                }
            },
        };
        let keys = keys_of(meta, &page)?;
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
        let value = self.page(meta).and_then(|page| value_of(meta.id, &page, position));
        value.map_err(|error| self.poison(error)).ok()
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
