//! How a node comes to take part in its cluster, and how it leaves.
//!
//! ```text
//!  Arrival::begin ──────► ClusterNode::recover ────────► ClusterNode::enter
//!  who it is, and whether  its disk and its groups        peers are answered, and it votes
//!  it may take part
//! ```
//!
//! The steps are boxed, since the code of an `async fn` is generated in the crate that awaits it. That would be the program,
//! with all of openraft, and builds for tests do not optimise the program.

mod apart;
mod arrival;
mod caches;
mod certificates;
mod disk;
mod groups;
mod number;
mod shares;

use std::sync::{Arc, OnceLock};

use bravo_common::config::Config;
use bravo_common::ids::GroupId;
use bravo_model::Effect;
use bravo_storage::identity::DataDir;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;

pub use arrival::Arrival;
pub use caches::cache_asked;
pub use certificates::peer_tls;

use crate::events::Feed;
use crate::heal::Healing;
use crate::members::Member;
use crate::raft::effects::Effects;
use crate::raft::group::Group;
use crate::raft::{heartbeat, maintenance};
use crate::router::Cluster;
use crate::upgrade::{self, Upgrade};
use crate::{free_log, joining, leadership, membership, outline_log, reconcile};
use arrival::{Entrance, founders, peers_of};
use disk::Disk;

const BROKEN: &str = "the Raft log could not be written (disk full or broken); see the error above. Nothing unwritten \
                      was acknowledged.";

/// What applied entries ask of their leader.
pub type EffectsAsked = mpsc::Receiver<(GroupId, Effect)>;

/// This node's part in its cluster.
pub struct ClusterNode {
    /// The cluster as this node sees it.
    pub cluster: Arc<Cluster>,
    /// How far the cluster's rules are.
    pub upgrade: Arc<Upgrade>,
    /// What happens on its replicas.
    pub feed: Arc<Feed>,
    arrival: Arrival,
    disk: Disk,
    healing: Arc<Healing>,
    /// Why the cluster does not take it in.
    refused: Arc<OnceLock<String>>,
}

