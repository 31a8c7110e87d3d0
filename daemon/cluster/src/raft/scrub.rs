//! Reads a group's snapshot, so that damage is found before its rows are needed.

use std::time::Duration;

use bravo_common::telemetry::events::Scrubbed;
use bravo_model::Key;
use bravo_storage::damaged::Mark;
use bravo_storage::snapshot::SnapshotFile;

use super::group::Group;

/// What one step reads.
const STEP_BYTES: u64 = 1 << 20;
/// After a start. It leaves the disk to the log.
const FIRST_BYTES_PER_SECOND: u64 = 16 << 20;

impl Group {
    /// A start does not read a large snapshot, so it is read afterwards.
    pub(super) async fn scrub_after_start(self) {
        if self.newest_snapshot().is_some_and(|file| file.is_large()) {
            self.scrub_snapshot(FIRST_BYTES_PER_SECOND).await;
        }
    }

    /// Reads the snapshot once, and sets the replica aside if that is damaged.
    pub(crate) async fn scrub_snapshot(&self, bytes_per_second: u64) {
        let mut from = Key::LOWEST;
        // Always the newest one, which has the same pieces but for those that were just written.
        while let Some(file) = self.newest_snapshot().filter(|_| !self.replica.is_set_aside()) {
            let step = move || match file.scrub(&from, STEP_BYTES)? {
                None => file.check_files().map(|()| None),
                next => Ok(next),
            };
            match tokio::task::spawn_blocking(step).await {
                Ok(Ok(Some(next))) => from = next,
                Ok(Ok(None)) => return Scrubbed::Snapshot.emit(),
                Ok(Err(error)) => match error.damage() {
                    Some(why) => return self.replica.set_aside(Mark::Unreadable, &why),
                    None => return tracing::warn!(group = self.replica.group, %error, "a snapshot was not checked"),
                },
                Err(_) => return,
            }
            tokio::time::sleep(Duration::from_secs_f64(STEP_BYTES as f64 / bytes_per_second as f64)).await;
        }
    }

    /// The newest snapshot that was written or loaded here.
    pub(crate) fn newest_snapshot(&self) -> Option<SnapshotFile> {
        self.newest.lock().as_ref().map(|base| base.file.clone())
    }
}
