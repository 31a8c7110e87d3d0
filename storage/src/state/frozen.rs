//! A view of one moment.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bravo_model::{Key, Read, Value};

use super::changes::{Changes, Moment};
use super::engine::EngineError;
use super::layer::Layer;
use super::merge::Sources;
use super::page_index::PageIndex;
use super::reader::PageReader;
use super::sum::RowSum;

/// BLAKE3 hashes many KiB side by side, but only if it is given them together.
const HASHED_AT_ONCE: usize = 32 << 10;

/// All rows as they were when [`super::StateStore::freeze`] was called. Cheap to clone, and readable
/// on any thread. While one is held nothing is spilled, so a reader that takes long
/// [detaches](crate::snapshot::Base::detach) it.
#[derive(Clone)]
pub struct Frozen {
    view: Arc<View>,
}

/// The digest of some neighbouring rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digested {
    /// BLAKE3 of them.
    pub hash: [u8; 32],
    /// How many bytes that covers.
    pub bytes: u64,
    /// The key of the row behind them, if there is one.
    pub next: Option<Key>,
}

/// The pages come first, so that they are let go before the layers: a store that finds its layers
/// unshared may then change its pages in place.
struct View {
    pages: Arc<PageIndex>,
    layers: Vec<Arc<Layer>>,
    reader: Arc<PageReader>,
    changes: Changes,
    moment: Moment,
}

impl Frozen {
    /// Layers newest first; what had changed until when.
    pub(super) fn new(
        pages: Arc<PageIndex>,
        layers: Vec<Arc<Layer>>,
        reader: Arc<PageReader>,
        (changes, moment): (Changes, Moment),
    ) -> Self {
        Self { view: Arc::new(View { pages, layers, reader, changes, moment }) }
    }

    /// Visits all rows in key order until `visit` answers false.
    pub fn for_each(&self, visit: &mut dyn FnMut(&Key, &Value) -> bool) -> Result<(), EngineError> {
        self.for_each_in(&Key::LOWEST, None, visit)
    }

    /// The same for rows with `from <= key`, and `key < to` if there is such an end.
    pub fn for_each_in(
        &self,
        from: &Key,
        to: Option<&Key>,
        visit: &mut dyn FnMut(&Key, &Value) -> bool,
    ) -> Result<(), EngineError> {
        self.sources(false).scan(from, to, visit)
    }

    /// The moment that this is a view of.
    pub fn moment(&self) -> Moment {
        self.view.moment
    }

    /// Whether this is the newest layer of the view.
    pub(super) fn ends_with(&self, layer: &Arc<Layer>) -> bool {
        self.view.layers.first().is_some_and(|newest| Arc::ptr_eq(newest, layer))
    }

    /// What had changed until then.
    pub(super) fn changes(&self) -> &Changes {
        &self.view.changes
    }

    /// Whether rows of this range may be others than in an earlier view of the same store, of `moment`.
    pub fn is_changed_since(&self, moment: Moment, from: &Key, to: Option<&Key>) -> bool {
        self.view.changes.is_changed(from, to, moment)
    }

    /// Whether the piece with this hash stands in for all rows of this range, and nothing there was written to.
    pub(crate) fn has_only(&self, hash: &[u8; 32], from: &Key, to: Option<&Key>) -> Result<bool, EngineError> {
        let view = &*self.view;
        if view.layers.iter().any(|layer| layer.range(from, to).next().is_some()) {
            return Ok(false);
        }
        let mut pages = view.reader.plain_in(&view.pages, from, to);
        Ok(pages.next().transpose()?.is_some_and(|page| page.is_untouched(hash)) && pages.next().is_none())
    }

    /// The rows of this range beside those of the piece with this hash. None if they are more than `rows_max`, or unless that
    /// piece is the only page there and all its rows count.
    pub(crate) fn added_to(
        &self,
        hash: &[u8; 32],
        from: &Key,
        to: &Key,
        rows_max: usize,
    ) -> Option<Vec<(Key, &Value)>> {
        let view = &*self.view;
        let mut pages = view.reader.plain_in(&view.pages, from, Some(to));
        let page = pages.next()?.ok().filter(|page| page.is_untouched(hash) && pages.next().is_none())?;
        let (lowest, upper) = view.layers.split_last()?;
        let mut slots: BTreeMap<_, _> = lowest.range(from, Some(to)).take(rows_max + 1).collect();
        for (key, slot) in upper.iter().rev().flat_map(|layer| layer.range(from, Some(to))) {
            // Only what the lowest layer overrules is marked in the page.
            if slots.len() > rows_max || view.reader.position(&page, key).is_some() {
                return None;
            }
            slots.insert(key, slot);
        }
        let rows = slots.iter().filter_map(|(key, slot)| Some((**key, slot.as_ref()?)));
        // A page that cannot be read seems to have no key.
        (slots.len() <= rows_max && self.health().is_ok()).then(|| rows.collect())
    }

