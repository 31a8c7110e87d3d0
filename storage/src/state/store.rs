//! The store that `apply` works on.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use bravo_model::{Key, Read, Txn, Value};

use super::changes::Changes;
use super::engine::{Engine, EngineError};
use super::frozen::Frozen;
use super::gaps::{Gaps, VisitSlots};
use super::growth::Growth;
use super::layer::{Layer, Slot};
use super::merge::Sources;
use super::options::StateOptions;
use super::page::PageId;
use super::page_index::{Killed, PageIndex, PageMeta};
use super::page_keys::PageKeys;
use super::reader::PageReader;
use super::saved::Newest;
use super::spill::Sweep;

/// The rows of one Raft group.
///
/// Reads and writes cannot fail in the model's eyes. If the engine fails, the store is
/// poisoned: ask [`Self::health`] after applying and before answering anybody.
pub struct StateStore {
    pub(super) options: StateOptions,
    pub(super) reader: Arc<PageReader>,
    /// Where writes go. While nobody holds a [`Frozen`] it is the only layer, without tombstones,
    /// and no key of it is live in a page.
    pub(super) active: Layer,
    /// A layer newer than `active` that is being merged down into it; a write removes its key here.
    pub(super) draining: Option<Layer>,
    /// Layers below `active` that a [`Frozen`] holds or held, newest last.
    pub(super) frozen: Vec<Arc<Layer>>,
    /// Where scans found nothing but tombstones.
    pub(super) gaps: Gaps,
    /// What was spilled. Only changed in place while no [`Frozen`] shares it.
    pub(super) pages: Arc<PageIndex>,
    /// Pages without live rows, still to be deleted from the engine.
    pub(super) dead: Vec<PageId>,
    /// First keys of pages with few live rows, to be taken back into memory.
    pub(super) sparse: BTreeSet<Key>,
    /// Indexes of earlier contents that a [`Frozen`] still reads.
    pub(super) retired: Vec<Arc<PageIndex>>,
    pub(super) sweep: Sweep,
    pub(super) applied: u64,
    /// Where rows were written or removed since the last snapshots.
    pub(super) changes: Changes,
    pub(super) newest: Option<Newest>,
    pub(super) growth: Growth,
}

impl StateStore {
    /// An empty store over `engine`, whose contents are removed: a state is always rebuilt from
    /// snapshot and log.
    pub fn new(engine: Arc<dyn Engine>, options: StateOptions) -> Self {
        let store = Self::over(engine, options);
        if let Err(error) = store.reader.engine.clear() {
            store.reader.poison(error);
        }
        store
    }

    fn over(engine: Arc<dyn Engine>, options: StateOptions) -> Self {
        let reader = Arc::new(PageReader::new(engine, &options));
        Self {
            options,
            reader,
            active: Layer::default(),
            draining: None,
            frozen: Vec::new(),
            gaps: Gaps::default(),
            pages: Arc::default(),
            dead: Vec::new(),
            sparse: BTreeSet::new(),
            retired: Vec::new(),
            sweep: Sweep::default(),
            applied: 0,
            changes: Changes::default(),
            newest: None,
            growth: Growth::default(),
        }
    }

    /// A consistent view of this moment, in constant time; writes go on in a fresh layer above it.
    pub fn freeze(&mut self) -> Frozen {
        let unchanged = self.active.is_empty() && self.draining.is_none() && !self.frozen.is_empty();
        if !unchanged {
            self.frozen.push(Arc::new(std::mem::take(&mut self.active)));
            self.frozen.extend(self.draining.take().map(Arc::new));
        }
        let layers = self.frozen.iter().rev().cloned().collect();
        let moment = self.changes.moment();
        Frozen::new(self.pages.clone(), layers, self.reader.clone(), (self.changes.clone(), moment))
    }

    /// Bytes held in memory: rows with their overhead in all layers, and the index of pages.
    pub fn bytes(&self) -> u64 {
        let draining = self.draining.as_ref().map_or(0, Layer::bytes);
        let frozen: u64 = self.frozen.iter().map(|layer| layer.bytes()).sum();
        self.active.bytes() + draining + frozen + self.pages.bytes()
    }

