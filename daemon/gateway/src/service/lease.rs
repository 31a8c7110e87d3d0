//! Lease: a look round the partitions, or a wait for the first job.
//!
//! A call that does not wait asks partitions in turn. A call that waits stands in the queue's line; what it gets first is
//! topped up from the other partitions if there is room.
//! Acks may come with the call: a worker that does one job after the other needs no call for each of them.

use std::iter::once;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::convert::leases::{self, LeaseCall};
use bravo_api::convert::runs;
use bravo_api::proto;
use bravo_cluster::protocol::{Delivery, JournalRead};
use bravo_common::telemetry::events::RequestShed;
use bravo_model::command::{Lease, Sticky};
use bravo_model::{Code, Command, Name, Refusal};
use bravo_services::dispatch::Sink;
use bravo_services::dispatch::rendezvous::Slots;
use bravo_services::dispatch::{Card, Described};
use bravo_services::dispatch::{Credit, Dispatch, Profile, Taken, Undelivered, Waiter};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{SemaphorePermit, oneshot};

use super::lease_again::Again;
use super::{items, lease_minimum, readiness};
use crate::app::App;
use crate::call::Call;

/// Longest wait for an ask that is under way when the time is over.
const LATE: Duration = Duration::from_secs(2);
/// A wait ends a little before its caller stops listening.
const MARGIN: Duration = Duration::from_millis(25);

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
        again.first().await?;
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
    let Some(again) = Again::of(app, call, digest) else { return Ok(taken(wait_for_jobs(app, call, wanted).await?)) };
    match again.first().await? {
        Some(first) => Ok(first),
        None => again.keep(wait_for_jobs(app, call, wanted).await?, may_fail).await,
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
    match wanted.minimum {
        None => first_jobs(app, call, wanted).await,
        // Boxed, so that the futures of all other calls do not grow by it.
        Some(minimum) => Box::pin(lease_minimum::enough_jobs(app, call, wanted, minimum)).await,
    }
}

/// Jobs that are there, or come in time. With several queues the call stands in all their lines, and the first one that gives
/// something ends the wait; what another one gives at that very moment goes back.
pub(super) async fn first_jobs(app: &Arc<App>, call: &Call, mut wanted: LeaseCall) -> Result<Undelivered, Refusal> {
    if wanted.other_queues.is_empty() {
        return of_one_queue(app, call, wanted).await;
    }
    let queues: Vec<Name> = once(wanted.lease.queue.clone()).chain(mem::take(&mut wanted.other_queues)).collect();
    let asking = |queue: &Name, lease: Lease, wait_ms| {
        let lease = Lease { queue: queue.clone(), ..lease };
        of_one_queue(app, call, LeaseCall { lease, wait_ms, ..wanted.clone() })
    };
    let mut leased = Undelivered::new(&app.dispatch);
    for queue in &queues {
        let Some(rest) = rest_of(&wanted.lease, &leased) else { break };
        match asking(queue, rest, 0).await {
            Ok(more) => leased.merge(more),
            Err(refusal) if leased.is_empty() => return Err(refusal),
            Err(_) => break,
        }
    }
    if leased.is_empty() && wanted.wait_ms > 0 {
        let mut waits = FuturesUnordered::new();
        for queue in &queues {
            waits.push(asking(queue, wanted.lease.clone(), wanted.wait_ms));
        }
        while leased.is_empty()
            && let Some(given) = waits.next().await
        {
            leased = given?;
        }
    }
    Ok(leased)
}

/// What a call has room for beside what it was given; none if it is full.
fn rest_of(lease: &Lease, leased: &Undelivered) -> Option<Lease> {
    let max = lease.max.saturating_sub(u32::try_from(leased.len()).unwrap_or(u32::MAX));
    let bytes_max = leased.bytes_left(lease.bytes_max);
    (max > 0 && bytes_max > 0).then(|| Lease { max, bytes_max, ..lease.clone() })
}

/// Notes that the worker asks for jobs of a queue: what partitions are asked on its behalf, and its card.
pub(super) fn announce(app: &App, call: &Call, wanted: LeaseCall) -> (Lease, Arc<Card>) {
    let LeaseCall { mut lease, agent_type, capacity, weight, .. } = wanted;
    // A worker whose key is for one project gets nobody else's jobs.
    lease.project = call.caller.project.clone();
    let Dispatch { workers, balance, .. } = &*app.dispatch;
    let described =
        Described { agent_type, capacity, weight, labels: lease.labels.clone(), project: lease.project.clone() };
    let (card, is_news) = workers.asked(&lease.worker, &lease.queue, lease.max, described);
    if is_news {
        balance.came(workers, Some(&lease.queue));
    }
    let Slots { any: slots, alike } = card.slots(&lease.queue);
    lease.sticky = Some(Sticky { slots, alike, wait_ms: balance.config.sticky_wait_ms });
    (lease, card)
}

