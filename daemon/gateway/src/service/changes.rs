//! Tells that something has changed. It looks at how far this node's replicas are, so applying entries knows nothing of it.

use std::sync::Arc;
use std::time::Duration;

use bravo_model::Refusal;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::app::App;
use crate::auth::Caller;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Who hears of a change reads again, so a busy cluster tells less often.
const APART: Duration = Duration::from_secs(1);
const APART_WHILE_BUSY: Duration = Duration::from_secs(5);
const BUSY_ENTRIES_PER_SECOND: f64 = 30.0;

/// One stream.
pub(crate) struct Changes {
    app: Arc<App>,
    caller: Caller,
    last: Option<Change>,
    _place: OwnedSemaphorePermit,
}

/// That entries were applied.
#[derive(Clone, Copy)]
pub(crate) struct Change {
    /// They were many.
    pub(crate) is_busy: bool,
    at: Instant,
    applied: u64,
}

impl Changes {
    /// Streams take a place among the calls that wait.
    pub(crate) fn start(app: &Arc<App>, caller: &Caller) -> Result<Self, Refusal> {
        Ok(Self { app: app.clone(), caller: caller.clone(), last: None, _place: app.place_to_wait(caller)? })
    }

    /// The next change, the first one at once; none when the node takes its leave, or the caller's key holds no more.
    pub(crate) async fn next(&mut self) -> Option<Change> {
        loop {
            self.app.door.holds(&self.app.cluster, &self.caller).ok()?;
            if let Some(change) = self.look() {
                self.last = Some(change);
                return self.last;
            }
            tokio::select! {
                () = tokio::time::sleep(LOOK_EVERY) => {}
                () = self.app.drain.cancelled() => return None,
            }
        }
    }

    fn look(&self) -> Option<Change> {
        let at = Instant::now();
        let applied: u64 = self.app.cluster.groups().iter().map(|group| group.replica.applied()).sum();
        let Some(last) = self.last else { return Some(Change { is_busy: false, at, applied }) };
        let (since, entries) = (at - last.at, applied.saturating_sub(last.applied));
        let is_due = entries > 0 && since >= if last.is_busy { APART_WHILE_BUSY } else { APART };
        let is_busy = entries as f64 > BUSY_ENTRIES_PER_SECOND * since.as_secs_f64();
        is_due.then_some(Change { is_busy, at, applied })
    }
}
