//! Pages that stand for many pieces of a snapshot.
//!
//! Memory has one entry for a bundle. Reads find its members in its list, which is cached like a page. The first write puts
//! the members into the index in its place.

use std::borrow::Cow;
use std::sync::Arc;

use bravo_model::Key;

use super::engine::EngineError;
use super::page_index::{PageIndex, PageMeta};
use super::reader::{self, PageReader};
use super::store::StateStore;

/// Pages in key order, none of which is a bundle.
pub(super) type Plain<'a> = Box<dyn Iterator<Item = Result<Cow<'a, PageMeta>, EngineError>> + 'a>;

impl PageReader {
    /// The members of a bundle, from the one that covers `from` on.
    fn members<'a>(&self, bundle: &'a PageMeta, from: &Key) -> Result<Plain<'a>, EngineError> {
        let list = self.list(bundle)?;
        let keys = reader::keys_of(bundle, &list)?;
        let start = keys.find(from).unwrap_or_else(|above| above.saturating_sub(1));
        Ok(Box::new((start..keys.len()).map(move |position| {
            bundle.member(&keys, position, &reader::value_of(bundle.id, &list, position)?).map(Cow::Owned)
        })))
    }

    /// The page itself, or of a bundle the member that covers `key`.
    pub(super) fn plain<'a>(&self, page: &'a PageMeta, key: &Key) -> Option<Cow<'a, PageMeta>> {
        if !page.is_bundle() {
            return Some(Cow::Borrowed(page));
        }
        let member = self.members(page, key).and_then(|mut members| members.next().transpose());
        member.map_err(|error| self.poison(error)).ok()?
    }

    /// The pages and members of bundles that may have rows with `from <= key`, and `key < to` if there is such an end.
    pub(super) fn plain_in<'a>(&'a self, pages: &'a PageIndex, from: &Key, to: Option<&Key>) -> Plain<'a> {
        let (pages, from, to) = (pages.overlapping(from, to), *from, to.copied());
        let all = pages.flat_map(move |page| {
            let (one, members) = match page.is_bundle().then(|| self.members(page, &from)) {
                None => (Some(Ok(Cow::Borrowed(page))), None),
                Some(Err(error)) => (Some(Err(error)), None),
                Some(Ok(members)) => (None, Some(members)),
            };
            one.into_iter().chain(members.into_iter().flatten())
        });
        Box::new(all.take_while(move |page| page.as_ref().ok().zip(to).is_none_or(|(page, to)| *page.first() < to)))
    }
}

impl StateStore {
    /// If a bundle covers `key`, its members take its place.
    pub(super) fn unfold(&mut self, key: &Key) -> Result<(), EngineError> {
        let Some(bundle) = self.pages.covering(key).filter(|page| page.is_bundle()) else { return Ok(()) };
        let first = *bundle.first();
        let members = self.reader.members(bundle, &first)?.map(|member| member.map(Cow::into_owned));
        let members = members.collect::<Result<Vec<_>, _>>()?;
        self.forget_page(&first);
        for member in members {
            if let Some(newest) = &mut self.newest {
                newest.note_if_stale(&member);
            }
            Arc::make_mut(&mut self.pages).insert(member);
        }
        Ok(())
    }
}
