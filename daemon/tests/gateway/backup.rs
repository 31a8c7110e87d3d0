//! Backups: all that one cluster holds is there in another, or nothing is.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bravo_api::backup::Scan;
use bravo_cluster::Repeat;
use bravo_cluster::protocol::RenewChunks;
use bravo_model::restore::{Restore, Step};
use bravo_model::{Command, Envelope};
use bytes::Bytes;
use futures_util::FutureExt;
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};

use crate::harness::{Answer, bytes_at, call_at, empty_cluster, own_config, own_node, own_services, until_ready};
use crate::metrics::last_backup_ms;

const HOUR_MS: u64 = 3_600_000;

async fn post(at: SocketAddr, path: &str, body: Value) -> Value {
    call_at(at, Method::POST, path, &[], body.to_string()).await.ok()
}

async fn put(at: SocketAddr, path: &str, body: Value) {
    call_at(at, Method::PUT, path, &[], body.to_string()).await.ok();
}

async fn get(at: SocketAddr, path: &str) -> Answer {
    call_at(at, Method::GET, path, &[], "").await
}

async fn enqueue(at: SocketAddr, more: Value) -> String {
    let mut job = json!({"queue": "mail", "project_id": "shop", "payload": {"to": "ann"}});
    job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    post(at, "/api/v1/jobs", job).await["jobs"][0]["id"].as_str().unwrap().to_owned()
}

/// Leases one job of a queue: its id and token.
async fn lease(at: SocketAddr, queue: &str) -> (String, u64) {
    let ask = json!({"worker_id": "w", "max": 1, "wait_ms": 10_000, "lease_ms": HOUR_MS});
    let leased = post(at, &format!("/api/v1/queues/{queue}/lease"), ask).await;
    (leased["jobs"][0]["id"].as_str().unwrap().to_owned(), leased["jobs"][0]["lease_token"].as_u64().unwrap())
}

async fn ack(at: SocketAddr, id: &str, token: u64) -> Value {
    let ack = json!({"acks": [{"id": id, "lease_token": token, "result": {"sent": true}}]});
    post(at, "/api/v1/jobs/ack", ack).await["results"][0].clone()
}

async fn take(at: SocketAddr) -> Bytes {
    let (status, headers, backup) = bytes_at(at, Method::GET, "/api/v1/backup", &[], "").await;
    assert_eq!((status, headers["content-type"].to_str().unwrap()), (StatusCode::OK, "application/octet-stream"));
    backup
}

async fn restore(at: SocketAddr, backup: impl Into<Bytes>) -> Answer {
    call_at(at, Method::POST, "/api/v1/restore", &[("content-type", "application/octet-stream")], backup).await
}

