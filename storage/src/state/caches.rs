//! What a store asks of the caches in front of its pages.

use std::collections::VecDeque;
use std::sync::Arc;

use bravo_model::Value;
use parking_lot::Mutex;

use super::engine::Engine;
use super::page::{Page, PageId};
use super::page_keys::PageKeys;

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

/// Keeps pages so that one value can be read without the others. It waits for a disk only [beside](Engine::beside) `watch`.
pub trait BlockCache: Send + Sync {
    /// This page had to be decoded for one row. Its keys come with it unless the store has them.
    fn offer(&self, id: PageId, page: &Page, keys: Option<&Arc<PageKeys>>, watch: &dyn Engine);
    /// Those keys, if they are kept.
    fn keys(&self, id: PageId) -> Option<Arc<PageKeys>>;
    /// The value at a position, if the page is kept.
    fn value(&self, id: PageId, position: usize, watch: &dyn Engine) -> Option<Value>;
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
