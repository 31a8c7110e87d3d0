//! Waits for the end of a job or a workflow.
//!
//! Each node watches its own replica, and has the leader confirm an end. But a follower hears of a commit up to 20 ms
//! after its leader, which is as long as a short run takes. So a few waits at a time also wait at the leader, for their
//! first seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{AwaitEnd, queries};
use bravo_cluster::raft::replica::Replica;
use bravo_cluster::{CallError, Cluster, Repeat};
use bravo_model::{Name, view};
use tokio::sync::Semaphore;

use crate::waits::Waits;

/// Waits of this node that ask a leader. With more of them entries follow each other closely, and carry the commits along.
const ASKING_MAX: usize = 8;
/// Waits of other nodes that this one answers. Those whose callers have gone count until their time is over.
const ASKED_MAX: usize = 256;
/// How long a leader is asked.
const ASK_MS_MAX: u64 = 2_000;
/// Each wait adds so much to the pause between two looks, so that all together look about 10,000 times a second.
const PAUSE_PER_WAIT: Duration = Duration::from_micros(100);
/// Timers are no finer than this, so shorter pauses are left out.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Those of one node.
pub struct Ends {
    cluster: Arc<Cluster>,
    asking: Semaphore,
    asked: Semaphore,
    waiting: AtomicUsize,
}

impl Ends {
    pub(crate) fn start(cluster: &Arc<Cluster>) -> Arc<Self> {
        let (asking, asked) = (Semaphore::new(ASKING_MAX), Semaphore::new(ASKED_MAX));
        let this = Arc::new(Self { cluster: cluster.clone(), asking, asked, waiting: AtomicUsize::new(0) });
        cluster.answer(&this, async |this: Arc<Self>, _, end: AwaitEnd| this.answer(end).await);
        this
    }

    /// Returns when it is over or not there, or when the time is over. Whoever asks reads it then. With a `scope`, what
    /// belongs to other projects is not there.
    pub async fn wait(&self, end: AwaitEnd, scope: Option<&Name>) {
        let Some(here) = self.cluster.group(end.group) else { return };
        tokio::select! {
            biased;
            () = self.until_confirmed(&here.replica, end, scope) => {}
            true = self.leader_sees(end) => {}
            () = tokio::time::sleep(Duration::from_millis(end.wait_ms)) => {}
        }
    }

    /// A replica may lack the enqueue or retry that came before the call, so it catches up once before its word counts.
    async fn until_confirmed(&self, replica: &Replica, end: AwaitEnd, scope: Option<&Name>) {
        self.until_over(replica, end, scope).await;
        let deadline = Instant::now() + Duration::from_millis(ASK_MS_MAX);
        // Without a leader, or far behind it, the read that follows decides what the caller hears.
        let Ok(index) = self.cluster.read(end.group, queries::Applied, deadline).await else { return };
        if tokio::time::timeout_at(deadline.into(), replica.wait_applied(index)).await.is_ok() {
            self.until_over(replica, end, scope).await;
        }
    }

    /// False also where the leader is not asked, or does not answer.
    async fn leader_sees(&self, end: AwaitEnd) -> bool {
        let place = self.asking.try_acquire();
        if place.is_err() || self.cluster.leads(end.group) {
            return false;
        }
        let deadline = Instant::now() + Duration::from_millis(ASK_MS_MAX);
        self.cluster.call_leader(end.group, end, Repeat::Never, deadline).await == Ok(false)
    }

    /// As the leader: whether it is still under way.
    async fn answer(&self, end: AwaitEnd) -> Result<bool, CallError> {
        let here = self.cluster.led_group(end.group)?;
        let Ok(_place) = self.asked.try_acquire() else { return Ok(true) };
        here.linearize().await?;
        let wait = Duration::from_millis(end.wait_ms.min(ASK_MS_MAX));
        Ok(tokio::time::timeout(wait, self.until_over(&here.replica, end, None)).await.is_err())
    }

    /// Returns when it is not under way on this replica.
    async fn until_over(&self, replica: &Replica, end: AwaitEnd, scope: Option<&Name>) {
        let (began, mut applied) = (Instant::now(), replica.watch_applied());
        let _waits = Waits::new(&self.waiting);
        while is_under_way(replica, end, scope) {
            if let Some(pause) = pause(self.waiting.load(Ordering::Relaxed), began.elapsed()) {
                tokio::time::sleep(pause).await;
            }
            if applied.changed().await.is_err() {
                return;
            }
        }
    }
}

fn is_under_way(replica: &Replica, AwaitEnd { seq, is_workflow, .. }: AwaitEnd, scope: Option<&Name>) -> bool {
    let rows = &*replica.state.read();
    let found = match is_workflow {
        true => view::workflow(rows, seq).map(|workflow| (workflow.status.is_final(), workflow.project)),
        false => view::job(rows, seq).map(|job| (job.state.is_final(), job.project)),
    };
    found.is_some_and(|(is_over, project)| !is_over && scope.is_none_or(|scope| *scope == project))
}

/// The pause between two looks of one of so many waits. It makes no wait longer by more than a sixteenth.
fn pause(waiting: usize, waited: Duration) -> Option<Duration> {
    let pause = (PAUSE_PER_WAIT * waiting as u32).min(waited / 16).min(PAUSE_MAX);
    (pause >= PAUSE_MIN).then_some(pause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_pause_only_when_they_are_many_and_long() {
        let ms = Duration::from_millis;
        assert_eq!(pause(5, ms(60_000)), None);
        assert_eq!(pause(900, ms(10)), None);
        assert_eq!(pause(900, ms(160)), Some(ms(10)));
        assert_eq!(pause(900, ms(60_000)), Some(ms(90)));
        assert_eq!(pause(50_000, ms(60_000)), Some(PAUSE_MAX));
    }
}
