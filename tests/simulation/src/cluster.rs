//! The nodes, and what an init system does for them: it starts each again when it has ended.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bravo_api::certs;
use bravo_common::config::{Config, Member, Tls};
use bravo_common::telemetry::Telemetry;
use bravo_model::rules;
use bravo_services::otlp::Export;
use bravo_storage::identity::{DataDir, Identity};
use bravo_storage::log::{LogOptions, SharedLog};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::plan::{Plan, between};
use crate::verdict::{broken, count, note};
use crate::world::{self, HostId, ProcessId};
use crate::{damage, watch};

const CERTIFICATES: &str = "certificates";
/// A node ends within this time after a sync of its log has failed, unless it is paused.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Ends of a damaged node after which it is given up.
const HOPELESS_AFTER: u32 = 3;

/// All nodes. Each has the id of its host.
pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    telemetry: Telemetry,
    nodes: Mutex<BTreeMap<HostId, Node>>,
}

struct Node {
    config: Config,
    life: Option<Life>,
    /// It is not started before then.
    down_until: Duration,
    /// Nor while this holds.
    is_kept_down: bool,
    /// It has a reason to end with an error: its files are damaged.
    is_excused: bool,
    /// How often it has.
    excused_ends: u32,
    /// Its last process ended in good order.
    ended_well: bool,
}

/// One process of a node.
struct Life {
    process: ProcessId,
    stop: CancellationToken,
    ended: Arc<OnceLock<Result<(), String>>>,
}

/// Where clients reach a node.
pub(crate) fn public(host: HostId) -> SocketAddr {
    (world::address(host), 7700).into()
}

fn peer(host: HostId) -> SocketAddr {
    (world::address(host), 7701).into()
}

/// A node's data folder.
pub(crate) fn folder(host: HostId) -> PathBuf {
    format!("node-{host}").into()
}

fn now() -> Duration {
    world::with(|world| world.now())
}

impl Cluster {
    /// Makes the founders, which [`Self::supervise`] starts.
    pub(crate) fn new(plan: Plan, telemetry: Telemetry) -> anyhow::Result<Self> {
        std::fs::create_dir(CERTIFICATES)?;
        certs::init_ca(CERTIFICATES.as_ref())?;
        let this = Self { plan, telemetry, nodes: Mutex::default() };
        let member = |host| Member { id: host as u64, peer: peer(host).to_string(), public: public(host).to_string() };
        for host in 1..=this.plan.nodes {
            let mut config = this.plan.config();
            config.cluster.initial = (1..=this.plan.nodes).map(member).collect();
            if this.plan.rules < rules::NEWEST {
                older_folder(host, &config, this.plan.rules)?;
            }
            this.install(host, config)?;
        }
        Ok(this)
    }

    /// Makes one more node, which asks the others to be added.
    pub(crate) fn add(&self) -> anyhow::Result<HostId> {
        let (host, mut config) = (self.plan.nodes + 1, self.plan.config());
        config.cluster.join = self.hosts().into_iter().map(|host| peer(host).to_string()).collect();
        self.install(host, config)?;
        Ok(host)
    }

    fn install(&self, host: HostId, mut config: Config) -> anyhow::Result<()> {
        let files = Path::new(CERTIFICATES);
        certs::node_cert(files, host as u64, &[world::address(host).to_string()])?;
        let [cert, key] = ["pem", "key"].map(|end| files.join(format!("node-{host}.{end}")));
        config.tls = Some(Tls { ca: files.join("ca.pem"), cert, key, ..Tls::default() });
        (config.node.id, config.node.data_dir) = (host as u64, folder(host));
        (config.listen.public, config.listen.peer) = (public(host), peer(host));
        std::fs::create_dir_all(folder(host))?;
        world::with(|world| world.hosts[host].disk.mount(&folder(host)));
        let node = Node {
            config,
            life: None,
            down_until: Duration::ZERO,
            is_kept_down: false,
            is_excused: false,
            excused_ends: 0,
            ended_well: false,
        };
        self.nodes.lock().insert(host, node);
        Ok(())
    }

    /// The nodes that are meant to run.
    pub(crate) fn hosts(&self) -> Vec<HostId> {
        self.nodes.lock().keys().copied().collect()
    }

    /// A node's process, if it has one.
    pub(crate) fn process(&self, host: HostId) -> Option<ProcessId> {
        self.nodes.lock().get(&host)?.life.as_ref().map(|life| life.process)
    }

    /// `kill -9`. The node is started again after so long.
    pub(crate) fn kill(&self, host: HostId, down: Duration) {
        let mut nodes = self.nodes.lock();
        let Some(node) = nodes.get_mut(&host) else { return };
        node.down_until = node.down_until.max(now() + down);
        if let Some(life) = node.life.take() {
            world::when_all_wait(|world| world.kill(life.process));
            node.judge(host, life.ended.get());
        }
    }

    /// The same, and the disk forgets what was not synced.
    pub(crate) fn lose_power(&self, host: HostId, down: Duration) {
        self.kill(host, down);
        world::with(|world| world.lose_power(host));
    }

