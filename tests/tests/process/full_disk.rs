//! A disk that is full.

use std::time::{Duration, Instant};

use bravo_tests::process::fault::{SmallDisk, has_root};
use bravo_tests::process::{Answer, Load, LoadOptions, Options, Procs, Recorder, judge, noise};
use http::Method;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_stops_one_node_and_nothing_else() {
    if !has_root("a_full_disk_stops_one_node_and_nothing_else") {
        return;
    }
    let folder = tempfile::Builder::new().prefix("bravo-full-").tempdir().unwrap();
    let disk = SmallDisk::new(folder.path().join("small"), 64).unwrap();
    let data = (1..=2).map(|id| folder.path().join(format!("data-{id}"))).chain([disk.path.join("data")]).collect();
    let mut procs = Procs::start(Options { data, ..Options::default() }).await.unwrap();
    let recorder = Recorder::new(&procs.rest, "full");
    recorder.configure(procs.nodes[0].public).await.unwrap();
    // Large payloads: the segment that is reserved is used up soon and the next one has no room.
    let load = LoadOptions { padding: 60_000, ..LoadOptions::default() };
    let load = Load::start(&recorder, &procs.addresses(), &load);
    tokio::time::sleep(Duration::from_secs(1)).await;
    disk.fill().unwrap();

    // It stops with a message, or it goes on and refuses; the others go on in any case.
    let ended = procs.nodes[2].ended(Duration::from_secs(40)).await.unwrap();
    let said = procs.nodes[2].said();
    match ended {
        Some(status) => {
            assert!(status.code().is_some_and(|code| code > 0), "it ended with {status}:\n{said}");
            let told = said.contains("disk full") || said.contains("No space left");
            assert!(told, "it does not say that the disk is full:\n{said}");
        }
        None => {
            let refused = said.contains("No space left") || said.contains("disk full");
            assert!(refused, "inconclusive: the full disk was not noticed in 40 s");
        }
    }
    let before = recorder.history.enqueued();
    tokio::time::sleep(Duration::from_secs(4)).await;
    let after = recorder.history.enqueued();
    assert!(after > before, "two nodes with room take no jobs while the third's disk is full");

    // Started again while there is no room: it may serve what it can or stop with a message.
    if !procs.nodes[2].runs() {
        procs.nodes[2].start().unwrap();
        if let Some(status) = procs.nodes[2].ended(Duration::from_secs(5)).await.unwrap() {
            assert!(status.code().is_some_and(|code| code > 0), "without room it ended with {status}");
        }
    }
    std::fs::remove_file(disk.path.join("filler")).unwrap();
    disk.grow(2_048).unwrap();
    procs.start_all().unwrap();
    if procs.node_ready(2, Duration::from_secs(20)).await.is_err() && !procs.nodes[2].runs() {
        // It had been started without room and ended only now.
        procs.start_all().unwrap();
    }
    procs.ready(Duration::from_secs(30)).await.unwrap();
    load.stop().await;
    judge(&mut procs, &recorder, 50).await.unwrap();
}

