//! Takes jobs in, in four steps, each of which may refuse the whole call:
//!
//! 1. what the call says is checked: projects, payloads, queues;
//! 2. it gets a [`Permit`]: its projects have room in their quotas, and the jobs will start in time;
//! 3. it is split by [`portions`], one for each partition, and these are proposed;
//! 4. what was not used of the permit is given back.
//!
//! ```text
//!                 one partition                     several partitions
//!   no key        [`unkeyed`]: Enqueue              [`all_or_none`], under a key of its own
//!   with a key    [`keyed`]: Enqueue under it       [`keyed`]: Begin at the key's home, then [`all_or_none`]
//! ```
//!
//! A call with a key whose jobs a placement rule sends away from the key's home is one of several partitions.

mod all_or_none;
mod keyed;
mod permit;
mod portions;
mod repeated;
mod unkeyed;

use std::sync::Arc;
use std::time::Instant;

use bravo_api::convert::jobs::enqueued;
use bravo_api::proto;
use bravo_model::command::NewJob;
use bravo_model::reply::Enqueued;
use bravo_model::{Code, Refusal};

use crate::app::App;
use crate::call::Call;
use crate::depth;
pub(super) use all_or_none::REFUSED_MS;
use keyed::Keyed;
pub(super) use keyed::TRIES;
use permit::Permit;

/// Takes jobs in. `digest` is the hash of the request's body, asked for where a key came with it.
pub(crate) async fn enqueue(
    app: &Arc<App>,
    call: &Call,
    mut jobs: Vec<NewJob>,
    digest: impl FnOnce() -> [u8; 16],
) -> Result<proto::EnqueueResponse, Refusal> {
    app.cluster.until_informed(call.deadline).await?;
    check(app, call, &jobs)?;
    call.trace(jobs.iter_mut().map(|job| &mut job.metadata));
    if jobs.iter().any(|job| !job.metadata.is_empty()) {
        // The rules that a cluster begins with would take the jobs, and leave their attributes out of the index.
        app.upgrade.until_settled(call.deadline).await;
    }
    match Keyed::of(app, call, &jobs, digest) {
        None => {
            let permit = match Permit::get(app, &jobs) {
                Ok(permit) => permit,
                Err(refusal) => Box::pin(repeated::permit_the_others(app, call, &jobs, refusal)).await?,
            };
            permit.tell(&mut jobs);
            let began = Instant::now();
            let answer = unkeyed::enqueue(app, call, jobs).await;
            permit.settle(app, began, answer)
        }
        Some(keyed) => {
            let permit = keyed.permit(&jobs).await?;
            permit.tell(&mut jobs);
            let began = Instant::now();
            let answer = keyed.enqueue(jobs).await;
            permit.settle(app, began, answer)
        }
    }
}

fn check(app: &App, call: &Call, jobs: &[NewJob]) -> Result<(), Refusal> {
    jobs.iter().try_for_each(|job| call.caller.may_write(&job.project))?;
    let texts = jobs.iter().filter(|job| job.payload.json).map(|job| job.payload.bytes.as_ref());
    let metadata = jobs.chunk_by(|one, next| one.metadata == next.metadata).map(|alike| alike[0].metadata.as_ref());
    depth::check_text("payload", texts.chain(metadata))?;
    let named = jobs.iter().enumerate().map(|(place, job)| (format!("jobs[{place}].queue"), &job.queue));
    app.definitions.refuse_unknown(&app.cluster, named).map_err(|rejection| rejection.refusal)
}

/// Jobs with their partitions, as callers are told of them.
fn response(jobs: impl IntoIterator<Item = (u16, Enqueued)>) -> proto::EnqueueResponse {
    proto::EnqueueResponse { jobs: jobs.into_iter().map(|(partition, job)| enqueued(partition, job)).collect() }
}

pub(super) fn under_way() -> Refusal {
    let detail = "the same call is under way elsewhere, and its outcome is unknown: repeat with the same key";
    Refusal::retry_after(Code::NoLeader, detail, 100)
}

/// The same call went to other partitions before, as its queue was configured otherwise.
fn configured_anew() -> Refusal {
    Refusal::new(
        Code::Conflict,
        "the queue was configured anew since this key first came; look for the first call's jobs",
    )
}
