//! Lease calls with a minimum.

use std::time::{Duration, Instant};

use bravo_api::proto::{self, jobs_client::JobsClient};
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::grpc::channel;
use crate::harness::{call_at, get, nodes, post, put};

/// A wait that no test sees the end of.
const LONG_MS: u64 = 50_000;

/// Enqueues so many jobs like this one, each under a key of its own, so that they lie in several partitions.
async fn enqueue(count: usize, job: Value) -> Vec<String> {
    let mut ids = Vec::new();
    for _ in 0..count {
        let key = uuid::Uuid::new_v4().to_string();
        let headers = [("idempotency-key", key.as_str())];
        let made = call_at(nodes()[1], Method::POST, "/api/v1/jobs", &headers, job.to_string());
        ids.push(made.await.ok()["jobs"][0]["id"].as_str().unwrap().to_owned());
    }
    ids
}

fn lease(queue: &str, ask: Value) -> JoinHandle<Vec<Value>> {
    let path = format!("/api/v1/queues/{queue}/lease");
    tokio::spawn(async move {
        call_at(nodes()[0], Method::POST, &path, &[], ask.to_string()).await.ok()["jobs"].as_array().unwrap().clone()
    })
}

async fn still_waits<T>(call: &JoinHandle<T>) {
    tokio::time::sleep(Duration::from_millis(400)).await;
    assert!(!call.is_finished(), "it returned before its minimum was there");
}

/// The answer of a call that does not wait to the end.
async fn soon<T>(call: JoinHandle<T>) -> T {
    tokio::time::timeout(Duration::from_millis(LONG_MS / 2), call).await.expect("it waits on").unwrap()
}

#[tokio::test]
async fn a_call_returns_with_the_job_that_makes_its_minimum_and_its_leases_begin_then() {
    let call = lease("min-jobs", json!({"min": 6, "max": 10, "wait_ms": LONG_MS, "lease_ms": 100}));
    let ids = enqueue(5, json!({"queue": "min-jobs"})).await;
    still_waits(&call).await;
    for id in ids {
        let job = get(&format!("/api/v1/jobs/{id}")).await.ok();
        assert_eq!((&job["state"], &job["attempt"]), (&json!("ready"), &json!(0)));
    }
    enqueue(1, json!({"queue": "min-jobs"})).await;
    let jobs = soon(call).await;
    assert_eq!(jobs.len(), 6);
    assert!(jobs.iter().all(|job| job["attempt"] == 1), "{jobs:?}");
}

#[tokio::test]
async fn when_the_wait_or_the_callers_time_ends_it_gets_what_there_is() {
    enqueue(2, json!({"queue": "min-end"})).await;
    let began = Instant::now();
    assert_eq!(soon(lease("min-end", json!({"min": 5, "wait_ms": 500}))).await.len(), 2);
    assert!(began.elapsed() >= Duration::from_millis(500));
    assert_eq!(soon(lease("min-end", json!({"min": 5, "wait_ms": 50}))).await.len(), 0);
    enqueue(1, json!({"queue": "min-end"})).await;
    assert_eq!(soon(lease("min-end", json!({"min": 5}))).await.len(), 1, "it was not asked to wait");
    enqueue(3, json!({"queue": "min-end"})).await;
    let (ask, began) = (json!({"min": 5, "wait_ms": LONG_MS}).to_string(), Instant::now());
    let timed = call_at(nodes()[0], Method::POST, "/api/v1/queues/min-end/lease", &[("x-timeout-ms", "1000")], ask);
    assert_eq!(timed.await.ok()["jobs"].as_array().unwrap().len(), 3);
    assert!(began.elapsed() < Duration::from_millis(LONG_MS / 2));
}

#[tokio::test]
async fn bytes_of_payloads_count_over_grpc_and_so_does_a_call_that_is_full() {
    let hundred_bytes = json!({"queue": "min-bytes", "payload": "x".repeat(98)});
    let call = |max| {
        let (queue, min_bytes) = ("min-bytes".to_owned(), Some(300));
        let ask = proto::LeaseRequest { queue, max, min_bytes, wait_ms: LONG_MS, ..Default::default() };
        tokio::spawn(async { JobsClient::new(channel(0).await).lease(ask).await.unwrap().into_inner().jobs.len() })
    };
    let waiting = call(None);
    enqueue(2, hundred_bytes.clone()).await;
    still_waits(&waiting).await;
    enqueue(1, hundred_bytes.clone()).await;
    assert_eq!(soon(waiting).await, 3);
    enqueue(2, hundred_bytes).await;
    assert_eq!(soon(call(Some(2))).await, 2);
}

