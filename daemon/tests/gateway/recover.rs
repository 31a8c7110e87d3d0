//! `bravod recover`: what one node of a lost cluster had goes on in a new one.

use std::net::SocketAddr;
use std::path::Path;

use bravo_daemon::recover;
use clap::Parser;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::harness::{call_at, own_node};

#[path = "../f5e4d7a/folder.rs"]
mod folder;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    options: recover::Options,
}

/// Runs it as the program does: in no runtime.
fn recover(data: &Path, more: &[&str]) {
    let line = ["recover", "--data-dir", data.to_str().unwrap()];
    let options = Line::parse_from(line.iter().chain(more)).options;
    let status = std::thread::spawn(|| recover::recover(options)).join().unwrap().unwrap();
    assert_eq!(status, std::process::ExitCode::SUCCESS);
}

async fn get(at: SocketAddr, path: &str) -> Value {
    call_at(at, Method::GET, path, &[], "").await.ok()
}

/// All that the lost cluster was told, up to its last moment.
async fn must_have_all(node: SocketAddr) {
    for (id, state) in [("j0-1", "succeeded"), ("j0-2", "dead"), ("j0-3", "cancelled"), ("j0-26", "ready")] {
        assert_eq!(get(node, &format!("/api/v1/jobs/{id}")).await["state"], state, "{id}");
    }
    assert_eq!(get(node, "/api/v1/queues/mail").await["max_attempts"], 7);
    let artifact = call_at(node, Method::GET, "/api/v1/artifacts/shop/build/app.txt", &[], "").await;
    assert!(artifact.text.ends_with("line 7999 of an artifact\n"), "{}", artifact.status);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_a_lost_cluster_starts_as_a_cluster_of_one() {
    let dir = tempfile::tempdir().unwrap();
    let (data, into) = (folder::survivor(dir.path()), dir.path().join("new"));
    recover(&data, &["--into", into.to_str().unwrap(), "--paused"]);
    let number = |folder: &Path| std::fs::read_to_string(folder.join("cluster")).unwrap();
    assert_ne!(number(&data), number(&into), "nodes of the old cluster leave it alone");

    let set = |config: &mut bravo_common::config::Config| {
        config.node.id = 2;
        config.node.data_dir = into.clone();
        config.cluster.initial.clear();
        config.tls = None;
    };
    let (node, _) = own_node(set).await;
    must_have_all(node).await;
    let cluster = get(node, "/api/v1/cluster").await;
    assert_eq!((cluster["nodes"].as_array().unwrap().len(), &cluster["paused"]), (1, &json!(true)));
    assert_eq!(call_at(node, Method::POST, "/api/v1/cluster/resume", &[], "").await.status, StatusCode::NO_CONTENT);
    let ask = json!({"worker_id": "w", "max": 1, "wait_ms": 10_000}).to_string();
    let leased = call_at(node, Method::POST, "/api/v1/queues/mail/lease", &[], ask).await.ok();
    assert!(leased["jobs"][0]["lease_token"].as_u64() > Some(1_000_000), "behind all of the old cluster: {leased}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_what_one_node_had_is_restored() {
    let dir = tempfile::tempdir().unwrap();
    let (data, backup) = (folder::survivor(dir.path()), dir.path().join("backup"));
    recover(&data, &["--backup", backup.to_str().unwrap()]);
    let (node, _) = own_node(|config| config.cluster.partitions = 2).await;
    let octets = [("content-type", "application/octet-stream")];
    let backup = std::fs::read(backup).unwrap();
    let answer = call_at(node, Method::POST, "/api/v1/restore", &octets, backup).await.ok();
    assert!(
        answer["missing"]["count"] == 0 && answer["taken_at"].as_str().unwrap().starts_with("2026-12-23"),
        "{answer}"
    );
    must_have_all(node).await;
}
