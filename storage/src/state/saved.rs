//! Rows that the newest snapshot has need no other place.
//!
//! A piece of it becomes a page (see `adopt`): nothing is written, and not even its keys stay in memory.
//! Pieces that hold rows of several tables never do. So small tables, which each command asks, and the ends of
//! large ones, where rows are added, are always in memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use bravo_model::Key;

use super::adopt::{Adopted, Offer, WORK_MAX};
use super::changes::Moment;
use super::engine::EngineError;
use super::filter::{Filter, KeyHash};
use super::frozen::Frozen;
use super::layer::{Layer, ROW_OVERHEAD, TABLES, weight_of};
use super::page::Page;
use super::page_index::PageMeta;
use super::store::StateStore;

/// Less memory than this is not worth reading a piece for.
const FREED_BYTES_MIN: u64 = 4 << 10;
/// A range is worked on until it has lost no row for so many snapshots. When many projects take turns, it misses some by chance.
const REST_SNAPSHOTS: usize = 16;

/// A snapshot, as a store sees it: all rows in pieces, in key order. A bundle counts as one piece.
pub trait Saved: Send + Sync {
    /// How many pieces there are.
    fn pieces(&self) -> usize;

    /// Where the keys of a piece begin.
    fn first_key(&self, piece: usize) -> Key;

    /// One piece, which can be read for as long as it is held.
    fn piece(&self, piece: usize) -> Arc<dyn SavedPiece>;

    /// The files that the pieces lie in.
    fn files(&self) -> BTreeSet<u64>;

    /// Whether the next snapshot can add rows to its pieces without writing them again.
    fn takes_additions(&self) -> bool;
}

/// Some neighbouring rows of a snapshot.
pub trait SavedPiece: Send + Sync {
    /// Whether it needs no files but these.
    fn lies_in(&self, files: &BTreeSet<u64>) -> bool;

    /// Pieces with equal hashes have equal rows.
    fn hash(&self) -> &[u8; 32];

    /// How many pieces it stands for, if it is a bundle.
    fn members(&self) -> Option<u16>;

    /// The member that a value of a bundle's list describes.
    fn member(&self, value: &[u8]) -> Result<Arc<dyn SavedPiece>, EngineError>;

    /// If it is the piece with this hash and more rows: a small part of it that has all of those.
    fn addition_to(&self, earlier: &[u8; 32]) -> Option<&dyn SavedPiece>;

    /// How many rows it has.
    fn rows(&self) -> usize;

    /// Its keys and values, or a bundle's list; anything but what was written is refused.
    fn read(&self) -> Result<Page, EngineError>;

    /// The hashes of all keys that it has, and of some that it had, if they can be read without its rows.
    fn key_hashes(&self) -> Option<Vec<KeyHash>>;

    /// Reads it for one key.
    fn probe(&self, key: &Key) -> Result<Probed, EngineError>;
}

/// Whether a piece has a key.
pub enum Probed {
    /// It does or did, and these are its rows.
    Has(Page),
    /// It does not. A filter of its keys takes far less time than a page, since it needs no order.
    Lacks(Filter),
}

/// The newest snapshot of a store, and what is left to do about it.
pub(super) struct Newest {
    snapshot: Arc<dyn Saved>,
    moment: Moment,
    /// Those of the snapshots before, the latest first.
    earlier: [Moment; REST_SNAPSHOTS],
    files: BTreeSet<u64>,
    /// Pieces that are not pages yet, the next one last. Made when memory is short.
    open: Option<Vec<usize>>,
    /// Pieces that have the rows of a page and more. Only once they are pages can the next snapshot add to them.
    grown: Vec<usize>,
    /// First keys of pages whose files the snapshot has given up: their room on disk is free only when they go.
    stale: Vec<Key>,
}

impl Newest {
    /// What is earlier for the next snapshot.
    fn moments(&self) -> [Moment; REST_SNAPSHOTS] {
        std::array::from_fn(|age| age.checked_sub(1).map_or(self.moment, |age| self.earlier[age]))
    }

    fn is_stale(&self, page: &PageMeta) -> bool {
        page.piece().is_some_and(|piece| !piece.lies_in(&self.files))
    }

    pub(super) fn note_if_stale(&mut self, page: &PageMeta) {
        if self.is_stale(page) {
            self.stale.push(*page.first());
        }
    }

    fn note_if_outgrown(&mut self, page: &PageMeta) {
        let Some(old) = page.untouched().filter(|_| !page.is_bundle() && self.snapshot.takes_additions()) else {
            return;
        };
        for piece in self.piece_of(page.first())..self.snapshot.pieces() {
            let new = self.snapshot.piece(piece);
            if !page.reaches(&self.snapshot.first_key(piece)) || new.hash() == old.hash() || new.members().is_some() {
                break;
            }
            self.grown.push(piece);
        }
    }

