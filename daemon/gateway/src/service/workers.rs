//! Workers seen lately, over all nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bravo_cluster::protocol::WorkerSeen;
use bravo_common::ids::NodeId;
use bravo_services::dispatch::overview;

use crate::app::App;

/// The workers of all nodes that answer, each with the node that heard of it last.
pub(crate) async fn list(app: &Arc<App>) -> Vec<(NodeId, WorkerSeen)> {
    overview::workers(&app.cluster).await
}

/// Whether any worker that serves the queue for this project has the required labels; none: there is no such worker.
pub(crate) fn anyone_fits(
    all: &[(NodeId, WorkerSeen)],
    queue: &str,
    project: &str,
    requirements: &BTreeMap<String, String>,
) -> Option<bool> {
    let serves = |worker: &&WorkerSeen| {
        worker.project.as_ref().is_none_or(|own| own.as_str() == project)
            && worker.queues.iter().any(|served| served.as_str() == queue)
    };
    let mut serving = all.iter().map(|(_, worker)| worker).filter(serves).peekable();
    serving.peek()?;
    Some(serving.any(|worker| requirements.iter().all(|(label, value)| worker.labels.get(label) == Some(value))))
}
