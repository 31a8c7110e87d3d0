//! A group's timer: while this node leads, it proposes a tick as soon as something in the state is due.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bravo_model::planted::Bug;
use bravo_model::{Command, Entry, Envelope, Time, apply};
use tokio::sync::Notify;

use super::group::Group;

/// Pause after a tick that could not be proposed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Longest sleep.
const SLEEP_MS_MAX: u64 = 60_000;

/// When the next tick is due.
pub(super) struct Timer {
    /// On the state's clock; `u64::MAX` for never.
    due: AtomicU64,
    changed: Notify,
}

impl Default for Timer {
    fn default() -> Self {
        Self { due: AtomicU64::new(u64::MAX), changed: Notify::new() }
    }
}

impl Timer {
    /// Notes when the next tick is due.
    pub(super) fn arm(&self, next_due: Option<Time>) {
        let due = next_due.unwrap_or(u64::MAX);
        if due < self.due.swap(due, Ordering::AcqRel) {
            self.wake();
        }
    }

    /// Has the timer look again.
    pub(super) fn wake(&self) {
        self.changed.notify_one();
    }
}

impl Group {
    /// Proposes a tick when something is due, while leading.
    pub(super) async fn run_timer(self) {
        let tick = Envelope::plain(Command::Tick).encode();
        let Timer { due, changed } = &self.replica.timer;
        loop {
            let (due, now) = (due.load(Ordering::Acquire), self.replica.clock.now());
            if Bug::FollowersTimer.is_planted() && !self.replica.is_leader() && due <= now {
                let entry = Entry { at: now, commands: vec![tick.clone()] };
                apply(&mut *self.replica.state.write(), self.replica.partition, &entry);
            }
            if !self.replica.is_leader() || due == u64::MAX {
                changed.notified().await;
            } else if due > now {
                let wait = Duration::from_millis((due - now).min(SLEEP_MS_MAX));
                tokio::select! {
                    () = tokio::time::sleep(wait) => {}
                    () = changed.notified() => {}
                }
            } else if self.propose(tick.clone(), false).await.is_err() {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}