    /// How many rows have `from <= key < to`. Only pages that cross an end of the range, or lie below a newer layer, may be read.
    pub(super) fn count(&self, from: &Key, to: &Key) -> Result<usize, EngineError> {
        let (view, mut count) = (&*self.view, 0);
        for page in view.reader.plain_in(&view.pages, from, Some(to)) {
            let page = page?;
            count += if page.lies_within(from, to) {
                page.live()
            } else {
                let keys = view.reader.keys(&page)?;
                let [begin, end] = [from, to].map(|edge| keys.find(edge).unwrap_or_else(|above| above));
                (begin..end).filter(|position| page.is_live(*position)).count()
            };
        }
        let Some((lowest, upper)) = view.layers.split_last() else { return Ok(count) };
        // It has no tombstones, and no key that counts in a page.
        count += lowest.range(from, Some(to)).count();
        let mut slots = BTreeMap::new();
        slots.extend(upper.iter().rev().flat_map(|layer| layer.range(from, Some(to))));
        for (key, slot) in slots {
            let in_page = || view.reader.position(&*view.reader.plain(view.pages.covering(key)?, key)?, key);
            count += usize::from(slot.is_some());
            count -= usize::from(lowest.get(key).is_some() || in_page().is_some());
        }
        Ok(count)
    }

    /// BLAKE3 over all rows, each as length and bytes of its key, then length and bytes of its
    /// value: equal on all replicas at one applied index.
    pub fn digest(&self) -> Result<[u8; 32], EngineError> {
        Ok(self.digest_from(&Key::LOWEST, u64::MAX)?.hash)
    }

    /// The same, or none as soon as `is_needless`.
    pub fn digest_unless(&self, is_needless: impl Fn() -> bool) -> Result<Option<[u8; 32]>, EngineError> {
        let Digested { hash, next, .. } = self.digest_until(&Key::LOWEST, |_| is_needless())?;
        Ok(next.is_none().then_some(hash))
    }

    /// The same of the rows from `from` on, until they are `bytes` or more.
    pub fn digest_from(&self, from: &Key, bytes: u64) -> Result<Digested, EngineError> {
        self.digest_until(from, |hashed| hashed >= bytes)
    }

    fn digest_until(&self, from: &Key, is_enough: impl Fn(u64) -> bool) -> Result<Digested, EngineError> {
        let (mut hasher, mut rows, mut next) = (blake3::Hasher::new(), Vec::new(), None);
        self.for_each_in(from, None, &mut |key, value| {
            if is_enough(hasher.count() + rows.len() as u64) {
                next = Some(*key);
                return false;
            }
            rows.push(key.as_slice().len() as u8);
            rows.extend_from_slice(key.as_slice());
            rows.extend_from_slice(&(value.len() as u32).to_le_bytes());
            rows.extend_from_slice(value);
            if rows.len() >= HASHED_AT_ONCE {
                hasher.update(rows.drain(..rows.len() - rows.len() % HASHED_AT_ONCE).as_slice());
            }
            true
        })?;
        hasher.update(&rows);
        Ok(Digested { hash: hasher.finalize().into(), bytes: hasher.count(), next })
    }

    /// The sum of all rows, or none as soon as `is_needless`.
    pub fn sum_unless(&self, is_needless: impl Fn() -> bool) -> Result<Option<RowSum>, EngineError> {
        let mut sum = Some(RowSum::default());
        self.for_each(&mut |key, value| {
            sum = sum.filter(|_| !is_needless()).map(|sum| sum + RowSum::of(key.as_slice(), value));
            sum.is_some()
        })?;
        Ok(sum)
    }

    /// An error once a spilled row could not be read, here or by the store.
    pub fn health(&self) -> Result<(), EngineError> {
        self.view.reader.health()
    }

    fn sources(&self, cached: bool) -> Sources<'_> {
        let layers = self.view.layers.iter().map(Arc::as_ref).collect();
        Sources { layers, pages: &self.view.pages, reader: &self.view.reader, cached }
    }
}

impl Read for Frozen {
    fn get(&self, key: &Key) -> Option<Value> {
        self.peek(key).map(Cow::into_owned)
    }

    fn peek(&self, key: &Key) -> Option<Cow<'_, Value>> {
        let view = &*self.view;
        if let Some(slot) = view.layers.iter().find_map(|layer| layer.get(key)) {
            return slot.as_ref().map(Cow::Borrowed);
        }
        view.reader.get(view.pages.covering(key)?, key).map(Cow::Owned)
    }

    fn scan(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(&Key, &Value) -> bool) {
        if from >= to {
            return;
        }
        if let Err(error) = self.sources(true).scan(from, Some(to), visit) {
            self.view.reader.poison(error);
        }
    }

    fn unreadable(&self, what: String) {
        self.view.reader.poison(EngineError::Unreadable(what));
    }
}
