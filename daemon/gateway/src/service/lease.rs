//! Lease: a look round the partitions, or a wait for the first job.
//!
//! A call that does not wait asks partitions in turn. A call that waits stands in the queue's line; what it gets first is
//! topped up from the other partitions if there is room and they may have jobs.
//! Acks may come with the call: a worker that does one job after the other needs no call for each of them.

use std::iter::once;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::convert::leases::{self, LeaseCall};
use bravo_api::convert::runs;
use bravo_api::proto;
use bravo_cluster::protocol::JournalRead;
use bravo_model::command::{Lease, Sticky};
use bravo_model::{Command, Name, Refusal};
use bravo_services::dispatch::rendezvous::Slots;
use bravo_services::dispatch::{Card, Described, Dispatch, Taken, Undelivered};

use super::lease_again::Again;
use super::{items, lease_minimum, lease_wait, readiness};
use crate::app::App;
use crate::call::Call;

/// A wait ends a little before its caller stops listening.
const MARGIN: Duration = Duration::from_millis(25);

/// What partitions are asked of one queue on behalf of a worker, and its card.
pub(super) type Ask = (Lease, Arc<Card>);

/// Does what the call's acks ask, then leases jobs. Once leases may have ended the call does not fail any more: then
/// no jobs are given, and whoever asks again hears why.
pub(crate) async fn lease(
    app: &Arc<App>,
    call: &Call,
    mut wanted: LeaseCall,
    digest: [u8; 16],
) -> Result<proto::LeaseResponse, Refusal> {
    let acks = mem::take(&mut wanted.acks);
    if acks.is_empty() {
        return Ok(proto::LeaseResponse { jobs: given(app, call, wanted, digest, true).await?, results: Vec::new() });
    }
    if let Some(again) = Again::of(app, call, digest) {
        // A key that stands for another call ends nothing.
        Box::pin(again.first()).await?;
    }
    let ended = async {
        // The key is for what is leased. An ack may be repeated without one.
        let (mut call, count) = (call.clone(), acks.len());
        call.key = None;
        let results = items::each(app, &call, acks, Command::Ack, || [0; 16]).await;
        results.unwrap_or_else(|refusal| vec![refusal.code.into(); count])
    };
    let (results, jobs) = if wanted.wait_ms == 0 {
        // What the acks make room for can be leased at once.
        (ended.await, given(app, call, wanted, digest, false).await)
    } else {
        // Waiting begins meanwhile, and is woken by it.
        tokio::join!(ended, given(app, call, wanted, digest, false))
    };
    Ok(proto::LeaseResponse { jobs: jobs.unwrap_or_default(), results })
}

/// Jobs, or what the first call under its key was given; empty if none came in time.
async fn given(
    app: &Arc<App>,
    call: &Call,
    wanted: LeaseCall,
    digest: [u8; 16],
    may_fail: bool,
) -> Result<Vec<proto::LeasedJob>, Refusal> {
    match Again::of(app, call, digest) {
        None => Ok(taken(wait_for_jobs(app, call, wanted).await?)),
        Some(again) => Box::pin(given_once(app, call, wanted, again, may_fail)).await,
    }
}

/// The same for a call that has a key. Boxed, like the other branches here, so that calls without them have small futures.
async fn given_once(
    app: &Arc<App>,
    call: &Call,
    wanted: LeaseCall,
    again: Again<'_>,
    may_fail: bool,
) -> Result<Vec<proto::LeasedJob>, Refusal> {
    if let Some(first) = again.first().await? {
        return Ok(first);
    }
    let waits = wanted.wait_ms > 0;
    match wait_for_jobs(app, call, wanted).await? {
        leased if !leased.is_empty() => again.keep(leased, may_fail).await,
        // An answer without jobs is not kept, as it changed nothing.
        _ if waits => Ok(Box::pin(again.meanwhile()).await),
        _ => Ok(Vec::new()),
    }
}

/// The jobs are the worker's from here on.
pub(crate) fn taken(jobs: Undelivered) -> Vec<proto::LeasedJob> {
    let told = |Taken { partition, job, payload, journal }| {
        let journal = journal.map(|JournalRead { entries, next }| runs::journal((entries, next)));
        proto::LeasedJob { journal, ..leases::leased(partition, job, payload) }
    };
    jobs.take().into_iter().map(told).collect()
}

async fn wait_for_jobs(app: &Arc<App>, call: &Call, wanted: LeaseCall) -> Result<Undelivered, Refusal> {
    let leased = match wanted.minimum {
        None => first_jobs(app, call, wanted).await?,
        // Boxed, so that the futures of all other calls do not grow by it.
        Some(minimum) => Box::pin(lease_minimum::enough_jobs(app, call, wanted, minimum)).await?,
    };
    if leased.is_empty() && readiness::is_cut_off(app) { Err(readiness::cut_off()) } else { Ok(leased) }
}

