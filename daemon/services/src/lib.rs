//! What a node does with jobs, beside replicating them. Each module is one service; [`Services`] starts them all.

// What a call between nodes may set off is deep, and the compiler looks through all of it at once.
#![recursion_limit = "256"]

pub mod admission;
pub mod artifacts;
pub mod backup;
mod bulk;
pub mod dispatch;
mod effects;
pub mod ends;
mod last_reported;
pub mod otlp;
mod retry_after;
pub mod scaling;
pub mod schedules;
pub mod streams;
mod subworkflow_inputs;
mod waits;
pub mod webhooks;

use std::path::Path;
use std::sync::Arc;

use bravo_cluster::Cluster;
use bravo_cluster::events::Feed;
use bravo_cluster::protocol::TellWatched;
use bravo_cluster::upgrade::Upgrade;
use bravo_common::config::Config;
use bravo_common::ids::GroupId;
use tokio::sync::mpsc;

use crate::admission::Admission;
use crate::artifacts::Artifacts;
use crate::backup::Backups;
use crate::dispatch::Dispatch;
use crate::effects::Wakes;
use crate::ends::Ends;
use crate::scaling::Scaling;
use crate::schedules::Schedules;
use crate::schedules::calendar::Calendar;
use crate::streams::Streams;

/// The running services of one node. Cheap to clone.
#[derive(Clone)]
pub struct Services {
    /// The cluster as this node sees it.
    pub cluster: Arc<Cluster>,
    /// How far the cluster's rules are.
    pub upgrade: Arc<Upgrade>,
    /// Jobs and workers find each other.
    pub dispatch: Arc<Dispatch>,
    /// Which jobs are let in, and when they will start.
    pub admission: Arc<Admission>,
    /// Chunks of artifacts across the nodes.
    pub artifacts: Arc<Artifacts>,
    /// Backups of the whole cluster.
    pub backups: Arc<Backups>,
    /// When schedules tick.
    pub schedules: Arc<Schedules>,
    /// How many agents there should be.
    pub scaling: Arc<Scaling>,
    /// What runs tell those who watch them.
    pub streams: Arc<Streams>,
    /// Waits for the ends of jobs and workflows.
    pub ends: Arc<Ends>,
    /// What happens here, for those who watch.
    pub feed: Arc<Feed>,
}

/// What a node has from before its cluster is known.
pub struct Sources {
    /// How far the cluster's rules are.
    pub upgrade: Arc<Upgrade>,
    /// Where it has its artifacts.
    pub places: artifacts::Places,
    /// Where its continuous backup goes.
    pub archive: Option<backup::archive::Target>,
    /// When schedules tick.
    pub calendar: Calendar,
    /// What happens on its replicas.
    pub feed: Arc<Feed>,
    /// What applied entries ask of their leader.
    pub effects: mpsc::Receiver<(GroupId, bravo_model::Effect)>,
}

impl Services {
    /// Starts all of them. They end with the cluster's tasks.
    pub fn start(cluster: &Arc<Cluster>, config: &Config, data_dir: &Path, from: Sources) -> Self {
        let Sources { upgrade, places, archive, calendar, feed, effects } = from;
        let dispatch = Dispatch::start(cluster, config.balancing.clone());
        let artifacts = Artifacts::start(cluster, places, &config.artifacts);
        let backups = Backups::start(&artifacts, data_dir, archive);
        let schedules = Schedules::start(cluster, calendar);
        let scaling = Scaling::start(cluster, config);
        #[cfg(feature = "kubernetes")]
        {
            let sized = scaling::act::kubernetes::nodes::run(scaling.clone(), artifacts.clone());
            cluster.tasks.spawn_essential("sizing the cluster", sized);
        }
        let streams = Streams::start(cluster, config.limits.streams_bytes_max);
        let admission = Admission::start(&dispatch, &scaling, config.admission.clone());
        cluster.answer(&feed, async |feed: Arc<Feed>, _, TellWatched| {
            feed.want();
            Ok(())
        });
        let wakes = Wakes {
            dispatch: dispatch.clone(),
            schedules: schedules.clone(),
            input_waits: subworkflow_inputs::start(cluster),
        };
        cluster.tasks.spawn_essential("announcing effects", effects::run(wakes, effects));
        let webhooks = webhooks::run(dispatch.clone(), config.webhooks.clone());
        cluster.tasks.spawn_essential("delivering webhooks", webhooks);
        cluster.tasks.spawn_essential("carrying out bulk actions", bulk::run(dispatch.clone()));
        let (ends, cluster) = (Ends::start(cluster), cluster.clone());
        Self { cluster, upgrade, dispatch, admission, artifacts, backups, schedules, scaling, streams, ends, feed }
    }
}
