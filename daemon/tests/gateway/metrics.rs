//! Metrics that alerts and dashboards rest on.

use std::net::SocketAddr;

use bravo_common::time::wall_clock;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::harness::{bytes_at, call_at, own_node, restarted_node};

/// The lines of the node's metrics that begin so, in order.
pub(crate) async fn series(node: SocketAddr, beginning: &str) -> Vec<String> {
    let text = call_at(node, Method::GET, "/metrics", &[], "").await.text;
    let mut lines: Vec<String> = text.lines().filter(|line| line.starts_with(beginning)).map(str::to_owned).collect();
    lines.sort();
    lines
}

/// When the node says that it last gave a complete backup.
pub(crate) async fn last_backup_ms(node: SocketAddr) -> u64 {
    let lines = series(node, "bravo_backup_completed_seconds ").await;
    (lines[0].split_once(' ').unwrap().1.parse::<f64>().unwrap() * 1_000.0).round() as u64
}

async fn post(node: SocketAddr, path: &str, body: Value) -> Value {
    call_at(node, Method::POST, path, &[], body.to_string()).await.ok()
}

async fn enqueue(node: SocketAddr, count: usize) {
    post(node, "/api/v1/jobs", json!({"jobs": vec![json!({"queue": "mail"}); count]})).await;
}

/// The agent holds so many more jobs.
async fn hold(node: SocketAddr, agent: &str, count: usize) {
    let ask = json!({"worker_id": agent, "max": 1, "wait_ms": 10_000, "lease_ms": 600_000});
    for _ in 0..count {
        assert!(post(node, "/api/v1/queues/mail/lease", ask.clone()).await["jobs"][0].is_object());
    }
}

#[tokio::test]
async fn the_queue_size_counts_ready_jobs_alone_unless_agents_are_asked_for() {
    let (node, _) = own_node(|_| {}).await;
    enqueue(node, 3).await;
    hold(node, "a", 1).await;
    let sizes = series(node, r#"agent_task_queue_size{agent_type="mail""#).await;
    assert_eq!(sizes, [r#"agent_task_queue_size{agent_type="mail",queue="mail"} 2"#]);
}

#[tokio::test]
async fn agents_have_series_up_to_a_bound_and_a_series_ends_when_nobody_has_its_labels() {
    let (node, _) = own_node(|config| config.limits.agent_labels_max = 1).await;
    enqueue(node, 7).await;
    for (agent, count) in [("b", 1), ("c", 2), ("d", 3)] {
        hold(node, agent, count).await;
    }
    let sizes = async || series(node, r#"agent_task_queue_size{agent_type="mail""#).await;
    let size = |labels: &str, jobs: u32| format!(r#"agent_task_queue_size{{agent_type="mail",{labels}}} {jobs}"#);
    let ready = r#"queue="mail""#;
    assert_eq!(sizes().await, [size(r#"agent_id="b""#, 1), size(r#"agent_id="other""#, 5), size(ready, 1)]);
    hold(node, "a", 1).await;
    assert_eq!(sizes().await, [size(r#"agent_id="a""#, 1), size(r#"agent_id="other""#, 6), size(ready, 0)]);
    assert_eq!(series(node, "# TYPE agent_task_queue_size ").await.len(), 1, "Prometheus takes a name once");
    assert_eq!(series(node, "# HELP agent_task_queue_size ").await.len(), 1);
    assert_eq!(series(node, r#"bravo_leases_granted_total{queue="mail"} 7"#).await.len(), 1, "counters last");
}

#[tokio::test]
async fn requests_have_a_bucket_at_two_seconds_beside_the_others() {
    let (node, _) = own_node(|_| {}).await;
    let buckets =
        series(node, r#"api_request_duration_seconds_bucket{method="GET",endpoint="/ready",status="200""#).await;
    for bound in ["1", "2", "2.5"] {
        assert!(buckets.iter().any(|line| line.contains(&format!(r#"le="{bound}""#))), "{bound} in {buckets:?}");
    }
}

#[tokio::test]
async fn the_time_of_the_last_backup_survives_a_restart() {
    let mut noted = 0;
    let node = restarted_node(async |node| {
        assert_eq!(last_backup_ms(node).await, 0);
        let before = wall_clock();
        assert_eq!(bytes_at(node, Method::GET, "/api/v1/backup", &[], "").await.0, StatusCode::OK);
        noted = last_backup_ms(node).await;
        assert!((before..=wall_clock()).contains(&noted), "{noted} is not after {before}");
    })
    .await;
    assert_eq!(last_backup_ms(node).await, noted);
}
