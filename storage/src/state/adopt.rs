//! Making a page of a piece of the newest snapshot. The store must have one layer for that.
//!
//! | the piece | what is read |
//! |---|---|
//! | is a page's piece with one more addition | that addition |
//! | has a range that was not written to since | nothing |
//! | any other | the piece and the rows of its range, to keep in memory what differs |
//!
//! In a table whose keys come in no order, each range is written to before a snapshot is finished.

use std::sync::Arc;

use bravo_model::{Key, Value};

use super::engine::EngineError;
use super::filter::Filter;
use super::layer::weight_of;
use super::merge::Sources;
use super::page::Page;
use super::page_index::PageMeta;
use super::saved::SavedPiece;
use super::store::StateStore;

/// The work of one step of maintenance, and about what each way takes of it.
pub(super) const WORK_MAX: usize = 128;
const WORK_GROWN: usize = 1;
const WORK_UNCHANGED: usize = 16;
const WORK_COMPARED: usize = 32;

/// A piece is of no use if more than this would stay in memory beside it.
const NEWER_BYTES_MAX: u64 = 256 << 10;

/// A piece, and the keys that it stands for: from `first` to before `end`, in one table.
pub(super) struct Offer {
    pub(super) first: Key,
    pub(super) end: Key,
    pub(super) piece: Arc<dyn SavedPiece>,
    /// Whether that range may have been written to since.
    pub(super) is_changed: bool,
}

/// What came of an offer.
#[derive(Default)]
pub(super) struct Adopted {
    /// How many left memory.
    pub(super) rows: usize,
    pub(super) work: usize,
}

/// How the rows of a range differ from a piece.
#[derive(Default)]
struct Difference {
    /// Positions in the piece.
    gone: Vec<usize>,
    newer: Vec<(Key, Value)>,
}

impl StateStore {
    /// Makes a page of the piece, unless too much has changed.
    pub(super) fn adopt(&mut self, offer: &Offer) -> Result<Adopted, EngineError> {
        if self.only_page(offer).is_some_and(|page| page.is_untouched(offer.piece.hash())) {
            Arc::make_mut(&mut self.pages).relocate(&offer.first, offer.piece.clone());
            return Ok(Adopted::default());
        }
        if let Some(rows) = self.adopt_grown(offer)? {
            return Ok(Adopted { rows, work: WORK_GROWN });
        }
        if !offer.is_changed {
            return Ok(Adopted { rows: self.stand_in(offer, Difference::default())?, work: WORK_UNCHANGED });
        }
        if !self.is_worth_comparing(offer) {
            return Ok(Adopted::default());
        }
        Ok(Adopted { rows: self.adopt_compared(offer)?, work: WORK_COMPARED })
    }

    fn adopt_compared(&mut self, offer: &Offer) -> Result<usize, EngineError> {
        let read = self.reader.read_piece(&offer.piece)?;
        let Some(difference) = self.difference(offer, &read)? else { return Ok(0) };
        let only_grows = difference.gone.is_empty() && !difference.newer.is_empty();
        let rows = self.stand_in(offer, difference)?;
        // Else the next new key would read the piece again.
        if only_grows
            && let Some((page, keys)) = self.pages.at(&offer.first).zip(read.keys)
            && self.wants_filter(page)
        {
            self.pages.filter(page, Filter::of(keys.iter()));
        }
        Ok(rows)
    }

    fn only_page(&self, Offer { first, end, .. }: &Offer) -> Option<&PageMeta> {
        let is_alone = self.pages.above(first).is_none_or(|next| next >= end);
        self.pages.at(first).filter(|page| is_alone && page.lies_within(first, end))
    }

