//! Repairs a replica that cannot start, since its snapshot is damaged or gone.
//!
//! The node takes part in nothing meanwhile. It does what Raft asks of a follower that is sent a snapshot: it takes up
//! the leader's term, and keeps its log if that has the snapshot's last entry.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use bravo_common::ids::{GroupId, NodeId, group_name};
use bravo_common::telemetry::events::{Damage, DamageKind};
use bravo_storage::damaged::Mark;
use bravo_storage::log::LogPoint;
use bravo_storage::snapshot::{SnapshotFile, SnapshotName};
use openraft::storage::RaftLogStorage;
use tokio::time::Instant;

use super::fetch::Fetched;
use super::{Healing, on_disk};
use crate::members::Member;
use crate::raft::group::Group;
use crate::raft::log::RaftLog;

/// No further try is begun after this time, and the node ends.
const PATIENCE: Duration = Duration::from_secs(30);
/// Pause between two tries.
const PAUSE: Duration = Duration::from_secs(1);

impl Healing {
    /// Whether a group must not start before its snapshot is looked at.
    pub(crate) fn is_suspect(&self, group: GroupId) -> bool {
        self.damaged.marked(group, Mark::Unreadable).is_some() || self.is_snapshot_gone(group)
    }

    /// Makes a group ready to start that is suspect, or whose start failed. Any failure but damage is given back.
    pub(crate) async fn repair_before_start(
        &self,
        group: GroupId,
        failure: Option<anyhow::Error>,
        running: &[Group],
    ) -> anyhow::Result<()> {
        let repaired = match (self.damage_of(group).await?, failure) {
            (None, Some(failure)) => return Err(failure),
            (None, None) => None,
            (Some(why), _) => Some(self.replace_snapshot(group, &why, running).await?),
        };
        // Also if the snapshot is sound: the node may have ended between these two steps.
        self.fit_log(group).await?;
        self.damaged.unmark(group, Mark::Unreadable)?;
        if let Some((damage, how)) = repaired {
            self.damaged.unmark(group, Mark::Differs)?;
            self.report.repaired(&damage, &how);
        }
        Ok(())
    }

    async fn damage_of(&self, group: GroupId) -> anyhow::Result<Option<String>> {
        let snapshots = self.snapshots.clone();
        match tokio::task::spawn_blocking(move || SnapshotFile::look(&snapshots, group)).await? {
            Ok(_) => Ok(self.is_snapshot_gone(group).then(|| "the snapshot before the log is gone".to_owned())),
            Err(error) => error.damage().map(Some).ok_or_else(|| error.into()),
        }
    }

    async fn replace_snapshot(&self, group: GroupId, why: &str, running: &[Group]) -> anyhow::Result<(Damage, String)> {
        let damage = self.report.found(DamageKind::Unreadable, group_name(group), why);
        let purged = self.log.group(group).purged().map_or(0, |point| point.index);
        let index_min = self.newest(group)?.map_or(0, |name| name.index).max(purged);
        let began = Instant::now();
        let Fetched { file, leader, vote } = loop {
            let problem = match self.fetch(group, self.members(running), index_min).await {
                Ok(fetched) => break fetched,
                Err(error) => format!("{error:#}"),
            };
            damage.stays(&problem);
            tokio::time::sleep(PAUSE).await;
            if began.elapsed() > PATIENCE || self.members(running).keys().all(|node| *node == self.node) {
                bail!(
                    "{}: {why}. It is repaired when this node starts while a majority of the group runs without it \
                     ({problem})",
                    damage.of
                );
            }
        };
        let kept = self.keep_snapshot(group).await?;
        let mut log = RaftLog::new(self.log.group(group));
        // With an older term this node would follow a leader that lacks what the snapshot has.
        if log.vote()?.is_none_or(|own| own.leader_id.term < vote.term) {
            log.save_vote(&vote.into()).await?;
        }
        self.damaged.mark(group, Mark::Unreadable, why)?;
        on_disk(move || file.publish()).await?;
        Ok((damage, format!("from node {leader}; the old files are in {}", kept.display())))
    }

    /// Has the log begin behind the snapshot, unless it has the snapshot's last entry. Then the snapshot has each entry
    /// of this log that was or can be committed.
    async fn fit_log(&self, group: GroupId) -> anyhow::Result<()> {
        let Some(name) = self.newest(group)?.filter(|name| name.index > 0) else { return Ok(()) };
        let (log, last) = (self.log.group(group), LogPoint { term: name.term, index: name.index });
        if log.point(last.index) != Some(last) {
            log.truncate_after(None).await?;
            log.purge(last);
        }
        Ok(())
    }

    /// Whether the log was purged beyond the newest snapshot.
    fn is_snapshot_gone(&self, group: GroupId) -> bool {
        let purged = self.log.group(group).purged().map(|point| point.index);
        self.newest(group).is_ok_and(|newest| newest.map(|name| name.index) < purged)
    }

    fn newest(&self, group: GroupId) -> anyhow::Result<Option<SnapshotName>> {
        Ok(SnapshotFile::newest(&self.snapshots, group)?)
    }

    /// The members as the groups that did start know them, or else the founders.
    fn members(&self, running: &[Group]) -> BTreeMap<NodeId, Member> {
        let known: BTreeMap<_, _> = running.iter().flat_map(|group| group.membership().1).collect();
        if known.is_empty() { self.founders.clone() } else { known }
    }
}
