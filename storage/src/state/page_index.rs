//! What is on disk: pages that do not overlap, their keys, and which rows still count.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bravo_model::Key;

use super::engine::EngineError;
use super::filter::Filter;
use super::hint::Hint;
use super::page::PageId;
use super::page_keys::PageKeys;
use super::saved::SavedPiece;

/// What an entry costs beside its keys.
const META_OVERHEAD: u64 = 256;
/// And what is kept for a piece here, in the snapshot's index and among the changes.
const PIECE_OVERHEAD: u64 = 384;
/// Moving a piece to the engine costs about as much as so many reads of it.
const BUSY_READS: usize = 3;
/// Most of reading a piece of so many rows is work on their keys, which the engine's pages do not have.
const BUSY_ROWS: usize = 1_024;

/// One page as the index knows it.
#[derive(Clone)]
pub(super) struct PageMeta {
    pub(super) id: PageId,
    /// Where its rows are, if not in the engine.
    piece: Option<Arc<dyn SavedPiece>>,
    /// Of the piece, if that is a bundle. Each read asks, and the piece is seldom in the processor's cache.
    members: Option<u16>,
    first: Key,
    /// Its last key; or where the next piece begins, while its keys are not known.
    end: Bound<Key>,
    /// Those of a piece are read when one of its rows is first changed or removed, and kept if there is room.
    keys: Option<Arc<PageKeys>>,
    /// Made in their place when another key of its range is asked for or written.
    filter: OnceLock<Arc<Filter>>,
    /// A bit for each row; empty while all count.
    dead: Box<[u64]>,
    rows: usize,
    live: usize,
    /// How often the cache did not have it. Readers on several threads may lose a count.
    misses: Hint,
}

impl PageMeta {
    /// A page of the engine.
    pub(super) fn new(id: PageId, keys: &[Key]) -> Self {
        let (first, rows) = (keys.first().copied().unwrap_or(Key::LOWEST), keys.len());
        let mut page = Self::bare(id, first, Bound::Included(first), rows);
        page.learn(Arc::new(PageKeys::new(keys)));
        page
    }

    /// A piece or bundle of a snapshot, with rows from `first` to before `end`.
    pub(super) fn of_piece(first: Key, end: Key, piece: Arc<dyn SavedPiece>) -> Self {
        Self::unread(PageId::fresh_with(piece.members().unwrap_or(0)), first, Bound::Excluded(end), piece)
    }

    fn unread(id: PageId, first: Key, end: Bound<Key>, piece: Arc<dyn SavedPiece>) -> Self {
        let rows = piece.rows();
        Self { members: piece.members(), piece: Some(piece), ..Self::bare(id, first, end, rows) }
    }

    fn bare(id: PageId, first: Key, end: Bound<Key>, rows: usize) -> Self {
        let (filter, dead, misses) = (OnceLock::new(), [].into(), Hint::default());
        Self { id, piece: None, members: None, first, end, keys: None, filter, dead, rows, live: rows, misses }
    }

    /// The page of a piece that has the rows of this one, and those with these keys.
    pub(super) fn grown(self, end: Key, piece: Arc<dyn SavedPiece>, added: &[Key]) -> Self {
        let mut filter = self.filter;
        if let Some(filter) = filter.get_mut().map(Arc::make_mut) {
            added.iter().for_each(|key| filter.add(key));
        }
        Self { filter, ..Self::of_piece(self.first, end, piece) }
    }

    /// A member of this bundle, by the keys of its list and the value at that position.
    pub(super) fn member(&self, keys: &PageKeys, position: usize, value: &[u8]) -> Result<Self, EngineError> {
        let first = keys.key(position);
        let bundle = self.piece.as_ref().filter(|_| self.reaches(&first));
        let bundle = bundle.ok_or_else(|| EngineError::Snapshot("a bundle's members are out of order".to_owned()))?;
        let end = if position + 1 < keys.len() { Bound::Excluded(keys.key(position + 1)) } else { self.end };
        Ok(Self::unread(PageId(self.id.0 + 1 + position as u64), first, end, bundle.member(value)?))
    }

    /// How many pieces it stands for, if it is a bundle.
    pub(super) fn members(&self) -> Option<u16> {
        self.members
    }

    pub(super) fn is_bundle(&self) -> bool {
        self.keys.is_none() && self.members().is_some()
    }

    pub(super) fn has_all_rows(&self) -> bool {
        self.live == self.rows
    }

    /// Its piece, if no row of that was changed or removed. Memory may have other rows of its range.
    pub(super) fn untouched(&self) -> Option<&Arc<dyn SavedPiece>> {
        self.piece.as_ref().filter(|_| self.has_all_rows())
    }

    /// Whether that is the piece with this hash.
    pub(super) fn is_untouched(&self, hash: &[u8; 32]) -> bool {
        self.untouched().is_some_and(|piece| piece.hash() == hash)
    }