    /// How many rows are in pages, of the engine or of snapshots.
    pub fn spilled_rows(&self) -> usize {
        self.pages.live()
    }

    /// How many such pages there are. A bundle counts as one.
    pub fn spilled_pages(&self) -> usize {
        self.pages.len()
    }

    /// The index of the entry after which the rows are as they are.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Notes it; batches to the engine carry it.
    pub fn set_applied(&mut self, index: u64) {
        self.applied = index;
    }

    /// An error once a row could not be read, so that answers given since may be wrong, or once the engine refused a write,
    /// so that memory would outgrow its budget: the state must be rebuilt from snapshot and log.
    pub fn health(&self) -> Result<(), EngineError> {
        self.reader.health()
    }

    /// An empty store over the same engine, to be [filled](StateStore::fill) while this one goes on, and then to
    /// [take its place](StateStore::replace).
    pub fn successor(&self) -> Self {
        Self { applied: self.applied, ..Self::over(self.reader.engine.clone(), self.options.clone()) }
    }

    /// Has the rows of `next` from now on, and none of its own, nor any failure. Views that are still held stay right.
    pub fn replace(&mut self, next: Self) {
        let old = std::mem::replace(self, next);
        self.options.memory_bytes_max = old.options.memory_bytes_max;
        self.changes = old.changes;
        self.changes.note_all();
        self.dead.extend(old.dead);
        self.retired.extend(old.retired);
        self.retired.push(old.pages);
    }

    /// All layers, newest first, over the pages.
    fn sources(&self) -> Sources<'_> {
        let mut layers = Vec::with_capacity(self.frozen.len() + 2);
        layers.extend(self.draining.as_ref());
        layers.push(&self.active);
        layers.extend(self.frozen.iter().rev().map(Arc::as_ref));
        Sources { layers, pages: &self.pages, reader: &self.reader, cached: true }
    }

    /// Whether layers or pages below the active layer have a word on `key`.
    pub(super) fn is_below(&self, key: &Key) -> bool {
        self.frozen.iter().any(|layer| layer.get(key).is_some()) || self.spilled(key).is_some()
    }

    /// A row in a page no longer counts, since the layer that is now the lowest says otherwise.
    pub(super) fn kill(&mut self, key: &Key) {
        let Some(page) = self.pages.covering(key) else { return };
        if page.is_bundle() {
            return match self.unfold(key) {
                Ok(()) => self.kill(key),
                Err(error) => self.reader.poison(error),
            };
        }
        let first = *page.first();
        let position = match page.keys() {
            Some(keys) => keys.find(key).ok(),
            None => {
                let Some((keys, position)) = self.find_in_piece(page, key) else { return };
                if self.has_room_for_keys() {
                    Arc::make_mut(&mut self.pages).learn(&first, keys);
                }
                Some(position)
            }
        };
        let Some(position) = position else { return };
        self.growth.killed += 1;
        match Arc::make_mut(&mut self.pages).kill(&first, position) {
            Killed::Absent | Killed::Row => {}
            Killed::Busy => self.move_to_engine(&first).unwrap_or_else(|error| self.reader.poison(error)),
            Killed::Sparse(first) => drop(self.sparse.insert(first)),
            Killed::Page(first) => drop(self.forget_page(&first)),
        }
    }

    /// For a page of the index whose keys are not in memory: those, and the place of `key` among them. If it never had that
    /// one, it gets a filter, which spares such reads.
    fn find_in_piece(&self, page: &PageMeta, key: &Key) -> Option<(Arc<PageKeys>, usize)> {
        if page.lacks(key) {
            return None;
        }
        let found = if self.wants_filter(page) {
            self.reader.probe(page, key, |filter| self.pages.filter(page, filter))
        } else {
            self.reader.find(page, key)
        };
        found.map_err(|error| self.reader.poison(error)).ok()?
    }

    /// Whether it has none, and there is room.
    pub(super) fn wants_filter(&self, page: &PageMeta) -> bool {
        !page.has_filter() && self.pages.bytes() < self.options.memory_bytes_max / 3 * 2
    }

    /// Whether the index of pages may take the keys of more pieces. Their filters, a tenth of that, have room for longer.
    pub(super) fn has_room_for_keys(&self) -> bool {
        self.pages.bytes() < self.options.memory_bytes_max / 2
    }

    /// The page that begins with `first` is not needed any more.
    pub(super) fn forget_page(&mut self, first: &Key) -> Option<PageMeta> {
        let page = Arc::make_mut(&mut self.pages).remove(first)?;
        self.sparse.remove(first);
        self.reader.forget(page.id);
        self.dead.extend(page.piece().is_none().then_some(page.id));
        Some(page)
    }

    /// The newest word of the layers on `key`, if they have one.
    pub(super) fn slot(&self, key: &Key) -> Option<&Slot> {
        let slot = self.draining.as_ref().and_then(|layer| layer.get(key)).or_else(|| self.active.get(key));
        slot.or_else(|| self.frozen.iter().rev().find_map(|layer| layer.get(key)))
    }

    /// The page and the position of a row that no layer has a word on.
    #[inline]
    pub(super) fn spilled(&self, key: &Key) -> Option<(Cow<'_, PageMeta>, usize)> {
        let page = self.reader.plain(self.pages.covering(key)?, key)?;
        let position = match &page {
            Cow::Borrowed(page) if page.keys().is_none() => {
                self.find_in_piece(page, key).map(|(_, position)| position).filter(|position| page.is_live(*position))
            }
            _ => self.reader.position(&page, key),
        };
        Some((page, position?))
    }
}