#[tokio::test]
async fn a_minimum_that_no_answer_has_room_for_is_not_waited_for() {
    enqueue(6, json!({"queue": "min-large", "payload": "x".repeat(600_000)})).await;
    let jobs = soon(lease("min-large", json!({"min": 6, "wait_ms": LONG_MS}))).await;
    assert!((3..6).contains(&jobs.len()), "{}", jobs.len());
}

#[tokio::test]
async fn only_jobs_that_the_call_could_lease_count() {
    put("/api/v1/queues/min-fit", json!({"concurrency_per_key": 1}).to_string()).await.ok();
    enqueue(3, json!({"queue": "min-fit", "requirements": {"gpu": "yes"}})).await;
    enqueue(3, json!({"queue": "min-fit", "concurrency_key": "one"})).await;
    enqueue(3, json!({"queue": "min-fit", "order_key": "one"})).await;
    enqueue(3, json!({"queue": "min-fit", "delay_ms": 3_600_000})).await;
    let call = lease("min-fit", json!({"min": 3, "max": 20, "wait_ms": LONG_MS, "other_queues": ["min-fit-too"]}));
    still_waits(&call).await;
    enqueue(1, json!({"queue": "min-fit-too"})).await;
    assert_eq!(soon(call).await.len(), 3);
    let fitting = json!({"min": 3, "wait_ms": LONG_MS, "labels": {"gpu": "yes"}});
    assert_eq!(soon(lease("min-fit", fitting)).await.len(), 3);
}

#[tokio::test]
async fn the_limit_of_a_queue_counts_over_all_partitions() {
    enqueue(12, json!({"queue": "min-limit"})).await;
    put("/api/v1/queues/min-limit", json!({"max_in_flight": 2}).to_string()).await.ok();
    let call = lease("min-limit", json!({"min": 3, "wait_ms": LONG_MS}));
    still_waits(&call).await;
    put("/api/v1/queues/min-limit", "{}").await.ok();
    assert!(!soon(call).await.is_empty());
}

#[tokio::test]
async fn other_workers_get_the_jobs_meanwhile_and_a_caller_that_leaves_takes_none_along() {
    let call = lease("min-gone", json!({"min": 3, "wait_ms": LONG_MS}));
    enqueue(2, json!({"queue": "min-gone"})).await;
    still_waits(&call).await;
    assert_eq!(soon(lease("min-gone", json!({"worker_id": "other"}))).await[0]["attempt"], 1);
    call.abort();
    tokio::time::sleep(Duration::from_secs(1)).await;
    enqueue(2, json!({"queue": "min-gone"})).await;
    tokio::time::sleep(Duration::from_millis(400)).await;
    let jobs = soon(lease("min-gone", json!({"max": 9}))).await;
    assert_eq!(jobs.iter().map(|job| job["attempt"].as_u64().unwrap()).collect::<Vec<_>>(), [1; 3]);
}

#[tokio::test]
async fn calls_that_wait_at_one_node_get_a_whole_batch_each() {
    let calls: Vec<_> = (0..4)
        .map(|n| lease("min-line", json!({"worker_id": format!("w{n}"), "min": 5, "wait_ms": LONG_MS})))
        .collect();
    enqueue(20, json!({"queue": "min-line"})).await;
    for call in calls {
        assert_eq!(soon(call).await.len(), 5);
    }
}

#[tokio::test]
async fn a_minimum_out_of_bounds_is_refused_by_its_name() {
    for (ask, field) in [
        (json!({"min": 0}), "min:"),
        (json!({"min": 1_001}), "min:"),
        (json!({"min": 3, "max": 2}), "min:"),
        (json!({"min_bytes": 0}), "min_bytes:"),
        (json!({"min_bytes": (1 << 20) + 1}), "min_bytes:"),
    ] {
        let answer = post("/api/v1/queues/min-wrong/lease", ask.to_string()).await;
        assert_eq!(answer.code(), "invalid_argument");
        assert!(answer.json()["detail"].as_str().unwrap().starts_with(field), "{}", answer.text);
    }
}
