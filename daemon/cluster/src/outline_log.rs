//! Keeps a start short while the log is long, for a follower or a backup: its old segments get outlines.

use std::time::Duration;

use bravo_common::time::next_beat;
use bravo_storage::log::SharedLog;

const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The newest `usual_bytes` of the log get none, so a start checks all of them.
pub(crate) async fn run(log: SharedLog, usual_bytes: u64) {
    loop {
        tokio::time::sleep_until(next_beat(LOOK_EVERY)).await;
        // Any busy log is a little beyond its bound at times, with segments that are about to go.
        while log.bytes_on_disk() / 2 > usual_bytes {
            // In place, so that nothing holds the folder once this task has ended.
            match tokio::task::block_in_place(|| log.outline_next(usual_bytes)) {
                Ok(false) => break,
                Ok(true) => {}
                Err(error) => tracing::warn!(%error, "a segment of the log has no outline, so a start will read it"),
            }
            tokio::task::yield_now().await;
        }
    }
}
