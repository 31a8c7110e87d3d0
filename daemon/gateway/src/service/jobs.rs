//! One job: read, why, cancel, retry.

use std::sync::Arc;

use bravo_api::convert::{self, reads::Freshness};
use bravo_api::proto;
use bravo_cluster::protocol::{JobRead, LeasesLeft, Why, WorkerSeen, queries};
use bravo_cluster::{Repeat, homes};
use bravo_common::ids::{GroupId, NodeId, partition_group};
use bravo_model::run::Retry;
use bravo_model::{Code, Command, JobId, JobState, Refusal, Reply, webhook};
use tokio::sync::OnceCell;

use super::quotas::{self, Added};
use super::reads::{Kind, read as read_group, read_shared};
use super::wrong_reply;
use crate::app::App;
use crate::call::{Call, hash};
use crate::rate::Charged;

/// The job with payload and result.
pub(crate) async fn read(app: &Arc<App>, call: &Call, id: JobId, freshness: Freshness) -> Result<proto::Job, Refusal> {
    let query = queries::Job { seq: id.seq };
    let (found, _) = read_shared(app, call, Kind::Analytics, group(app, id)?, query, freshness).await?;
    let found = found.filter(|found| call.caller.sees(&found.job.project));
    let JobRead { job, payload, result, failed } = *found.ok_or_else(|| no_job(id))?;
    let failed_attempts = failed.into_iter().map(proto::FailedAttempt::from).collect();
    Ok(proto::Job { failed_attempts, ..convert::jobs::job(id.partition, job, payload, result) })
}

/// The workers of all nodes, who are asked once for the reasons of many jobs, and not at all for most reasons.
pub(super) type Workers = OnceCell<Vec<(NodeId, WorkerSeen)>>;

/// The one reason why the job waits.
pub(crate) async fn why(app: &Arc<App>, call: &Call, id: JobId) -> Result<proto::WhyResponse, Refusal> {
    if call.caller.project.is_some() {
        super::runs::record(app, call, id).await?;
    }
    reason(app, call, id, Freshness::Linearizable, &Workers::new()).await
}

/// The same for a job that the caller is known to see.
pub(super) async fn reason(
    app: &Arc<App>,
    call: &Call,
    id: JobId,
    freshness: Freshness,
    workers: &Workers,
) -> Result<proto::WhyResponse, Refusal> {
    let why = read_group(app, call, group(app, id)?, queries::Why { seq: id.seq }, freshness).await?;
    let why = why.ok_or_else(|| no_job(id))?;
    match why.reason.as_str() {
        "deliverable" | "behind" => whose_turn(app, call, (id, why), freshness, workers).await,
        _ => Ok(proto::WhyResponse { reason: why.reason, detail: why.detail, until_at_ms: why.until }),
    }
}

/// Nothing in the state holds the job but what is in front of it: what does is known to those who hand out jobs.
async fn whose_turn(
    app: &Arc<App>,
    call: &Call,
    (id, why): (JobId, Why),
    freshness: Freshness,
    workers: &Workers,
) -> Result<proto::WhyResponse, Refusal> {
    let found = read_group(app, call, group(app, id)?, queries::JobRecord { seq: id.seq }, freshness).await?;
    let job = found.ok_or_else(|| no_job(id))?.job;
    let answer = |reason: &str, detail: &str, until_at_ms| {
        Ok(proto::WhyResponse { reason: reason.into(), detail: detail.into(), until_at_ms })
    };
    let queue = job.queue;
    let home = homes::queue_home(&queue, app.cluster.partitions());
    if home != id.partition && app.cluster.is_limited(&queue) {
        let query = queries::Lendable { queue: queue.clone() };
        match read_group(app, call, partition_group(home), query, freshness).await? {
            LeasesLeft { leases: 0, until: Some(until) } => {
                return answer("rate_limited", "the queue's rate is used up", Some(until));
            }
            LeasesLeft { leases: 0, until: None } => {
                return answer("concurrency_limited", "as many jobs are leased as max_in_flight lets", None);
            }
            LeasesLeft { .. } => {}
        }
    }
    if let ("open", until) = app.dispatch.balance.breaker_of(&app.cluster, &queue) {
        let detail = "too many jobs of this type of agent failed: for a while none is given out";
        return answer("breaker_open", detail, until);
    }
    let workers = workers.get_or_init(|| super::workers::list(app)).await;
    let fits = super::workers::anyone_fits(workers, queue.as_str(), job.project.as_str(), &job.requirements);
    match (why.reason.as_str(), fits) {
        (_, Some(false)) => {
            let needs: Vec<String> = job.requirements.iter().map(|(label, value)| format!("{label}={value}")).collect();
            let detail = format!("no worker of this queue that may have the job has the labels {}", needs.join(", "));
            answer("no_matching_worker", &detail, None)
        }
        (_, None) => answer("no_workers", "no worker asked for jobs of this queue lately; start one", None),
        ("behind", _) => answer("behind", &why.detail, why.until),
        (_, Some(true)) => answer("behind", "it is next: a worker will get it with its next lease", why.until),
    }
}

