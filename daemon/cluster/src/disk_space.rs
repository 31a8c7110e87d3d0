//! Whether this node's disk has room for what is new.
//!
//! A node stops when its disk is full, and needs some free space to start again. So each node reports with every answer
//! to a leader whether its reserve is in use, and a leader refuses new jobs while fewer than a majority of its voters
//! have space. Existing jobs still run, since finishing them frees space.

use std::fs::DirEntry;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bravo_common::telemetry::events::DiskSeen;
use bravo_common::time::next_beat;
use bravo_storage::blob::Space;

/// Between two looks at the disk.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// One node's disk.
#[derive(Debug)]
pub struct DiskSpace {
    data: PathBuf,
    snapshots: PathBuf,
    reserve: u64,
    is_low: AtomicBool,
    is_tight: AtomicBool,
}

impl DiskSpace {
    /// Of the disk that holds these folders, so many bytes are to stay free.
    pub(crate) fn new(data: &Path, snapshots: &Path, reserve: u64) -> Arc<Self> {
        let (is_low, is_tight) = Default::default();
        let this = Self { data: data.into(), snapshots: snapshots.into(), reserve, is_low, is_tight };
        this.look();
        Arc::new(this)
    }

    /// Whether less than the reserve is free.
    pub(crate) fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Relaxed)
    }

    /// Whether the reserve is nearly reached: what is only nice to have must give way before jobs are refused.
    pub(crate) fn is_tight(&self) -> bool {
        self.is_tight.load(Ordering::Relaxed)
    }

    /// Whether a leader's snapshot may take so many bytes. It may lead to less log, and so make room itself; half of the reserve
    /// stays for what else is written meanwhile.
    pub(crate) fn has(&self, bytes: u64) -> bool {
        let space = self.snapshots.ancestors().find_map(|folder| Space::of(folder).ok());
        space.is_none_or(|space| space.free.saturating_sub(space.reserve(self.reserve, 8) / 2) >= bytes)
    }

    /// Waits until the disk has so many bytes for a leader's snapshot. False if it has not in time.
    pub async fn wait_for(&self, bytes: u64, patience: Duration) -> bool {
        let until = Instant::now() + patience;
        while !self.has(bytes) {
            if Instant::now() >= until {
                return false;
            }
            tokio::time::sleep(LOOK_EVERY.min(patience)).await;
        }
        true
    }

    /// Looks once a second, until the node stops.
    pub(crate) async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep_until(next_beat(LOOK_EVERY)).await;
            let this = self.clone();
            let _ = tokio::task::spawn_blocking(move || this.look()).await;
        }
    }

    fn look(&self) {
        let Ok(space) = Space::of(&self.data) else { return };
        // If every part of a state changed, the whole new snapshot is written before the old one goes.
        let groups = files(&self.snapshots).map(|group| files(&group.path()).filter_map(bytes).sum());
        let needed = space.reserve(self.reserve, 8).saturating_add(groups.max().unwrap_or_default());
        let is_low = space.free < needed;
        self.is_tight.store(space.free < needed.saturating_add(space.reserve(self.reserve, 8)), Ordering::Relaxed);
        let has_changed = self.is_low.swap(is_low, Ordering::Relaxed) != is_low;
        DiskSeen { free: space.free, needed, is_low, has_changed }.emit();
    }
}

fn files(folder: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten()
}

fn bytes(file: DirEntry) -> Option<u64> {
    file.metadata().ok().map(|about| about.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_snapshot_that_the_disk_has_no_room_for_is_refused_after_a_pause_and_any_other_is_taken_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskSpace::new(dir.path(), &dir.path().join("snapshot"), 0);
        let (patience, began) = (Duration::from_millis(50), Instant::now());
        assert!(!disk.wait_for(u64::MAX, patience).await);
        assert!(began.elapsed() >= patience, "its leader sends it again at once");
        assert!(disk.wait_for(0, patience).await, "its size is not known");
    }

    #[test]
    fn a_snapshot_leaves_half_of_the_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space::of(dir.path()).unwrap();
        let disk = DiskSpace::new(dir.path(), dir.path(), u64::MAX);
        assert!(!disk.has(space.all - space.all / 16));
    }
}