/// Jobs that are there, or come in time. Of several queues the earlier ones are asked first, and whichever gives something
/// ends the wait.
pub(super) async fn first_jobs(app: &Arc<App>, call: &Call, wanted: LeaseCall) -> Result<Undelivered, Refusal> {
    let until = wait_ends(app, call, wanted.wait_ms, MARGIN);
    let asks = announce(app, call, wanted);
    let waits = Instant::now() < until;
    let leased = match asks.as_slice() {
        // The wait itself finds what is ready, with fewer calls.
        [(lease, _)] if waits && !app.dispatch.has_priorities(lease) => Undelivered::new(&app.dispatch),
        [_] if waits => ready_jobs(app, &asks).await.unwrap_or_else(|_| Undelivered::new(&app.dispatch)),
        _ => ready_jobs(app, &asks).await?,
    };
    if !leased.is_empty() || Instant::now() >= until {
        return Ok(leased);
    }
    awaited_jobs(app, call, &asks, until).await
}

/// What the queues have now, one after the other until the call is full.
async fn ready_jobs(app: &App, asks: &[Ask]) -> Result<Undelivered, Refusal> {
    let mut leased = Undelivered::new(&app.dispatch);
    for (lease, card) in asks {
        let Some(rest) = rest_of(lease, &leased) else { break };
        match Box::pin(app.dispatch.lease_now(card, rest, None)).await {
            Ok(more) => leased.merge(noted(app, card, more)),
            Err(refusal) if leased.is_empty() => return Err(refusal),
            Err(_) => break,
        }
    }
    Ok(leased)
}

/// The first delivery, topped up from the other partitions of its queue.
async fn awaited_jobs(app: &Arc<App>, call: &Call, asks: &[Ask], until: Instant) -> Result<Undelivered, Refusal> {
    let mut leased = Undelivered::new(&app.dispatch);
    let Some(((lease, card), first)) = lease_wait::first_delivery(app, asks, until).await? else { return Ok(leased) };
    let partition = first.partition;
    leased.add(first);
    // The call may have waited for long. What it holds is given back if its key has ended meanwhile; the next call hears
    // so, since this one has changed something.
    if app.door.holds(&app.cluster, &call.caller).is_err() {
        return Ok(Undelivered::new(&app.dispatch));
    }
    if let Some(rest) = rest_of(lease, &leased)
        && app.dispatch.may_have_more(&lease.queue, partition, call.began)
        && let Ok(more) = Box::pin(app.dispatch.lease_now(card, rest, Some(partition))).await
    {
        leased.merge(more);
    }
    Ok(noted(app, card, leased))
}

/// What a call has room for beside what it was given; none if it is full.
fn rest_of(lease: &Lease, leased: &Undelivered) -> Option<Lease> {
    let max = lease.max.saturating_sub(u32::try_from(leased.len()).unwrap_or(u32::MAX));
    let bytes_max = leased.bytes_left(lease.bytes_max);
    (max > 0 && bytes_max > 0).then(|| Lease { max, bytes_max, ..lease.clone() })
}

/// Notes that the worker asks for jobs of its queues.
pub(super) fn announce(app: &App, call: &Call, wanted: LeaseCall) -> Vec<Ask> {
    let LeaseCall { mut lease, other_queues, agent_type, capacity, weight, .. } = wanted;
    // A worker whose key is for one project gets nobody else's jobs.
    lease.project = call.caller.project.clone();
    let Dispatch { workers, balance, .. } = &*app.dispatch;
    let of_queue = |queue: Name| {
        let (agent_type, labels, project) = (agent_type.clone(), lease.labels.clone(), lease.project.clone());
        let described = Described { agent_type, capacity, weight, labels, project };
        let (card, is_news) = workers.asked(&lease.worker, &queue, lease.max, described);
        if is_news {
            balance.came(workers, Some(&queue));
        }
        let Slots { any: slots, alike } = card.slots(&queue);
        let sticky = Some(Sticky { slots, alike, wait_ms: balance.config.sticky_wait_ms });
        (Lease { queue, sticky, ..lease.clone() }, card)
    };
    once(lease.queue.clone()).chain(other_queues).map(of_queue).collect()
}

/// When a call stops waiting: at the latest by a margin before its caller stops listening.
pub(super) fn wait_ends(app: &App, call: &Call, wait_ms: u64, margin: Duration) -> Instant {
    let until = Instant::now() + Duration::from_millis(wait_ms.min(app.limits.wait_ms_max));
    // Without X-Timeout-Ms the deadline says nothing of how long a caller may wait.
    if call.timeout_given { until.min(call.deadline.checked_sub(margin).unwrap_or(until)) } else { until }
}

/// The worker's card says what it has.
fn noted(app: &App, card: &Card, leased: Undelivered) -> Undelivered {
    app.dispatch.workers.took(card, u32::try_from(leased.len()).unwrap_or(u32::MAX));
    leased
}
