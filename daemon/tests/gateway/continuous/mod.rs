//! Continuous backup: what its target holds restores any time that it says it does, and no other.

mod faults;
mod history;
mod retention;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use bravo_api::Timestamp;
use bravo_cluster::Cluster;
use bravo_cluster::raft::replay::empty;
use bravo_common::config::{Backup, Config};
use bravo_common::ids::partition_group;
use bravo_common::telemetry::Telemetry;
use bravo_daemon::dev;
use bravo_daemon::node::Node;
use bravo_gateway::Gateway;
use bravo_model::{JobId, Time, view};
use bravo_services::backup::archive::{Archive, Target};
use bravo_storage::state::MemoryEngine;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::harness::{TELEMETRY, call_at};

/// A node that can be stopped.
struct Running {
    address: SocketAddr,
    cluster: Arc<Cluster>,
    node: Node,
    stop: CancellationToken,
    served: JoinHandle<()>,
}

impl Running {
    async fn start(config: &Config) -> Self {
        let telemetry = TELEMETRY.get_or_init(|| Telemetry::init(config).unwrap()).clone();
        let node = Node::start(config).await.unwrap();
        let gateway = Gateway::bind(node.services.clone(), config, telemetry).await.unwrap();
        let (address, stop) = (gateway.address().unwrap(), CancellationToken::new());
        let run = gateway.run(stop.clone().cancelled_owned(), stop.clone().cancelled_owned());
        let served = tokio::spawn(async move { run.await.unwrap() });
        Self { address, cluster: node.cluster.clone(), node, stop, served }
    }

    /// A cluster of one node and one partition, with a continuous backup.
    async fn alone(target: &Path, set: impl FnOnce(&mut Config)) -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let port = base_port() + 30 + 2 * NEXT.fetch_add(1, Ordering::Relaxed);
        let mut config = dev::configs(&target.with_file_name(port.to_string()), 1, port).unwrap().remove(0);
        back_up(&mut config, target, 1);
        set(&mut config);
        let running = Self::start(&config).await;
        running.ready().await;
        running
    }

    async fn ready(&self) {
        let is_ready = async || call_at(self.address, Method::GET, "/ready", &[], "").await.status == StatusCode::OK;
        until("a node to be ready", is_ready).await;
    }

    /// Stops without handing anything over.
    async fn stop(self) {
        self.stop.cancel();
        self.served.await.unwrap();
        self.node.stop(Duration::ZERO).await;
        // A file that was on its way to the target still arrives.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    async fn enqueue(&self) -> JobId {
        let job = json!({"queue": "mail"}).to_string();
        id_of(&call_at(self.address, Method::POST, "/api/v1/jobs", &[], job).await.ok())
    }

    async fn put_artifact(&self, path: &str) {
        let (text, path) = ([("content-type", "text/plain")], format!("/api/v1/artifacts/shop/{path}"));
        assert_eq!(call_at(self.address, Method::PUT, &path, &text, content(&path)).await.status, StatusCode::CREATED);
    }

    /// Whether it has what [`Running::put_artifact`] put.
    async fn has_artifact(&self, path: &str) -> bool {
        let path = format!("/api/v1/artifacts/shop/{path}");
        call_at(self.address, Method::GET, &path, &[], "").await.text == content(&path)
    }

    async fn restore(&self, file: &Path) {
        let (octets, backup) = ([("content-type", "application/octet-stream")], std::fs::read(file).unwrap());
        call_at(self.address, Method::POST, "/api/v1/restore", &octets, backup).await.ok();
    }

    /// Waits until the backup in a folder has all that was done so far; answers a time that restores just that.
    async fn shipped(&self, target: &Path) -> Time {
        let at = clocks(&self.cluster).max().unwrap() + SLACK_MS;
        let mut from = 0;
        let has = async || {
            let Ok(archive) = open(target).await else { return false };
            from = archive.spans().last().map_or(0, |span| span.from);
            archive.newest().is_ok_and(|newest| newest > at)
        };
        until("the backup to catch up", has).await;
        // A first snapshot may be newer, by what a cluster does by itself.
        at.max(from)
    }

    async fn metric(&self, name: &str) -> f64 {
        crate::metrics::series(self.address, &format!("{name} ")).await[0].split_once(' ').unwrap().1.parse().unwrap()
    }
}

