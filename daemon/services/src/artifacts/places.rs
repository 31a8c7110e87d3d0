//! Where a node has its artifacts.

use std::sync::Arc;

use bravo_cluster::start::cache_asked;
use bravo_common::config::Config;
use bravo_model::limits;
use bravo_storage::blob::BlobStore;
use bravo_storage::cache::CacheOptions;
use bravo_storage::identity::DataDir;

use super::ChunkCache;
use crate::artifacts::cold::Tier;

/// Where a node has its artifacts.
pub struct Places {
    /// The chunks that it keeps.
    pub store: Arc<BlobStore>,
    /// Chunks that it is not to keep, and reads.
    pub cache: ChunkCache,
    /// Where old versions go.
    pub tier: Tier,
}

impl Places {
    /// Opens them in the node's folder.
    pub async fn open(config: &Config, data: &DataDir) -> anyhow::Result<Self> {
        let (folder, reserve) = (data.blobs(), config.artifacts.disk_reserve_bytes);
        let store = tokio::task::spawn_blocking(move || BlobStore::open(&folder, reserve)).await??;
        let cache = ChunkCache::open(&data.cache().join("chunks"), chunk_cache(config)).await?;
        Ok(Self { store: Arc::new(store), cache, tier: Tier::open(&config.cold, data.path())?.leaving(reserve) })
    }
}

fn chunk_cache(config: &Config) -> CacheOptions {
    CacheOptions {
        name: "chunks",
        memory_bytes: config.artifacts.cache_memory_bytes as usize,
        disk_bytes: config.artifacts.cache_disk_bytes as usize,
        value_bytes_max: limits::CHUNK_BYTES,
        asked: cache_asked,
        ..CacheOptions::default()
    }
}
