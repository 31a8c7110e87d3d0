//! The number that tells two clusters of one name apart.
//!
//! Founders that come back with empty disks while others are down found a second cluster, and nodes of the two must not take
//! each other for their own.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use bravo_common::ids::META_GROUP;
use bravo_model::{Command, Envelope, view};
use bravo_storage::identity;

use crate::joining::{HELLO_TIMEOUT, PAUSE};
use crate::raft::group::Group;
use crate::router::{Cluster, Repeat};
use crate::transport::Transport;

/// Waits for the number, or proposes one as leader. Then notes it in `folder`, and says it to peers. Only after
/// that does the node serve: without the note it would follow the leaders of any cluster at its next start.
pub(super) async fn learn(cluster: Arc<Cluster>, transport: Arc<Transport>, folder: PathBuf) {
    let Some(meta) = cluster.group(META_GROUP) else { return };
    let mut applied = meta.replica.watch_applied();
    let number = loop {
        if let Some(number) = view::cluster_number(&*meta.replica.state.read()) {
            break number;
        }
        // Others may know the number already, and need this node as their leader since its log is the longest.
        let unapplied = meta.clone();
        if let Ok(number) = tokio::task::spawn_blocking(move || in_log(&unapplied)).await {
            transport.expects(number.unwrap_or(0));
        }
        if meta.replica.is_leader() {
            let envelope = Envelope::plain(Command::FormCluster(rand::random::<u64>().max(1)));
            // Only the first number counts, so it does not matter if others propose one too.
            let _ = cluster.propose(META_GROUP, &envelope, Repeat::Safe, Instant::now() + HELLO_TIMEOUT).await;
        }
        let _ = tokio::time::timeout(PAUSE, applied.changed()).await;
    };
    transport.expects(number);
    match tokio::task::spawn_blocking(move || identity::note_cluster(&folder, number)).await {
        Ok(Ok(())) | Err(_) => {}
        Ok(Err(error)) => tracing::warn!(%error, "the cluster's number could not be noted"),
    }
    transport.belongs_to(number);
}

/// The first number among the entries that are not applied yet. May read from disk.
fn in_log(meta: &Group) -> Option<u64> {
    let stretch = meta.stretch(meta.replica.applied() + 1, u64::MAX).ok()??;
    let mut commands = stretch.batches.iter().filter_map(|(_, batch)| batch.decode()).flat_map(|entry| entry.commands);
    commands.find_map(|bytes| match Envelope::decode(&bytes)?.command {
        Command::FormCluster(number) => Some(number),
        _ => None,
    })
}
