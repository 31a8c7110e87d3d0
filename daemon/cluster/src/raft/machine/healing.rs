//! What comparing and repairing ask of the state machine. It runs between two entries, on the task that applies them.

use std::io;
use std::time::Duration;

use anyhow::ensure;
use bravo_storage::snapshot::SnapshotFile;
use bravo_storage::state::Frozen;
use futures_util::stream;
use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use tokio::sync::oneshot;

use super::{Machine, SnapshotBuilder, read_meta};
use crate::raft::group::Group;
use crate::raft::log::RaftLog;

/// Views that may be waited for at a time.
const AWAITED_MAX: usize = 8;
/// Pause between two looks at whether a snapshot is written.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long a snapshot may take that somebody waits for.
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(120);

/// What the state machine keeps for this.
#[derive(Default)]
pub(super) struct Healing {
    /// Who waits for the state after which entry.
    awaited: Vec<(u64, oneshot::Sender<Option<Frozen>>)>,
    /// Entries are applied for the second time, and those who watch have had their events.
    pub(super) is_replaying: bool,
}

impl Group {
    /// Waits for the state after the entry at `index`; none if later ones are applied already.
    pub(crate) async fn view_at(&self, index: u64) -> anyhow::Result<Option<Frozen>> {
        let (sender, view) = oneshot::channel();
        let asked = self.raft.external_state_machine_request(move |machine| {
            machine.healing.awaited.retain(|(_, sender)| !sender.is_closed());
            if machine.healing.awaited.len() < AWAITED_MAX {
                machine.healing.awaited.push((index, sender));
                machine.hand_out_views();
            }
            Box::pin(async {})
        });
        asked.await?;
        Ok(view.await?)
    }

    /// Waits until a snapshot has all that is applied now.
    pub(crate) async fn snapshot_now(&self) -> anyhow::Result<()> {
        let (index, began) = (self.replica.applied(), tokio::time::Instant::now());
        while self.log_status().snapshot < index {
            ensure!(began.elapsed() < SNAPSHOT_PATIENCE, "no snapshot could be made");
            self.raft.trigger().snapshot().await?;
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// Writes a snapshot that uses no earlier file. False, and nothing is done, unless all rows are in memory. The
    /// caller holds other snapshots back.
    pub(crate) async fn rewrite_snapshot(&self) -> anyhow::Result<bool> {
        let begun = self.raft.with_state_machine(|machine| {
            Box::pin(async move {
                let is_in_memory = machine.replica.state.read().spilled_pages() == 0;
                if is_in_memory { Some(machine.get_snapshot_builder().await) } else { None }
            })
        });
        let Some(builder) = begun.await? else { return Ok(false) };
        SnapshotBuilder { base: None, ..builder }.build_snapshot().await?;
        Ok(true)
    }

    /// Takes the rows of another replica's snapshot, and applies this node's log from there to where it was. So Raft
    /// notices nothing. The snapshot's last entry must be applied here, and the caller holds other snapshots back.
    pub(crate) async fn replace_state(&self, file: SnapshotFile) -> anyhow::Result<()> {
        let (raft, log) = (self.raft.clone(), RaftLog::new(self.log.clone()));
        let replaced = self.raft.with_state_machine(move |machine| {
            Box::pin(async move {
                // If it comes to lead from here on, it serves only after an entry that waits behind this.
                ensure!(!raft.is_leader(), "this node has come to lead");
                let own = machine.newest.lock().as_ref().map_or(0, |own| own.file.name().index);
                let applied = machine.applied.map_or(0, |id| id.index);
                ensure!((own..=applied).contains(&file.name().index), "the snapshot does not fit the log here");
                machine.healing.is_replaying = true;
                let replayed = machine.replay(file, &log, applied).await;
                machine.healing.is_replaying = false;
                Ok(replayed.inspect_err(|error| machine.replica.fail_with(&format!("a repair broke off: {error}")))?)
            })
        });
        replaced.await?
    }
}

impl Machine {
    /// Answers those who wait for the entry that was applied last, or for an earlier one.
    pub(super) fn hand_out_views(&mut self) {
        let applied = self.applied.map_or(0, |id| id.index);
        for (index, sender) in self.healing.awaited.extract_if(.., |(index, _)| *index <= applied) {
            let is_wanted = index == applied && !sender.is_closed();
            let _ = sender.send(is_wanted.then(|| self.replica.state.write().freeze()));
        }
    }

    async fn replay(&mut self, file: SnapshotFile, log: &RaftLog, last: u64) -> io::Result<()> {
        let mut next = file.name().index + 1;
        self.install_snapshot(&read_meta(&file)?, file).await?;
        while next <= last {
            let mut entries = log.entries(next)?;
            entries.retain(|entry| entry.log_id.index <= last);
            if entries.first().is_none_or(|first| first.log_id.index != next) {
                return Err(io::Error::other(format!("entry {next} is not in the log")));
            }
            next += entries.len() as u64;
            let entries: Vec<_> = entries.into_iter().map(|entry| Ok((entry, None))).collect();
            self.apply(stream::iter(entries)).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}