/// Cancels a waiting job, asks the worker of a leased one.
pub(crate) async fn cancel(app: &Arc<App>, call: &Call, id: JobId) -> Result<proto::JobStateResponse, Refusal> {
    change(app, call, id, Command::Cancel(id.seq)).await
}

/// Puts a dead or cancelled job back: it counts for its project's quota like one that is new, but for its bytes, which
/// it has all along.
pub(crate) async fn retry(
    app: &Arc<App>,
    call: &Call,
    id: JobId,
    from: Option<String>,
) -> Result<proto::JobStateResponse, Refusal> {
    let command = match from {
        Some(from) => Command::RetryFrom(Retry { seq: id.seq, from }),
        None => Command::Retry(id.seq),
    };
    let (group, idempotency) = (group(app, id)?, call.idempotency("", digest(id, &command), ""));
    let found = read_group(app, call, group, queries::JobRecord { seq: id.seq }, Freshness::Linearizable).await?;
    let charged = match found.map(|found| found.job).filter(|job| call.caller.sees(&job.project)) {
        // Quotas do not count webhook deliveries.
        Some(job) if webhook::is_queue(&job.queue) => Charged::default(),
        Some(job) => {
            let added = (&job.project, Added { jobs: 1, bytes: 0 });
            quotas::take_unless_known(app, call, added, (group, idempotency.as_ref())).await?
        }
        // The first answer may be kept for longer than the job.
        None if call.key.is_some() => Charged::default(),
        None => return Err(no_job(id)),
    };
    quotas::settle(app, charged, change(app, call, id, command).await)
}

async fn change(app: &Arc<App>, call: &Call, id: JobId, command: Command) -> Result<proto::JobStateResponse, Refusal> {
    // A retry that is repeated after the job died again would grant attempts twice.
    let repeat = if matches!(command, Command::Cancel(_)) { Repeat::Safe } else { Repeat::Never };
    let envelope = call.envelope(call.idempotency("", digest(id, &command), ""), command);
    match app.cluster.propose(group(app, id)?, &envelope, repeat, call.deadline).await? {
        Reply::State(state) => Ok(state_of(id, state)),
        other => Err(wrong_reply(&other)),
    }
}

/// What tells one such call from another under the same key.
fn digest(id: JobId, command: &Command) -> [u8; 16] {
    match command {
        Command::RetryFrom(Retry { from, .. }) => hash(&[id.to_string().as_bytes(), from.as_bytes()]),
        _ => hash(&[id.to_string().as_bytes()]),
    }
}

pub(super) fn state_of(id: JobId, state: JobState) -> proto::JobStateResponse {
    proto::JobStateResponse { id: id.to_string(), state: proto::JobState::from(state).into() }
}

pub(super) fn group(app: &App, id: JobId) -> Result<GroupId, Refusal> {
    if id.partition < app.cluster.partitions() { Ok(partition_group(id.partition)) } else { Err(no_job(id)) }
}

pub(super) fn no_job(id: JobId) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no job {id}"))
}

/// Where programs reach the node that leads a job's partition; empty if this one does, or if there is no job.
pub(crate) fn led_at(app: &App, id: Option<&str>) -> String {
    let job = id.and_then(|id| id.parse::<JobId>().ok());
    job.map(|job| app.cluster.led_at(partition_group(job.partition))).unwrap_or_default()
}