/// A leader's clock may be set back by so much when it is ahead of the wall clocks.
const SLACK_MS: Time = 20;

/// Ports of these tests begin here: thirty for a cluster of three, then two for each node that is alone.
fn base_port() -> u16 {
    18_000 + (std::process::id() % 25) as u16 * 70
}

fn back_up(config: &mut Config, target: &Path, partitions: u32) {
    config.cluster.partitions = partitions;
    config.storage.log_segment_bytes = 16 << 20;
    config.backup = Backup { dir: Some(target.to_owned()), interval_ms: 100, ..Backup::default() };
}

/// What the clocks of a node's groups show.
fn clocks(cluster: &Cluster) -> impl Iterator<Item = Time> {
    cluster.groups().iter().map(|group| group.replica.clock.now())
}

/// Too long to be kept in the log.
fn content(path: &str) -> String {
    path.repeat(20_000)
}

fn id_of(answer: &Value) -> JobId {
    answer["jobs"][0]["id"].as_str().unwrap().parse().unwrap()
}

async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(90);
    while !is_so().await {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn open(target: &Path) -> anyhow::Result<Archive> {
    Archive::open(&Target::of(&Backup { dir: Some(target.to_owned()), ..Backup::default() })?.unwrap()).await
}

/// Waits until the log is copied beyond a time. A snapshot may be ahead of the log for a moment, and is a span of its own
/// for good if the node stops then.
async fn until_first_span_has(target: &Path, at: Time) {
    let has = |archive: Archive| archive.spans().first().is_some_and(|span| span.until > at);
    until("the log to be copied without a gap", async || open(target).await.is_ok_and(has)).await;
}

/// Which of these jobs there are at a time.
async fn found(archive: &Archive, at: Time, jobs: &[JobId]) -> Vec<bool> {
    let mut states = Vec::new();
    for group in (0..archive.owner().partitions).map(partition_group) {
        states.push(archive.state_at(group, at, empty(Arc::new(MemoryEngine::new()), 1 << 30)).await.unwrap());
    }
    jobs.iter().map(|id| view::job(&states[usize::from(id.partition)], id.seq).is_some()).collect()
}

/// Runs `bravod backup`.
async fn bravod(target: &Path, words: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bravod"));
    command.arg("backup").args(words).arg("--dir").arg(target);
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

/// Makes a backup beside the target, in place of the last one: its file, or the exit code and all that was said.
async fn extract(target: &Path, at: Option<Time>) -> Result<PathBuf, (i32, String)> {
    let (file, at) = (target.with_extension("backup"), at.map(|at| format!("--at={}", Timestamp(at))));
    let _ = std::fs::remove_file(&file);
    let words: Vec<&str> = ["extract", file.to_str().unwrap()].into_iter().chain(at.as_deref()).collect();
    let Output { status, stdout, stderr } = bravod(target, &words).await;
    assert_eq!(file.exists(), matches!(status.code(), Some(0 | 4)), "a file is whole, or not there");
    let said = String::from_utf8([stdout, stderr].concat()).unwrap();
    if status.success() { Ok(file) } else { Err((status.code().unwrap(), said)) }
}

/// The files in a folder of the target, in order.
fn files(target: &Path, folder: &str) -> Vec<PathBuf> {
    let mut files: Vec<_> = std::fs::read_dir(target.join(folder)).unwrap().map(|file| file.unwrap().path()).collect();
    files.retain(|file| !file.to_str().unwrap().contains('#'));
    files.sort();
    files
}
