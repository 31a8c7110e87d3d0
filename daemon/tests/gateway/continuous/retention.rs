//! Old files go, and lost ones are made up for.

use super::*;

const KEEP_MS: Time = 2_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_files_go_but_none_that_the_oldest_kept_time_needs() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("target");
    let set = |config: &mut Config| (config.backup.keep_ms, config.backup.snapshot_interval_ms) = (KEEP_MS, 1_000);
    let node = Running::alone(&target, set).await;
    node.shipped(&target).await;
    let job = node.enqueue().await;
    node.put_artifact("stays").await;
    node.put_artifact("goes").await;
    node.shipped(&target).await;
    let old = [files(&target, "0/log").remove(0), files(&target, "0/snapshots").remove(0)];
    let deleted = call_at(node.address, Method::DELETE, "/api/v1/artifacts/shop/goes", &[], "").await;
    assert!(deleted.status.is_success());
    let has_expired = async || {
        node.enqueue().await;
        files(&target, "0/chunks").len() == 1 && old.iter().all(|file| !file.exists())
    };
    until("old files to go", has_expired).await;
    let expired_at = clocks(&node.cluster).max().unwrap();
    until_first_span_has(&target, expired_at).await;
    node.stop().await;

    let archive = open(&target).await.unwrap();
    let span = archive.spans()[0];
    assert!(span.from < expired_at && expired_at <= span.until, "{:?} at {expired_at}", archive.spans());
    assert!(span.until - span.from >= KEEP_MS / 2, "{span:?}");
    assert_eq!(found(&archive, span.from, &[job]).await, [true]);
    let new = Running::alone(&target, |config| config.backup.dir = None).await;
    new.restore(&extract(&target, Some(span.from)).await.unwrap()).await;
    assert!(new.has_artifact("stays").await && !new.has_artifact("goes").await);
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_target_that_was_emptied_gets_all_again() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("target");
    let node = Running::alone(&target, |_| {}).await;
    let job = node.enqueue().await;
    node.put_artifact("report").await;
    node.shipped(&target).await;
    std::fs::rename(&target, dir.path().join("gone")).unwrap();
    let at = node.shipped(&target).await;
    node.stop().await;
    assert_eq!(found(&open(&target).await.unwrap(), at, &[job]).await, [true]);
    extract(&target, None).await.unwrap();
}
