//! Reads of one group: at its leader, or on a replica if that is fresh enough.

use std::sync::Arc;

use bravo_api::convert::reads::Freshness;
use bravo_cluster::protocol::{Query, queries};
use bravo_cluster::raft::replica::Replica;
use bravo_common::ids::GroupId;
use bravo_model::{Code, Name, Refusal, Time};

use crate::app::App;
use crate::call::Call;
pub(crate) use bravo_cluster::reads::Kind;

/// Reads as fresh as asked; what the caller left open is linearizable.
pub(crate) async fn read<Q: Query>(
    app: &Arc<App>,
    call: &Call,
    group: GroupId,
    query: Q,
    freshness: Freshness,
) -> Result<Q::Answer, Refusal> {
    if let Freshness::Stale { max_ms } = freshness
        && app.cluster.may_read_here(group, max_ms.unwrap_or(app.limits.max_staleness_ms))
    {
        return app.cluster.read_stale(group, query).await;
    }
    app.cluster.read(group, query, call.deadline).await
}

/// Reads as fresh as asked, and tells of when the answer is. What may be stale is shared among the replicas as
/// the kind's weight has it.
pub(crate) async fn read_shared<Q: Query>(
    app: &Arc<App>,
    call: &Call,
    kind: Kind,
    group: GroupId,
    query: Q,
    freshness: Freshness,
) -> Result<(Q::Answer, Time), Refusal> {
    read_shared_of(app, call, (kind, call.caller.project.as_ref()), group, query, freshness).await
}

/// The same for a read that may be about one project, whose placement rule may send it to a replica.
pub(crate) async fn read_shared_of<Q: Query>(
    app: &Arc<App>,
    call: &Call,
    (kind, project): (Kind, Option<&Name>),
    group: GroupId,
    query: Q,
    freshness: Freshness,
) -> Result<(Q::Answer, Time), Refusal> {
    let Freshness::Stale { max_ms } = freshness else {
        let as_of = app.cluster.asked_at(group);
        return Ok((app.cluster.read(group, query, call.deadline).await?, as_of));
    };
    let bounds = (max_ms.unwrap_or(app.limits.max_staleness_ms), call.deadline);
    let by_rule = |project: &Name| Some(app.placement_rules.get(&app.cluster)?.of(project.as_str())?.replica_reads);
    let spread = if project.and_then(by_rule) == Some(true) { &app.replica_reads } else { &app.reads };
    app.cluster.read_shared(spread, kind, group, query, bounds).await
}

/// This node's replica, once it is as fresh as asked: for what takes many small reads.
pub(crate) async fn own_replica<'a>(
    app: &'a App,
    call: &Call,
    group: GroupId,
    freshness: Freshness,
) -> Result<&'a Replica, Refusal> {
    let here = app.cluster.group(group).ok_or_else(|| Refusal::new(Code::NotFound, "there is no such partition"))?;
    let is_fresh = matches!(freshness, Freshness::Stale { max_ms }
        if app.cluster.may_read_here(group, max_ms.unwrap_or(app.limits.max_staleness_ms)));
    if !is_fresh {
        let index = app.cluster.read(group, queries::Applied, call.deadline).await?;
        let late = |_| Refusal::retry_after(Code::DeadlineExceeded, "this node is behind the leader", 1_000);
        tokio::time::timeout_at(call.deadline.into(), here.replica.wait_applied(index)).await.map_err(late)?;
    }
    Ok(&here.replica)
}

/// Lists are stale unless the caller says otherwise.
pub(crate) fn or_stale(freshness: Freshness) -> Freshness {
    match freshness {
        Freshness::Default => Freshness::Stale { max_ms: None },
        other => other,
    }
}

/// The earlier of two moments: of that one the parts of an answer hold everything together.
pub(crate) fn earlier(oldest: Option<Time>, as_of: Time) -> Option<Time> {
    Some(oldest.map_or(as_of, |oldest| oldest.min(as_of)))
}
