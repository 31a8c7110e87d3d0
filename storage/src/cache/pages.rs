//! Decoded pages of spilled rows, in memory.

use std::sync::Arc;

use foyer::{Cache, CacheBuilder};

use super::counters::Asked;
use crate::state::{Page, PageCache, PageId};

/// One cache for the pages of all groups of a node, bounded by bytes.
pub struct DecodedPages {
    cache: Cache<PageId, Arc<Page>>,
    asked: Box<dyn Fn(bool) + Send + Sync>,
}

impl DecodedPages {
    /// The cache that it is counted as a tier of.
    pub const CACHE: &str = "payloads";
    /// That tier.
    pub const TIER: &str = "pages";

    /// Keeps about `bytes_max` bytes of decoded pages.
    pub fn new(bytes_max: usize, asked: Asked) -> Self {
        Self::counted_by(bytes_max, Box::new(move |hit| asked(Self::CACHE, Self::TIER, hit)))
    }

    /// The same for one who keeps counters at hand, since each row that is read asks. `asked` hears whether the page was there.
    pub fn counted_by(bytes_max: usize, asked: Box<dyn Fn(bool) + Send + Sync>) -> Self {
        let builder = CacheBuilder::new(bytes_max).with_shards(4).with_name("bravo-pages");
        Self { cache: builder.with_weighter(|_: &PageId, page: &Arc<Page>| page.bytes() + 128).build(), asked }
    }
}

impl PageCache for DecodedPages {
    fn get(&self, id: PageId) -> Option<Arc<Page>> {
        let found = self.cache.get(&id).map(|entry| entry.value().clone());
        (self.asked)(found.is_some());
        found
    }

    fn insert(&self, id: PageId, page: Arc<Page>) {
        self.cache.insert(id, page);
    }

    fn remove(&self, id: PageId) {
        self.cache.remove(&id);
    }
}