    fn adopt_grown(&mut self, offer: &Offer) -> Result<Option<usize>, EngineError> {
        let Some(page) = self.only_page(offer) else { return Ok(None) };
        let Some(addition) = page.untouched().and_then(|old| offer.piece.addition_to(old.hash())) else {
            return Ok(None);
        };
        let addition = self.reader.beside(|| addition.read())?;
        let saved = addition.keyed().filter(|(key, value)| self.resident(key).is_some_and(|now| now == value));
        let saved: Vec<_> = saved.map(|(key, _)| key).collect();
        // Memory has no key of the page. So if these are too few, one of the new rows has changed since.
        if page.rows() + saved.len() != offer.piece.rows() {
            return Ok(None);
        }
        let Some(page) = self.forget_page(&offer.first) else { return Ok(None) };
        Arc::make_mut(&mut self.pages).insert(page.grown(offer.end, offer.piece.clone(), &saved));
        saved.iter().for_each(|key| drop(self.active.remove(key)));
        Ok(Some(saved.len()))
    }

    /// Rows that are being changed or removed are read faster from memory or the engine, so they stay there while they can.
    pub(super) fn must_give_up_busy_rows(&self) -> bool {
        !self.has_room_for_keys() || self.is_crowded()
    }

    fn is_worth_comparing(&self, offer: &Offer) -> bool {
        self.takes_additions()
            && offer.piece.members().is_none()
            && (self.must_give_up_busy_rows() || self.may_only_have_grown(offer))
    }

    /// Of a range that was written to. Counting its rows takes far less time than reading the piece.
    fn may_only_have_grown(&self, Offer { first, end, piece, .. }: &Offer) -> bool {
        let pages = || self.pages.overlapping(first, Some(end));
        let rows = || pages().map(PageMeta::live).sum::<usize>() + self.active.range(first, Some(end)).count();
        pages().all(PageMeta::has_all_rows) && rows() > piece.rows()
    }

    /// None if it is too large.
    fn difference(&self, offer: &Offer, page: &Page) -> Result<Option<Difference>, EngineError> {
        let gone_max = if self.must_give_up_busy_rows() { page.rows() / 2 } else { 0 };
        let (mut saved, mut found, mut bytes) = (page.keyed().enumerate().peekable(), Difference::default(), 0);
        let now = Sources { layers: vec![&self.active], pages: &self.pages, reader: &self.reader, cached: false };
        now.scan(&offer.first, Some(&offer.end), &mut |key, value| {
            while let Some((position, _)) = saved.next_if(|(_, row)| row.0 < *key) {
                found.gone.push(position);
            }
            if saved.next_if(|(_, row)| row.0 == *key && row.1 == value).is_none() {
                bytes += weight_of(value);
                found.newer.push((*key, value.clone()));
            }
            found.gone.len() <= gone_max && bytes <= NEWER_BYTES_MAX
        })?;
        found.gone.extend(saved.map(|(position, _)| position));
        Ok((found.gone.len() <= gone_max && bytes <= NEWER_BYTES_MAX).then_some(found))
    }

    /// Puts the piece in place of all that memory and other pages have of its range; answers how many rows left memory.
    fn stand_in(&mut self, offer: &Offer, difference: Difference) -> Result<usize, EngineError> {
        let Offer { first, end, piece, .. } = offer;
        for edge in [first, end] {
            if self.pages.covering(edge).is_some_and(|other| other.first() < edge) {
                self.unfold(edge)?;
            }
        }
        let others = self.pages.overlapping(first, Some(end));
        let others: Vec<_> = others.map(|other| (*other.first(), other.lies_within(first, end))).collect();
        for (other, lies_within) in others {
            if lies_within {
                self.forget_page(&other);
            } else {
                // Pages do not overlap, so the rest of its rows goes back to memory.
                self.restore(&other)?;
            }
        }
        let mut page = PageMeta::of_piece(*first, *end, piece.clone());
        difference.gone.into_iter().for_each(|position| page.kill(position));
        Arc::make_mut(&mut self.pages).insert(page);
        let left = self.active.remove_range(first, end).saturating_sub(difference.newer.len());
        for (key, value) in difference.newer {
            self.active.put(key, Some(value));
        }
        Ok(left)
    }
}
