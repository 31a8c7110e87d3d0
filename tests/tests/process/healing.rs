//! Damage to the log and the snapshots of one node, which it repairs without anybody's help.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bravo_client::{Client, proto};
use bravo_tests::process::fault::{flip_bit, frames, last_written, log_segments};
use bravo_tests::process::{Load, LoadOptions, Options, Procs, Recorder, Task, judge};

const PATIENCE: Duration = Duration::from_secs(60);
/// Frequent rounds and snapshots, and so little memory that most rows are only in a snapshot.
const CONFIG: &str = "scrub_interval_ms = 300\nscrub_bytes_per_second = 268_435_456\nmemory_bytes_max = 16_777_216\n\
                      [raft]\nsnapshot_log_bytes_max = 2_097_152\n";

async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so().await {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn start(queue: &str, config: &str) -> (Procs, Recorder) {
    let procs = Procs::start(Options { partitions: 1, config: config.into(), ..Options::default() }).await.unwrap();
    let recorder = Recorder::new(&procs.rest, queue);
    recorder.configure(procs.nodes[0].public).await.unwrap();
    (procs, recorder)
}

/// Enqueues large jobs at the first node.
async fn fill(procs: &Procs, recorder: &Recorder, name: &str, jobs: usize) {
    for number in 0..jobs {
        let task = Task { tag: format!("{name}{number}"), padding: 200_000, ..Task::default() };
        recorder.enqueue(procs.nodes[0].public, &task).await;
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = folder.read_dir().into_iter().flatten().map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}

/// Flips a bit in each piece of a group's snapshot.
fn damage_snapshot(data: &Path, group: u32) {
    let mut files = files(&data.join(format!("snapshot/{group}")));
    files.retain(|file| file.extension().is_some_and(|extension| extension == "snap"));
    assert!(!files.is_empty(), "inconclusive: there is no snapshot");
    for file in files {
        let bytes = file.metadata().unwrap().len();
        ((bytes / 2).min(50_000)..bytes).step_by(100_000).for_each(|at| flip_bit(&file, at).unwrap());
    }
}

/// Flips a bit in a write that later ones follow.
fn damage_segment(segment: &Path) {
    let written = frames(segment).unwrap();
    let (at, length) = written[(written.len() - 1) / 2];
    flip_bit(segment, at + length / 2).unwrap();
}

/// Waits until the audit log has so many repairs by a node; answers what it says of the last one.
async fn repaired(procs: &Procs, index: usize, count: usize) -> String {
    let repairs = async || -> Option<Vec<String>> {
        let path = format!("/api/v1/audit?actor=node:{}", procs.nodes[index].id);
        let answer = procs.rest.get(procs.nodes[index].public, &path).await.ok()?;
        let repairs = answer.body["entries"].as_array()?.iter().filter(|entry| entry["action"] == "damage.repaired");
        let mut repairs: Vec<_> = repairs.map(|entry| entry["target"].as_str().unwrap().to_owned()).collect();
        // One whose outcome was unknown is written again.
        repairs.dedup();
        Some(repairs)
    };
    until(&format!("repair {count}"), async || repairs().await.is_some_and(|all| all.len() >= count)).await;
    repairs().await.unwrap().remove(count - 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_repairs_its_log_and_its_snapshots() {
    let (mut procs, recorder) = start("running", CONFIG).await;
    fill(&procs, &recorder, "large", 110).await;
    let victim = procs.leader(0).await.unwrap();
    let data = procs.nodes[victim].data.clone();

    let load = Load::start(&recorder, &procs.addresses(), &LoadOptions { workers: 0, ..LoadOptions::default() });
    let closed = log_segments(&data).unwrap().remove(0);
    assert_ne!(closed, last_written(&data).unwrap(), "inconclusive: no segment is closed");
    damage_segment(&closed);
    assert!(repaired(&procs, victim, 1).await.starts_with("the log: "));
    assert!(!closed.exists() && data.join("damaged/000001-log").join(closed.file_name().unwrap()).exists());
    // A quiet cluster writes to one segment for months.
    let open = last_written(&data).unwrap();
    until("writes", async || frames(&open).unwrap().len() > 4).await;
    damage_segment(&open);
    assert!(repaired(&procs, victim, 2).await.starts_with("the log: "));
    assert!(!open.exists());
    // A node that needs a damaged piece ends, and this test has nothing that would start it again.
    load.stop().await;

    for (count, group, how) in [(3, 1, "partition 0: from node "), (4, 0, "meta: written anew")] {
        procs.nodes[victim].pause().unwrap();
        damage_snapshot(&data, group);
        procs.nodes[victim].resume().unwrap();
        let said = repaired(&procs, victim, count).await;
        assert!(said.starts_with(how), "{said}");
        assert!(!files(&data.join(format!("damaged/00000{count}-snapshot-{group}"))).is_empty());
    }
    let metrics = procs.rest.text(procs.nodes[victim].public, "/metrics").await.unwrap();
    for kind in ["log", "unreadable"] {
        assert!(metrics.contains(&format!("bravo_damage_found_total{{kind=\"{kind}\"}} 2\n")), "{metrics}");
        assert!(metrics.contains(&format!("bravo_damage_unrepaired{{kind=\"{kind}\"}} 0\n")), "{metrics}");
    }

    // What is on its disk now is whole.
    procs.nodes[victim].kill().unwrap();
    procs.nodes[victim].start().unwrap();
    judge(&mut procs, &recorder, 100).await.unwrap();
    let findings = procs.nodes.iter().map(|node| node.said().matches("damage was found").count());
    assert_eq!(findings.sum::<usize>(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_snapshot_is_damaged_or_gone_fetches_one_when_it_starts() {
    let (mut procs, recorder) = start("stopped", CONFIG).await;
    fill(&procs, &recorder, "before", 15).await;
    let data = procs.nodes[2].data.clone();
    let is_whole = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "snap");
    until("a snapshot", async || files(&data.join("snapshot/1")).iter().any(is_whole)).await;
    procs.nodes[2].kill().unwrap();
    damage_snapshot(&data, 1);
    // The snapshot that it gets is beyond its log.
    procs.ready(PATIENCE).await.unwrap();
    fill(&procs, &recorder, "meanwhile", 5).await;
    procs.nodes[2].start().unwrap();
    assert!(repaired(&procs, 2, 1).await.starts_with("partition 0: from node "));
    assert!(files(&data.join("damaged/000001-snapshot-1")).iter().any(is_whole));

    fill(&procs, &recorder, "after", 1).await;
    procs.nodes[2].kill().unwrap();
    std::fs::remove_dir_all(data.join("snapshot/1")).unwrap();
    procs.nodes[2].start().unwrap();
    assert!(repaired(&procs, 2, 2).await.starts_with("partition 0: from node "));
    judge(&mut procs, &recorder, 15).await.unwrap();
}

/// A cluster that never checks its files, a follower of its partition, and a client of that.
async fn unchecked_backlog(queue: &str) -> (Procs, usize, Client) {
    let (procs, recorder) = start(queue, &CONFIG.replace("scrub_interval_ms = 300", "scrub_interval_ms = 0")).await;
    fill(&procs, &recorder, "large", 110).await;
    let follower = (procs.leader(0).await.unwrap() + 1) % procs.nodes.len();
    let url = format!("http://{}", procs.nodes[follower].public);
    (procs, follower, Client::builder().server(url).deadline(PATIENCE).build().unwrap())
}

/// Waits until something succeeds, and the node with this folder makes no snapshot of the partition meanwhile.
async fn until_quiet(what: &str, data: &Path, is_done: impl AsyncFn() -> bool) {
    until(&format!("{what}, and no snapshot meanwhile"), async || {
        let before = files(&data.join("snapshot/1"));
        let is_done = is_done().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let are_whole = before.iter().all(|file| file.extension().is_some_and(|extension| extension == "snap"));
        is_done && are_whole && before == files(&data.join("snapshot/1"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_digest_does_not_read_a_backlog_but_a_full_one_does_and_has_its_damage_repaired() {
    let (procs, victim, client) = unchecked_backlog("digested").await;
    let node = &procs.nodes[victim];
    let replicas = |answer: Result<proto::DigestResponse, _>| {
        let replicas = answer.map(|mut answer| answer.partitions.remove(0).replicas).unwrap_or_default();
        assert!(replicas.windows(2).all(|pair| pair[0].digest == pair[1].digest), "{replicas:?}");
        replicas.len()
    };
    until_quiet("a digest", &node.data, async || replicas(client.digest(None).await) == 3).await;

    // Far from the ends of any table, which a digest may have to read.
    let size = |file: &PathBuf| file.metadata().unwrap().len();
    let largest = files(&node.data.join("snapshot/1")).into_iter().max_by_key(size).unwrap();
    flip_bit(&largest, size(&largest) / 2).unwrap();
    until("a digest", async || replicas(client.digest(None).await) == 3).await;
    assert!(!node.said().contains("damage was found"), "{}", node.said());

    until("the damage is met", async || replicas(client.full_digest().await) == 2).await;
    assert!(repaired(&procs, victim, 1).await.starts_with("partition 0: from node "));
    until("a full digest", async || replicas(client.full_digest().await) == 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_that_meets_a_damaged_snapshot_fails_and_has_it_repaired() {
    let (procs, victim, client) = unchecked_backlog("backed-up").await;
    let node = &procs.nodes[victim];
    let is_backed_up = async || client.backup(tokio::io::sink()).await.is_ok();
    until_quiet("a backup", &node.data, is_backed_up).await;

    damage_snapshot(&node.data, 1);
    assert!(!is_backed_up().await);
    assert!(repaired(&procs, victim, 1).await.starts_with("partition 0: from node "));
    until("a backup", is_backed_up).await;
}
