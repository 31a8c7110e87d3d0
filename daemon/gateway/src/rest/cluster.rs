//! `/api/v1/cluster…` and `/api/v1/workers`.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::IntoResponse;
use bravo_api::Timestamp;
use bravo_api::json::{
    self, AddMemberBody, ClusterQuery, ClusterStateAnswer, DigestAnswer, DigestOptions, Group, NodeAnswer, PageQuery,
    TransferAnswer, TransferBody, UpgradeAnswer, WorkerAnswer, WorkersAnswer,
};
use bravo_common::ids::META_GROUP;
use bravo_model::{Code, Refusal};
use http::StatusCode;

use super::extract::Asked;
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::spread::spread_everything;
use crate::service::{cluster, digest, workers};

/// The cluster as this node knows it.
#[utoipa::path(
    get,
    path = paths::CLUSTER,
    tag = "cluster",
    operation_id = "getCluster",
    responses((status = 200, description = "Nodes and partitions.", body = ClusterStateAnswer)),
)]
pub(super) async fn overview(State(app): State<Arc<App>>, _: Asked<ClusterQuery>) -> Answered {
    problem::ok(&ClusterStateAnswer::from(cluster::overview(&app).await))
}

/// Digests of all reachable replicas, each group at one applied index.
#[utoipa::path(
    get,
    path = paths::CLUSTER_DIGEST,
    tag = "cluster",
    operation_id = "compareDigests",
    params(DigestOptions),
    responses((status = 200, description = "Equal digests: equal states.", body = DigestAnswer)),
)]
pub(super) async fn digests(State(app): State<Arc<App>>, call: Call, Asked(query): Asked<DigestOptions>) -> Answered {
    let which = match (query.at, query.full) {
        (at, false) => at.into(),
        (None, true) => digest::Which::Full,
        (Some(_), true) => {
            let detail = "full: not together with at, which names a digest that was begun already";
            return Err(Refusal::new(Code::InvalidArgument, detail).into());
        }
    };
    problem::ok(&DigestAnswer::from(digest::compare(&app, &call, which).await?))
}

/// Move a group's leadership to a node.
#[utoipa::path(
    post,
    path = paths::CLUSTER_TRANSFER,
    tag = "cluster",
    operation_id = "transferLeadership",
    request_body = TransferBody,
    responses((status = 200, description = "It leads.", body = TransferAnswer)),
)]
pub(super) async fn transfer(State(app): State<Arc<App>>, call: Call, body: Taken) -> Answered {
    let TransferBody { partition, to } = json::parse(&body.bytes)?;
    let number = match partition {
        Group::Meta => None,
        Group::Partition(number) => Some(number),
    };
    cluster::transfer(&app, &call, number, to).await?;
    problem::ok(&TransferAnswer { partition, leader: to })
}

/// How far an upgrade is: whether all nodes run a version whose new parts the cluster does not use yet.
#[utoipa::path(
    get,
    path = paths::CLUSTER_UPGRADE,
    tag = "cluster",
    operation_id = "getUpgrade",
    responses((status = 200, description = "What the cluster goes by, and what it waits for.", body = UpgradeAnswer)),
)]
pub(super) async fn upgrading(State(app): State<Arc<App>>, _: Asked<ClusterQuery>) -> Answered {
    problem::ok(&cluster::upgrading(&app).await)
}

/// Have the cluster use what all nodes know. From then on no node can go back to the version before.
#[utoipa::path(
    post,
    path = paths::CLUSTER_UPGRADE,
    tag = "cluster",
    operation_id = "upgradeCluster",
    responses((status = 200, description = "It goes by the newest rules.", body = UpgradeAnswer)),
)]
pub(super) async fn upgrade(State(app): State<Arc<App>>, call: Call) -> Answered {
    problem::ok(&cluster::upgrade(&app, &call).await?)
}

/// Let a cluster go on that a backup was restored into paused.
#[utoipa::path(
    post,
    path = paths::CLUSTER_RESUME,
    tag = "cluster",
    operation_id = "resumeCluster",
    responses((status = 204, description = "It goes on, or was not paused.")),
)]
pub(super) async fn resume(State(app): State<Arc<App>>) -> Answered {
    app.backups.resume().await?;
    spread_everything(&app).await;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Add a node to every group; answers when it has caught up.
#[utoipa::path(
    post,
    path = paths::CLUSTER_MEMBERS,
    tag = "cluster",
    operation_id = "addMember",
    request_body = AddMemberBody,
    responses((status = 201, description = "It is a member.", body = NodeAnswer)),
)]
pub(super) async fn add_member(State(app): State<Arc<App>>, call: Call, body: Taken) -> Answered {
    let body: AddMemberBody = json::parse(&body.bytes)?;
    problem::json(StatusCode::CREATED, &NodeAnswer::from(cluster::add_member(&app, &call, body.into()).await?))
}

/// Remove a node from every group.
#[utoipa::path(
    delete,
    path = paths::CLUSTER_MEMBER,
    tag = "cluster",
    operation_id = "removeMember",
    params(("id" = String, Path, description = "The node.")),
    responses((status = 204, description = "It is removed.")),
)]
pub(super) async fn remove_member(State(app): State<Arc<App>>, call: Call, Path(id): Path<String>) -> Answered {
    let unknown = || Refusal::new(Code::NotFound, format!("there is no node {id:?}"));
    cluster::remove_member(&app, &call, id.parse().map_err(|_| unknown())?).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Agents that were heard of in the last minute.
#[utoipa::path(
    get,
    path = paths::WORKERS,
    tag = "cluster",
    operation_id = "listWorkers",
    params(PageQuery),
    responses((status = 200, description = "A page, by name.", body = WorkersAnswer)),
)]
pub(super) async fn workers(State(app): State<Arc<App>>, Asked(page): Asked<PageQuery>) -> Answered {
    let definitions = app.definitions.get(&app.cluster);
    let worker = |(node, seen): (u64, bravo_cluster::protocol::WorkerSeen)| {
        // A worker that does not say what it is, is what its first queue is worked by.
        let of_queue = || {
            let queue = seen.queues.first()?;
            let named = definitions.get(queue).and_then(|definition| definition.config.agent_type.as_ref());
            Some(named.unwrap_or(queue).to_string())
        };
        WorkerAnswer {
            agent_type: seen.agent_type.as_ref().map(ToString::to_string).or_else(of_queue).unwrap_or_default(),
            worker_id: seen.worker.into(),
            queues: seen.queues.into_iter().map(String::from).collect(),
            capacity: seen.capacity,
            in_flight: seen.in_flight,
            node,
            last_heartbeat: Timestamp(seen.last_heartbeat),
            breaker: seen.breaker,
            set_aside_until: seen.set_aside_until.map(Timestamp),
            labels: seen.labels,
            weight: seen.weight,
            project_id: seen.project.map(String::from),
        }
    };
    let as_of = Timestamp(app.cluster.now(META_GROUP));
    let workers = workers::list(&app).await.into_iter().map(worker).collect();
    // Workers of different projects may have one name.
    let key = |worker: &WorkerAnswer| format!("{} {}", worker.worker_id, worker.project_id.as_deref().unwrap_or(""));
    let (workers, next_cursor) = page.cut(workers, key)?;
    problem::ok(&WorkersAnswer { workers, next_cursor, as_of })
}
