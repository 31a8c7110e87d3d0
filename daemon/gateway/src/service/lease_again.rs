//! Lease calls under an idempotency key: whoever repeats one, since its answer was lost, gets the same jobs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::convert::leases::leased;
use bravo_api::convert::runs;
use bravo_api::proto;
use bravo_cluster::protocol::{JobRead, JournalRead, queries};
use bravo_cluster::{Repeat, homes};
use bravo_common::ids::{GroupId, partition_group};
use bravo_model::command::Idempotency;
use bravo_model::reply::{KeptLease, LeasedJob};
use bravo_model::{Command, Refusal, Reply, rules};
use bravo_services::dispatch::Undelivered;
use futures_util::future::try_join_all;
use tokio::sync::oneshot;

use super::enqueue::under_way;
use super::lease::taken;
use super::wrong_reply;
use crate::app::App;
use crate::call::Call;

/// Keeping or reading what was leased may take this long, though the call's own time is over.
const KEEP_MAX: Duration = Duration::from_secs(2);
/// Longest look at the key when a wait has brought nothing.
const LOOK_MAX: Duration = Duration::from_millis(500);

/// Whose jobs a key stands for.
enum Kept {
    Own(Vec<proto::LeasedJob>),
    Earlier(Vec<KeptLease>),
}

/// A lease call's key.
pub(super) struct Again<'a> {
    app: &'a Arc<App>,
    call: &'a Call,
    home: GroupId,
    key: Idempotency,
}

impl<'a> Again<'a> {
    /// None if the call has no key.
    pub(super) fn of(app: &'a Arc<App>, call: &'a Call, digest: [u8; 16]) -> Option<Self> {
        let text = call.key.as_ref()?.text();
        let home = partition_group(homes::idempotency_home("", text, app.cluster.partitions()));
        Some(Self { app, call, home, key: call.idempotency("", digest, "")? })
    }

    /// For reads. A wait for jobs may have been longer than the time that a call has by default.
    fn deadline(&self) -> Instant {
        if self.call.timeout_given { self.call.deadline } else { self.call.deadline.max(Instant::now() + KEEP_MAX) }
    }

    /// What the first call under the key was given, if there was one.
    pub(super) async fn first(&self) -> Result<Option<Vec<proto::LeasedJob>>, Refusal> {
        match self.app.cluster.read(self.home, queries::Kept { key: self.key }, self.deadline()).await? {
            None => Ok(None),
            Some(Reply::LeasesKept(leases)) => self.read(leases).await.map(Some),
            Some(Reply::Refused(refusal)) => Err(refusal),
            Some(other) => Err(wrong_reply(&other)),
        }
    }

    /// What another call under the key was given while this one waited in vain, but for leases that have run out. That one's
    /// caller may be gone: this one would not have come otherwise.
    pub(super) async fn meanwhile(&self) -> Vec<proto::LeasedJob> {
        let left = self.call.deadline.saturating_duration_since(Instant::now());
        let patience = if self.call.timeout_given { LOOK_MAX.min(left / 2) } else { LOOK_MAX };
        let Ok(Ok(Some(mut jobs))) = tokio::time::timeout(patience, self.first()).await else { return Vec::new() };
        let now = self.app.cluster.now(self.home);
        jobs.retain(|job| job.lease_expires_at_ms > now);
        jobs
    }

    /// Keeps what the call was given, and answers with it, or with what another one under the key was given meanwhile.
    pub(super) async fn keep(&self, leased: Undelivered, may_fail: bool) -> Result<Vec<proto::LeasedJob>, Refusal> {
        let leases = leased.leases();
        let envelope = self.call.envelope(Some(self.key), Command::KeepLeases(leases.clone()));
        let deadline = self.call.deadline.max(Instant::now() + KEEP_MAX);
        let (cluster, home) = (self.app.cluster.clone(), self.home);
        let (sender, outcome) = oneshot::channel();
        // Apart from the call: if its caller leaves now, jobs that are kept for a repetition must not be given back.
        self.app.cluster.tasks.spawn_request(async move {
            sender.send(match cluster.propose(home, &envelope, Repeat::Safe, deadline).await {
                Ok(Reply::LeasesKept(first)) if first == leases => Ok(Kept::Own(taken(leased))),
                Ok(Reply::LeasesKept(first)) => Ok(Kept::Earlier(first)),
                Ok(other) => Err(wrong_reply(&other)),
                Err(refusal) if refusal.code.changed_nothing() => Err(refusal),
                // Nobody repeats a call that does not fail, so the jobs would wait for the end of their leases.
                Err(_) if !may_fail => Ok(Kept::Own(taken(leased))),
                Err(refusal) => {
                    // They may be kept: then they are for whoever repeats the call, else for others when the leases end.
                    leased.take();
                    Err(refusal)
                }
            })
        });
        match outcome.await.unwrap_or_else(|_| Err(under_way()))? {
            Kept::Own(jobs) => Ok(jobs),
            Kept::Earlier(first) => self.read(first).await,
        }
    }

    /// The jobs as they were leased, but for those that are not there any more.
    async fn read(&self, leases: Vec<KeptLease>) -> Result<Vec<proto::LeasedJob>, Refusal> {
        let jobs = leases.into_iter().map(async |lease: KeptLease| {
            let query = queries::Job { seq: lease.seq };
            let found = self.app.cluster.read(partition_group(lease.partition), query, self.deadline()).await?;
            let Some(JobRead { job, payload: Some(payload), .. }) = found.map(|found| *found) else {
                return Ok::<_, Refusal>(None);
            };
            let KeptLease { partition, seq, attempt, token, expires_at, lease_ms } = lease;
            let job = LeasedJob {
                seq,
                queue: job.queue,
                project: job.project,
                attempt,
                max_attempts: job.max_attempts,
                progress: job.progress,
                error: job.error,
                token,
                expires_at,
                lease_ms,
                metadata: job.metadata,
                workflow: job.workflow,
                priority: job.priority,
                ready_at: job.run_at,
                lane: 0,
            };
            // Before these rules there are no runs, and the leader may be of a version that does not know the query.
            let run = if self
                .app
                .cluster
                .group(partition_group(partition))
                .is_some_and(|group| group.replica.rules() >= rules::RUNS)
            {
                let query = queries::Journal { seq, after: 0 };
                self.app.cluster.read(partition_group(partition), query, self.deadline()).await?
            } else {
                None
            };
            let journal = run.map(|JournalRead { entries, next }| runs::journal((entries, next)));
            Ok(Some(proto::LeasedJob { journal, ..leased(partition, job, payload) }))
        });
        Ok(try_join_all(jobs).await?.into_iter().flatten().collect())
    }
}
