//! When waiting reads and streams end, and when they must not.

use std::time::{Duration, Instant};

use http::Method;
use serde_json::json;
use tokio::time::timeout;

use crate::access::{ask_with, key};
use crate::events::Stream;
use crate::harness::{call_at, get, nodes, post};
use crate::runs::{leased, next, under};

/// Only a test that fails waits so long.
const PATIENCE: Duration = Duration::from_secs(120);
const NO_HURRY: &[(&str, &str)] = &[("x-timeout-ms", "600000")];

#[tokio::test]
async fn a_workflow_that_was_just_retried_is_over_at_no_node() {
    for (round, node) in nodes()[..2].iter().enumerate() {
        let queue = format!("just-retried-{round}");
        let workflow = json!({"name": "retried", "tasks": [{"id": "t", "queue": queue}]}).to_string();
        let started = post("/api/v1/workflows", workflow).await.ok();
        let path = format!("/api/v1/workflows/{}", started["id"].as_str().unwrap());
        let nack = json!({"nacks": [under(&next(&queue).await.1, json!({"dead": true}))]});
        post("/api/v1/jobs/nack", nack.to_string()).await.ok();
        let events = format!("{path}/events");
        let mut stream = Stream::at(*node, &events, None).await;
        let mut last = stream.next().await;
        while last.name != "workflow.failed" {
            last = stream.next().await;
        }
        post(&format!("{path}/retry"), "{}").await.ok();
        let wait = async {
            let began = Instant::now();
            call_at(*node, Method::GET, &format!("{path}?wait_ms=300"), &[], "").await.ok();
            began.elapsed()
        };
        let (waited, mut resumed) = tokio::join!(wait, Stream::at(*node, &events, Some(&last.id)));
        assert!(waited >= Duration::from_millis(300));
        while resumed.next().await.name != "workflow.retried" {}
    }
}

#[tokio::test]
async fn nobody_waits_for_a_job_that_is_not_there_for_them() {
    for node in &nodes()[..2] {
        let read = call_at(*node, Method::GET, "/api/v1/jobs/j0-999999999?wait_ms=600000", NO_HURRY, "");
        assert_eq!(timeout(PATIENCE, read).await.unwrap().code(), "not_found");
    }
    let path = format!("/api/v1/jobs/{}?wait_ms=600000", leased("awaited-by-others").await.0);
    let foreign = key(Some("others"), &["read"]).await;
    let read = ask_with(&foreign, Method::GET, &path, NO_HURRY, "");
    assert_eq!(timeout(PATIENCE, read).await.unwrap().code(), "not_found");
}

#[tokio::test]
async fn a_key_that_is_revoked_during_a_wait_gets_no_result() {
    let (id, job) = leased("awaited-revoked").await;
    let made = post("/api/v1/keys", json!({"name": "waits", "roles": ["read"]}).to_string()).await.ok();
    let (key, path) = (made["key"].as_str().unwrap(), format!("/api/v1/jobs/{id}"));
    let revoke = async {
        get(&format!("{path}?wait_ms=1000")).await.ok();
        let at = format!("/api/v1/keys/{}", made["id"].as_str().unwrap());
        assert!(call_at(nodes()[0], Method::DELETE, &at, &[], "").await.status.is_success());
        while ask_with(key, Method::GET, &path, &[], "").await.status.is_success() {}
        post("/api/v1/jobs/ack", json!({"acks": [under(&job, json!({}))]}).to_string()).await.ok();
    };
    let waiting = format!("{path}?wait_ms=120000");
    let (read, ()) = tokio::join!(ask_with(key, Method::GET, &waiting, NO_HURRY, ""), revoke);
    assert_eq!(read.code(), "unauthenticated");
}
