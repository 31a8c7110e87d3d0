//! Targets that are damaged, down, or not the cluster's.

use std::collections::BTreeSet;
use std::fs;

use super::*;

const FAILURES: &str = "bravo_backup_failures_total";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_or_missing_file_is_refused_by_name_and_earlier_times_remain() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("target");
    let node = Running::alone(&target, |_| {}).await;
    node.shipped(&target).await;
    node.enqueue().await;
    let early = node.shipped(&target).await;
    node.put_artifact("report").await;
    node.shipped(&target).await;
    node.enqueue().await;
    node.shipped(&target).await;
    // The head is written after the file, and before a later time can be restored.
    node.shipped(&target).await;
    node.stop().await;
    let listed: Value = serde_json::from_slice(&bravod(&target, &["list", "--output=json"]).await.stdout).unwrap();
    let newest = open(&target).await.unwrap().newest().unwrap();
    assert_eq!((&listed["spans"][0]["until"], &listed["warning"]), (&json!(Timestamp(newest)), &Value::Null));
    let refused = async |at, words: &str| {
        let (code, said) = extract(&target, at).await.unwrap_err();
        assert!(code == 1 && said.contains(words), "{words} in {said}");
    };
    refused(Some(newest + 60_000), "ends at").await;
    refused(Some(1), "has no whole snapshot").await;

    let (log, snapshot) = (files(&target, "0/log"), files(&target, "0/snapshots").pop().unwrap());
    let [.., middle, last] = &log[..] else { panic!("{log:?}") };
    let (head, chunk) = (target.join("0/head"), files(&target, "0/chunks").remove(0));
    let damaged = |file: &Path| format!("{} of the backup is damaged", file.file_name().unwrap().display());
    for (file, code, if_damaged, if_missing) in [
        (middle, 1, damaged(middle), "are not in the backup: a file is missing"),
        (last, 1, damaged(last), "are not in the backup: a file is missing"),
        (&snapshot, 1, damaged(&snapshot), "no whole snapshot of partition 0"),
        (&head, 1, "`head` is missing or damaged".into(), "`head` is missing or damaged"),
        (&chunk, 4, "shop/report version 1".into(), "shop/report version 1"),
    ] {
        let sound = fs::read(file).unwrap();
        let mut flipped = sound.clone();
        *flipped.last_mut().unwrap() ^= 1;
        fs::write(file, flipped).unwrap();
        let first = extract(&target, None).await.unwrap_err();
        fs::remove_file(file).unwrap();
        for ((exit, said), words) in [(first, &*if_damaged), (extract(&target, None).await.unwrap_err(), if_missing)] {
            assert!(exit == code && said.contains(words), "{words} in {said} ({exit})");
        }
        if *file != snapshot && file != middle {
            extract(&target, Some(early)).await.unwrap();
        }
        fs::write(file, sound).unwrap();
    }
    extract(&target, None).await.unwrap();
    fs::copy(middle, last).unwrap();
    refused(None, &damaged(last)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_head_from_a_deposed_leader_has_nothing_shipped_again() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("target");
    let node = Running::alone(&target, |config| config.backup.interval_ms = 500).await;
    node.shipped(&target).await;
    fs::copy(target.join("0/head"), dir.path().join("old")).unwrap();
    for _ in 0..2 {
        node.enqueue().await;
        node.shipped(&target).await;
    }
    node.shipped(&target).await;
    fs::rename(dir.path().join("old"), target.join("0/head")).unwrap();
    node.shipped(&target).await;
    let first = |file: &PathBuf| file.file_name().unwrap().to_str().unwrap().split('-').next().unwrap().to_owned();
    let firsts: Vec<_> = files(&target, "0/log").iter().map(first).collect();
    assert!(firsts.len() >= 2 && firsts.is_sorted_by(|one, next| one < next), "{firsts:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rounds_that_fail_after_their_chunks_leave_no_more_copies_of_them() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("target");
    let node = Running::alone(&target, |_| {}).await;
    node.enqueue().await;
    node.shipped(&target).await;
    // No entry's file can be written: a link that leads nowhere stands where its folder was.
    let (log, aside) = (target.join("0/log"), dir.path().join("aside"));
    let put_aside = async || {
        let _ = fs::remove_dir_all(&aside);
        fs::rename(&log, &aside).is_ok() & std::os::unix::fs::symlink("/dev/null/log", &log).is_ok()
    };
    until("the folder to be replaced", put_aside).await;
    node.put_artifact("report").await;
    let chunks = || if target.join("0/chunks").exists() { files(&target, "0/chunks") } else { Vec::new() };
    until("a chunk to be copied", async || !chunks().is_empty()).await;
    for _ in 0..5 {
        node.enqueue().await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let hash = |file: &PathBuf| file.file_name().unwrap().to_str().unwrap().split_once('-').unwrap().1.to_owned();
    let hashes: Vec<_> = chunks().iter().map(hash).collect();
    assert_eq!(hashes.iter().collect::<BTreeSet<_>>().len(), hashes.len(), "{:?}", chunks());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_with_an_earlier_clock_no_job_gets_a_time_that_is_shipped() {
    let dir = tempfile::tempdir().unwrap();
    let [target, data] = ["target", "data"].map(|name| dir.path().join(name));
    let start = async || Running::alone(&target, |config| config.node.data_dir = data.clone()).await;
    let node = start().await;
    node.shipped(&target).await;
    // No entry has this time, so the log does not tell it to the next start.
    let ahead = clocks(&node.cluster).max().unwrap() + 3_600_000;
    node.cluster.groups().iter().for_each(|group| group.replica.clock.at_least(ahead));
    let before = node.shipped(&target).await;
    node.stop().await;
    let node = start().await;
    until("the clocks to go on from the backup", async || clocks(&node.cluster).all(|now| now > before)).await;
    let (job, after) = (node.enqueue().await, node.shipped(&target).await);
    let archive = open(&target).await.unwrap();
    assert_eq!([found(&archive, before, &[job]).await, found(&archive, after, &[job]).await], [[false], [true]]);
    node.stop().await;
}

/// A node whose target is a link, so that it can be down from one moment to the next.
struct Outage {
    dir: tempfile::TempDir,
    node: Running,
    /// A job from before it and one from within it, each with a time right after.
    jobs: [(JobId, Time); 2],
}

impl Outage {
    /// Writes more log while the target is down than a node keeps for itself.
    async fn begin(backlog_bytes_max: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("up")).unwrap();
        fs::write(dir.path().join("down"), "no folder").unwrap();
        link(dir.path(), "up");
        let set = |config: &mut Config| {
            config.raft.snapshot_log_bytes_max = 8 << 20;
            config.backup.backlog_bytes_max = backlog_bytes_max;
        };
        let node = Running::alone(&dir.path().join("target"), set).await;
        let before = (node.enqueue().await, node.shipped(&dir.path().join("up")).await);
        link(dir.path(), "down");
        // Each of these is in the log, and only the first one in the state.
        let large = json!({"queue": "large", "unique_key": "one", "payload": "a".repeat(1_000_000)}).to_string();
        let mut within = before;
        for count in 0..110 {
            call_at(node.address, Method::POST, "/api/v1/jobs", &[], large.clone()).await.ok();
            if count == 55 {
                within = (node.enqueue().await, clocks(&node.cluster).max().unwrap() + SLACK_MS);
            }
        }
        Self { dir, node, jobs: [before, within] }
    }

    /// How many of the large entries the partition has purged, about.
    fn purged(&self) -> u64 {
        self.node.cluster.groups()[1].log_status().purged
    }

    /// Answers the archive when it has caught up.
    async fn end(&self) -> (Archive, Time) {
        link(self.dir.path(), "up");
        let at = self.node.shipped(&self.dir.path().join("up")).await;
        (open(&self.dir.path().join("up")).await.unwrap(), at)
    }
}

fn link(dir: &Path, to: &str) {
    std::os::unix::fs::symlink(to, dir.join("next")).unwrap();
    fs::rename(dir.join("next"), dir.join("target")).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_waits_for_a_target_that_is_down_and_is_freed_when_it_is_shipped() {
    let outage = Outage::begin(1 << 30).await;
    // Meta's entries are shipped, so they go. The partition's log is then looked at once more, two seconds later.
    until("the log to be freed", async || outage.node.cluster.groups()[0].log_status().purged > 0).await;
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    let held = outage.purged();
    assert!(held < 50 && outage.node.metric(FAILURES).await > 0.0);
    let ((archive, _), [before, within]) = (outage.end().await, outage.jobs);
    assert_eq!(archive.spans().len(), 1);
    assert_eq!(found(&archive, before.1, &[before.0, within.0]).await, [true, false]);
    assert_eq!(found(&archive, within.1, &[before.0, within.0]).await, [true, true]);
    // A segment has 16 entries. More need not go: the log is within its bound as soon as the oldest ones are shipped.
    until("a segment to be freed", async || outage.purged() > held + 10).await;
    outage.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn beyond_its_bound_the_log_goes_and_a_snapshot_ends_the_gap() {
    let outage = Outage::begin(0).await;
    until("the log to be freed", async || outage.purged() > 60).await;
    let ((archive, after), [before, within]) = (outage.end().await, outage.jobs);
    assert_eq!(archive.spans().len(), 2);
    assert_eq!(found(&archive, before.1, &[before.0, within.0]).await, [true, false]);
    assert_eq!(found(&archive, after, &[before.0, within.0]).await, [true, true]);
    let refused = archive.must_have(within.1).unwrap_err().to_string();
    assert!(refused.contains("the target was down for too long"), "{refused}");
    until("the gap to be told", async || outage.node.metric("bravo_backup_gaps_total").await > 0.0).await;
    outage.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_another_cluster_nor_an_old_copy_of_the_same_one_writes_to_a_target() {
    let dir = tempfile::tempdir().unwrap();
    let [target, data, copy] = ["target", "data", "copy"].map(|name| dir.path().join(name));
    let start = async |data: &Path| Running::alone(&target, |config| config.node.data_dir = data.to_owned()).await;
    let node = start(&data).await;
    node.shipped(&target).await;
    node.stop().await;
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    let node = start(&data).await;
    node.enqueue().await;
    node.shipped(&target).await;
    node.stop().await;

    let all = || (fs::read(target.join("0/head")).unwrap(), files(&target, "0/log"), files(&target, "0/snapshots"));
    let before = all();
    for data in [copy, dir.path().join("other")] {
        let set =
            |config: &mut Config| (config.node.data_dir, config.backup.snapshot_interval_ms) = (data.clone(), 1_000);
        let node = Running::alone(&target, set).await;
        for _ in 0..10 {
            node.enqueue().await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        node.stop().await;
        assert_eq!(all(), before, "{}", data.display());
    }
}