    /// Where the keys of a piece end, if it may become a page.
    fn end_of(&self, piece: usize) -> Option<Key> {
        let next = (piece + 1 < self.snapshot.pieces()).then(|| self.snapshot.first_key(piece + 1))?;
        (next.tag() == self.snapshot.first_key(piece).tag()).then_some(next)
    }

    /// The last piece that begins at `key` or before it.
    fn piece_of(&self, key: &Key) -> usize {
        let (mut low, mut high) = (0, self.snapshot.pieces());
        while high - low > 1 {
            let middle = (low + high) / 2;
            if self.snapshot.first_key(middle) <= *key { low = middle } else { high = middle }
        }
        low
    }
}

impl StateStore {
    /// A snapshot of `view` is in pieces that begin with these keys, in order: from now on changes are told apart by
    /// piece, and so are those since the view. Nothing happens if other contents took the place of the view's.
    pub fn divide(&mut self, first_keys: impl Iterator<Item = Key>, view: &Frozen) {
        let Some(below) = self.frozen.iter().position(|layer| view.ends_with(layer)) else { return };
        let newer = self.frozen.iter().skip(below + 1).map(Arc::as_ref);
        let newer: Vec<&Layer> = newer.chain(&self.draining).chain([&self.active]).collect();
        let is_changed =
            |from: &Key, to: Option<&Key>| newer.iter().any(|layer| layer.range(from, to).next().is_some());
        self.changes.divide(first_keys, view.changes(), is_changed);
    }

    /// `snapshot` has the rows of that moment. From now on its pieces stand in for rows that memory has no room for.
    pub fn saved(&mut self, snapshot: Arc<dyn Saved>, moment: Moment) {
        self.changes.written.forget_until(moment);
        let (files, grown, stale) = (snapshot.files(), Vec::new(), Vec::new());
        let earlier = self.newest.as_ref().map_or([moment; REST_SNAPSHOTS], Newest::moments);
        let newest = self.newest.insert(Newest { snapshot, moment, earlier, files, open: None, grown, stale });
        for page in self.pages.all() {
            newest.note_if_stale(page);
            newest.note_if_outgrown(page);
        }
        newest.grown.dedup();
    }

    pub(super) fn takes_additions(&self) -> bool {
        self.newest.as_ref().is_some_and(|newest| newest.snapshot.takes_additions())
    }

    /// Whether a snapshot now would write pieces whole that one after some more maintenance would only add to.
    pub fn has_outgrown_pages(&self) -> bool {
        self.newest.as_ref().is_some_and(|newest| !newest.grown.is_empty())
    }

    /// Whether rows are to go that the snapshot has. They go before the budget is used up: none can while the next snapshot
    /// is written, and what comes meanwhile needs room.
    pub(super) fn is_shedding(&self) -> bool {
        let has_pieces = |newest: &Newest| newest.open.as_ref().is_none_or(|open| !open.is_empty());
        self.has_outgrown_pages() || (self.is_short_of_memory() && self.newest.as_ref().is_some_and(has_pieces))
    }

    pub(super) fn is_short_of_memory(&self) -> bool {
        self.bytes() > self.options.memory_bytes_max / 4 * 3
    }

    /// Lets go of the rows of some pieces; answers how many rows left memory.
    pub(super) fn shed(&mut self) -> Result<usize, EngineError> {
        let (mut work, mut rows) = (0, 0);
        while work < WORK_MAX
            && self.is_shedding()
            && let Some(piece) = self.next_to_shed()
        {
            let done = self.close(piece)?;
            (work, rows) = (work + done.work, rows + done.rows);
        }
        Ok(rows)
    }

    /// Those that have grown, then the open ones.
    fn next_to_shed(&mut self) -> Option<usize> {
        if let Some(piece) = self.newest.as_mut()?.grown.pop() {
            return Some(piece);
        }
        if let Some(unlisted) = self.newest.as_ref().filter(|newest| newest.open.is_none()) {
            self.newest.as_mut()?.open = Some(self.open_pieces(unlisted));
        }
        self.newest.as_mut()?.open.as_mut()?.pop()
    }

