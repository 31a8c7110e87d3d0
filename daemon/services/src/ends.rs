//! Waits for the end of a job or a workflow.
//!
//! Each node watches its own replica, which costs no message. But a follower hears of a commit up to 20 ms after its leader,
//! which is as long as a short run takes. So a few waits at a time ask the leader too, for their first seconds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::AwaitEnd;
use bravo_cluster::raft::replica::Replica;
use bravo_cluster::{CallError, Cluster, Repeat};
use bravo_model::view;
use tokio::sync::Semaphore;

/// Waits of this node that ask a leader. With more of them entries follow each other closely, and carry the commits along.
const ASKING_MAX: usize = 8;
/// Waits of other nodes that this one answers. Those whose callers have gone count until their time is over.
const ASKED_MAX: usize = 256;
/// How long a leader is asked.
const ASK_MS_MAX: u64 = 2_000;

/// Those of one node.
pub struct Ends {
    cluster: Arc<Cluster>,
    asking: Semaphore,
    asked: Semaphore,
}

impl Ends {
    pub(crate) fn start(cluster: &Arc<Cluster>) -> Arc<Self> {
        let (asking, asked) = (Semaphore::new(ASKING_MAX), Semaphore::new(ASKED_MAX));
        let this = Arc::new(Self { cluster: cluster.clone(), asking, asked });
        cluster.answer(&this, async |this: Arc<Self>, _, end: AwaitEnd| this.answer(end).await);
        this
    }

    /// Returns when it is over or the time is, whichever comes first. Whoever asks reads it then.
    pub async fn wait(&self, end: AwaitEnd) {
        let Some(here) = self.cluster.group(end.group) else { return };
        tokio::select! {
            biased;
            _ = ends_in_time(&here.replica, end) => {}
            true = self.leader_sees(end) => {}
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
        let replica = &self.cluster.led_group(end.group)?.replica;
        let Ok(_place) = self.asked.try_acquire() else { return Ok(true) };
        Ok(!ends_in_time(replica, AwaitEnd { wait_ms: end.wait_ms.min(ASK_MS_MAX), ..end }).await)
    }
}

async fn ends_in_time(replica: &Replica, AwaitEnd { seq, is_workflow, wait_ms, .. }: AwaitEnd) -> bool {
    let is_over = || match is_workflow {
        true => view::workflow(&*replica.state.read(), seq).is_some_and(|workflow| workflow.status.is_final()),
        false => view::job(&*replica.state.read(), seq).is_some_and(|job| job.state.is_final()),
    };
    let mut applied = replica.watch_applied();
    let ends = async {
        loop {
            applied.borrow_and_update();
            if is_over() {
                return true;
            }
            if applied.changed().await.is_err() {
                return false;
            }
        }
    };
    tokio::time::timeout(Duration::from_millis(wait_ms), ends).await.unwrap_or(false)
}
