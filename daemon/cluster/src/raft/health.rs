//! Whether a replica is set aside.
//!
//! Such a replica goes on taking entries and voting, since its log is sound. Only its state is in doubt, so it answers
//! no reads as a follower, sends no snapshot and avoids leading.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bravo_common::ids::NodeId;
use bravo_storage::damaged::{Damaged, Mark};
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::Instant;

use super::replica::Replica;

/// Another replica counts as set aside for so long after it was last said to be.
const TOLD_FOR: Duration = Duration::from_secs(5);

/// What is wrong with a replica, and with the others of its group.
#[derive(Default)]
pub(super) struct Health {
    /// Why it is set aside; empty if it is not.
    findings: watch::Sender<BTreeMap<Mark, String>>,
    /// Where findings outlive the process.
    marks: OnceLock<Damaged>,
    /// When others were last said to be set aside.
    others: Mutex<BTreeMap<NodeId, Instant>>,
    /// Held while a snapshot is written, and during a repair: a snapshot of the old state must not follow the new one.
    pub(super) snapshots: Arc<tokio::sync::Mutex<()>>,
}

impl Replica {
    /// Whether this replica waits for its repair.
    pub fn is_set_aside(&self) -> bool {
        !self.health.findings.borrow().is_empty()
    }

    /// Whether its rows are known to be wrong.
    pub(crate) fn differs(&self) -> bool {
        self.health.findings.borrow().contains_key(&Mark::Differs)
    }

    /// Tells why it is set aside.
    pub(crate) fn watch_findings(&self) -> watch::Receiver<BTreeMap<Mark, String>> {
        self.health.findings.subscribe()
    }

    /// Notes findings in this folder from now on, and takes up those that it has.
    pub(crate) fn keep_marks_in(&self, folder: Damaged) {
        let marked = |mark| Some((mark, folder.marked(self.group, mark)?));
        self.health.findings.send_replace([Mark::Differs, Mark::Unreadable].into_iter().filter_map(marked).collect());
        let _ = self.health.marks.set(folder);
    }

    /// Sets the replica aside until it is repaired, also beyond a restart.
    pub(crate) fn set_aside(&self, mark: Mark, why: &str) {
        if self.health.findings.borrow().contains_key(&mark) {
            return;
        }
        // On this thread, since the process may be about to end.
        if let Some(Err(error)) = self.health.marks.get().map(|marks| marks.mark(self.group, mark, why)) {
            tracing::warn!(group = self.group, %error, "that a replica is set aside could not be noted on disk");
        }
        self.health.findings.send_modify(|findings| drop(findings.insert(mark, why.to_owned())));
    }

    /// This finding is repaired.
    pub(crate) fn take_back(&self, mark: Mark) {
        if let Some(Err(error)) = self.health.marks.get().map(|marks| marks.unmark(self.group, mark)) {
            tracing::warn!(group = self.group, %error, "that a replica is repaired could not be noted on disk");
        }
        self.health.findings.send_if_modified(|findings| findings.remove(&mark).is_some());
    }

    /// Waits for a snapshot that is being written. No other one is begun while the answer is held.
    pub(crate) async fn hold_snapshots(&self) -> OwnedMutexGuard<()> {
        self.health.snapshots.clone().lock_owned().await
    }

    /// Another node's replica is set aside.
    pub(crate) fn note_set_aside(&self, node: NodeId) {
        let mut others = self.health.others.lock();
        others.retain(|_, told| told.elapsed() < TOLD_FOR);
        others.insert(node, Instant::now());
    }

    /// Whether another node's replica is set aside, as far as this one knows.
    pub(super) fn knows_set_aside(&self, node: NodeId) -> bool {
        self.health.others.lock().get(&node).is_some_and(|told| told.elapsed() < TOLD_FOR)
    }
}
