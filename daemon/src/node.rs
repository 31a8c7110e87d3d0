//! The life of one node: open the disk, recover the groups, serve, drain, stop.

use std::sync::Arc;
use std::time::Duration;

use bravo_cluster::Cluster;
use bravo_cluster::start::{Arrival, ClusterNode};
use bravo_common::config::Config;
use bravo_services::artifacts::Places;
use bravo_services::backup::archive::Target;
use bravo_services::schedules::calendar::Calendar;
use bravo_services::{Services, Sources, scaling};
use bravo_storage::identity::DataDir;
use futures_util::future::BoxFuture;

/// A running node.
pub struct Node {
    /// The cluster as this node sees it.
    pub cluster: Arc<Cluster>,
    /// What it does with jobs.
    pub services: Services,
    part: ClusterNode,
    // Held for its lock on the folder.
    _data: DataDir,
}

impl Node {
    /// Starts a node: everything but its public interface.
    ///
    /// Boxed here, so that its code is generated once, and not again in every program and test that starts a node.
    pub fn start(config: &Config) -> BoxFuture<'_, anyhow::Result<Self>> {
        Box::pin(Self::open(config))
    }

    async fn open(config: &Config) -> anyhow::Result<Self> {
        scaling::must_be_built_in(config)?;
        let calendar = Calendar::open(&config.schedules)?;
        let archive = Target::of(&config.backup)?;
        let data = DataDir::open(&config.node.data_dir)?;
        let arrival = Arrival::begin(config, &data).await?;
        let places = Places::open(config, &data).await?;
        let (part, effects) = ClusterNode::recover(arrival, config, &data).await?;
        let (upgrade, feed) = (part.upgrade.clone(), part.feed.clone());
        let sources = Sources { upgrade, places, archive, calendar, feed, effects };
        let services = Services::start(&part.cluster, config, data.path(), sources);
        part.enter(config, &data).await?;
        Ok(Self { cluster: part.cluster.clone(), services, part, _data: data })
    }

    /// Hands leadership over, then stops the groups and closes the log.
    pub fn stop(self, patience: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.close(patience))
    }

    async fn close(self, patience: Duration) {
        self.services.scaling.agents.stop(patience).await;
        let handover = async {
            self.services.scaling.hand_on().await;
            self.part.hand_over().await;
        };
        let _ = tokio::time::timeout(patience, handover).await;
        self.part.stop().await;
        self.services.artifacts.close().await;
    }

    /// Why the node must end, if it must. It would be half dead, and the others take over what it leads only when it is gone.
    pub fn failure(&self) -> Option<String> {
        self.part.failure().or_else(|| self.services.artifacts.failure())
    }
}