/// Enqueues half a MiB that no disk can hold in less.
async fn enqueue(procs: &Procs, node: usize) -> Answer {
    let payload = |_| noise(&rand::random::<u64>().to_string(), 64 << 10);
    let jobs: Vec<Value> = (0..8).map(|job| json!({ "queue": "q", "payload": payload(job) })).collect();
    let (path, jobs) = ("/api/v1/jobs", json!({ "jobs": jobs }));
    procs
        .rest
        .call(procs.nodes[node].public, Method::POST, path, Some(&jobs), None, Duration::from_secs(10))
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_whose_disks_fill_up_together_take_nothing_new_and_go_on() {
    if !has_root("nodes_whose_disks_fill_up_together") {
        return;
    }
    let folder = tempfile::Builder::new().prefix("bravo-fill-").tempdir().unwrap();
    let disks: Vec<SmallDisk> =
        (1..=3).map(|id| SmallDisk::new(folder.path().join(format!("disk-{id}")), 512).unwrap()).collect();
    for disk in &disks {
        std::fs::write(disk.path.join("other"), vec![1; 256 << 20]).unwrap();
    }
    let data = disks.iter().map(|disk| disk.path.join("data")).collect();
    let mut procs = Procs::start(Options { data, ..Options::default() }).await.unwrap();
    let mut calls = 0;
    let refused = loop {
        let answer = enqueue(&procs, 0).await;
        calls += 1;
        assert!(calls < 512, "disks with 256 MiB of room take all that comes");
        match answer.code() {
            // Leaders are still spreading over the nodes.
            "no_leader" => tokio::time::sleep(Duration::from_millis(100)).await,
            _ if !answer.is_ok() => break answer,
            _ => {}
        }
    };
    assert_eq!((refused.status, refused.code()), (503, "shed"), "{refused:?}");
    assert!(refused.body["detail"].as_str().is_some_and(|detail| detail.contains("disks")), "{refused:?}");

    // What is under way goes on, also after a power cut.
    for _ in 0..2 {
        let ask = json!({ "worker_id": "w", "max": 20, "lease_ms": 60_000 });
        let leased =
            procs.rest.insist(&procs.addresses(), Method::POST, "/api/v1/queues/q/lease", Some(&ask)).await.unwrap();
        let jobs = leased.body["jobs"].as_array().unwrap();
        let acks: Vec<Value> =
            jobs.iter().map(|job| json!({ "id": job["id"], "lease_token": job["lease_token"] })).collect();
        let acks = json!({ "acks": acks });
        let acked = procs.rest.insist(&procs.addresses(), Method::POST, "/api/v1/jobs/ack", Some(&acks)).await.unwrap();
        let results = acked.body["results"].as_array().unwrap();
        assert!(results.len() == 20 && results.iter().all(|result| result["ok"] == true), "{acked:?}");
        procs.kill_all().unwrap();
        procs.start_all().unwrap();
        procs.ready(Duration::from_secs(60)).await.unwrap();
    }

    // Room comes with a purge.
    let purged = procs.rest.insist(&procs.addresses(), Method::POST, "/api/v1/queues/q/purge", None).await.unwrap();
    assert!(purged.is_ok(), "{purged:?}");
    let began = Instant::now();
    while !enqueue(&procs, 1).await.is_ok() {
        assert!(began.elapsed() < Duration::from_secs(60), "all is purged, and there is no room");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_working_copy_has_no_room_ends_with_the_reason_and_comes_back() {
    if !has_root("a_node_whose_working_copy_has_no_room") {
        return;
    }
    let folder = tempfile::Builder::new().prefix("bravo-copy-").tempdir().unwrap();
    let data: Vec<_> = (1..=3).map(|id| folder.path().join(format!("data-{id}"))).collect();
    let disk = SmallDisk::new(data[2].join("state"), 16).unwrap();
    // Of the table [storage], with which the file ends. Rows need the working copy only while no snapshot has them.
    let config = "memory_bytes_max = 16_777_216\n[raft]\nsnapshot_log_bytes_max = 4_294_967_296\n".into();
    let mut procs = Procs::start(Options { data, config, ..Options::default() }).await.unwrap();
    let mut calls = 0;
    let status = loop {
        enqueue(&procs, 0).await;
        calls += 1;
        assert!(calls < 400, "16 MiB of memory and as many of disk take 200 MiB");
        if let Some(status) = procs.nodes[2].ended(Duration::from_millis(10)).await.unwrap() {
            break status;
        }
    };
    let said = procs.nodes[2].said();
    assert!(status.code().is_some_and(|code| code > 0), "it ended with {status}:\n{said}");
    assert!(said.contains("bravod: ") && said.contains("the state engine failed"), "it does not say why:\n{said}");

    let began = Instant::now();
    while !enqueue(&procs, 0).await.is_ok() {
        assert!(began.elapsed() < Duration::from_secs(30), "two nodes take no jobs while the third is gone");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    disk.grow(2_048).unwrap();
    procs.start_all().unwrap();
    procs.ready(Duration::from_secs(60)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_no_room_for_a_snapshot_goes_on_and_makes_it_later() {
    snapshots_without_room("a_node_that_has_no_room_for_a_snapshot", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_no_room_for_its_very_first_snapshot_goes_on_too() {
    snapshots_without_room("a_node_that_has_no_room_for_its_very_first_snapshot", true).await;
}

async fn snapshots_without_room(test: &str, is_first: bool) {
    if !has_root(test) {
        return;
    }
    let folder = tempfile::Builder::new().prefix("bravo-snapshots-").tempdir().unwrap();
    let data: Vec<_> = (1..=3).map(|id| folder.path().join(format!("data-{id}"))).collect();
    let disk = SmallDisk::new(data[2].join("snapshot"), 8).unwrap();
    if is_first {
        disk.fill().unwrap();
    }
    let config = "[raft]\nsnapshot_log_bytes_max = 1_048_576\n".into();
    let mut procs = Procs::start(Options { data, config, ..Options::default() }).await.unwrap();
    let recorder = Recorder::new(&procs.rest, "snapshots");
    recorder.configure(procs.nodes[0].public).await.unwrap();
    let load = LoadOptions { padding: 60_000, ..LoadOptions::default() };
    let load = Load::start(&recorder, &procs.addresses(), &load);
    let told = "no room for a snapshot";
    let began = Instant::now();
    while !procs.nodes[2].said().contains(told) {
        assert!(began.elapsed() < Duration::from_secs(120), "inconclusive: 8 MiB were enough");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    load.stop().await;
    assert!(procs.nodes[2].runs(), "{}", procs.nodes[2].said());
    let made = async |procs: &Procs| {
        let metrics = procs.rest.text(procs.nodes[2].public, "/metrics").await.unwrap();
        let value = metrics.lines().find_map(|line| line.strip_prefix("bravo_raft_snapshots_total ")?.parse().ok());
        value.unwrap_or(0_u64)
    };
    let before = made(&procs).await;
    disk.grow(2_048).unwrap();
    let began = Instant::now();
    while made(&procs).await == before {
        assert!(began.elapsed() < Duration::from_secs(30), "there is room, and no snapshot");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    judge(&mut procs, &recorder, 50).await.unwrap();
}
