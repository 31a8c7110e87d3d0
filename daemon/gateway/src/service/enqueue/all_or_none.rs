//! A call that spans partitions: all of it comes in, or nothing.
//!
//! Each partition takes its portion under one key, at once. If a partition refuses, it is asked to refuse the key from then
//! on: that settles it, also for whoever repeats the call at the same time. Then the other portions are withdrawn. Until then
//! a worker may have got some of their jobs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::Repeat;
use bravo_common::ids::partition_group;
use bravo_model::command::Idempotency;
use bravo_model::reply::Enqueued;
use bravo_model::{Command, Envelope, Refusal, Reply};
use futures_util::future::{join_all, try_join_all};
use tokio::sync::oneshot;

use super::portions::Portion;
use crate::app::App;
use crate::call::Call;
use crate::service::wrong_reply;

/// How long is tried to withdraw portions, whatever the call's own time.
const WITHDRAWN_WITHIN: Duration = Duration::from_secs(10);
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
    let mut jobs = Vec::with_capacity(portions.iter().map(|portion| portion.places.len()).sum());
    let (mut refused, mut unknown, mut was_withdrawn) = (None, None, false);
    for (partition, places, reply) in join_all(portions.into_iter().map(|one| propose(app, call, one, key))).await {
        match reply {
            Ok(Reply::Enqueued(answers)) if answers.len() == places.len() => {
                jobs.extend(places.into_iter().zip(answers).map(|(place, job)| (place, (partition, job))));
            }
            Ok(Reply::Done) => was_withdrawn = true,
            Ok(other) => unknown = Some(wrong_reply(&other)),
            Err(refusal) if refusal.code.changed_nothing() => refused = refused.or(Some((partition, refusal))),
            Err(refusal) => unknown = Some(refusal),
        }
    }
    let (first, refusal) = match (refused, unknown) {
        _ if was_withdrawn => (None, None),
        (Some((partition, refusal)), _) => (Some(partition), Some(refusal)),
        (None, Some(refusal)) if is_own => (None, Some(refusal)),
        (None, Some(refusal)) => return Outcome::Unknown(Some(refusal)),
        (None, None) => {
            jobs.sort_unstable_by_key(|(place, _)| *place);
            return Outcome::All(jobs.into_iter().map(|(_, job)| job).collect());
        }
    };
    // A caller that goes away does not stop it half way.
    let (sender, withdrawn) = oneshot::channel();
    let withdrawing = withdraw(app.clone(), partitions, first, key);
    app.cluster.tasks.spawn_request(async move { sender.send(withdrawing.await) });
    match withdrawn.await {
        Ok(Ok(true)) => Outcome::None(refusal),
        Ok(Ok(false)) => Outcome::Unknown(None),
        Ok(Err(refusal)) => Outcome::Unknown(Some(refusal)),
        Err(_) => Outcome::Unknown(refusal),
    }
}

async fn propose(
    app: &Arc<App>,
    call: &Call,
    Portion { partition, places, jobs }: Portion,
    key: Idempotency,
) -> (u16, Vec<usize>, Result<Reply, Refusal>) {
    let envelope = call.envelope(Some(key), Command::Enqueue(jobs));
    let reply = app.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, call.deadline).await;
    (partition, places, reply)
}

/// Withdraws the portions, unless the one that was refused at `first` came in meanwhile; answers whether it did.
async fn withdraw(app: Arc<App>, partitions: Vec<u16>, first: Option<u16>, key: Idempotency) -> Result<bool, Refusal> {
    let deadline = Instant::now() + WITHDRAWN_WITHIN;
    let key = Idempotency { kept_ms: key.kept_ms.min(REFUSED_MS), ..key };
    let withdraw = async |partition: u16, undo: bool| {
        let envelope = Envelope::plain(Command::Withdraw { idempotency: key, undo });
        app.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, deadline).await
    };
    if let Some(first) = first
        && withdraw(first, false).await? != Reply::Done
    {
        return Ok(false);
    }
    let others = partitions.into_iter().filter(|partition| Some(*partition) != first);
    try_join_all(others.map(|partition| withdraw(partition, true))).await?;
    Ok(true)
}
