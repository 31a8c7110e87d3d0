//! After a write that every node goes by: waits until all nodes know of it, so that the next call obeys it wherever it goes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::CallError;
use bravo_cluster::protocol::{Query, QueryLeader, queries};
use bravo_cluster::router::answer_to;
use bravo_cluster::transport::TransportError;
use bravo_common::ids::{GroupId, META_GROUP};
use futures_util::future::join_all;

use crate::app::App;

/// Pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(2);

/// How long nodes are waited for.
#[derive(Clone, Copy)]
struct Patience {
    /// Those that answer.
    lagging: Duration,
    /// Those to which there is no way: a node that is not there takes no calls either, as far as anybody can tell.
    unreachable: Duration,
}

/// For what may be seen a moment late.
const SPREAD: Patience = Patience { lagging: Duration::from_millis(300), unreachable: Duration::ZERO };
/// For what must not go on anywhere. One failed dial is no proof: there is time for another.
const SPREAD_SURELY: Patience = Patience { lagging: Duration::from_secs(2), unreachable: Duration::from_millis(500) };

/// Asks each node's own replica of meta until its answer shows the write.
pub(crate) async fn spread<Q: Query>(app: &Arc<App>, query: Q, shows: impl Fn(&Q::Answer) -> bool) {
    within(app, SPREAD, META_GROUP, query, shows).await;
}

/// The same for what takes a right away: a node that lags or does not answer is waited for longer. One that has not shown
/// the write by then may obey what was before for as long as the door lets it, which is ten seconds without word of the
/// cluster.
pub(crate) async fn spread_surely<Q: Query>(app: &Arc<App>, query: Q, shows: impl Fn(&Q::Answer) -> bool) {
    within(app, SPREAD_SURELY, META_GROUP, query, shows).await;
}

/// Waits as patiently until each node has applied what was committed so far, in all groups.
pub(crate) async fn spread_everything(app: &Arc<App>) {
    let deadline = Instant::now() + SPREAD_SURELY.lagging;
    let ids: Vec<GroupId> = app.cluster.groups().iter().map(|group| group.replica.group).collect();
    let groups = ids.into_iter().map(|group| async move {
        if let Ok(index) = app.cluster.read(group, queries::Applied, deadline).await {
            within(app, SPREAD_SURELY, group, queries::Applied, |applied| *applied >= index).await;
        }
    });
    join_all(groups).await;
}

async fn within<Q: Query>(
    app: &Arc<App>,
    patience: Patience,
    group: GroupId,
    query: Q,
    shows: impl Fn(&Q::Answer) -> bool,
) {
    let began = Instant::now();
    let call = QueryLeader { group, query: query.into(), is_linearizable: false };
    let nodes = app.cluster.members().into_keys().map(|node| {
        let (call, shows) = (call.clone(), &shows);
        async move {
            loop {
                let answer = app.cluster.call(node, call.clone()).await;
                let has_it = answer.map(|answer| answer_to::<Q>(*answer).is_ok_and(|answer| shows(&answer)));
                if is_done(has_it, patience, began.elapsed()) {
                    return;
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    });
    let _ = tokio::time::timeout_at((began + patience.lagging).into(), join_all(nodes)).await;
}

/// Whether a node that answered so, after so long, need not be asked again: it has the write, or cannot be reached.
fn is_done(has_it: Result<bool, CallError>, patience: Patience, waited: Duration) -> bool {
    match has_it {
        Ok(has_it) => has_it,
        Err(CallError::Transport(TransportError::Unreachable { .. })) => waited >= patience.unreachable,
        // A connection that broke says nothing of what the node knows.
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_shows_the_write_or_stays_away_is_not_asked_again() {
        let done = |answer, waited| is_done(answer, SPREAD_SURELY, Duration::from_millis(waited));
        let away = || Err(TransportError::Unreachable { node: 3, detail: String::new() }.into());
        assert!(done(Ok(true), 0));
        assert!(!done(Ok(false), 1_999));
        assert!(
            !done(Err(TransportError::Closed.into()), 1_999),
            "a broken connection does not stand for a node that knows"
        );
        assert!(!done(Err(TransportError::Malformed(String::new()).into()), 1_999));
        assert!(!done(Err(CallError::Unknown(String::new())), 1_999));
        assert!(!done(away(), 0) && done(away(), 500));
        assert!(is_done(away(), SPREAD, Duration::ZERO), "what may be late waits for nobody who is away");
    }
}
