//! Backups between processes: taken while a cluster works, restored through the loss of a node, in flat memory.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use bravo_tests::process::{Options, Procs, beside, settled_digests};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

const JOBS: usize = 60_000;
const MIB: usize = 192;
/// So that the backup has rows from memory and from snapshots.
const LITTLE_MEMORY: &str = "memory_bytes_max = 16_777_216\n[raft]\nsnapshot_log_bytes_max = 4_194_304\n";

/// The command line, with what it gets on standard input.
fn bravo(procs: &Procs, node: usize, arguments: &[&str], input: String) -> impl Future<Output = Output> + use<> {
    let mut command = Command::new(beside("bravo").unwrap());
    command.args(arguments).env("BRAVO_SERVER", format!("http://{}", procs.nodes[node].public)).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    async move {
        let mut child = command.spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        tokio::spawn(async move { stdin.write_all(input.as_bytes()).await });
        tokio::time::timeout(Duration::from_secs(300), child.wait_with_output()).await.unwrap().unwrap()
    }
}

async fn done(procs: &Procs, node: usize, arguments: &[&str], input: String) {
    let output = bravo(procs, node, arguments, input).await;
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Mebibytes of a process's memory at most so far.
fn peak_mib(procs: &Procs, node: usize) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", procs.nodes[node].pid().unwrap())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10
}

/// A cluster with many jobs and a large artifact, which goes on taking jobs while it is backed up.
async fn back_up(folder: &Path) {
    let procs = Procs::start(Options { config: LITTLE_MEMORY.to_owned(), ..Options::default() }).await.unwrap();
    let mut noise = vec![0; MIB << 20];
    rand::RngExt::fill(&mut rand::rng(), &mut noise[..]);
    std::fs::write(folder.join("large"), noise).unwrap();
    let lines = |count| (0..count).map(|n| format!("{n:0200}\n")).collect::<String>();
    done(&procs, 0, &["job", "enqueue", "--queue", "q", "--lines"], lines(JOBS)).await;
    done(&procs, 0, &["artifact", "put", "p", "large", folder.join("large").to_str().unwrap()], String::new()).await;
    let before = peak_mib(&procs, 1);
    let file = folder.join("backup");
    let meanwhile = bravo(&procs, 0, &["job", "enqueue", "--queue", "other", "--lines"], lines(JOBS / 2));
    let taking = ["cluster", "backup", file.to_str().unwrap()];
    let (_, ()) = tokio::join!(meanwhile, done(&procs, 1, &taking, String::new()));
    let grown = peak_mib(&procs, 1) - before;
    eprintln!("a backup of {} MiB took {grown} MiB", std::fs::metadata(file).unwrap().len() >> 20);
    assert!(grown < 150, "{grown} MiB");
    assert!(!procs.nodes[1].said().contains("stays in memory"), "{}", procs.story());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_whose_node_is_killed_is_repeated_at_another() {
    let folder = tempfile::tempdir().unwrap();
    back_up(folder.path()).await;
    let (backup, back) = (folder.path().join("backup"), folder.path().join("back"));
    let mut procs = Procs::start(Options::default()).await.unwrap();

    let restore = ["cluster", "restore", backup.to_str().unwrap()];
    let first = tokio::spawn(bravo(&procs, 0, &restore, String::new()));
    let deadline = Instant::now() + Duration::from_secs(60);
    while procs.rest.get(procs.nodes[1].public, "/api/v1/jobs").await.unwrap().code() != "shed" {
        assert!(Instant::now() < deadline && !first.is_finished(), "the cluster never says that it is being restored");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    procs.nodes[0].kill().unwrap();
    assert_eq!(first.await.unwrap().status.code(), Some(3));
    procs.nodes[0].start().unwrap();
    assert_eq!(procs.rest.get(procs.nodes[1].public, "/api/v1/jobs").await.unwrap().code(), "shed", "still");

    let before = peak_mib(&procs, 1);
    done(&procs, 1, &restore, String::new()).await;
    let grown = peak_mib(&procs, 1) - before;
    eprintln!("to restore it took {grown} MiB");
    procs.ready(Duration::from_secs(30)).await.unwrap();
    let queue = procs.rest.get(procs.nodes[2].public, "/api/v1/queues/q").await.unwrap();
    assert_eq!(queue.body["ready"], JOBS, "{queue:?}");
    done(&procs, 2, &["artifact", "get", "p", "large", "-o", back.to_str().unwrap()], String::new()).await;
    assert!(std::fs::read(folder.path().join("large")).unwrap() == std::fs::read(back).unwrap());
    settled_digests(&procs).await.unwrap();
    assert!(grown < 400, "{grown} MiB");
}
