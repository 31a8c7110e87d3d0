//! Filters of lists, attributes, and bulk actions.

use std::time::Duration;

use bravo_api::proto::{self, search_client::SearchClient};
use http::Method;
use serde_json::{Value, json};

use crate::access::{ask_with, key};
use crate::harness::{call_at, get, nodes, own_node, post};

fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

/// All rows of a search, page by page and from node to node.
async fn found(kind: &str, filter: &str, more: &str) -> Vec<Value> {
    let (mut all, mut cursor) = (Vec::new(), String::new());
    for node in (0..3).cycle() {
        let path = format!("/api/v1/{kind}?consistency=linearizable&filter={}{more}{cursor}", escaped(filter));
        let page = call_at(nodes()[node], Method::GET, &path, &[], "").await.ok();
        all.extend(page[kind].as_array().unwrap().iter().cloned());
        let Some(next) = page["next_cursor"].as_str() else { break };
        cursor = format!("&cursor={next}");
    }
    all
}

fn numbers(rows: &[Value]) -> Vec<u64> {
    rows.iter().map(|row| row["metadata"]["n"].as_u64().unwrap()).collect()
}

/// One after the other, under keys that spread them over the partitions.
async fn made(path: &str, key: &str, body: Value) -> Value {
    let answer = call_at(nodes()[0], Method::POST, path, &[("idempotency-key", key)], body.to_string()).await;
    assert_eq!(answer.status, 201, "{}", answer.text);
    answer.json()
}

/// The result of a bulk action.
async fn done(started: Value) -> (u64, u64) {
    let path = format!("/api/v1/jobs/{}?wait_ms=10000", started["id"].as_str().unwrap());
    for _ in 0..12 {
        let job = get(&path).await.ok();
        if job["state"] == "succeeded" {
            let result = &job["result"];
            assert_eq!(result["partitions_done"], result["partitions"]);
            return (result["matched"].as_u64().unwrap(), result["changed"].as_u64().unwrap());
        }
        assert!(job["finished_at"].is_null(), "{job}");
    }
    panic!("{started} does not end");
}

async fn bulk(action: &str, kind: &str, filter: &str) -> (u64, u64) {
    let started = post("/api/v1/bulk", json!({"action": action, "kind": kind, "filter": filter}).to_string()).await;
    assert_eq!(started.status, 201, "{}", started.text);
    done(started.json()).await
}

#[tokio::test]
async fn jobs_are_found_by_attributes_metadata_and_time_in_either_order() {
    for n in 0..12 {
        let metadata = json!({"n": n, "attributes": {"shop": if n % 3 == 0 { "Tea & Co" } else { "other" }}});
        made("/api/v1/jobs", &format!("search-{n}"), json!({"queue": "search", "metadata": metadata})).await;
    }
    let sorted = async |filter: &str, more: &str| {
        let mut numbers = numbers(&found("jobs", filter, more).await);
        numbers.sort_unstable();
        numbers
    };
    assert_eq!(sorted("attributes.shop = 'Tea & Co'", "&limit=1").await, [0, 3, 6, 9]);
    assert_eq!(sorted("metadata.n >= 10 and enqueued_at > -1h", "&queue=search").await, [10, 11]);
    assert_eq!(sorted("metadata.n = 1 or project = default", "&queue=search&project_id=nobody").await, [0_u64; 0]);
    assert_eq!(sorted("queue = search and enqueued_at < -1h", "").await, [0_u64; 0]);
    let times = |rows: Vec<Value>| rows.iter().map(|row| row["enqueued_at"].to_string()).collect::<Vec<_>>();
    let newest = times(found("jobs", "queue = search", "&order=newest&limit=5").await);
    let mut oldest = times(found("jobs", "queue = search", "&limit=5").await);
    assert!(oldest.len() == 12 && oldest.is_sorted(), "{oldest:?}");
    oldest.reverse();
    assert_eq!(newest, oldest);
    let wrong = get("/api/v1/jobs?filter=state+%3D+failed").await;
    assert_eq!(wrong.code(), "invalid_argument");
    assert!(wrong.text.contains("is no state"), "{}", wrong.text);
    let mut grpc = SearchClient::connect(format!("http://{}", nodes()[1])).await.unwrap();
    let list = Some(proto::ListJobsRequest { read: Some(proto::Read::default()), ..Default::default() });
    let asked = proto::SearchJobsRequest { filter: "queue = search and metadata.n = 7".into(), order: 0, list };
    assert_eq!(grpc.search_jobs(asked).await.unwrap().into_inner().jobs.len(), 1);
}

