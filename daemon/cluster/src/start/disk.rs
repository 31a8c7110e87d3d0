//! What the groups of a node share on disk.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use bravo_common::config::Config;
use bravo_storage::identity::DataDir;
use bravo_storage::log::{LogOptions, SharedLog};
use bravo_storage::state::Engines;

use super::caches::Caches;
use crate::disk_space::DiskSpace;
use crate::raft::state::Calls;

/// One node's log, rows and snapshots.
pub(super) struct Disk {
    pub(super) log: SharedLog,
    pub(super) engines: Engines,
    pub(super) calls: Calls,
    pub(super) snapshots: PathBuf,
    pub(super) caches: Caches,
    pub(super) space: Arc<DiskSpace>,
}

impl Disk {
    pub(super) async fn open(config: &Config, data: &DataDir) -> anyhow::Result<Self> {
        let (log, options, state) = (data.log(), log_options(config), data.state());
        let opened = tokio::task::spawn_blocking(move || {
            let log = SharedLog::open(&log, options).context("the Raft log")?;
            anyhow::Ok((log, Engines::open(&state).context("the state folder")?))
        });
        let (log, engines) = opened.await??;
        let caches = Caches::open(config, &data.cache()).await?;
        let space = DiskSpace::new(data.path(), &data.snapshot(), config.storage.disk_reserve_bytes);
        Ok(Self { log, engines, calls: Calls::default(), snapshots: data.snapshot(), caches, space })
    }
}

fn log_options(config: &Config) -> LogOptions {
    LogOptions {
        segment_bytes: config.storage.log_segment_bytes,
        cache_bytes: config.storage.log_cache_bytes as usize,
        queue_bytes_max: config.storage.log_queue_bytes_max as usize,
    }
}
