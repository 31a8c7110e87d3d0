//! `EnqueueStream`: batch after batch, many under way at a time, each answered under its own id.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use bravo_api::DEFAULT_PROJECT;
use bravo_api::convert::jobs as checked;
use bravo_api::problem::{named, status_of};
use bravo_api::proto::{self, enqueue_result::Outcome};
use bravo_cluster::homes;
use bravo_model::Refusal;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tonic::{Status, Streaming};

use super::jobs::ENQUEUE;
use super::{digest, enter, late, leaves};
use crate::app::App;
use crate::auth::recheck;
use crate::call::Call;
use crate::service;
use crate::service::placement_rules::placing;

/// Batches of one stream that are under way; the rest waits in the connection's window.
const BATCHES_MAX: usize = 64;

/// Answers batches until the caller half-closes the stream. If the node stops or the caller's key ends first, it says so,
/// and did nothing of what it has not answered.
pub(super) fn run(
    app: Arc<App>,
    call: Call,
    batches: Streaming<proto::EnqueueBatch>,
) -> BoxStream<'static, Result<proto::EnqueueResult, Status>> {
    let leave = {
        let (app, caller) = (app.clone(), call.caller.clone());
        async move { app.drain.run_until_cancelled(recheck::until_revoked(&app, &caller)).await }
    };
    let reason = {
        let (app, caller) = (app.clone(), call.caller.clone());
        move || recheck::revoked(&app, &caller).unwrap_or_else(leaves)
    };
    let answer = move |batch: Result<proto::EnqueueBatch, Status>| {
        let (app, call) = (app.clone(), call.clone());
        async move {
            let mut batch = batch.map_err(named)?;
            batch.jobs.iter_mut().for_each(|job| call.caller.fill(&mut job.project_id));
            let id = batch.id;
            let key_prefix = better_prefix(&app, &batch);
            let outcome = match enqueue(&app, &call, batch).await {
                Ok(response) => Outcome::Enqueued(response),
                Err(refusal) => Outcome::Problem(refusal.into()),
            };
            let leader = leader_elsewhere(&app, &outcome);
            Ok(proto::EnqueueResult { id, outcome: Some(outcome), key_prefix, leader })
        }
    };
    let is_half_closed = Arc::new(AtomicBool::new(false));
    let closed = is_half_closed.clone();
    let end = stream::poll_fn(move |_| {
        closed.store(true, Ordering::Relaxed);
        Poll::Ready(None)
    });
    let left = async move { (!is_half_closed.load(Ordering::Relaxed)).then(|| Err(status_of(reason()))) };
    let answers = batches.chain(end).take_until(leave).map(answer).buffer_unordered(BATCHES_MAX);
    answers.chain(stream::once(left).filter_map(std::future::ready)).boxed()
}

/// The node that had to be asked for a batch's partition, if it is another one.
fn leader_elsewhere(app: &App, outcome: &Outcome) -> String {
    let Outcome::Enqueued(answer) = outcome else { return String::new() };
    service::jobs::led_at(app, answer.jobs.first().map(|job| job.id.as_str()))
}

/// A prefix for the keys of the caller's next batches, if those of this one go elsewhere than they had better.
fn better_prefix(app: &App, batch: &proto::EnqueueBatch) -> String {
    let Some((prefix, _)) = batch.idempotency_key.split_once('/') else { return String::new() };
    let project = batch.jobs.first().map_or("", |job| job.project_id.as_str());
    let project = if project.is_empty() { DEFAULT_PROJECT } else { project };
    let partitions = app.cluster.partitions();
    let rules = app.placement_rules.get(&app.cluster);
    let rule = rules.as_ref().and_then(|rules| placing(rules, project));
    let home = |prefix: &str| homes::key_home(project, prefix, partitions);
    let placed = |prefix: &str| rule.map(|rule| homes::placed(rule, project, prefix, home(prefix), partitions));
    // Under a rule the batches stay where they go now. With their keys there too, each takes one command in place of two.
    let wanted = placed(prefix).unwrap_or_else(|| app.placement.free_partition(&app.cluster, 0));
    let is_there = |prefix: &str| home(prefix) == wanted && placed(prefix).is_none_or(|placed| placed == wanted);
    if is_there(prefix) {
        return String::new();
    }
    let draws = std::iter::repeat_with(|| format!("{:016x}", rand::random::<u64>()));
    draws.take(16 * usize::from(partitions)).find(|draw| is_there(draw)).unwrap_or_default()
}

async fn enqueue(
    app: &Arc<App>,
    call: &Call,
    mut batch: proto::EnqueueBatch,
) -> Result<proto::EnqueueResponse, Refusal> {
    let _place = enter(app, call)?;
    let call =
        call.part(Duration::from_millis(app.limits.request_timeout_ms)).keyed(ENQUEUE, &batch.idempotency_key)?;
    let call = call.kept(batch.key_kept_ms);
    let body = call.key.as_ref().map_or([0; 16], |_| digest_of(&mut batch.jobs));
    let jobs = checked::new_jobs(batch.jobs)?;
    let work = service::enqueue::enqueue(app, &call, jobs, || body);
    tokio::time::timeout_at(call.deadline.into(), work).await.unwrap_or_else(|_| Err(late()))
}

/// The hash of the jobs alone: one key may come by stream and by call. They are lent to a message, and come back.
pub(super) fn digest_of(jobs: &mut Vec<proto::NewJob>) -> [u8; 16] {
    let request = proto::EnqueueRequest { jobs: std::mem::take(jobs), idempotency_key: String::new() };
    let hash = digest(&request);
    *jobs = request.jobs;
    hash
}
