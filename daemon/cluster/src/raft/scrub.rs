//! A start does not read a large snapshot. It is read afterwards, so that damage is found before its rows are needed.

use std::sync::Arc;
use std::time::Duration;

use bravo_model::Key;

use super::machine::Newest;
use super::replica::Replica;

/// What one step reads.
const STEP_BYTES: u64 = 4 << 20;
/// Between two steps: 16 MiB a second leave the disk to the log.
const PAUSE: Duration = Duration::from_millis(250);

/// Reads the group's snapshot once, if it is large, and ends the replica if that is damaged.
pub(super) async fn run(replica: Arc<Replica>, newest: Newest) {
    let mut from = Key::LOWEST;
    // Always the newest one, which has the same pieces but for those that were just written.
    let large = || newest.lock().as_ref().map(|base| base.file.clone()).filter(|file| file.is_large());
    while let Some(file) = large() {
        match tokio::task::spawn_blocking(move || file.scrub(&from, STEP_BYTES)).await {
            Ok(Ok(Some(next))) => from = next,
            Ok(Err(error)) => return replica.fail_with(&error.to_string()),
            Ok(Ok(None)) | Err(_) => return,
        }
        tokio::time::sleep(PAUSE).await;
    }
}