/// When a call stops waiting: at the latest by a margin before its caller stops listening.
pub(super) fn wait_ends(app: &App, call: &Call, wait_ms: u64, margin: Duration) -> Instant {
    let until = Instant::now() + Duration::from_millis(wait_ms.min(app.limits.wait_ms_max));
    // Without X-Timeout-Ms the deadline says nothing of how long a caller may wait.
    if call.timeout_given { until.min(call.deadline.checked_sub(margin).unwrap_or(until)) } else { until }
}

/// A place among the calls that wait at this node.
pub(super) fn waiting_place(app: &App) -> Result<SemaphorePermit<'_>, Refusal> {
    app.waiting.try_acquire().map_err(|_| {
        RequestShed { reason: "limits.waiting_leases_max" }.emit();
        Refusal::retry_after(Code::Shed, "as many lease calls wait at this node as may", 1_000)
    })
}

async fn of_one_queue(app: &Arc<App>, call: &Call, wanted: LeaseCall) -> Result<Undelivered, Refusal> {
    let until = wait_ends(app, call, wanted.wait_ms, MARGIN);
    let (lease, card) = announce(app, call, wanted);
    if until <= Instant::now() {
        return Ok(noted(app, &card, app.dispatch.lease_now(&card, lease, None).await?));
    }
    if app.dispatch.has_priorities(&lease.queue)
        && let Ok(leased) = app.dispatch.lease_now(&card, lease.clone(), None).await
        && !leased.is_empty()
    {
        return Ok(noted(app, &card, leased));
    }
    let first = wait(app, &lease, &card, until).await?;
    let mut leased = Undelivered::new(&app.dispatch);
    let Some(first) = first else {
        if readiness::is_cut_off(app) {
            return Err(readiness::cut_off());
        }
        return Ok(leased);
    };
    let partition = first.partition;
    leased.add(first);
    // The call may have waited for long. What it holds is given back if its key has ended meanwhile; the next call hears
    // so, since this one has changed something.
    if app.door.holds(&app.cluster, &call.caller).is_err() {
        return Ok(Undelivered::new(&app.dispatch));
    }
    if let Some(rest) = rest_of(&lease, &leased)
        && let Ok(more) = app.dispatch.lease_now(&card, rest, Some(partition)).await
    {
        leased.merge(more);
    }
    Ok(noted(app, &card, leased))
}

/// The worker's card says what it has.
fn noted(app: &App, card: &Card, leased: Undelivered) -> Undelivered {
    app.dispatch.workers.took(card, u32::try_from(leased.len()).unwrap_or(u32::MAX));
    leased
}

/// Stands in line until the first delivery, `until`, or the node's leave.
async fn wait(app: &Arc<App>, lease: &Lease, card: &Arc<Card>, until: Instant) -> Result<Option<Delivery>, Refusal> {
    let _place = waiting_place(app)?;
    let (sender, given) = oneshot::channel();
    let mut receiver = Waiting { dispatch: app.dispatch.clone(), given };
    let credit = Credit::new(lease.max);
    let waiter = Waiter {
        card: card.clone(),
        profile: Arc::new(Profile { project: lease.project.clone(), labels: lease.labels.clone() }),
        is_sticky: true,
        lease_ms: lease.lease_ms,
        credit: credit.clone(),
        sink: Sink::Once(sender),
    };
    let _waiting = app.dispatch.workers.waits(card);
    app.dispatch.wait(&lease.queue, waiter);
    tokio::select! {
        biased;
        delivery = &mut receiver.given => return Ok(delivery.ok()),
        () = tokio::time::sleep_until(until.into()) => {}
        () = app.drain.cancelled() => {}
    }
    // A partition that is being asked for this worker may give jobs yet: better late than leased to nobody.
    credit.close();
    if credit.asked() == 0 {
        return Ok(receiver.given.try_recv().ok());
    }
    Ok(tokio::time::timeout(LATE, &mut receiver.given).await.ok().and_then(Result::ok))
}

/// Where a call waits for jobs. What comes when nobody waits any more is given back.
struct Waiting {
    dispatch: Arc<Dispatch>,
    given: oneshot::Receiver<Delivery>,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.given.close();
        if let Ok(delivery) = self.given.try_recv() {
            self.dispatch.give_back(&delivery);
        }
    }
}
