//! A continuous backup: an archive of each group's log and snapshots in a folder or a bucket, and the way back to any time
//! in it.
//!
//! ```text
//!   leader ── ship:   committed entries ──► their chunks ──► a file of the log ──► the head
//!          └─ upkeep: does a snapshot lead up to the head? ──► snapshot; expire what no kept time needs
//!
//!   read: the last snapshot before a time + the entries stamped up to it ──► the state of a group
//! ```
//!
//! Only what is committed is written, under names that say what it is. So two nodes that both take themselves for the leader
//! write nothing wrong, only some of it twice, and the archive needs no lock and no row in the state.

mod catalog;
mod chunks;
mod expire;
mod names;
mod read;
mod ship;
mod snapshot;
mod target;
mod upkeep;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bravo_cluster::Cluster;
use bravo_cluster::raft::group::Group;
use bravo_common::ids::{META_GROUP, group_name};
use bravo_common::telemetry::events::Archiving;
use bravo_model::{Time, view};
use tokio::sync::{Mutex, Notify};

pub use catalog::Span;
pub use read::{Archive, ArchivedChunks};
pub use target::{Owner, Target};

use crate::artifacts::Artifacts;
use target::Files;

/// One node's part in the continuous backup.
pub(super) struct Archiver {
    cluster: Arc<Cluster>,
    artifacts: Arc<Artifacts>,
    target: Target,
    /// Where snapshots wait on their way.
    dir: PathBuf,
    /// Held for a snapshot, so that the disk needs room for one only.
    turn: Mutex<()>,
    restorable_at: AtomicU64,
}

/// What the two tasks of a group share. They are two so that the log goes on while a large snapshot is written.
struct Archived {
    archiver: Arc<Archiver>,
    group: Group,
    /// An entry that a snapshot and the log behind it were seen to lead up to; 0 if that is not known.
    reach: AtomicU64,
    /// Chunks were left out, which a snapshot would ask for again.
    wants_snapshot: AtomicBool,
    /// Wakes the upkeep.
    look: Notify,
}

impl Archiver {
    /// Starts the tasks.
    pub(super) fn start(artifacts: &Arc<Artifacts>, target: Target, dir: &Path) -> Arc<Self> {
        let (cluster, artifacts, dir) = (artifacts.cluster.clone(), artifacts.clone(), dir.to_owned());
        let (turn, restorable_at) = Default::default();
        let this = Arc::new(Self { cluster, artifacts, target, dir, turn, restorable_at });
        let tasks = &this.cluster.tasks;
        for group in this.cluster.groups() {
            let (name, (reach, wants_snapshot, look)) = (group_name(group.replica.group), Default::default());
            let of = Arc::new(Archived { archiver: this.clone(), group: group.clone(), reach, wants_snapshot, look });
            tasks.spawn_essential(format!("archiving the log of {name}"), ship::run(of.clone()));
            tasks.spawn_essential(format!("archiving snapshots of {name}"), upkeep::run(of));
        }
        tasks.spawn_essential("watching the continuous backup", this.clone().watch());
        this
    }

    /// The newest time that could be restored when this node last led meta; 0 for none.
    pub(super) fn restorable_at(&self) -> Time {
        self.restorable_at.load(Ordering::Relaxed)
    }

    /// Reads from the target how far it goes, and takes nobody's word for it: so it shows if nodes have different ones.
    async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(self.interval()).await;
            if self.cluster.leads(META_GROUP)
                && let Ok(Some(files)) = self.files().await
                && let Ok(at) = files.restorable_at().await
            {
                self.restorable_at.store(at, Ordering::Relaxed);
            }
        }
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(self.target.config.interval_ms)
    }

    /// This cluster's files; none while it is being formed or restored.
    async fn files(&self) -> anyhow::Result<Option<Files>> {
        let cluster = &self.cluster;
        let number = cluster.group(META_GROUP).and_then(|meta| view::cluster_number(&*meta.replica.state.read()));
        let Some(number) = number.filter(|_| !cluster.is_restoring()) else { return Ok(None) };
        let owner = Owner { cluster: cluster.name.clone(), number, partitions: cluster.partitions() };
        self.target.files_of(owner).await.map(Some)
    }
}

impl Archived {
    /// Counts a round that failed, and says when rounds begin and cease to fail.
    fn report(&self, round: anyhow::Result<()>, is_failing: &mut bool) {
        let (group, was_failing) = (self.group.replica.group, std::mem::replace(is_failing, round.is_err()));
        match round {
            Err(error) => Archiving::Failed { group, error: &format!("{error:#}"), is_first: !was_failing }.emit(),
            Ok(()) if was_failing => Archiving::Recovered(group).emit(),
            Ok(()) => {}
        }
    }
}

/// Does what waits for the disk, or for much work, beside the tasks that answer.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> anyhow::Result<T> + Send + 'static) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
