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

use super::lease::taken;
use super::wrong_reply;
use crate::app::App;
use crate::call::Call;

/// Keeping what was leased may take this long, though the call's own time is over.
const KEEP_MAX: Duration = Duration::from_secs(2);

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

    /// What the first call under the key was given, if there was one.
    pub(super) async fn first(&self) -> Result<Option<Vec<proto::LeasedJob>>, Refusal> {
        match self.app.cluster.read(self.home, queries::Kept { key: self.key }, self.call.deadline).await? {
            None => Ok(None),
            Some(Reply::LeasesKept(leases)) => self.read(leases).await.map(Some),
            Some(Reply::Refused(refusal)) => Err(refusal),
            Some(other) => Err(wrong_reply(&other)),
        }
    }

    /// Keeps what the call was given, and answers with it, or with what another one under the key was given meanwhile.
    /// An answer without jobs is not kept, as it changed nothing.
    pub(super) async fn keep(&self, leased: Undelivered, may_fail: bool) -> Result<Vec<proto::LeasedJob>, Refusal> {
        let leases = leased.leases();
        if leases.is_empty() {
            return Ok(Vec::new());
        }
        let envelope = self.call.envelope(Some(self.key), Command::KeepLeases(leases.clone()));
        let deadline = self.call.deadline.max(Instant::now() + KEEP_MAX);
        match self.app.cluster.propose(self.home, &envelope, Repeat::Safe, deadline).await {
            Ok(Reply::LeasesKept(first)) if first == leases => Ok(taken(leased)),
            Ok(Reply::LeasesKept(first)) => self.read(first).await,
            Ok(other) => Err(wrong_reply(&other)),
            // Nobody repeats a call that does not fail, so the jobs would wait for the end of their leases.
            Err(refusal) if !may_fail && !refusal.code.changed_nothing() => Ok(taken(leased)),
            Err(refusal) => {
                if !refusal.code.changed_nothing() {
                    // They may be kept: then they are for whoever repeats the call, else for others when the leases end.
                    leased.take();
                }
                Err(refusal)
            }
        }
    }

    /// The jobs as they were leased, but for those that are not there any more.
    async fn read(&self, leases: Vec<KeptLease>) -> Result<Vec<proto::LeasedJob>, Refusal> {
        let jobs = leases.into_iter().map(async |lease: KeptLease| {
            let query = queries::Job { seq: lease.seq };
            let found = self.app.cluster.read(partition_group(lease.partition), query, self.call.deadline).await?;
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
                self.app.cluster.read(partition_group(partition), query, self.call.deadline).await?
            } else {
                None
            };
            let journal = run.map(|JournalRead { entries, next }| runs::journal((entries, next)));
            Ok(Some(proto::LeasedJob { journal, ..leased(partition, job, payload) }))
        });
        Ok(try_join_all(jobs).await?.into_iter().flatten().collect())
    }
}