#[tokio::test]
async fn a_workflow_keeps_its_metadata_is_found_by_it_and_hands_its_trace_on() {
    let inner = json!([{"id": "deep", "queue": "search-traced"}]);
    let tasks = json!([{"id": "a", "queue": "search-traced"}, {"id": "part", "workflow": {"tasks": inner}}]);
    let metadata = json!({"n": 1, "attributes": {"order": 4711}, "traceparent": "00-a-b-01"});
    let started =
        made("/api/v1/workflows", "search-w", json!({"name": "n", "tasks": tasks, "metadata": metadata})).await;
    for node in 0..3 {
        let path = format!("/api/v1/workflows/{}", started["id"].as_str().unwrap());
        assert_eq!(call_at(nodes()[node], Method::GET, &path, &[], "").await.ok()["metadata"], metadata);
    }
    let listed = found("workflows", "attributes.order = 4711", "&order=oldest&status=running").await;
    assert_eq!((listed.len(), &listed[0]["id"], &listed[0]["metadata"]), (1, &started["id"], &metadata));
    assert_eq!(found("workflows", "attributes.order = 4712", "").await.len(), 0);
    assert_eq!(found("jobs", "queue = search-traced and metadata.traceparent = 00-a-b-01", "").await.len(), 2);
    let wrong = post("/api/v1/workflows", json!({"name": "n", "tasks": tasks, "metadata": [1]}).to_string()).await;
    assert!(wrong.code() == "invalid_argument" && wrong.text.contains("metadata"), "{}", wrong.text);
}

