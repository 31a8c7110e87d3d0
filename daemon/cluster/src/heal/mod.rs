//! Finds damage to what a node stores, and repairs it without forgetting an entry or a vote (ADR 17).
//!
//! ```text
//!  rounds ─┬─ the log ───────── damaged ──► snapshots cover the segment, and it is purged
//!          ├─ snapshots ─────── damaged ─┐                ┌─► all rows are in memory: a new snapshot of them
//!          └─ compare (leader) ─ differs ─┴─► set aside ─► repair ─► fetch ◄── offer (leader): compared, one at a time
//!  a start ─────────────────── damaged ───────────────► at_start ──────┘
//! ```

mod at_start;
mod compare;
mod fetch;
mod offer;
mod repair;
mod report;
mod rounds;
mod verdict;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bravo_common::config::Config;
use bravo_common::ids::{NodeId, group_name};
use bravo_storage::damaged::Damaged;
use bravo_storage::identity::DataDir;
use bravo_storage::log::SharedLog;

use crate::disk_space::DiskSpace;
use crate::members::Member;
use crate::router::Cluster;
use crate::transport::Transport;
use report::Report;

/// What checks and repairs of one node work with.
pub(crate) struct Healing {
    /// Where damaged files are kept.
    pub(crate) damaged: Damaged,
    node: NodeId,
    log: SharedLog,
    log_folder: PathBuf,
    snapshots: PathBuf,
    space: Arc<DiskSpace>,
    transport: Arc<Transport>,
    founders: BTreeMap<NodeId, Member>,
    report: Report,
    /// Between two rounds; zero for none.
    interval: Duration,
    bytes_per_second: u64,
}

impl Healing {
    /// Before the groups start, since one may need a repair for that.
    pub(crate) fn new(
        config: &Config,
        data: &DataDir,
        (log, space): (&SharedLog, &Arc<DiskSpace>),
        transport: &Arc<Transport>,
        founders: BTreeMap<NodeId, Member>,
    ) -> Arc<Self> {
        Arc::new(Self {
            damaged: Damaged::new(data.path(), config.storage.damaged_bytes_max),
            node: config.node.id,
            log: log.clone(),
            log_folder: data.log(),
            snapshots: data.snapshot(),
            space: space.clone(),
            transport: transport.clone(),
            founders,
            report: Report::new(config.node.id),
            interval: Duration::from_millis(config.storage.scrub_interval_ms),
            bytes_per_second: config.storage.scrub_bytes_per_second,
        })
    }

    /// Begins to check, to repair, and to help others with both.
    pub(crate) fn start(self: &Arc<Self>, cluster: &Arc<Cluster>) {
        compare::answer(cluster);
        offer::answer(cluster);
        let tasks = &cluster.tasks;
        tasks.spawn_essential("reporting damage", self.report.write_to(cluster.clone()));
        for group in cluster.groups() {
            let name = format!("repairing {}", group_name(group.replica.group));
            tasks.spawn_essential(name, self.clone().repair_when_set_aside(cluster.clone(), group.clone()));
        }
        if !self.interval.is_zero() {
            tasks.spawn_essential("looking for damage", self.clone().run_rounds(cluster.clone()));
        }
    }
}

/// Waits for as long as so many bytes take at this pace.
async fn pause_for(bytes: u64, bytes_per_second: u64) {
    tokio::time::sleep(Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64)).await;
}

/// Runs what waits for the disk.
async fn on_disk<T, E>(work: impl FnOnce() -> Result<T, E> + Send + 'static) -> anyhow::Result<T>
where
    T: Send + 'static,
    E: Into<anyhow::Error> + Send + 'static,
{
    tokio::task::spawn_blocking(work).await?.map_err(Into::into)
}
