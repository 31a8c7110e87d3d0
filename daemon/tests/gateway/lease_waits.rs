//! Lease calls that wait for several queues, or whose callers leave and come again.

use std::time::{Duration, Instant};

use bravo_model::{JobId, Name};
use http::Method;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::harness::{call_at, enqueue_spread, get, nodes, own_config, own_node, own_services, post};

async fn lease(node: usize, queue: &str, headers: &[(&str, &str)], ask: &Value) -> Vec<Value> {
    let path = format!("/api/v1/queues/{queue}/lease");
    let mut answer = call_at(nodes()[node], Method::POST, &path, headers, ask.to_string()).await.ok();
    serde_json::from_value(answer["jobs"].take()).unwrap()
}

#[tokio::test]
async fn a_call_that_waits_for_two_queues_leases_nothing_that_it_does_not_bring() {
    let ask = json!({"wait_ms": 20_000, "other_queues": ["both-b"]});
    for _ in 0..5 {
        let enqueue = async {
            sleep(Duration::from_millis(200)).await;
            post("/api/v1/jobs", r#"{"jobs": [{"queue": "both-a"}, {"queue": "both-b"}]}"#).await.ok()
        };
        let (mut jobs, _) = tokio::join!(lease(0, "both-a", &[], &ask), enqueue);
        jobs.extend(lease(0, "both-a", &[], &ask).await);
        assert_eq!(jobs.iter().map(|job| &job["attempt"]).collect::<Vec<_>>(), [1, 1], "{jobs:?}");
    }
}

#[tokio::test]
async fn a_call_takes_one_place_among_those_that_wait_whatever_its_queues() {
    let (node, _) = own_node(|config| config.limits.waiting_leases_max = 1).await;
    let ask = r#"{"wait_ms": 1000, "other_queues": ["b", "c"]}"#;
    assert_eq!(call_at(node, Method::POST, "/api/v1/queues/a/lease", &[], ask).await.ok()["jobs"], json!([]));
}

#[tokio::test]
async fn a_repetition_that_waits_beside_its_first_call_gets_the_same_job() {
    let (key, ask) = ([("idempotency-key", "beside")], json!({"wait_ms": 4_000}));
    // The look at the key is given up if it takes long, so a busy machine gets more than one try.
    for round in 0..5 {
        let queue = format!("beside-{round}");
        let enqueue = async {
            sleep(Duration::from_millis(500)).await;
            post("/api/v1/jobs", json!({"queue": queue}).to_string()).await.ok()
        };
        let (first, second, _) = tokio::join!(lease(0, &queue, &key, &ask), lease(1, &queue, &key, &ask), enqueue);
        if first.len() == 1 && first == second {
            return;
        }
    }
    panic!("one of the two calls never heard of the job");
}

#[tokio::test]
async fn a_repetition_gets_the_same_job_after_a_wait_that_was_longer_than_a_call_may_take() {
    let nodes = crate::harness::cluster_with(|config| config.limits.request_timeout_ms = 1_000).await.0;
    let ask = json!({"wait_ms": 7_000, "lease_ms": 600_000}).to_string();
    // One node leads the key's partition, and would not have to ask.
    for round in 0..5 {
        let path = format!("/api/v1/queues/long-{round}/lease");
        let lease =
            async |node| call_at(node, Method::POST, &path, &[("idempotency-key", "k")], ask.clone()).await.text;
        let enqueue = async {
            sleep(Duration::from_millis(500)).await;
            call_at(nodes[0], Method::POST, "/api/v1/jobs", &[], json!({"queue": format!("long-{round}")}).to_string())
                .await
        };
        let (a, b, c, _) = tokio::join!(lease(nodes[0]), lease(nodes[1]), lease(nodes[2]), enqueue);
        if a.contains("lease_token") && a == b && a == c {
            return;
        }
    }
    panic!("one of the calls never heard of the job");
}

#[tokio::test]
async fn a_job_that_is_kept_for_a_repetition_is_not_given_back_when_the_first_caller_leaves() {
    let ask = json!({"lease_ms": 600_000, "wait_ms": 2_000});
    for round in 0..60 {
        let (queue, body) = (format!("left-{round}"), ask.to_string());
        post("/api/v1/jobs", json!({"queue": queue}).to_string()).await.ok();
        let mut stream = TcpStream::connect(nodes()[0]).await.unwrap();
        let head = format!("POST /api/v1/queues/{queue}/lease HTTP/1.1\r\nhost: x\r\nidempotency-key: left\r\n");
        stream.write_all(format!("{head}content-length: {}\r\n\r\n{body}", body.len()).as_bytes()).await.unwrap();
        sleep(Duration::from_millis(round)).await;
        drop(stream);
        sleep(Duration::from_millis(50)).await;
        for job in lease(1, &queue, &[("idempotency-key", "left")], &ask).await {
            let now = get(&format!("/api/v1/jobs/{}", job["id"].as_str().unwrap())).await.ok();
            assert_eq!((&now["state"], &now["attempt"]), (&json!("leased"), &job["attempt"]), "{round}");
        }
    }
}

#[tokio::test]
async fn a_call_that_may_wait_brings_what_any_partition_took_in_just_before() {
    for round in 0..3 {
        let queue = format!("just-before-{round}");
        enqueue_spread(&queue, 12).await;
        assert_eq!(lease(round % 3, &queue, &[], &json!({"max": 20, "wait_ms": 20_000})).await.len(), 12);
    }
}

#[tokio::test]
async fn partitions_that_are_known_to_have_nothing_are_not_asked_for_more() {
    let began = Instant::now();
    let (node, services) = own_services(&own_config()).await;
    let enqueued = call_at(node, Method::POST, "/api/v1/jobs", &[], r#"{"queue": "one"}"#).await.ok();
    let home = enqueued["jobs"][0]["id"].as_str().unwrap().parse::<JobId>().unwrap().partition;
    let queue = Name::parse("queue", "one").unwrap();
    assert!(!services.dispatch.may_have_more(&queue, home, began));
    assert!(services.dispatch.may_have_more(&queue, home ^ 1, began));
}
