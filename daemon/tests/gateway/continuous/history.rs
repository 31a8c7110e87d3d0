//! Restores against what callers were told.

use super::*;

/// An enqueue that was acknowledged: the earliest time of any clock before it, and the latest after it.
struct Write {
    id: JobId,
    sent: Time,
    acknowledged: Time,
}

/// Enqueues until it is stopped. A call is repeated under its key until it is answered.
async fn write(at: SocketAddr, clusters: Vec<Arc<Cluster>>, stop: CancellationToken) -> Vec<Write> {
    let all_clocks = || clusters.iter().flat_map(|cluster| clocks(cluster));
    let mut writes = Vec::new();
    while !stop.is_cancelled() {
        let (sent, key) = (all_clocks().min().unwrap(), writes.len().to_string());
        let id = loop {
            let job = json!({"queue": "mail"}).to_string();
            let answer = call_at(at, Method::POST, "/api/v1/jobs", &[("idempotency-key", &key)], job).await;
            tokio::time::sleep(Duration::from_millis(5)).await;
            if answer.status.is_success() {
                break id_of(&answer.json());
            }
        };
        writes.push(Write { id, sent, acknowledged: all_clocks().max().unwrap() });
    }
    writes
}

/// Has a node lead all groups.
async fn lead(node: &Running) {
    let cluster = &node.cluster;
    for group in 0..=2 {
        let moved = async || {
            let _ = cluster.transfer(group, cluster.node, Instant::now() + Duration::from_secs(5)).await;
            cluster.leads(group)
        };
        until("the leadership to move", moved).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_time_has_all_that_was_acknowledged_before_and_nothing_sent_after_though_leaders_change() {
    let dir = tempfile::tempdir().unwrap();
    let (target, mut nodes) = (dir.path().join("target"), Vec::new());
    for mut config in dev::configs(dir.path(), 3, base_port()).unwrap() {
        back_up(&mut config, &target, 2);
        config.backup.snapshot_interval_ms = 2_000;
        // Leaders change when the test says so, also on a busy machine.
        (config.raft.election_timeout_min_ms, config.raft.election_timeout_max_ms) = (2_000, 3_000);
        nodes.push(Running::start(&config).await);
    }
    for node in &nodes {
        node.ready().await;
    }
    let first = nodes[0].shipped(&target).await;
    let (clusters, stop) = (nodes.iter().map(|node| node.cluster.clone()).collect(), CancellationToken::new());
    let writer = tokio::spawn(write(nodes[0].address, clusters, stop.clone()));

    lead(&nodes[1]).await;
    nodes[0].put_artifact("early").await;
    call_at(nodes[0].address, Method::PUT, "/api/v1/queues/mail", &[], r#"{"max_attempts": 7}"#).await.ok();
    let middle = nodes[0].shipped(&target).await;
    lead(&nodes[2]).await;
    nodes[0].put_artifact("late").await;
    let deleted = call_at(nodes[0].address, Method::DELETE, "/api/v1/artifacts/shop/early", &[], "").await;
    assert!(deleted.status.is_success());
    call_at(nodes[0].address, Method::PUT, "/api/v1/queues/mail", &[], r#"{"max_attempts": 9}"#).await.ok();
    nodes[0].shipped(&target).await;
    nodes.pop().unwrap().stop().await;
    lead(&nodes[0]).await;
    nodes[0].shipped(&target).await;
    stop.cancel();
    let writes = writer.await.unwrap();
    let last = nodes[0].shipped(&target).await;
    let is_told = async |node: &Running| node.metric("bravo_backup_restorable_seconds").await * 1_000.0 > last as f64;
    until("the metric", async || is_told(&nodes[0]).await || is_told(&nodes[1]).await).await;
    until_first_span_has(&target, last).await;
    for node in nodes {
        node.stop().await;
    }

    let archive = open(&target).await.unwrap();
    assert!(
        matches!(archive.spans()[..], [span, ..] if span.from <= first && span.until > last),
        "{:?}",
        archive.spans()
    );
    let ids: Vec<JobId> = writes.iter().map(|write| write.id).collect();
    assert!((0..2).all(|partition| ids.iter().any(|id| id.partition == partition)), "{ids:?}");
    for at in (0..=40).map(|step| first + (last - first) * step / 40) {
        for (write, is_there) in writes.iter().zip(found(&archive, at, &ids).await) {
            assert!(is_there || write.acknowledged + SLACK_MS > at, "{} is lost at {at}", write.id);
            assert!(!is_there || write.sent <= at + SLACK_MS, "{} is there too early, at {at}", write.id);
        }
    }

    // The new cluster has a continuous backup too, which must get all that the restore brings.
    let second = dir.path().join("second");
    let new = Running::alone(&second, |config| config.cluster.partitions = 2).await;
    new.shipped(&second).await;
    new.restore(&extract(&target, Some(middle)).await.unwrap()).await;
    let expected = found(&archive, middle, &ids).await;
    for (id, is_expected) in ids.iter().zip(&expected).step_by(5) {
        let status = call_at(new.address, Method::GET, &format!("/api/v1/jobs/{id}"), &[], "").await.status;
        assert_eq!(status, if *is_expected { StatusCode::OK } else { StatusCode::NOT_FOUND }, "{id}");
    }
    assert!(new.has_artifact("early").await && !new.has_artifact("late").await);
    assert_eq!(call_at(new.address, Method::GET, "/api/v1/queues/mail", &[], "").await.ok()["max_attempts"], 7);
    let at = new.shipped(&second).await;
    new.stop().await;
    assert_eq!(found(&open(&second).await.unwrap(), at, &ids).await, expected);
    extract(&second, None).await.unwrap();
}
