//! `/api/v1/jobs…`: take in, look at, cancel, put back.

use std::sync::Arc;

use axum::extract::{Request, State};
use bravo_api::json::{
    self, EnqueueAnswer, EnqueueBody, JobAnswer, JobListAnswer, JobStateAnswer, RetryBody, WhyAnswer,
};
use bravo_api::json::{ListJobsQuery, WaitQuery};
use http::StatusCode;

use super::extract::{Asked, Job};
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::front::InFlight;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service;

/// Take in one job or up to 1,000.
#[utoipa::path(
    post,
    path = paths::JOBS,
    tag = "jobs",
    operation_id = "enqueue",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = EnqueueBody,
    responses((status = 201, description = "Taken in, durably.", body = EnqueueAnswer, headers(("X-Leader" = String, description = "Host and port of the node that leads the first job's partition, if that is another one. Calls cost less there.")))),
)]
pub(super) async fn enqueue(State(app): State<Arc<App>>, call: Call, body: Taken) -> Answered {
    let mut asked = json::parse::<EnqueueBody>(&body.bytes)?;
    if let Some(own) = &call.caller.project {
        asked.fill_project(own.as_str());
    }
    let jobs = asked.into_model()?;
    let digest = || body.digest();
    let response = service::enqueue::enqueue(&app, &call, jobs, digest).await?;
    let leader = service::jobs::led_at(&app, response.jobs.first().map(|job| job.id.as_str()));
    Ok(super::with_leader(leader, problem::json(StatusCode::CREATED, &EnqueueAnswer::from(response))?))
}

/// Read a job, at once or when it is over.
#[utoipa::path(
    get,
    path = paths::JOB,
    tag = "jobs",
    operation_id = "getJob",
    params(("id" = String, Path, description = "The job."), WaitQuery),
    responses((status = 200, description = "The job.", body = JobAnswer)),
)]
pub(super) async fn read(
    State(app): State<Arc<App>>,
    call: Call,
    in_flight: InFlight,
    Job(id): Job,
    Asked(query): Asked<WaitQuery>,
) -> Answered {
    let (read, wait_ms) = query.into_message()?;
    if wait_ms > 0 {
        in_flight.leave();
        service::ends::of_job(&app, &call, id, wait_ms).await?;
    }
    let job = service::jobs::read(&app, &call, id, read.into()).await?;
    problem::ok(&JobAnswer::from(job))
}

/// Say why a job waits.
#[utoipa::path(
    get,
    path = paths::JOB_WHY,
    tag = "jobs",
    operation_id = "why",
    params(("id" = String, Path, description = "The job.")),
    responses((status = 200, description = "Exactly one reason.", body = WhyAnswer)),
)]
pub(super) async fn why(State(app): State<Arc<App>>, call: Call, Job(id): Job) -> Answered {
    problem::ok(&WhyAnswer::from(service::jobs::why(&app, &call, id).await?))
}

/// Cancel a waiting job, ask the worker of a leased one.
#[utoipa::path(
    post,
    path = paths::JOB_CANCEL,
    tag = "jobs",
    operation_id = "cancelJob",
    params(("id" = String, Path, description = "The job."), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, description = "Where it stands.", body = JobStateAnswer)),
)]
pub(super) async fn cancel(State(app): State<Arc<App>>, call: Call, Job(id): Job) -> Answered {
    problem::ok(&JobStateAnswer::from(service::jobs::cancel(&app, &call, id).await?))
}

/// Put a dead or cancelled job back, with as many attempts again. A run goes on with its journal, or begins anew from an entry.
#[utoipa::path(
    post,
    path = paths::JOB_RETRY,
    tag = "jobs",
    operation_id = "retryJob",
    params(("id" = String, Path, description = "The job."), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<RetryBody>,
    responses((status = 200, description = "Where it stands.", body = JobStateAnswer)),
)]
pub(super) async fn retry(State(app): State<Arc<App>>, call: Call, Job(id): Job, request: Request) -> Answered {
    let from = super::optional_body::<RetryBody>(&app, request).await?.and_then(|body| body.from);
    problem::ok(&JobStateAnswer::from(service::jobs::retry(&app, &call, id, from).await?))
}

/// List or search jobs. A page may be short or empty, and still have a next one.
#[utoipa::path(
    get,
    path = paths::JOBS,
    tag = "jobs",
    operation_id = "listJobs",
    params(ListJobsQuery),
    responses((status = 200, description = "A page, without payloads.", body = JobListAnswer)),
)]
pub(super) async fn list(State(app): State<Arc<App>>, call: Call, Asked(query): Asked<ListJobsQuery>) -> Answered {
    problem::ok(&JobListAnswer::from(service::search::jobs(&app, &call, query.into_search()?).await?))
}