    /// Kills a node and does not start it again, or ends that.
    pub(crate) fn keep_down(&self, host: HostId, is_kept_down: bool) {
        self.kill(host, Duration::ZERO);
        self.nodes.lock().entry(host).and_modify(|node| node.is_kept_down = is_kept_down);
    }

    /// SIGTERM. The node is started again so long from now, or when it has ended.
    pub(crate) fn stop(&self, host: HostId, down: Duration) {
        let mut nodes = self.nodes.lock();
        let Some(node) = nodes.get_mut(&host) else { return };
        node.down_until = node.down_until.max(now() + down);
        node.life.iter().for_each(|life| life.stop.cancel());
    }

    /// Whether a node is down, and came to that in good order.
    pub(crate) fn has_stopped(&self, host: HostId) -> bool {
        self.nodes.lock().get(&host).is_some_and(|node| node.life.is_none() && node.ended_well)
    }

    /// From now on a node may end with an error.
    pub(crate) fn excuse(&self, host: HostId) {
        self.nodes.lock().entry(host).and_modify(|node| node.is_excused = true);
    }

    /// A node that does so again and again.
    pub(crate) fn hopeless(&self) -> Option<HostId> {
        self.nodes.lock().iter().find(|(_, node)| node.excused_ends >= HOPELESS_AFTER).map(|(host, _)| *host)
    }

    /// Switches a node off for good.
    pub(crate) fn retire(&self, host: HostId) {
        self.kill(host, Duration::ZERO);
        self.nodes.lock().remove(&host);
    }

    /// Starts the nodes that are due, and notices those that have ended.
    pub(crate) async fn supervise(&self) {
        loop {
            for (&host, node) in self.nodes.lock().iter_mut() {
                if let Some(life) = node.life.take_if(|life| life.ended.get().is_some()) {
                    node.judge(host, life.ended.get());
                    node.down_until = node.down_until.max(now() + Duration::from_millis(between(0..1_000)));
                }
                let failed_at = world::with(|world| world.hosts[host].disk.log_failed_at);
                if failed_at.is_some_and(|at| now() > at + ENDS_WITHIN) {
                    broken("goes on after a failed sync", format_args!("node {host}"));
                }
                let found = damage::files(&folder(host).join("damaged"));
                if !found.is_empty() && !node.is_excused && !self.plan.has_stray_row() {
                    broken("damage without cause", format_args!("node {host}: {found:?}"));
                }
                if node.life.is_none() && !node.is_kept_down && now() >= node.down_until {
                    node.life = Some(self.start(host, node.config.clone()));
                }
            }
            if let Some(host) = world::with(|world| world.spinning) {
                broken("a busy loop", format_args!("node {host}"));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    fn start(&self, host: HostId, config: Config) -> Life {
        note(format_args!("node {host} is started"));
        let process = world::with(|world| world.start_process(host));
        let life = Life { process, stop: CancellationToken::new(), ended: Arc::default() };
        let (stop, ended) = (life.stop.clone(), life.ended.clone());
        let (threads, telemetry) = (self.plan.threads, self.telemetry.clone());
        let main = move || {
            world::with(|world| world.move_to(process));
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build();
            let (runtime, export) = (runtime.expect("a runtime"), Export::new([]));
            let served = runtime.block_on(bravo_daemon::run::serve(&config, telemetry, &export, stop, watch::start));
            // Whatever is left of the process ends with it, as at an exit.
            world::when_all_wait(|world| world.kill(process));
            let _ = ended.set(served.map_err(|error| format!("{error:#}")));
            world::wait(None, |_, _| ());
        };
        std::thread::Builder::new().stack_size(16 << 20).spawn(main).expect("a thread");
        // So that the thread has moved to its process before that can be killed.
        world::when_all_wait(|_| ());
        life
    }
}

impl Node {
    /// A process is over: killed, or with this result.
    fn judge(&mut self, host: HostId, ended: Option<&Result<(), String>>) {
        let has_refused = world::with(|world| world.restart_disk(host));
        self.ended_well = ended == Some(&Ok(())) && !has_refused;
        match ended {
            None => {}
            Some(Ok(())) => note(format_args!("node {host} has stopped")),
            Some(Err(why)) if has_refused || self.is_excused => {
                note(format_args!("node {host} ends: {why}"));
                count("nodes that ended over their disks");
                self.excused_ends += u32::from(!has_refused);
            }
            Some(Err(why)) => broken("a node ends without cause", format_args!("node {host}: {why}")),
        }
    }
}

/// Makes a founder's folder as an earlier version would have left it before the cluster was formed.
fn older_folder(host: HostId, config: &Config, rules: u32) -> anyhow::Result<()> {
    let data = DataDir::open(&folder(host))?;
    Identity::new(&config.cluster.name, host as u64, config.cluster.partitions).write_for(data.path(), rules)?;
    let options = LogOptions { segment_bytes: config.storage.log_segment_bytes, ..LogOptions::default() };
    SharedLog::open(&data.log(), options)?.close();
    Ok(())
}