    /// Those that were written to longest ago go first. But a table that gains rows everywhere and is too large to stay in
    /// memory goes before them: each snapshot would write what stays of it whole, while it only adds to pages.
    fn open_pieces(&self, newest: &Newest) -> Vec<usize> {
        let (mut open, mut gaining) = (Vec::new(), [0; TABLES]);
        for number in 0..newest.snapshot.pieces() {
            let Some(end) = newest.end_of(number) else { continue };
            let (first, piece) = (newest.snapshot.first_key(number), newest.snapshot.piece(number));
            let (latest, table) = (self.changes.latest(&first, Some(&end)), usize::from(first.tag()));
            let gains = latest.any > newest.moment && latest.altered <= newest.earlier[0] && piece.members().is_none();
            if gains && self.takes_additions() {
                gaining[table] += piece.rows() as u64 * ROW_OVERHEAD;
            }
            let is_page = self.pages.at(&first).is_some_and(|page| page.is_untouched(piece.hash()));
            if !(is_page || self.is_worked_on_disk(newest, number)) {
                open.push((gains.then_some(table), latest.any, number));
            }
        }
        let is_large = |table: usize| gaining[table] > self.options.memory_bytes_max / 2;
        open.sort_unstable_by_key(|(gains, moment, number)| (!gains.is_some_and(is_large), *moment, *number));
        open.into_iter().rev().map(|(.., number)| number).collect()
    }

    /// Whether the range of a piece lately lost rows, and had better keep its pages. The piece would free little but their keys,
    /// and the next write would read it for those.
    fn is_worked_on_disk(&self, newest: &Newest, piece: usize) -> bool {
        let Some(end) = &newest.end_of(piece) else { return false };
        let first = &newest.snapshot.first_key(piece);
        let mut weights = self.active.range(first, Some(end)).flat_map(|(_, slot)| slot).map(|value| weight_of(value));
        self.changes.latest(first, Some(end)).altered > newest.earlier[REST_SNAPSHOTS - 1]
            && !self.must_give_up_busy_rows()
            && self.pages.overlapping(first, Some(end)).any(|page| page.keys().is_some())
            && weights.try_fold(FREED_BYTES_MIN, u64::checked_sub).is_some()
    }

    /// Whether pages are left whose files are to go.
    pub(super) fn has_stale_pages(&self) -> bool {
        self.newest.as_ref().is_some_and(|newest| !newest.stale.is_empty())
    }

    /// Moves one page off a file that is to go: to the piece that has its rows now, or else to the engine. Answers whether
    /// it had to be read for that.
    pub(super) fn renew_stale(&mut self) -> Result<bool, EngineError> {
        let Some(newest) = &mut self.newest else { return Ok(false) };
        let Some(first) = newest.stale.pop() else { return Ok(false) };
        let piece = newest.piece_of(&first);
        let Some(old) = self.stale_at(&first) else { return Ok(false) };
        let is_untouched = old.untouched().is_some();
        if is_untouched || !self.newest.as_ref().is_some_and(|newest| self.is_worked_on_disk(newest, piece)) {
            self.close(piece)?;
        }
        let Some(old) = self.stale_at(&first) else { return Ok(!is_untouched) };
        if old.is_bundle() {
            self.unfold(&first)?;
        } else if !self
            .copy_in(piece, &first)?
            .is_some_and(|copy| Arc::make_mut(&mut self.pages).relocate(&first, copy))
        {
            self.move_to_engine(&first)?;
        }
        Ok(true)
    }

    fn stale_at(&self, first: &Key) -> Option<&PageMeta> {
        self.pages.at(first).filter(|page| self.newest.as_ref().is_some_and(|newest| newest.is_stale(page)))
    }

    /// A piece of the newest snapshot; of a bundle, the member that begins with `first`.
    fn copy_in(&self, piece: usize, first: &Key) -> Result<Option<Arc<dyn SavedPiece>>, EngineError> {
        let Some(newest) = self.newest.as_ref().filter(|newest| piece < newest.snapshot.pieces()) else {
            return Ok(None);
        };
        let piece = newest.snapshot.piece(piece);
        if piece.members().is_none() {
            return Ok(Some(piece));
        }
        let list = self.reader.beside(|| piece.read())?;
        let value = list.keys.as_ref().and_then(|keys| list.value(keys.find(first).ok()?));
        value.map(|value| piece.member(&value)).transpose()
    }

    /// Makes a page of a piece, if it may become one.
    fn close(&mut self, piece: usize) -> Result<Adopted, EngineError> {
        let Some(newest) = &self.newest else { return Ok(Adopted::default()) };
        let Some(end) = newest.end_of(piece) else { return Ok(Adopted::default()) };
        let first = newest.snapshot.first_key(piece);
        let is_changed = self.changes.is_changed(&first, Some(&end), newest.moment);
        self.adopt(&Offer { first, end, piece: newest.snapshot.piece(piece), is_changed })
    }
}
