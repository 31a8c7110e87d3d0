//! A call without an idempotency key.

use std::cell::Cell;
use std::sync::Arc;

use bravo_api::proto;
use bravo_cluster::Repeat;
use bravo_common::ids::partition_group;
use bravo_model::command::NewJob;
use bravo_model::{Code, Command, Refusal, Reply};
use tokio::sync::oneshot;

use super::all_or_none::{self, Outcome};
use super::portions::{Portion, by_rules, partition_of, split};
use super::{response, under_way};
use crate::app::App;
use crate::call::Call;
use crate::service::placement::by_weight;
use crate::service::wrong_reply;

/// Partitions that are tried for jobs that may go anywhere when one has too much to do.
const TRIES: usize = 3;

/// Takes the jobs in. Those that may go anywhere try another partition when one has too much to do.
pub(super) async fn enqueue(
    app: &Arc<App>,
    call: &Call,
    mut jobs: Vec<NewJob>,
) -> Result<proto::EnqueueResponse, Refusal> {
    let mut attempt = 0;
    loop {
        let (mut portions, may_go_elsewhere) = place(app, jobs, attempt);
        if portions.len() > 1 {
            return in_several(app, call, portions).await;
        }
        let Some(Portion { partition, jobs: all, .. }) = portions.pop() else {
            return Ok(proto::EnqueueResponse::default());
        };
        let envelope = call.envelope(None, Command::Enqueue(all));
        let answer = app.cluster.propose(partition_group(partition), &envelope, Repeat::Never, call.deadline).await;
        attempt += 1;
        match (answer, envelope.command) {
            (Ok(Reply::Enqueued(jobs)), _) => return Ok(response(jobs.into_iter().map(|job| (partition, job)))),
            (Ok(other), _) => return Err(wrong_reply(&other)),
            (Err(refusal), Command::Enqueue(all))
                if refusal.code == Code::Shed && may_go_elsewhere && attempt < TRIES =>
            {
                jobs = all
            }
            (Err(refusal), _) => return Err(refusal),
        }
    }
}

/// The portions of one attempt, and whether another attempt may put some of the jobs elsewhere. Jobs that have a home go
/// there in each attempt.
fn place(app: &App, jobs: Vec<NewJob>, attempt: usize) -> (Vec<Portion>, bool) {
    let is_free = Cell::new(false);
    let free = || {
        is_free.set(true);
        app.placement.free_partition(&app.cluster, attempt)
    };
    let drawn = by_rules(app, &jobs, |_, rule| {
        is_free.set(is_free.get() || rule.partitions.len() > 1);
        by_weight(&app.cluster, rule)
    });
    let portions = match drawn.map(Vec::into_iter) {
        Some(mut drawn) => split(jobs, |_| drawn.next().flatten(), free),
        None => split(jobs, partition_of(app), free),
    };
    (portions, is_free.get())
}

async fn in_several(app: &Arc<App>, call: &Call, portions: Vec<Portion>) -> Result<proto::EnqueueResponse, Refusal> {
    let own_key = call.remembered("", [0; 16]);
    // A caller that goes away does not stop it half way.
    let (app, call, tasks) = (app.clone(), call.clone(), app.cluster.tasks.clone());
    let (sender, outcome) = oneshot::channel();
    tasks.spawn_request(async move { sender.send(all_or_none::enqueue(&app, &call, portions, own_key, true).await) });
    match outcome.await.unwrap_or(Outcome::Unknown(None)) {
        Outcome::All(jobs) => Ok(response(jobs)),
        Outcome::None(refusal) | Outcome::Unknown(refusal) => Err(refusal.unwrap_or_else(under_way)),
    }
}