impl Read for StateStore {
    fn get(&self, key: &Key) -> Option<Value> {
        self.peek(key).map(Cow::into_owned)
    }

    fn peek(&self, key: &Key) -> Option<Cow<'_, Value>> {
        if let Some(slot) = self.slot(key) {
            return slot.as_ref().map(Cow::Borrowed);
        }
        let (page, position) = self.spilled(key)?;
        self.reader.value(&page, position).map(Cow::Owned)
    }

    fn scan(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(&Key, &Value) -> bool) {
        if from >= to {
            return;
        }
        let one_layer = self.draining.is_none() && self.frozen.is_empty();
        if one_layer && !self.pages.overlaps(from, to) {
            for (key, slot) in self.active.range(from, Some(to)) {
                if slot.as_ref().is_some_and(|value| !visit(key, value)) {
                    return;
                }
            }
            return;
        }
        let sources = self.sources();
        let pass =
            |from: &Key, visit: VisitSlots<'_>| if from < to { sources.slots(from, Some(to), visit) } else { Ok(()) };
        if let Err(error) = self.gaps.scan(from, pass, visit) {
            self.reader.poison(error);
        }
    }

    fn unreadable(&self, what: String) {
        self.reader.poison(EngineError::Unreadable(what));
    }

    fn contains(&self, key: &Key) -> bool {
        self.slot(key).map_or_else(|| self.spilled(key).is_some(), Slot::is_some)
    }
}

impl Txn for StateStore {
    fn put(&mut self, key: Key, value: Value) {
        self.gaps.fill(&key);
        if let Some(draining) = &mut self.draining {
            draining.remove(&key);
        }
        let is_new = self.active.put(key, Some(value));
        self.changes.note(&key, is_new, self.options.memory_bytes_max);
        if is_new && self.frozen.is_empty() {
            self.kill(&key);
        }
    }

    fn delete(&mut self, key: &Key) {
        self.changes.note(key, false, self.options.memory_bytes_max);
        if let Some(draining) = &mut self.draining {
            draining.remove(key);
        }
        if self.frozen.is_empty() {
            if self.active.remove(key).is_none() {
                self.kill(key);
            }
        } else if self.is_below(key) {
            self.active.put(*key, None);
        } else {
            self.active.remove(key);
        }
    }
}
