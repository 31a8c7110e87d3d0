//! REST: routes, and what the handlers share. Handlers translate; what a call does is in `service`.

mod artifacts;
mod audit;
mod backup;
mod bulk;
mod caller;
mod cluster;
mod coding;
mod conditions;
mod events;
mod extract;
pub(super) mod frequent;
mod guard;
mod jobs;
mod keys;
mod leases;
mod lifecycle;
mod links;
mod load;
mod node;
pub(crate) mod openapi;
pub(super) mod pack;
mod pages;
mod placement;
mod queues;
mod quotas;
mod runs;
mod scaling;
mod scaling_events;
mod schedule_runs;
mod schedules;
pub(crate) mod streams;
mod templates;
mod waits;
mod webhooks;
mod workflows;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{FromRequest, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::{delete, get, post, put};
use bravo_api::json;
use bravo_model::{Code, Refusal};
use http::{HeaderName, HeaderValue, Uri};
use serde::de::{DeserializeOwned, IgnoredAny};

use super::app::App;
use super::body::Taken;
use super::paths;
use super::problem::Refused;

/// All routes, with those of others that speak plain HTTP: they are guarded alike.
pub(crate) fn router(app: Arc<App>, others: Router<Arc<App>>) -> Router {
    let bare = Router::new()
        .route(paths::JOB_CANCEL, post(jobs::cancel))
        .route(paths::QUEUE_PAUSE, post(queues::pause))
        .route(paths::QUEUE_RESUME, post(queues::resume))
        .route(paths::QUEUE_DRAIN, post(queues::drain))
        .route(paths::QUEUE_PURGE, post(queues::purge))
        .route(paths::QUEUE_REDRIVE, post(queues::redrive))
        .route(paths::SCHEDULE_PAUSE, post(schedules::pause))
        .route(paths::SCHEDULE_RESUME, post(schedules::resume))
        .route(paths::SCHEDULE_RUNS, post(schedule_runs::start))
        .route(paths::WORKFLOW_CANCEL, post(workflows::cancel))
        .route(paths::WORKFLOW_PAUSE, post(workflows::pause))
        .route(paths::WORKFLOW_RESUME, post(workflows::resume))
        .route_layer(from_fn_with_state(app.clone(), says_nothing));
    bare.route(paths::JOBS, post(jobs::enqueue).get(jobs::list))
        .route(paths::BULK, post(bulk::start))
        .route(paths::ACK, post(leases::ack))
        .route(paths::NACK, post(leases::nack))
        .route(paths::EXTEND, post(leases::extend))
        .route(paths::JOURNALS, post(runs::journal))
        .route(paths::PARK, post(runs::park))
        .route(paths::JOB_CHILDREN, post(runs::spawn))
        .route(paths::JOB_WORKFLOWS, post(runs::spawn_workflow))
        .route(paths::JOB_ANSWER_LINK, post(links::to_answer))
        .route(paths::JOB_STREAM_LINK, post(links::to_stream))
        .route(paths::JOB_JOURNAL, get(runs::read))
        .route(paths::JOB_PENDING, get(runs::pending))
        .route(paths::JOB_QUESTIONS, get(runs::questions_of))
        .route(paths::JOB_SIGNAL, post(runs::signal))
        .route(paths::JOB_STREAM, post(streams::emit).get(streams::follow))
        .route(paths::QUESTIONS, get(runs::questions))
        .route(paths::JOB_RETRY, post(jobs::retry))
        .route(paths::JOB, get(jobs::read))
        .route(paths::JOB_WHY, get(jobs::why))
        .route(paths::QUEUES, get(queues::list))
        .route(paths::QUEUE, get(queues::read).put(queues::put).delete(queues::delete))
        .route(paths::TEMPLATES, get(templates::list))
        .route(paths::TEMPLATE, get(templates::read).put(templates::put).delete(templates::delete))
        .route(paths::TEMPLATE_PREVIEW, post(templates::preview))
        .route(paths::EVENTS, get(events::follow))
        .route(paths::CHANGES, get(load::changes))
        .route(paths::LOAD, get(load::read))
        .route(paths::SCHEDULES, get(schedules::list))
        .route(paths::SCHEDULE, get(schedules::read).put(schedules::put).delete(schedules::delete))
        .route(paths::SCHEDULE_RUNS, get(schedule_runs::list))
        .route(paths::SCHEDULE_BACKFILL, post(schedule_runs::backfill))
        .route(paths::WEBHOOKS, get(webhooks::list))
        .route(paths::WEBHOOK, get(webhooks::read).put(webhooks::put).delete(webhooks::delete))
        .route(paths::WORKFLOWS, post(workflows::start).get(workflows::list))
        .route(paths::WORKFLOW, get(workflows::read))
        .route(paths::WORKFLOW_RETRY, post(workflows::retry))
        .route(paths::WORKFLOW_WHY, get(waits::why))
        .route(paths::APPROVALS, get(waits::approvals))
        .route(paths::WORKFLOW_SIGNAL, post(workflows::signal))
        .route(paths::WORKFLOW_TASKS, post(workflows::add_tasks))
        .route(paths::WORKFLOW_TASK, get(workflows::task))
        .route(paths::WORKFLOW_TASK_ITEMS, get(workflows::items))
        .route(paths::WORKFLOW_EVENTS, get(workflows::events))
        .route(paths::ARTIFACTS, get(artifacts::list))
        .route(paths::LIFECYCLE, get(lifecycle::read).put(lifecycle::put).delete(lifecycle::delete))
        .route(paths::WORKERS, get(cluster::workers))
        .route(paths::CLUSTER, get(cluster::overview))
        .route(paths::CLUSTER_DIGEST, get(cluster::digests))
        .route(paths::CLUSTER_MEMBERS, post(cluster::add_member))
        .route(paths::CLUSTER_MEMBER, delete(cluster::remove_member))
        .route(paths::CLUSTER_TRANSFER, post(cluster::transfer))
        .route(paths::CLUSTER_UPGRADE, get(cluster::upgrading).post(cluster::upgrade))
        .route(paths::CLUSTER_RESUME, post(cluster::resume))
        .route(paths::POOL_DECISIONS, get(load::decisions))
        .route(paths::POOL_FORECASTS, get(load::forecasts))
        .route(paths::POOLS, get(scaling::list))
        .route(paths::POOL_HISTORY, get(scaling::history).put(scaling::put_history))
        .route(paths::SCALING_EVENTS, get(scaling_events::list))
        .route(paths::POOL_EVENTS, get(scaling_events::list_of_pool))
        .route(paths::POOL_EVENT, put(scaling_events::put).delete(scaling_events::delete))
        .route(paths::POOL, get(scaling::read).put(scaling::put).delete(scaling::delete))
        .route(paths::CALLER, get(caller::read))
        .route(paths::KEYS, get(keys::list).post(keys::make))
        .route(paths::KEY, delete(keys::revoke))
        .route(paths::PLACEMENT, get(placement::read).put(placement::put))
        .route(paths::QUOTAS, get(quotas::list))
        .route(paths::QUOTA, get(quotas::read).put(quotas::put).delete(quotas::delete))
        .route(paths::AUDIT, get(audit::list))
        .route(paths::OPENAPI, get(pages::openapi))
        .route(paths::DASHBOARD, get(pages::dashboard))
        .route(paths::DASHBOARD_SCRIPT, get(pages::script))
        .route(paths::DASHBOARD_STYLE, get(pages::style))
        .route(paths::HEALTH, get(node::health))
        .route(paths::READY, get(node::ready))
        .route(paths::METRICS, get(node::metrics))
        .route(paths::QUEUE_LEASE, post(leases::lease))
        .route(paths::ARTIFACT, get(artifacts::read).put(artifacts::put).delete(artifacts::delete))
        .route(paths::BACKUP, get(backup::take))
        .route(paths::RESTORE, post(backup::restore))
        .merge(others)
        .fallback(not_found)
        .method_not_allowed_fallback(guard::method_not_allowed)
        .layer(from_fn_with_state(app.clone(), guard::layer))
        .with_state(app)
}

async fn not_found(uri: Uri) -> Refused {
    Refused::from(Refusal::new(Code::NotFound, format!("there is nothing at {}", uri.path())))
}

/// Refuses what a call says that has nothing to say: its caller means something that will not happen.
async fn says_nothing(State(app): State<Arc<App>>, request: Request, next: Next) -> Result<Response, Refused> {
    refuse_query(request.uri())?;
    if request.body().is_end_stream() {
        return Ok(next.run(request).await);
    }
    let (parts, body) = request.into_parts();
    let taken = Taken::from_request(Request::from_parts(parts.clone(), body), &app).await?;
    let is_nothing = taken.bytes.trim_ascii() == b"null";
    let said = if is_nothing { BTreeMap::new() } else { json::parse::<BTreeMap<String, IgnoredAny>>(&taken.bytes)? };
    match said.keys().next() {
        Some(field) => Err(unknown(field).into()),
        None => Ok(next.run(Request::from_parts(parts, Body::empty())).await),
    }
}

/// The body of a call that needs none and takes no query.
async fn optional_body<T: DeserializeOwned>(app: &Arc<App>, request: Request) -> Result<Option<T>, Refused> {
    refuse_query(request.uri())?;
    // Clients give an empty body any type.
    if request.body().is_end_stream() {
        return Ok(None);
    }
    Ok(json::parse(&Taken::from_request(request, app).await?.bytes)?)
}

fn refuse_query(uri: &Uri) -> Result<(), Refusal> {
    match uri.query().filter(|query| !query.is_empty()) {
        Some(query) => Err(unknown(query.split('=').next().unwrap_or_default())),
        None => Ok(()),
    }
}

fn unknown(field: &str) -> Refusal {
    Refusal::new(Code::InvalidArgument, format!("{field}: unknown field, this call takes none"))
}

/// Tells the caller at which node its call would have taken one hop less.
fn with_leader(leader: String, mut response: Response) -> Response {
    if !leader.is_empty()
        && let Ok(leader) = HeaderValue::try_from(leader)
    {
        response.headers_mut().insert(HeaderName::from_static("x-leader"), leader);
    }
    response
}
