//! Repairs a replica that is set aside, while its group runs.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bravo_common::ids::group_name;
use bravo_common::telemetry::events::{Damage, DamageKind};
use bravo_storage::damaged::Mark;

use super::Healing;
use super::fetch::Fetched;
use crate::protocol::SetAside;
use crate::raft::group::Group;
use crate::router::Cluster;

/// How often a replica that is set aside tells the others so, and tries to hand the group over.
const TELL_EVERY: Duration = Duration::from_secs(1);
/// The pause after a first try that failed. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// How long this replica may take to apply the last entry of the snapshot that it fetched.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

impl Healing {
    /// Repairs the replica each time that it is set aside.
    pub(super) async fn repair_when_set_aside(self: Arc<Self>, cluster: Arc<Cluster>, group: Group) {
        let mut findings = group.replica.watch_findings();
        while findings.wait_for(|findings| !findings.is_empty()).await.is_ok() {
            tokio::select! {
                biased;
                () = avoid_leading(&cluster, &group) => {}
                () = self.repair(&group) => {}
            }
        }
    }

    /// Tries until all findings are repaired.
    async fn repair(&self, group: &Group) {
        let replica = &group.replica;
        let (mut open, mut kept, mut pause) = (BTreeMap::<Mark, Damage>::new(), None, PAUSE_MIN);
        while replica.is_set_aside() {
            let findings = replica.watch_findings().borrow().clone();
            for (mark, why) in findings {
                let kind = if mark == Mark::Differs { DamageKind::Differs } else { DamageKind::Unreadable };
                open.entry(mark).or_insert_with(|| self.report.found(kind, group_name(replica.group), &why));
            }
            match self.try_repair(group, &open, &mut kept).await {
                Ok(how) => {
                    for (mark, damage) in std::mem::take(&mut open) {
                        replica.take_back(mark);
                        self.report.repaired(&damage, &how);
                    }
                    kept = None;
                }
                Err(error) => {
                    open.values().for_each(|damage| damage.stays(&format!("{error:#}")));
                    tokio::time::sleep(pause).await;
                    pause = PAUSE_MAX.min(2 * pause);
                }
            }
        }
    }

    /// Answers how it was repaired. `kept` is where an earlier try put the old files.
    async fn try_repair(
        &self,
        group: &Group,
        open: &BTreeMap<Mark, Damage>,
        kept: &mut Option<PathBuf>,
    ) -> anyhow::Result<String> {
        let replica = &group.replica;
        if kept.is_none() && !open.contains_key(&Mark::Unreadable) {
            // The rows that differ may be in no file yet.
            group.snapshot_now().await?;
        }
        let _held = replica.hold_snapshots().await;
        let kept = match kept {
            Some(kept) => kept,
            None => kept.insert(self.keep_snapshot(replica.group).await?),
        };
        if !open.contains_key(&Mark::Differs) && group.rewrite_snapshot().await? {
            return Ok(format!("written anew from memory; the old files are in {}", kept.display()));
        }
        // Before the leader is asked, which then reads all of its rows.
        let bytes = group.newest_snapshot().map_or(0, |file| file.row_bytes());
        anyhow::ensure!(self.space.has(bytes), "the disk has no room for a snapshot of about {bytes} bytes");
        let Fetched { file, leader, .. } = self.fetch(replica.group, group.membership().1, replica.applied()).await?;
        let applied = tokio::time::timeout(CATCH_UP_MAX, replica.wait_applied(file.name().index));
        applied.await.context("this node lags behind the others")?;
        group.replace_state(file).await?;
        Ok(format!("from node {leader}; the old files are in {}", kept.display()))
    }
}

/// Hands the group over whenever this node leads it, and keeps the others from handing it back. Never ends.
async fn avoid_leading(cluster: &Cluster, group: &Group) {
    loop {
        if group.raft.is_leader()
            && let Some(successor) = cluster.successor(group).await
        {
            let _ = group.hand_to(successor).await;
        }
        cluster.call_all(SetAside { group: group.replica.group, node: cluster.node }).await;
        tokio::time::sleep(TELL_EVERY).await;
    }
}