/// Makes something of everything; answers where each can be read, and a job that is worked on.
async fn fill(at: SocketAddr) -> (Vec<String>, (String, u64)) {
    put(at, "/api/v1/queues/mail", json!({"max_attempts": 7})).await;
    let mut jobs = Vec::new();
    for end in ["succeeded", "dead", "cancelled", "leased"] {
        jobs.push(enqueue(at, json!({})).await);
        if end == "cancelled" {
            post(at, &format!("/api/v1/jobs/{}/cancel", jobs[2]), json!({})).await;
            continue;
        }
        let (id, token) = lease(at, "mail").await;
        match end {
            "succeeded" => assert_eq!(ack(at, &id, token).await["ok"], true),
            "dead" => {
                let nack = json!({"nacks": [{"id": id, "lease_token": token, "error": "no", "dead": true}]});
                post(at, "/api/v1/jobs/nack", nack).await;
            }
            _ => jobs.push(format!("{id} {token}")),
        }
    }
    let held = jobs.pop().unwrap();
    let (id, token) = held.split_once(' ').unwrap();
    let held = (id.to_owned(), token.parse().unwrap());
    jobs.push(enqueue(at, json!({"order_key": "o"})).await);
    jobs.push(enqueue(at, json!({"order_key": "o"})).await);
    jobs.push(enqueue(at, json!({"delay_ms": HOUR_MS, "unique_key": "u"})).await);

    let tasks = json!([{"id": "a", "queue": "steps"}, {"id": "b", "queue": "steps", "depends_on": ["a"]}]);
    put(at, "/api/v1/templates/two", json!({"description": "Two steps", "tasks": tasks})).await;
    let workflow = post(at, "/api/v1/workflows", json!({"name": "w", "project_id": "shop", "template": "two"})).await;
    let (id, token) = lease(at, "steps").await;
    assert_eq!(ack(at, &id, token).await["ok"], true);
    let job = json!({"queue": "mail", "payload": 1});
    put(at, "/api/v1/schedules/yearly", json!({"cron": "0 0 1 1 *", "job": job})).await;
    put(at, "/api/v1/quotas/shop", json!({"jobs_max": 1_000})).await;

    put(at, "/api/v1/lifecycle/shop", json!({"rules": [{"prefix": "old/", "cold_after_ms": 1}]})).await;
    for (path, length) in [("small", 10), ("large", 9 << 20), ("old/large", 5 << 20)] {
        let headers = [("content-type", "text/plain")];
        let path = format!("/api/v1/artifacts/shop/{path}");
        assert_eq!(call_at(at, Method::PUT, &path, &headers, text(length)).await.status, StatusCode::CREATED);
    }
    let deadline = Instant::now() + Duration::from_secs(30);
    while get(at, "/api/v1/artifacts/shop/old/large").await.headers["x-storage-class"] != "cold" {
        assert!(Instant::now() < deadline, "the artifact does not go to the cold tier");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let mut paths: Vec<String> = jobs.iter().map(|id| format!("/api/v1/jobs/{id}")).collect();
    paths.extend([format!("/api/v1/jobs/{}/journal", asking_run(at).await), "/api/v1/questions".into()]);
    paths.push(format!("/api/v1/workflows/{}", workflow["id"].as_str().unwrap()));
    let others = ["templates/two", "schedules/yearly", "quotas/shop", "lifecycle/shop"];
    paths.extend(others.iter().map(|path| format!("/api/v1/{path}")));
    paths.extend(["small", "large", "old/large"].iter().map(|path| format!("/api/v1/artifacts/shop/{path}")));
    (paths, held)
}

/// A run that has done a step, and waits for a person.
async fn asking_run(at: SocketAddr) -> String {
    enqueue(at, json!({"queue": "runs"})).await;
    let (id, token) = lease(at, "runs").await;
    let journal = json!({"id": id, "lease_token": token, "entries": [{"key": "plan", "value": "tea"}]});
    post(at, "/api/v1/jobs/journal", json!({"journals": [journal]})).await;
    let park = json!({"id": id, "lease_token": token, "waits": [{"key": "ask", "signal": "ok", "question": {}}]});
    assert_eq!(post(at, "/api/v1/jobs/park", json!({"parks": [park]})).await["results"][0]["parked"], true);
    id
}

fn text(length: usize) -> String {
    let mut bytes = vec![0; length / 2];
    blake3::Hasher::new().update(&length.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_that_a_cluster_holds_is_there_in_the_one_that_it_is_restored_into() {
    let (old, _) = own_node(|config| config.artifacts.move_interval_ms = 200).await;
    let (paths, (id, token)) = fill(old).await;
    let backup = take(old).await;

    let (nodes, cluster) = empty_cluster().await;
    let answer = restore(nodes[1], backup.clone()).await.ok();
    assert_eq!(answer["cluster"], cluster.name);
    until_ready(&nodes).await;
    for (path, node) in paths.iter().zip(nodes.iter().cycle()) {
        let (before, after) = (get(old, path).await, get(*node, path).await);
        assert_eq!(
            (after.status, after.text == before.text),
            (StatusCode::OK, true),
            "{path}: {} {}",
            before.text.len(),
            after.text.len()
        );
    }
    let digests = get(nodes[0], "/api/v1/cluster/digest").await.ok();
    for group in digests["partitions"].as_array().unwrap().iter().chain([&digests["meta"]]) {
        let replicas = group["replicas"].as_array().unwrap();
        assert!(replicas.len() == 3 && replicas.iter().all(|one| one["digest"] == replicas[0]["digest"]), "{group}");
    }

    // Whoever held a job holds it still, and what is given out now is beyond what the old cluster gives out.
    assert_eq!(ack(nodes[2], &id, token).await["ok"], true);
    let (waiting, old_token) = lease(old, "mail").await;
    let (same, new_token) = lease(nodes[0], "mail").await;
    assert_eq!((&same, new_token > old_token + 1_000), (&waiting, true));
    assert_eq!(ack(nodes[1], &waiting, old_token).await["code"], "lease_lost");
    assert_eq!(ack(nodes[1], &waiting, new_token).await["ok"], true);
    assert_eq!(
        post(nodes[0], "/api/v1/jobs", json!({"queue": "mail", "project_id": "shop", "payload": 1, "unique_key": "u"}))
            .await["jobs"][0]["duplicate"],
        true
    );
    let run = get(nodes[1], "/api/v1/questions").await.ok()["questions"][0]["job_id"].as_str().unwrap().to_owned();
    post(nodes[2], &format!("/api/v1/jobs/{run}/signals/ok"), json!(true)).await;
    assert_eq!(lease(nodes[0], "runs").await.0, run);
    let audit = get(nodes[0], "/api/v1/audit").await.ok();
    assert!(audit["entries"].as_array().unwrap().iter().any(|entry| entry["action"] == "cluster.restore"));

    for node in &nodes {
        assert_eq!(restore(*node, backup.clone()).await.code(), "conflict", "it is not empty any more");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_no_whole_backup_is_refused_and_nothing_is_changed() {
    let (old, _) = own_node(|_| {}).await;
    let id = enqueue(old, json!({})).await;
    let backup = take(old).await;
    let (node, _) = own_node(|_| {}).await;
    let mut damaged = backup.to_vec();
    damaged[backup.len() / 2] ^= 1;
    for bad in [Bytes::new(), "{}".into(), backup.slice(..backup.len() - 1), backup.slice(..200), damaged.into()] {
        assert_eq!(restore(node, bad).await.code(), "invalid_argument");
    }
    let (other, _) = own_node(|config| config.cluster.partitions = 3).await;
    assert_eq!(restore(other, backup.clone()).await.code(), "conflict", "other partitions");
    assert_eq!(get(node, &format!("/api/v1/jobs/{id}")).await.code(), "not_found");
    restore(node, backup).await.ok();
    assert_eq!(get(node, &format!("/api/v1/jobs/{id}")).await.ok()["state"], "ready");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_half_restored_says_so_until_it_is_repeated() {
    let (old, _) = own_node(|_| {}).await;
    let id = enqueue(old, json!({})).await;
    let backup = take(old).await;
    let (nodes, cluster) = empty_cluster().await;
    // Magic, version, length, checksum, and which part it is, come before the backup's id.
    let of = backup[37..53].try_into().unwrap();
    for group in 0..3 {
        let envelope = Envelope::plain(Command::Restore(Restore { backup: of, step: Step::Begin }));
        cluster.propose(group, &envelope, Repeat::Safe, Instant::now() + Duration::from_secs(10)).await.unwrap();
    }
    let deadline = Instant::now() + Duration::from_secs(10);
    while get(nodes[0], "/ready").await.status == StatusCode::OK {
        assert!(Instant::now() < deadline, "the node is ready");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(get(nodes[0], "/ready").await.text.contains("restored"));
    assert_eq!(get(nodes[0], "/api/v1/jobs").await.code(), "shed");
    assert_eq!(restore(nodes[0], take(old).await).await.code(), "conflict", "it is half restored from another one");
    restore(nodes[0], backup).await.ok();
    until_ready(&nodes).await;
    assert_eq!(get(nodes[1], &format!("/api/v1/jobs/{id}")).await.ok()["state"], "ready");
}

/// What comes of a backup, and whether it ends in good order.
async fn take_what_comes(at: SocketAddr, query: &str) -> (Vec<u8>, bool) {
    let client = hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
    let mut body = client.get(format!("http://{at}/api/v1/backup{query}").parse().unwrap()).await.unwrap().into_body();
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else { return (bytes, false) };
        bytes.extend_from_slice(&frame.into_data().unwrap());
    }
    (bytes, true)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_goes_on_past_an_artifact_that_cannot_be_read_and_names_it() {
    let (old, data_dir) = own_node(|_| {}).await;
    let id = enqueue(old, json!({})).await;
    let whole = |name: &str| format!("/api/v1/artifacts/shop/{name}");
    for (name, length) in [("build/lost", 200_000), ("build/kept", 300_000)] {
        let put = call_at(old, Method::PUT, &whole(name), &[("content-type", "text/plain")], text(length)).await;
        assert_eq!(put.status, StatusCode::CREATED);
    }
    let chunk = blake3::hash(text(200_000).as_bytes()).to_hex();
    std::fs::remove_file(data_dir.join("blobs").join(&chunk[..2]).join(chunk.as_str())).unwrap();

    let missing = json!({"count": 1, "artifacts": [{"project_id": "shop", "path": "build/lost", "version": 1}]});
    // Callers who know nothing of missing artifacts are told by the end of the answer, as they ever were.
    for (query, is_in_order) in [("", false), ("?incomplete=true", true)] {
        let (backup, ended) = take_what_comes(old, query).await;
        let mut scan = Scan::default();
        scan.feed(&backup);
        assert_eq!((ended, scan.is_whole()), (is_in_order, true), "{query}");
        assert_eq!(last_backup_ms(old).await, 0, "it does not count as a backup that lacks nothing");
        assert_eq!(serde_json::to_value(scan.into_missing()).unwrap(), missing);
        let (new, _) = own_node(|_| {}).await;
        assert_eq!(restore(new, backup).await.ok()["missing"], missing);
        assert_eq!(get(new, &format!("/api/v1/jobs/{id}")).await.ok()["state"], "ready");
        assert!(get(new, &whole("build/kept")).await.text == text(300_000));
        assert_eq!(get(new, &whole("build/lost")).await.code(), "no_leader");
    }
}

/// A node with one artifact, whose chunk is renewed by this handler: a backup asks for that when it has read the rows.
async fn renewing_with<F>(renew: impl Fn(SocketAddr) -> F + Send + Sync + 'static) -> (SocketAddr, PathBuf)
where
    F: Future<Output = ()> + Send + 'static,
{
    let config = own_config();
    let (node, services) = own_services(&config).await;
    call_at(node, Method::PUT, "/api/v1/artifacts/shop/one", &[], text(200_000)).await.ok();
    services.cluster.answer(&services.cluster, move |_, _, RenewChunks { hashes }| {
        renew(node).map(move |()| Ok(vec![true; hashes.len()]))
    });
    let chunk = blake3::hash(text(200_000).as_bytes()).to_hex();
    (node, config.node.data_dir.join("blobs").join(&chunk[..2]).join(chunk.as_str()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_not_whole_if_it_lacks_a_chunk_of_an_artifact_that_was_deleted_meanwhile() {
    let delete = async |node| drop(call_at(node, Method::DELETE, "/api/v1/artifacts/shop/one", &[], "").await);
    let (node, chunk) = renewing_with(delete).await;
    std::fs::remove_file(chunk).unwrap();
    let (backup, ended) = take_what_comes(node, "?incomplete=true").await;
    let mut scan = Scan::default();
    scan.feed(&backup);
    assert_eq!((ended, scan.is_whole(), last_backup_ms(node).await), (false, false, 0));
    take(node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_caller_hears_of_a_backup_while_its_chunks_are_renewed() {
    let (node, _) = renewing_with(async |_| tokio::time::sleep(Duration::from_secs(25)).await).await;
    let client = hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
    let mut body = client.get(format!("http://{node}/api/v1/backup").parse().unwrap()).await.unwrap().into_body();
    while tokio::time::timeout(Duration::from_secs(20), body.frame()).await.expect("it is silent").is_some() {}
}

/// What a node of the first release, commit f5e4d7a, answered to `GET /api/v1/backup`.
const RELEASED: &[u8] = include_bytes!("../f5e4d7a/data.backup");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_the_first_release_is_restored() {
    let (node, _) = own_node(|config| config.cluster.partitions = 2).await;
    let answer = restore(node, RELEASED).await.ok();
    assert_eq!((&answer["cluster"], &answer["missing"]["count"]), (&json!("bravo"), &json!(0)));
    let states =
        [("j0-1", "succeeded"), ("j0-2", "dead"), ("j0-3", "cancelled"), ("j1-1", "scheduled"), ("j1-2", "ready")];
    for (id, state) in states {
        assert_eq!(get(node, &format!("/api/v1/jobs/{id}")).await.ok()["state"], state, "{id}");
    }
    assert_eq!(get(node, "/api/v1/jobs/j0-1").await.ok()["result"], json!({"sent": true}));
    assert_eq!(get(node, "/api/v1/queues/mail").await.ok()["max_attempts"], 7);
    assert_eq!(get(node, "/api/v1/workflows/w0-1").await.ok()["tasks"][0]["result"], json!({"n": 1}));
    assert_eq!(get(node, "/api/v1/schedules/yearly").await.ok()["cron"], "0 0 1 1 *");
    assert_eq!(get(node, "/api/v1/quotas/shop").await.ok()["jobs_max"], 1_000);
    let lines: String = (0..8_000).map(|n| format!("line {n} of an artifact\n")).collect();
    assert!(get(node, "/api/v1/artifacts/shop/build/app.txt").await.text == lines);
    assert_eq!(get(node, "/api/v1/artifacts/shop/small.txt").await.text, "small");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_was_restored_paused_does_nothing_by_itself_until_it_is_told_to_go_on() {
    let (old, _) = own_node(|_| {}).await;
    put(old, "/api/v1/schedules/often", json!({"cron": "* * * * * *", "job": {"queue": "ticks", "payload": 1}})).await;
    let id = enqueue(old, json!({})).await;
    let backup = take(old).await;

    let (nodes, _) = empty_cluster().await;
    let octets = [("content-type", "application/octet-stream")];
    let answer = call_at(nodes[0], Method::POST, "/api/v1/restore?paused=true", &octets, backup).await.ok();
    assert_eq!(answer["paused"], true);
    until_ready(&nodes).await;
    let ticked = || async { get(nodes[2], "/api/v1/jobs?queue=ticks").await.ok()["jobs"].as_array().unwrap().len() };
    let before = ticked().await;
    let ask = json!({"worker_id": "w", "max": 1, "wait_ms": 2_500});
    let leased = post(nodes[1], "/api/v1/queues/mail/lease", ask).await;
    assert_eq!((leased["jobs"].as_array().unwrap().len(), ticked().await), (0, before));
    assert_eq!(get(nodes[1], &format!("/api/v1/jobs/{id}/why")).await.ok()["reason"], "paused");
    for node in &nodes {
        assert_eq!(get(*node, "/api/v1/cluster").await.ok()["paused"], true);
    }

    let resumed = call_at(nodes[1], Method::POST, "/api/v1/cluster/resume", &[], "").await;
    assert_eq!(resumed.status, StatusCode::NO_CONTENT);
    for node in nodes.iter().rev() {
        assert_eq!(get(*node, "/api/v1/cluster").await.ok()["paused"], false);
    }
    assert_eq!(lease(nodes[0], "mail").await.0, id);
    lease(nodes[2], "ticks").await;
}
