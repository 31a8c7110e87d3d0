//! The scripts of `tests/runs` against the cluster in memory. `tests/tests/conformance.rs` plays them against a real one.

use bravo_client::testing::TestCluster;

use crate::player::play_all;

#[tokio::test]
async fn the_cluster_in_memory_answers_as_the_scripts_say() {
    let cluster = TestCluster::start().await.unwrap();
    play_all(cluster.client(), Some(&cluster)).await;
}