    pub(super) fn note_miss(&self) {
        self.misses.set(BUSY_READS.min(self.misses.get() + 1));
    }

    /// Whether it is a piece that is read again and again, and would take no more memory in the engine.
    fn is_busy(&self) -> bool {
        self.piece.is_some() && self.keys.is_some() && self.rows >= BUSY_ROWS && self.misses.get() >= BUSY_READS
    }

    pub(super) fn has_filter(&self) -> bool {
        self.filter.get().is_some()
    }

    /// Whether it has a filter which rules this key out.
    pub(super) fn lacks(&self, key: &Key) -> bool {
        self.filter.get().is_some_and(|filter| filter.lacks(key))
    }

    /// The row at this position, which counted, no longer does.
    pub(super) fn kill(&mut self, position: usize) {
        if self.dead.is_empty() {
            self.dead = vec![0; self.rows.div_ceil(64)].into();
        }
        self.dead[position / 64] |= 1 << (position % 64);
        self.live -= 1;
    }

    fn learn(&mut self, keys: Arc<PageKeys>) {
        self.end = Bound::Included(keys.len().checked_sub(1).map_or(self.first, |last| keys.key(last)));
        (self.keys, self.filter) = (Some(keys), OnceLock::new());
    }

    pub(super) fn first(&self) -> &Key {
        &self.first
    }

    pub(super) fn piece(&self) -> Option<&Arc<dyn SavedPiece>> {
        self.piece.as_ref()
    }

    pub(super) fn keys(&self) -> Option<&Arc<PageKeys>> {
        self.keys.as_ref()
    }

    /// How many rows it was written with.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// How many of them still count.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    /// Whether its range goes up to `key`, or beyond.
    pub(super) fn reaches(&self, key: &Key) -> bool {
        match &self.end {
            Bound::Included(last) => key <= last,
            Bound::Excluded(end) => key < end,
            Bound::Unbounded => true,
        }
    }

    /// Whether all of its range has `from <= key < to`.
    pub(super) fn lies_within(&self, from: &Key, to: &Key) -> bool {
        self.first >= *from && !self.reaches(to)
    }

    pub(super) fn is_live(&self, position: usize) -> bool {
        self.dead.get(position / 64).is_none_or(|dead| dead & (1 << (position % 64)) == 0)
    }

    /// The first position from this one on that still counts.
    pub(super) fn next_live(&self, mut position: usize) -> Option<usize> {
        while let Some(dead) = self.dead.get(position / 64) {
            let passed = (dead >> (position % 64)).trailing_ones() as usize;
            let is_in_this_word = passed < 64 - position % 64;
            position += passed;
            if is_in_this_word {
                break;
            }
        }
        (position < self.rows).then_some(position)
    }

    /// Rows that still count are so few that the page is not worth its place.
    pub(super) fn is_sparse(&self) -> bool {
        self.live * 4 < self.rows
    }

    fn bytes(&self) -> u64 {
        let overhead = META_OVERHEAD + if self.piece.is_some() { PIECE_OVERHEAD } else { 0 };
        let keys = self.keys.as_ref().map_or(0, |keys| keys.heap_bytes());
        overhead + keys + self.filter.get().map_or(0, |filter| filter.bytes()) + self.dead.len() as u64 * 8
    }
}

/// What became of a page when one of its rows was killed.
pub(super) enum Killed {
    /// It did not count before.
    Absent,
    /// The page lives on.
    Row,
    /// It does, and would be read faster from the engine.
    Busy,
    /// The page has few live rows left; this is its first key.
    Sparse(Key),
    /// It was the last row of the page with this first key.
    Page(Key),
}

/// All pages of a store. Each has rows of one table.
pub(super) struct PageIndex {
    tables: Box<[BTreeMap<Key, PageMeta>; 256]>,
    /// No page of the table ever had a greater key.
    tops: Box<[Key; 256]>,
    count: usize,
    live: usize,
    /// Readers of the store add filters. Views never do, so none comes while the store copies its index.
    bytes: AtomicU64,
}

impl Clone for PageIndex {
    fn clone(&self) -> Self {
        Self { tables: self.tables.clone(), tops: self.tops.clone(), bytes: self.bytes().into(), ..*self }
    }
}

impl Default for PageIndex {
    fn default() -> Self {
        let (tables, tops) = (Box::new([const { BTreeMap::new() }; 256]), Box::new([Key::LOWEST; 256]));
        Self { tables, tops, count: 0, live: 0, bytes: AtomicU64::new(0) }
    }
}

