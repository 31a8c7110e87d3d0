//! One ordered pass over all layers and the pages below them: the newest word on each key counts.

use std::borrow::Cow;
use std::sync::Arc;

use bravo_model::{Key, Value};

use super::bundles::Plain;
use super::engine::EngineError;
use super::layer::{Layer, Slot};
use super::page::Page;
use super::page_index::{PageIndex, PageMeta};
use super::page_keys::{PageKeys, Walk};
use super::reader::{self, PageReader};

/// A pass that wants more values than these goes on with whole pages.
const SINGLES_MAX: usize = 16;

/// What a pass looks at.
pub(super) struct Sources<'a> {
    /// Newest first.
    pub(super) layers: Vec<&'a Layer>,
    pub(super) pages: &'a PageIndex,
    pub(super) reader: &'a PageReader,
    /// Whether pages that are read stay in the cache.
    pub(super) cached: bool,
}

impl Sources<'_> {
    /// Visits rows with `from <= key`, and `key < to` if there is such an end, in key order until
    /// `visit` answers false.
    pub(super) fn scan(
        &self,
        from: &Key,
        to: Option<&Key>,
        visit: &mut dyn FnMut(&Key, &Value) -> bool,
    ) -> Result<(), EngineError> {
        self.slots(from, to, |key, value| value.is_none_or(|value| visit(key, value)))
    }

    /// The same with tombstones, which have no value.
    pub(super) fn slots(
        &self,
        from: &Key,
        to: Option<&Key>,
        mut visit: impl FnMut(&Key, Option<&Value>) -> bool,
    ) -> Result<(), EngineError> {
        let mut layers: Vec<_> = self.layers.iter().map(|layer| layer.range(from, to).peekable()).collect();
        let mut pages = PageRows::new(self, from, to)?;
        loop {
            // Most rows of a snapshot need no merging.
            while let [only] = layers.as_mut_slice()
                && let Some((key, slot)) = only.next_if(|(key, _)| pages.key.as_ref().is_none_or(|next| *key < next))
            {
                if !visit(key, slot.as_ref()) {
                    return Ok(());
                }
            }
            let in_layers = layers.iter_mut().filter_map(|layer| layer.peek().map(|(key, _)| **key)).min();
            let in_pages = pages.key;
            let Some(key) = [in_layers, in_pages].into_iter().flatten().min() else { return Ok(()) };
            let mut newest: Option<&Slot> = None;
            for layer in &mut layers {
                if let Some((_, slot)) = layer.next_if(|(other, _)| **other == key) {
                    newest.get_or_insert(slot);
                }
            }
            let more = match newest {
                Some(slot) => visit(&key, slot.as_ref()),
                None => visit(&key, Some(&pages.value()?)),
            };
            if !more {
                return Ok(());
            }
            if in_pages == Some(key) {
                pages.advance()?;
            }
        }
    }
}

/// The live rows of pages in key order. Where the index has the keys, a page is read for its values only.
struct PageRows<'a> {
    reader: &'a PageReader,
    cached: bool,
    pages: Plain<'a>,
    to: Option<Key>,
    current: Option<(Cow<'a, PageMeta>, Walk<Arc<PageKeys>>)>,
    position: usize,
    /// The key there.
    key: Option<Key>,
    decoded: Option<Arc<Page>>,
    /// How many more values may be read without their page.
    singles: usize,
}

impl<'a> PageRows<'a> {
    fn new(sources: &Sources<'a>, from: &Key, to: Option<&Key>) -> Result<Self, EngineError> {
        let (reader, cached, pages) =
            (sources.reader, sources.cached, sources.reader.plain_in(sources.pages, from, to));
        let singles = if cached { SINGLES_MAX } else { 0 };
        let mut rows = Self {
            reader,
            cached,
            pages,
            to: to.copied(),
            current: None,
            position: 0,
            key: None,
            decoded: None,
            singles,
        };
        rows.enter(from)?;
        rows.settle()?;
        Ok(rows)
    }

    /// Goes on to the next page, and in it to where `from` would be.
    fn enter(&mut self, from: &Key) -> Result<(), EngineError> {
        (self.current, self.decoded) = (None, None);
        let Some(meta) = self.pages.next().transpose()? else { return Ok(()) };
        let keys = match meta.keys() {
            Some(keys) => keys.clone(),
            None if self.singles > 0 => self.reader.keys(&meta)?,
            None => reader::keys_of(&meta, self.decoded.insert(self.read(&meta)?))?,
        };
        self.position = if from <= meta.first() { 0 } else { keys.find(from).unwrap_or_else(|above| above) };
        self.current = Some((meta, Walk::new(keys)));
        Ok(())
    }

    fn read(&self, meta: &PageMeta) -> Result<Arc<Page>, EngineError> {
        if self.cached { self.reader.page(meta) } else { self.reader.page_uncached(meta).map(Arc::new) }
    }

    fn value(&mut self) -> Result<Value, EngineError> {
        let (meta, _) = self.current.as_ref().ok_or_else(|| EngineError::Damaged("a page ended early".to_owned()))?;
        let is_single = self.singles > 0 && self.decoded.is_none();
        self.singles = self.singles.saturating_sub(1);
        if is_single {
            let (value, page) = self.reader.single(meta, self.position)?;
            self.decoded = page;
            return Ok(value);
        }
        let page = self.decoded.take().map_or_else(|| self.read(meta), Ok)?;
        reader::value_of(meta.id, self.decoded.insert(page), self.position)
    }

    fn advance(&mut self) -> Result<(), EngineError> {
        self.position += 1;
        self.settle()
    }

    /// Moves on to the next row that counts.
    fn settle(&mut self) -> Result<(), EngineError> {
        while let Some((page, keys)) = &mut self.current {
            if let Some(position) = page.next_live(self.position) {
                self.position = position;
                self.key = Some(keys.key(position)).filter(|key| self.to.is_none_or(|to| *key < to));
                return Ok(());
            }
            self.enter(&Key::LOWEST)?;
        }
        self.key = None;
        Ok(())
    }
}
