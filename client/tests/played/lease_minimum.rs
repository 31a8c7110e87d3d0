//! A lease call with a minimum, at the cluster in memory.

use std::time::Duration;

use bravo_client::testing::TestCluster;
use bravo_client::{NewJob, proto};
use serde_json::json;

use crate::fake::within;

#[tokio::test]
async fn a_call_waits_for_its_minimum_and_gets_what_there_is_in_the_end() {
    let cluster = TestCluster::start().await.unwrap();
    let client = cluster.client();
    let enqueue = async |count| client.enqueue(vec![NewJob::new("rows").json(&json!(1)).unwrap(); count], None).await;
    let ask = |wait_ms| proto::LeaseRequest { queue: "rows".into(), min: Some(3), wait_ms, ..Default::default() };
    enqueue(2).await.unwrap();
    let more = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        enqueue(2).await.unwrap();
    };
    let (leased, ()) = tokio::join!(within(client.lease_with(ask(600_000))), more);
    assert_eq!(leased.unwrap().jobs.len(), 3);
    assert_eq!(client.lease_with(ask(50)).await.unwrap().jobs.len(), 1);
}