impl ClusterNode {
    /// Recovers the replicas. The node takes part only when it enters.
    pub fn recover<'a>(
        arrival: Arrival,
        config: &'a Config,
        data: &'a DataDir,
    ) -> BoxFuture<'a, anyhow::Result<(Self, EffectsAsked)>> {
        Box::pin(Self::open(arrival, config, data))
    }

    async fn open(arrival: Arrival, config: &Config, data: &DataDir) -> anyhow::Result<(Self, EffectsAsked)> {
        let Arrival { identity, transport, tasks, .. } = &arrival;
        let disk = Disk::open(config, data).await?;
        let (calls, watched) = (disk.calls.clone(), tasks.clone());
        tasks.spawn_essential("watching the state's disk", async move {
            calls.lost().await;
            watched.fail("the disk of the folder state/ does not answer any more");
        });
        let (id, stored) = (config.node.id, (&disk.log, disk.snapshots.as_path()));
        joining::refuse_if_log_went_back(transport, peers_of(config), id, stored).await?;
        let (asked, effects) = Effects::new();
        let partitions = u16::try_from(identity.partitions)?;
        let feed = Arc::new(Feed::new(partitions));
        let healing = Healing::new(config, data, (&disk.log, &disk.space), transport, founders(config));
        let groups = groups::start(config, partitions, &disk, transport, (asked, &feed), &healing, tasks).await?;
        feed.listen();
        let name = config.cluster.name.clone();
        let cluster = Cluster::new(id, name, groups, transport.clone(), founders(config), tasks.clone());
        let upgrade = Upgrade::new(&cluster, data.path().to_owned(), identity.clone())?;
        Ok((Self { cluster, upgrade, feed, arrival, disk, healing, refused: Arc::default() }, effects))
    }

    /// Begins to answer peers. Every service that answers calls must have registered before.
    pub fn enter<'a>(&'a self, config: &'a Config, data: &'a DataDir) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(self.take_part(config, data))
    }

    async fn take_part(&self, config: &Config, data: &DataDir) -> anyhow::Result<()> {
        let Arrival { identity, transport, service, tasks, newcomer, is_admitted } = &self.arrival;
        let (cluster, folder) = (&self.cluster, data.path().to_owned());
        let rules = upgrade::run(self.upgrade.clone(), transport.clone(), config.cluster.auto_upgrade);
        tasks.spawn_essential("following the rules", rules);
        let number = number::learn(cluster.clone(), transport.clone(), folder.clone());
        tasks.spawn_essential("noting the cluster's number", number);
        let own = config.member();
        let entrance = Entrance {
            is_new: newcomer.is_some(),
            identity: identity.clone(),
            folder,
            own: Member { peer: own.peer, public: own.public },
            founders: founders(config),
            join: config.cluster.join.clone(),
            service: service.clone(),
            snapshots: self.disk.snapshots.clone(),
            transport: transport.clone(),
            cluster: cluster.clone(),
            refused: self.refused.clone(),
        };
        match newcomer {
            Some(newcomer) if !is_admitted => {
                tasks.spawn_essential("waiting for admission", entrance.wait(newcomer.clone()));
            }
            _ => entrance.enter().await?,
        }
        self.keep_going(config);
        Ok(())
    }

    /// What a node does all the time that it takes part.
    fn keep_going(&self, config: &Config) {
        let (tasks, cluster) = (&self.arrival.tasks, &self.cluster);
        let groups = || cluster.groups().to_vec();
        let memory_bytes_max = config.storage.memory_bytes_max;
        tasks.spawn_essential("maintaining the state", maintenance::maintain(groups(), memory_bytes_max));
        tasks.spawn_essential("watching disk space", self.disk.space.clone().watch());
        let beats = heartbeat::run(cluster.node, groups(), groups::timing(config));
        tasks.spawn_essential("heartbeats and elections", beats);
        tasks.spawn_essential("spreading leaders", leadership::spread_leaders(cluster.clone()));
        tasks.spawn_essential("replacing voters", leadership::fill_voters(cluster.clone()));
        tasks.spawn_essential("pushing definitions", reconcile::run(cluster.clone()));
        tasks.spawn_essential("following members", membership::follow_members(cluster.clone()));
        let bounds = free_log::Bounds::new(config);
        tasks.spawn_essential("freeing the log", free_log::run(cluster.clone(), bounds));
        tasks.spawn_essential("outlining the log", outline_log::run(self.disk.log.clone(), bounds.usual));
        self.healing.start(cluster);
    }

    /// Hands over what this node leads.
    pub fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(leadership::hand_over(&self.cluster))
    }

    /// Stops the groups, then all background tasks, and closes the log.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.close())
    }

    /// No `async` block, which would take only the fields that it names and drop the others before the groups stop.
    async fn close(self) {
        for group in self.cluster.groups() {
            let _ = group.raft.shutdown().await;
        }
        self.arrival.tasks.stop().await;
        self.arrival.transport.close().await;
        self.disk.caches.values.close().await;
        let log = self.disk.log;
        let _ = tokio::task::spawn_blocking(move || log.close()).await;
    }

    /// Why the node must end, if it must: the cluster does not take it in, a replica or an essential task failed, or a disk.
    /// It would be half dead, and the others take over what it leads only when it is gone.
    pub fn failure(&self) -> Option<String> {
        let groups = self.cluster.groups();
        let refused = self.refused.get().map(String::as_str);
        let said = refused
            .or_else(|| self.arrival.tasks.failure())
            .or_else(|| groups.iter().find_map(|group| group.replica.failure()))
            .or_else(|| self.disk.log.is_poisoned().then_some(BROKEN));
        let stopped = || groups.iter().find(|group| group.is_stopped()).map(Group::why_stopped);
        said.map(str::to_owned).or_else(stopped)
    }
}
