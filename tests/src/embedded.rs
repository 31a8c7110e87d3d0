//! A cluster of real nodes in the test's own process: real files, QUIC and fsync, no public interface.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use bravo_api::certs;
use bravo_cluster::Cluster;
use bravo_cluster::members::Member;
use bravo_common::config::Config;
use bravo_daemon::dev;
use bravo_daemon::node::Node;
use bravo_services::dispatch::Dispatch;
use tempfile::TempDir;
use tracing_subscriber::EnvFilter;

static NEXT_RANGE: AtomicU16 = AtomicU16::new(0);

/// Ports of one cluster.
const RANGE: u16 = 50;
/// Ranges below the ephemeral ports.
const RANGES: u16 = 240;

/// The first port of a range of its own per cluster: none that this process had before, and none that another
/// process uses.
fn ports() -> u16 {
    let first = (std::process::id() % u32::from(RANGES)) as u16;
    let range = || 20_000 + (first + NEXT_RANGE.fetch_add(1, Ordering::Relaxed)) % RANGES * RANGE;
    let is_free = |port: u16| UdpSocket::bind(("127.0.0.1", port)).is_ok();
    let mut ranges = std::iter::repeat_with(range).take(RANGES.into());
    ranges.find(|base| (*base..base + RANGE).all(is_free)).expect("a range of ports is free")
}

/// Nodes in this process.
pub struct Embedded {
    /// Their configurations, also of those that are stopped.
    pub configs: Vec<Config>,
    /// The running ones.
    pub nodes: Vec<Option<Node>>,
    dir: TempDir,
}

impl Embedded {
    /// Starts a cluster and waits until every group has a leader.
    pub async fn start(nodes: u16) -> anyhow::Result<Self> {
        let mut this = Self::prepare(nodes)?;
        this.start_all().await?;
        Ok(this)
    }

    /// Makes a cluster and starts none of its nodes. They log what `RUST_LOG` asks for.
    pub fn prepare(nodes: u16) -> anyhow::Result<Self> {
        if let Ok(filter) = EnvFilter::try_from_default_env() {
            // It fails for all but the first cluster of the process.
            let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
        }
        let dir = tempfile::tempdir()?;
        let mut configs = dev::configs(dir.path(), nodes, ports())?;
        for config in &mut configs {
            config.storage.log_segment_bytes = 16 << 20;
        }
        Ok(Self { nodes: configs.iter().map(|_| None).collect(), configs, dir })
    }

    /// Starts all nodes and waits until every group has a leader.
    pub async fn start_all(&mut self) -> anyhow::Result<()> {
        for index in 0..self.configs.len() {
            self.start_node(index).await?;
        }
        self.settle(Duration::from_secs(20)).await
    }

    /// Starts a node that does not run.
    pub async fn start_node(&mut self, index: usize) -> anyhow::Result<()> {
        let until = Instant::now() + Duration::from_secs(5);
        loop {
            match Node::start(&self.configs[index]).await {
                // Tasks that end later than the node that was here may hold its socket for a moment.
                Err(error) if format!("{error:#}").contains("Address already in use") && Instant::now() < until => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                started => {
                    self.nodes[index] = Some(started?);
                    return Ok(());
                }
            }
        }
    }

    /// The configuration of one more node, which asks the first one to be added.
    pub fn newcomer(&self, id: u64) -> anyhow::Result<Config> {
        let first = &self.configs[0];
        let folder = self.dir.path().join("certs");
        certs::node_cert(&folder, id, &["127.0.0.1".into()])?;
        let mut config = first.clone();
        config.node.id = id;
        config.node.data_dir = self.dir.path().join(format!("node-{id}"));
        let at = |mut address: SocketAddr| {
            address.set_port(address.port() + 10 * (id as u16 - 1));
            address
        };
        (config.listen.public, config.listen.peer) = (at(first.listen.public), at(first.listen.peer));
        config.cluster.initial.clear();
        config.cluster.join = vec![first.listen.peer.to_string()];
        if let Some(tls) = &mut config.tls {
            tls.cert = folder.join(format!("node-{id}.pem"));
            tls.key = folder.join(format!("node-{id}.key"));
        }
        Ok(config)
    }

    /// Starts one more node and waits until it is a member of every group.
    pub async fn join(&mut self, id: u64) -> anyhow::Result<()> {
        let config = self.newcomer(id)?;
        let member = Member { peer: config.listen.peer.to_string(), public: config.listen.public.to_string() };
        self.configs.push(config);
        self.nodes.push(None);
        self.start_node(self.configs.len() - 1).await?;
        let until = Instant::now() + Duration::from_secs(60);
        while let Err(refusal) = self.cluster(0).add_member(id, member.clone()).await {
            anyhow::ensure!(refusal.retry_after_ms.is_some() && Instant::now() < until, "{refusal:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    /// Stops a node in good order.
    pub async fn stop_node(&mut self, index: usize) {
        if let Some(node) = self.nodes[index].take() {
            node.stop(Duration::from_secs(2)).await;
        }
    }

    /// A running node's view of the cluster.
    pub fn cluster(&self, index: usize) -> Arc<Cluster> {
        self.nodes[index].as_ref().expect("the node runs").cluster.clone()
    }

    /// What a running node gives workers jobs by.
    pub fn dispatch(&self, index: usize) -> Arc<Dispatch> {
        self.nodes[index].as_ref().expect("the node runs").services.dispatch.clone()
    }

    /// Waits until every running node knows a leader for every group.
    pub async fn settle(&self, patience: Duration) -> anyhow::Result<()> {
        let deadline = Instant::now() + patience;
        let settled = || {
            self.nodes.iter().flatten().all(|node| node.cluster.groups().iter().all(|g| g.replica.leader().is_some()))
        };
        while !settled() {
            anyhow::ensure!(Instant::now() < deadline, "a group has no leader after {patience:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }
}
