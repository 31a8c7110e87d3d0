//! A call that spans partitions: all of it comes in, or nothing.
//!
//! Each partition takes its portion under one key, at once. If a partition refuses, it is asked to refuse the key from then
//! on: that settles it, also for whoever repeats the call at the same time. Then the other portions are withdrawn. Until then
//! a worker may have got some of their jobs.
//!
//! A partition that refuses the key already is asked again, since it does so for a limited time: a repetition may have got all
//! of the call in since it answered.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::Repeat;
use bravo_common::ids::partition_group;
use bravo_model::command::Idempotency;
use bravo_model::reply::Enqueued;
use bravo_model::{Code, Command, Envelope, Refusal, Reply};
use futures_util::future::join_all;
use tokio::sync::oneshot;

use super::configured_anew;
use super::portions::Portion;
use crate::app::App;
use crate::call::Call;
use crate::service::wrong_reply;

/// How long is tried to withdraw portions, whatever the call's own time.
const WITHDRAWN_WITHIN: Duration = Duration::from_secs(10);
/// Pause before a withdrawal is sent again that was shed.
const SHED_PAUSE: Duration = Duration::from_millis(50);
/// How long a key is refused whose portions were withdrawn: longer than a repetition that met them is under way.
pub(crate) const REFUSED_MS: u64 = 600_000;

/// What became of a call.
pub(super) enum Outcome {
    /// All is in: each job with its partition, in the call's order.
    All(Vec<(u16, Enqueued)>),
    /// Nothing of it is there: it was refused, or (none) the same call had been before and is to be made anew.
    None(Option<Refusal>),
    /// Nobody knows, or (none) the same call came in just now; repeating it under the same key tells.
    Unknown(Option<Refusal>),
}

/// What a partition answered, beside the places of its portion's jobs in the call.
type Replied = (u16, Vec<usize>, Result<Reply, Refusal>);

/// What follows from the answers of all partitions.
enum Verdict {
    Settled(Outcome),
    /// The portions must go, beginning at a partition that did not take its own.
    Withdraw {
        first: Option<u16>,
        refusal: Option<Refusal>,
    },
}

/// Enqueues the portions under this key. One that `is_own` to this call cannot be repeated: then what is unknown is withdrawn
/// too.
pub(super) async fn enqueue(
    app: &Arc<App>,
    call: &Call,
    portions: Vec<Portion>,
    key: Idempotency,
    is_own: bool,
) -> Outcome {
    let partitions: Vec<u16> = portions.iter().map(|portion| portion.partition).collect();
    let replies = join_all(portions.into_iter().map(|one| propose(app, call, one, key))).await;
    let (first, refusal) = match judge(replies, is_own) {
        Verdict::Settled(outcome) => return outcome,
        Verdict::Withdraw { first, refusal } => (first, refusal),
    };
    let (sending, deadline) = (app.clone(), Instant::now() + WITHDRAWN_WITHIN);
    let send = move |partition: u16, envelope: Envelope| {
        let app = sending.clone();
        async move { app.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, deadline).await }
    };
    // A caller that goes away does not stop it half way.
    let (sender, withdrawn) = oneshot::channel();
    // Under a key of this call alone nothing comes in meanwhile, so no partition waits for another.
    let withdrawing = withdraw(partitions, first.filter(|_| !is_own), key, deadline, send);
    app.cluster.tasks.spawn_request(async move { sender.send(withdrawing.await) });
    match withdrawn.await {
        Ok(Ok(true)) => Outcome::None(refusal),
        Ok(Ok(false)) => Outcome::Unknown(None),
        Ok(Err(refusal)) => Outcome::Unknown(Some(refusal)),
        Err(_) => Outcome::Unknown(refusal.map(Refusal::after_a_write)),
    }
}

async fn propose(
    app: &Arc<App>,
    call: &Call,
    Portion { partition, places, jobs }: Portion,
    key: Idempotency,
) -> Replied {
    let envelope = call.envelope(Some(key), Command::Enqueue(jobs));
    let reply = app.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, call.deadline).await;
    (partition, places, reply)
}

fn judge(replies: Vec<Replied>, is_own: bool) -> Verdict {
    let mut jobs = Vec::with_capacity(replies.iter().map(|(_, places, _)| places.len()).sum());
    let (mut withdrawn, mut refused, mut unknown) = (None, None, None);
    for (partition, places, reply) in replies {
        match reply {
            Ok(Reply::Enqueued(answers)) if answers.len() == places.len() => {
                jobs.extend(places.into_iter().zip(answers).map(|(place, job)| (place, (partition, job))));
            }
            // The first call was split in another way and kept no plan. It may have been acknowledged, so its jobs stay.
            Ok(Reply::Enqueued(_)) => return Verdict::Settled(Outcome::Unknown(Some(configured_anew()))),
            Ok(Reply::Done) => withdrawn = withdrawn.or(Some(partition)),
            Ok(other) => unknown = Some(wrong_reply(&other)),
            Err(refusal) if refusal.code.changed_nothing() => refused = refused.or(Some((partition, refusal))),
            Err(refusal) => unknown = Some(refusal),
        }
    }
    match (refused, unknown) {
        _ if withdrawn.is_some() => Verdict::Withdraw { first: withdrawn, refusal: None },
        (Some((partition, refusal)), _) => Verdict::Withdraw { first: Some(partition), refusal: Some(refusal) },
        (None, Some(refusal)) if is_own => Verdict::Withdraw { first: None, refusal: Some(refusal) },
        (None, Some(refusal)) => Verdict::Settled(Outcome::Unknown(Some(refusal))),
        (None, None) => {
            jobs.sort_unstable_by_key(|(place, _)| *place);
            Verdict::Settled(Outcome::All(jobs.into_iter().map(|(_, job)| job).collect()))
        }
    }
}

/// Withdraws the portions, unless the one that `first` did not take came in meanwhile; answers whether it did.
async fn withdraw<F: Future<Output = Result<Reply, Refusal>>>(
    partitions: Vec<u16>,
    first: Option<u16>,
    key: Idempotency,
    deadline: Instant,
    send: impl Fn(u16, Envelope) -> F,
) -> Result<bool, Refusal> {
    let idempotency = Idempotency { kept_ms: key.kept_ms.min(REFUSED_MS), ..key };
    let send = &send;
    let withdrawal = |partition: u16, undo: bool| async move {
        loop {
            match send(partition, Envelope::plain(Command::Withdraw { idempotency, undo })).await {
                // A partition that shed its portion is likely to shed this too.
                Err(refusal) if refusal.code == Code::Shed && Instant::now() < deadline => {
                    tokio::time::sleep(SHED_PAUSE).await
                }
                outcome => return outcome.map_err(Refusal::after_a_write),
            }
        }
    };
    if let Some(first) = first
        && withdrawal(first, false).await? != Reply::Done
    {
        return Ok(false);
    }
    let others = partitions.into_iter().filter(|partition| Some(*partition) != first);
    let outcomes = join_all(others.map(|partition| withdrawal(partition, true))).await;
    outcomes.into_iter().find_map(Result::err).map_or(Ok(true), Err)
}

#[cfg(test)]
mod tests;
