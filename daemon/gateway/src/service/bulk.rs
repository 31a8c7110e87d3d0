//! Takes bulk actions in; `bravo_services::bulk` carries them out.

use std::sync::Arc;

use bravo_api::convert::search;
use bravo_api::proto;
use bravo_cluster::protocol::{Searched, queries};
use bravo_cluster::{Repeat, homes};
use bravo_common::ids::partition_group;
use bravo_model::command::NewJob;
use bravo_model::filter::Kind;
use bravo_model::view::{Order, Paging};
use bravo_model::{Code, Command, JobId, Name, Payload, Refusal, Reply, bulk};
use futures_util::future::try_join_all;

use super::jobs::state_of;
use super::wrong_reply;
use crate::app::App;
use crate::call::{Call, hash};

/// Attempts of its job. One is used up whenever a partition cannot be reached for long.
const ATTEMPTS: u32 = 20;

/// Answers with the job that does it.
pub(crate) async fn start(
    app: &Arc<App>,
    call: &Call,
    request: proto::StartBulkRequest,
) -> Result<proto::JobStateResponse, Refusal> {
    call.names(format_args!("{} {} {}", request.action, request.kind, request.filter));
    let request = search::bulk(request)?;
    let last_seqs = try_join_all((0..app.cluster.partitions()).map(|at| last_seq(app, call, request.kind, at))).await?;
    let bytes = serde_json::to_vec(&request).map_err(|error| Refusal::new(Code::Internal, error.to_string()))?;
    let idempotency = call.remembered("", hash(&[&bytes]));
    let queue = Name::parse("queue", bulk::QUEUE)?;
    let partition = homes::queue_home(&queue, app.cluster.partitions());
    // One for all projects belongs to none that a key is bound to: its filter is not theirs to read.
    let project = call.caller.project.clone().unwrap_or_else(|| queue.clone());
    let payload = Payload { json: true, bytes: bytes.into() };
    let job = NewJob { max_attempts: Some(ATTEMPTS), ..NewJob::new(queue, project, payload) };
    let envelope = call.envelope(Some(idempotency), Command::StartBulk(Box::new(job), last_seqs));
    match app.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, call.deadline).await? {
        Reply::Enqueued(jobs) if jobs.len() == 1 => Ok(state_of(JobId { partition, seq: jobs[0].seq }, jobs[0].state)),
        other => Err(wrong_reply(&other)),
    }
}

/// The seq of the newest job or workflow in a partition; 0 if it has none.
async fn last_seq(app: &App, call: &Call, kind: Kind, partition: u16) -> Result<u64, Refusal> {
    let newest =
        Searched { filters: Vec::new(), now: 0, paging: Paging { order: Order::Newest, after: None, limit: 1 } };
    let group = partition_group(partition);
    Ok(match kind {
        Kind::Jobs => {
            let page = app.cluster.read(group, queries::SearchJobs(newest), call.deadline).await?;
            page.jobs.first().map_or(0, |job| job.seq)
        }
        Kind::Workflows => {
            let page = app.cluster.read(group, queries::SearchWorkflows(newest), call.deadline).await?;
            page.workflows.first().map_or(0, |(workflow, _)| workflow.seq)
        }
    })
}
