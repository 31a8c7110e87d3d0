//! A process group: a command with all its children.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::guard::Guard;

/// The process group of a command. Dropping it kills what is left of it, so that a job that is
/// given up leaves nothing behind. If the whole worker is killed, its guard does that.
pub(crate) struct Group {
    leader: Option<Pid>,
    guard: Guard,
}

impl Group {
    /// The group that the process with this id leads.
    pub(crate) fn new(leader: Option<u32>, guard: Guard) -> Self {
        let leader = leader.and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        if let Some(leader) = leader {
            guard.began(leader);
        }
        Self { leader, guard }
    }

    /// Asks all to end, and kills what does not in time. The leader is waited for by `ended`.
    pub(crate) async fn end<T>(&self, ended: impl Future<Output = T>, kill_after: Duration) -> T {
        let mut ended = std::pin::pin!(ended);
        self.signal(Signal::TERM);
        if let Ok(end) = tokio::time::timeout(kill_after, ended.as_mut()).await {
            return end;
        }
        self.signal(Signal::KILL);
        ended.await
    }

    /// Kills what is left.
    pub(super) fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Nothing is left: the group's number may belong to others now.
    pub(super) fn release(mut self) {
        if let Some(leader) = self.leader.take() {
            self.guard.ended(leader);
        }
    }

    fn signal(&self, signal: Signal) {
        if let Some(leader) = self.leader {
            // It may have ended by itself.
            let _ = kill_process_group(leader, signal);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
        if let Some(leader) = self.leader {
            self.guard.ended(leader);
        }
    }
}
