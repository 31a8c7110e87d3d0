//! Whether a node may go: artifacts have all the copies and shards that they should.

use std::collections::BTreeMap;

use bravo_cluster::raft::group::Group;
use bravo_common::ids::NodeId;
use bravo_model::view;
use bravo_storage::blob::Hash;
use futures_util::future::join_all;

use super::Artifacts;
use super::mend::next_page;
use super::place::places;
use super::upkeep::{PAGE, PAGE_PAUSE};

impl Artifacts {
    /// Whether each node has the chunks and shards that belong to it. One that does not answer is taken to lack some.
    pub async fn has_all_chunks(&self) -> bool {
        for group in self.cluster.job_groups() {
            if !self.has_all_copies(group).await
                || !self.has_all_shards(group).await
                || !self.has_all_cold_copies(group).await
            {
                return false;
            }
        }
        true
    }

    async fn has_all_copies(&self, group: &Group) -> bool {
        let mut after = None;
        loop {
            let page = view::chunks(&*group.replica.state.read(), after, PAGE);
            let Some(last) = page.last() else { return true };
            after = Some(last.chunk.hash);
            let hashes: Vec<Hash> = page.iter().map(|refs| refs.chunk.hash).collect();
            let replicas = self.replicas_of(group.replica.group);
            if !self.have_all(replicas.into_iter().map(|node| (node, hashes.clone()))).await {
                return false;
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
    }

    async fn has_all_shards(&self, group: &Group) -> bool {
        let nodes: Vec<NodeId> = self.cluster.members().into_keys().collect();
        let mut after = None;
        while let Some(page) = next_page(group, &mut after) {
            let mut of: BTreeMap<NodeId, Vec<Hash>> = BTreeMap::new();
            for coded in &page {
                let placed = places(&coded.chunk.hash, &nodes).into_iter().flatten();
                placed.zip(coded.shards.hashes).for_each(|(node, hash)| of.entry(node).or_default().push(hash));
            }
            if !self.have_all(of).await {
                return false;
            }
            tokio::time::sleep(PAGE_PAUSE).await;
        }
        true
    }

    async fn have_all(&self, wanted: impl IntoIterator<Item = (NodeId, Vec<Hash>)>) -> bool {
        let asks = wanted.into_iter().map(|(node, hashes)| async move {
            let count = hashes.len();
            let held = self.has_at(node, hashes).await;
            held.len() == count && held.into_iter().all(|held| held)
        });
        join_all(asks).await.into_iter().all(|has| has)
    }
}
