//! The rounds in which a node looks for damage: in its snapshots, in its log, and among the replicas that it leads.

use std::sync::Arc;
use std::time::Duration;

use bravo_common::ids::group_name;
use bravo_common::telemetry::events::{Damage, DamageKind, Scrubbed};
use bravo_storage::log::LogDamage;

use super::compare::{Compared, compare};
use super::{Healing, on_disk, pause_for};
use crate::raft::group::Group;
use crate::router::Cluster;

/// The first round begins so soon, or a node that is often restarted would have none.
const FIRST_WITHIN: Duration = Duration::from_secs(60);
/// What one step reads of the log.
const STEP_BYTES: usize = 1 << 20;
/// Between a snapshot and the purge behind it. Followers get the last entries meanwhile, and so need no snapshot.
const PURGE_PAUSE: Duration = Duration::from_millis(200);
/// Pause after a try to repair the log that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// What the last comparisons of a group found.
#[derive(Default)]
struct Last {
    /// All replicas were equal when this entry was the last one applied.
    equal_at: Option<u64>,
    no_majority: Option<Damage>,
}

impl Healing {
    /// One round after the other, until the node stops.
    pub(super) async fn run_rounds(self: Arc<Self>, cluster: Arc<Cluster>) {
        let mut last: Vec<Last> = cluster.groups().iter().map(|_| Last::default()).collect();
        tokio::time::sleep(self.interval.min(FIRST_WITHIN)).await;
        loop {
            for group in cluster.groups() {
                group.scrub_snapshot(self.bytes_per_second).await;
            }
            if let Some(found) = self.scrub_log().await {
                self.repair_log(&cluster, &found).await;
            }
            for (group, last) in cluster.groups().iter().zip(&mut last) {
                self.compare_if_changed(&cluster, group, last).await;
            }
            tokio::time::sleep(self.interval).await;
        }
    }

    async fn compare_if_changed(&self, cluster: &Cluster, group: &Group, last: &mut Last) {
        if !group.replica.is_leader() {
            if let Some(damage) = last.no_majority.take() {
                damage.handed_on();
            }
            return;
        }
        let applied = group.replica.applied();
        if last.equal_at == Some(applied) {
            return;
        }
        // Each member reads for all leaders, which share the pace.
        let pace = (self.bytes_per_second / cluster.member_count().max(1) as u64).max(1);
        match compare(cluster, group, pace).await {
            Compared::Agreed { by_all } => {
                if by_all {
                    last.equal_at = Some(applied);
                    Scrubbed::Replicas.emit();
                }
                if let Some(damage) = last.no_majority.take() {
                    self.report.repaired(&damage, "a majority agrees again");
                }
            }
            Compared::NoMajority(detail) => match &last.no_majority {
                Some(damage) => damage.stays(&detail),
                None => {
                    let of = group_name(group.replica.group);
                    last.no_majority = Some(self.report.found(DamageKind::NoMajority, of, &detail));
                }
            },
            Compared::BrokeOff => {}
        }
    }

    /// Reads the log up to the first damage.
    async fn scrub_log(&self) -> Option<LogDamage> {
        let mut scrub = self.log.scrub();
        loop {
            let step;
            (step, scrub) = tokio::task::spawn_blocking(move || (scrub.step(STEP_BYTES), scrub)).await.ok()?;
            match step {
                Ok(Some(bytes)) => pause_for(bytes as u64, self.bytes_per_second).await,
                Ok(None) => {
                    Scrubbed::Log.emit();
                    return None;
                }
                Err(found) => return Some(found),
            }
        }
    }

    /// Makes the damaged segment needless. Nothing is forgotten: its entries are applied and in snapshots before it
    /// goes, and later segments have the votes.
    async fn repair_log(&self, cluster: &Cluster, found: &LogDamage) {
        let damage = self.report.found(DamageKind::Log, "the log".into(), &found.to_string());
        let kept = loop {
            let (damaged, file) = (self.damaged.clone(), self.log_folder.join(found.file_name()));
            match on_disk(move || damaged.keep_segment(&file)).await {
                Ok(kept) => break kept,
                Err(error) => damage.stays(&format!("the segment could not be kept in damaged/: {error:#}")),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };
        while let Err(error) = self.purge(cluster, found.segment).await {
            damage.stays(&format!("{error:#}"));
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.report.repaired(&damage, &format!("snapshots have its entries; the segment is in {}", kept.display()));
    }

    async fn purge(&self, cluster: &Cluster, segment: u32) -> anyhow::Result<()> {
        self.log.leave_segment(segment)?;
        while self.log.has_segment(segment) {
            let holder = self.log.oldest_holder().and_then(|id| cluster.group(id));
            if let Some(group) = holder {
                group.snapshot_now().await?;
            }
            tokio::time::sleep(PURGE_PAUSE).await;
            if let Some(group) = holder {
                group.raft.trigger().purge_log(group.log_status().snapshot).await?;
            }
        }
        Ok(())
    }
}