impl PageIndex {
    /// How many pages there are.
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// How many rows in pages still count.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    fn table(&self, key: &Key) -> &BTreeMap<Key, PageMeta> {
        &self.tables[usize::from(key.tag())]
    }

    /// The page with this first key.
    pub(super) fn at(&self, first: &Key) -> Option<&PageMeta> {
        self.table(first).get(first)
    }

    /// The page whose range of keys covers `key`.
    #[inline]
    pub(super) fn covering(&self, key: &Key) -> Option<&PageMeta> {
        // Most keys are of a table without pages, or newer than all that is on disk.
        if *key > self.tops[usize::from(key.tag())] {
            return None;
        }
        self.table(key).range(..=key).next_back().map(|(_, page)| page).filter(|page| page.reaches(key))
    }

    /// The greatest page of the table whose first key is below `key`.
    pub(super) fn below(&self, key: &Key) -> Option<&PageMeta> {
        self.table(key).range(..key).next_back().map(|(_, page)| page)
    }

    /// The first key of the table's lowest page above `key`.
    pub(super) fn above(&self, key: &Key) -> Option<&Key> {
        self.table(key).range((Bound::Excluded(key), Bound::Unbounded)).next().map(|(first, _)| first)
    }

    /// The pages that may have rows with `from <= key`, and `key < to` if there is such an end.
    pub(super) fn overlapping<'a>(
        &'a self,
        from: &Key,
        to: Option<&Key>,
    ) -> impl Iterator<Item = &'a PageMeta> + use<'a> {
        let (start, to) = (self.covering(from).map_or(*from, |page| page.first), to.copied());
        let tags = usize::from(from.tag())..=usize::from(to.map_or(u8::MAX, |to| to.tag()));
        let tables = self.tables.get(tags).unwrap_or_default().iter();
        let pages = tables.flat_map(move |table| table.range(start..).map(|(_, page)| page));
        pages.take_while(move |page| to.is_none_or(|to| page.first < to))
    }

    /// Whether a scan of this range has to look at pages.
    pub(super) fn overlaps(&self, from: &Key, to: &Key) -> bool {
        self.count > 0 && self.overlapping(from, Some(to)).next().is_some()
    }

    /// All pages, in key order.
    pub(super) fn all(&self) -> impl Iterator<Item = &PageMeta> {
        self.tables.iter().flat_map(BTreeMap::values)
    }

    pub(super) fn insert(&mut self, page: PageMeta) {
        if let Bound::Included(end) | Bound::Excluded(end) = page.end {
            let top = &mut self.tops[usize::from(page.first.tag())];
            *top = end.max(*top);
        }
        self.count += 1;
        self.live += page.live;
        *self.bytes.get_mut() += page.bytes();
        self.tables[usize::from(page.first.tag())].insert(page.first, page);
    }

    pub(super) fn remove(&mut self, first: &Key) -> Option<PageMeta> {
        let page = self.tables[usize::from(first.tag())].remove(first)?;
        self.count -= 1;
        self.live -= page.live;
        *self.bytes.get_mut() -= page.bytes();
        Some(page)
    }

    /// From now on the keys of the page that begins with `first` are in memory.
    pub(super) fn learn(&mut self, first: &Key, keys: Arc<PageKeys>) {
        if let Some(mut page) = self.remove(first) {
            page.learn(keys);
            self.insert(page);
        }
    }

    /// From now on `page`, which is one of this index, has a filter of its keys.
    pub(super) fn filter(&self, page: &PageMeta, filter: Filter) {
        page.filter.get_or_init(|| {
            self.bytes.fetch_add(filter.bytes(), Ordering::Relaxed);
            Arc::new(filter)
        });
    }

    /// Reads the page that begins with `first` from `copy` from now on, if that has the same bytes; answers whether it has.
    pub(super) fn relocate(&mut self, first: &Key, copy: Arc<dyn SavedPiece>) -> bool {
        let piece = self.tables[usize::from(first.tag())].get_mut(first).and_then(|page| page.piece.as_mut());
        piece.filter(|piece| piece.hash() == copy.hash()).map(|piece| *piece = copy).is_some()
    }

    /// The row at this position of the page that begins with `first` no longer counts.
    pub(super) fn kill(&mut self, first: &Key, position: usize) -> Killed {
        let page = self.tables[usize::from(first.tag())].get_mut(first);
        let Some(page) = page.filter(|page| page.is_live(position)) else { return Killed::Absent };
        let before = page.bytes();
        page.kill(position);
        *self.bytes.get_mut() += page.bytes() - before;
        self.live -= 1;
        match page.live {
            0 => Killed::Page(page.first),
            _ if page.is_sparse() => Killed::Sparse(page.first),
            _ if page.is_busy() => Killed::Busy,
            _ => Killed::Row,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_row_that_counts_is_found_across_words() {
        let keys: Vec<Key> = (0..200).map(|n| Key::new(&[1, n])).collect();
        let mut index = PageIndex::default();
        index.insert(PageMeta::new(PageId::fresh(), &keys));
        for position in (3..130).chain(131..132).chain(190..200) {
            index.kill(&keys[0], position);
        }
        let page = index.at(&keys[0]).unwrap();
        for from in 0..=200 {
            assert_eq!(page.next_live(from), (from..200).find(|position| page.is_live(*position)), "from {from}");
        }
    }
}
