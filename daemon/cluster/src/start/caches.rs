//! The caches in front of rows that left memory, and how they share what is configured.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use bravo_common::config::Config;
use bravo_common::telemetry::events::CacheAsked;
use bravo_storage::cache::{CacheOptions, DecodedPages, PageBlocks, PayloadCache};
use bravo_storage::state::BlockCache;

/// In the order in which they are asked.
pub(super) struct Caches {
    pub(super) pages: Arc<DecodedPages>,
    pub(super) blocks: Option<Arc<dyn BlockCache>>,
    pub(super) values: PayloadCache,
}

impl Caches {
    pub(super) async fn open(config: &Config, dir: &Path) -> anyhow::Result<Self> {
        let (memory, disk) = (config.storage.cache_memory_bytes as usize, config.storage.cache_disk_bytes);
        let asked = CacheAsked::counter(DecodedPages::CACHE, DecodedPages::TIER);
        let pages = Arc::new(DecodedPages::counted_by(memory / 2, asked));
        let file = dir.join("blocks");
        discard(&file);
        let blocks = (disk > 0).then(|| blocks(&file, memory / 4, disk / 4 * 3)).flatten();
        let values = CacheOptions {
            name: DecodedPages::CACHE,
            memory_bytes: if blocks.is_some() { memory / 4 } else { memory / 2 },
            disk_bytes: disk as usize / 4,
            asked: cache_asked,
            ..CacheOptions::default()
        };
        Ok(Self { pages, blocks, values: PayloadCache::open(&dir.join("payloads"), values).await? })
    }
}

/// Freeing a large file takes a second. It happens when the file is closed, so the start need not wait for it.
fn discard(path: &Path) {
    if let Ok(file) = File::open(path)
        && fs::remove_file(path).is_ok()
    {
        tokio::task::spawn_blocking(|| drop(file));
    }
}

fn blocks(path: &Path, memory_bytes: usize, disk_bytes: u64) -> Option<Arc<dyn BlockCache>> {
    let asked = CacheAsked::counter(DecodedPages::CACHE, PageBlocks::TIER);
    match PageBlocks::create(path, memory_bytes, disk_bytes, asked) {
        Ok(blocks) => Some(Arc::new(blocks)),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "the cache goes on without blocks");
            None
        }
    }
}

/// Counts what caches are asked.
pub fn cache_asked(cache: &'static str, tier: &'static str, hit: bool) {
    CacheAsked { cache, tier, hit }.emit();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_blocks_of_the_last_start_go_also_if_the_disk_cache_is_now_off() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::default());
        config.storage.cache_disk_bytes = 0;
        fs::write(dir.path().join("blocks"), "old").unwrap();
        assert!(Caches::open(&config, dir.path()).await.unwrap().blocks.is_none());
        assert!(!dir.path().join("blocks").exists());
    }
}