#[tokio::test]
async fn jobs_are_cancelled_retried_and_redriven_by_filter() {
    for batch in 0..4 {
        let job = |n| json!({"queue": "bulk", "metadata": {"attributes": {"bulk": n % 4 != 0}}});
        made("/api/v1/jobs", &format!("bulk-{batch}"), json!({"jobs": (0..400).map(job).collect::<Vec<_>>()})).await;
    }
    let count =
        async |state: &str| found("jobs", &format!("queue = bulk and state = {state}"), "&limit=1000").await.len();
    let asked = json!({"action": "cancel", "kind": "jobs", "filter": "attributes.bulk = true"});
    let started = made("/api/v1/bulk", "bulk-once", asked.clone()).await;
    let later = json!({"queue": "bulk", "metadata": {"attributes": {"bulk": true}}});
    made("/api/v1/jobs", "bulk-later", later).await;
    assert_eq!(made("/api/v1/bulk", "bulk-once", asked).await["id"], started["id"]);
    assert_eq!(done(started).await, (1_200, 1_200));
    assert_eq!((count("cancelled").await, count("ready").await), (1_200, 401));
    let leased = post("/api/v1/queues/bulk/lease", r#"{"worker_id": "w", "wait_ms": 20000}"#).await.ok();
    let job = &leased["jobs"][0];
    let nack = json!({"nacks": [{"id": job["id"], "lease_token": job["lease_token"], "dead": true}]});
    post("/api/v1/jobs/nack", nack.to_string()).await.ok();
    assert_eq!(bulk("redrive", "jobs", "queue = bulk").await, (1, 1));
    assert_eq!(bulk("retry", "jobs", "queue = bulk").await, (1_200, 1_200));
    assert_eq!(count("ready").await, 1_601);
}

#[tokio::test]
async fn workflows_are_cancelled_and_retried_by_filter() {
    for n in 0..5 {
        let metadata = json!({"attributes": {"wave": n < 3}});
        let body = json!({"name": "bulky", "tasks": [{"id": "a", "queue": "bulk-tasks"}], "metadata": metadata});
        made("/api/v1/workflows", &format!("bulky-{n}"), body).await;
    }
    assert_eq!(bulk("cancel", "workflows", "attributes.wave = true").await, (3, 3));
    assert_eq!(found("workflows", "name = bulky and status = cancelled", "").await.len(), 3);
    // The jobs of tasks are retried with their workflows alone.
    assert_eq!(bulk("retry", "jobs", "queue = bulk-tasks").await, (3, 0));
    assert_eq!(bulk("redrive", "workflows", "name = bulky").await, (0, 0));
    assert_eq!(bulk("retry", "workflows", "name = bulky").await, (3, 3));
    assert_eq!(found("workflows", "name = bulky and status = running", "").await.len(), 5);
}

#[tokio::test]
async fn a_bulk_action_needs_a_filter_and_nobody_else_has_its_queue() {
    let refused = [
        ("/api/v1/bulk", json!({"action": "cancel", "kind": "jobs", "filter": " "})),
        ("/api/v1/bulk", json!({"action": "purge", "kind": "jobs", "filter": "queue = x"})),
        ("/api/v1/bulk", json!({"action": "cancel", "kind": "workflows", "filter": "queue = x"})),
        ("/api/v1/jobs", json!({"queue": "bravo.bulk"})),
        ("/api/v1/queues/bravo.bulk/lease", json!({"worker_id": "w"})),
    ];
    for (path, body) in refused {
        assert_eq!(post(path, body.to_string()).await.code(), "invalid_argument", "{body}");
    }
    let victim = made("/api/v1/jobs", "bulk-victim", json!({"queue": "bulk-victim"})).await;
    let payload = json!({"action": "cancel", "kind": "jobs", "filter": "queue = bulk-victim"});
    let tasks = json!([{"id": "a", "queue": "bravo.bulk", "payload": payload}]);
    let forged = made("/api/v1/workflows", "bulk-forged", json!({"name": "n", "tasks": tasks})).await;
    let path = format!("/api/v1/workflows/{}", forged["id"].as_str().unwrap());
    while get(&path).await.ok()["status"] == "running" {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(get(&path).await.text.contains("no bulk action"));
    let victim = get(&format!("/api/v1/jobs/{}", victim["jobs"][0]["id"].as_str().unwrap())).await.ok();
    assert_eq!(victim["state"], "ready");
}

#[tokio::test]
async fn a_key_of_one_project_finds_and_changes_its_own_alone() {
    for project in ["bulk-mine", "bulk-theirs"] {
        made("/api/v1/jobs", project, json!({"queue": "bulk-shared", "project_id": project})).await;
    }
    let key = key(Some("bulk-mine"), &["admin"]).await;
    let filter = "queue = bulk-shared or project = bulk-theirs";
    let path = format!("/api/v1/jobs?consistency=linearizable&filter={}", escaped(filter));
    let page = ask_with(&key, Method::GET, &path, &[], "").await.ok();
    assert_eq!((page["jobs"].as_array().unwrap().len(), &page["jobs"][0]["project_id"]), (1, &json!("bulk-mine")));
    let body = json!({"action": "cancel", "kind": "jobs", "filter": filter}).to_string();
    assert_eq!(done(ask_with(&key, Method::POST, "/api/v1/bulk", &[], body).await.json()).await, (1, 1));
    assert_eq!(found("jobs", "project = bulk-theirs", "").await[0]["state"], "ready");
}

#[tokio::test]
async fn the_first_job_of_a_new_cluster_is_in_the_index() {
    let (node, _) = own_node(|_| {}).await;
    let job = json!({"queue": "first", "metadata": {"attributes": {"a": 1}}}).to_string();
    call_at(node, Method::POST, "/api/v1/jobs", &[], job).await.ok();
    let path = "/api/v1/jobs?consistency=linearizable&filter=attributes.a%3D1";
    assert_eq!(call_at(node, Method::GET, path, &[], "").await.ok()["jobs"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn workflows_of_a_schedule_are_found_by_its_attributes() {
    let put = async |metadata: Value| {
        let workflow = json!({"tasks": [{"id": "a", "queue": "searched-nightly"}], "metadata": metadata});
        let body = json!({"cron": "0 3 * * *", "paused": true, "workflow": workflow}).to_string();
        call_at(nodes()[0], Method::PUT, "/api/v1/schedules/searched-nightly", &[], body).await
    };
    let refused = put(json!([1])).await;
    assert!(refused.status == 400 && refused.text.contains("metadata"), "{}", refused.text);
    assert_eq!(put(json!({"attributes": {"report": "nightly"}})).await.status, 201);
    let run = call_at(nodes()[0], Method::POST, "/api/v1/schedules/searched-nightly/runs", &[], "").await.json();
    let found = found("workflows", "attributes.report = nightly", "").await;
    assert_eq!((found.len(), &found[0]["id"]), (1, &run["id"]));
    assert_eq!(found[0]["metadata"]["schedule"], "searched-nightly");
}
