//! How many agents of each type there should be, and whoever sees to it.
//!
//! ```text
//!  partitions: counts, flows, what is known to come ─┐
//!  nodes: workers                                    ├─► look ─► Brain (a Controller a type) ─► how pools stand
//!  meta: policies, memories, announced events       ─┘   (meta's leader, each tick)                 │
//!                                                                                                    │
//!      REST, gRPC, KEDA ◄── any node asks meta's leader ◄────────────────────────────────────────────┤
//!      actuators of each node ◄── shares: who runs how many of them ◄────────────────────────────────┘
//! ```
//!
//! What a controller learned is kept in meta every few minutes and when leadership moves, so that the next leader
//! goes on with it. Nothing else is replicated: a recommendation that is lost is made again within a tick.
//!
//! A controller plans with agents that do one job at a time. One that does `c` of them is planned for as one that
//! does a job in a `c`th of the time. That is exact for what a pool can do, and on the safe side for how long jobs
//! wait.

pub(crate) mod act;
mod brain;
mod events;
mod first;
mod gate;
mod lead;
mod leader_view;
mod look;
mod memory;
mod own;
mod past;
mod pool;
mod shares;
mod uses;

pub use act::must_be_built_in;
pub use own::OWN;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{
    GetAgentUses, GetNodeLoad, GetPast, GetPoolOutlooks, GetPoolShares, GetPools, NodeLoad, Outlook, PoolHere,
    PoolSeen, PutPast, Share,
};
use bravo_cluster::{CallError, Cluster, Repeat};
use bravo_common::config::Config;
use bravo_common::ids::{META_GROUP, NodeId};
use bravo_model::scaling::ScalingPolicy;
use bravo_model::{Name, Refusal};
use tokio::sync::watch;

use act::Agents;
use brain::Brain;
use leader_view::LeaderView;
use shares::Reports;

/// How far forecasts look.
pub(crate) const HORIZON_MS: u64 = 900_000;

/// The scaling of one node: what it knows while it leads meta, and the agents that it runs.
pub struct Scaling {
    pub(crate) cluster: Arc<Cluster>,
    tick: Duration,
    /// What recommends, while this node leads meta.
    brain: tokio::sync::Mutex<Option<Brain>>,
    /// How pools stand, while this node leads meta.
    leader_view: LeaderView,
    /// When somebody last looked because a pool was new.
    first: tokio::sync::Mutex<Option<Instant>>,
    /// The agents that this node runs.
    pub agents: Agents,
    load: Arc<own::Meter>,
}

impl Scaling {
    /// Starts to look at the load while this node leads meta, and to follow what is recommended for its pools.
    pub(crate) fn start(cluster: &Arc<Cluster>, config: &Config) -> Arc<Self> {
        let tick = Duration::from_millis(config.scaling.tick_ms);
        let this = Arc::new(Self {
            cluster: cluster.clone(),
            tick,
            brain: tokio::sync::Mutex::new(None),
            leader_view: LeaderView::new(Reports::new(act::poll_every(tick), tick)),
            first: tokio::sync::Mutex::default(),
            agents: Agents::new(config),
            load: Arc::default(),
        });
        this.answer_calls();
        cluster.tasks.spawn_essential("scaling pools", lead::run(this.clone()));
        cluster.tasks.spawn_essential("following shares of pools", act::run(this.clone()));
        this
    }

    fn answer_calls(self: &Arc<Self>) {
        let cluster = &self.cluster;
        cluster.answer(self, async |this: Arc<Self>, _, GetPools { agent_type }| {
            let outlooks = this.pools_seen(agent_type.as_ref()).await?;
            Ok(outlooks.into_iter().map(|outlook| outlook.seen).collect())
        });
        cluster.answer(self, async |this: Arc<Self>, _, GetPoolOutlooks { agent_type }| {
            this.pools_seen(agent_type.as_ref()).await
        });
        cluster.answer(self, async |this: Arc<Self>, from, GetPoolShares { pools }| this.shares(from, &pools).await);
        cluster.answer(self, async |this: Arc<Self>, _, GetNodeLoad| Ok(this.node_load().await));
        cluster.answer(self, async |this: Arc<Self>, _, GetAgentUses| Ok(this.agents.uses().await));
        cluster.answer(self, async |this: Arc<Self>, _, GetPast { agent_type }| this.tell_past(&agent_type).await);
        cluster.answer(self, async |this: Arc<Self>, _, PutPast { agent_type, past }| {
            this.take_past(agent_type, *past).await
        });
    }

    /// How often the load is looked at.
    fn tick(&self) -> Duration {
        self.tick
    }

    fn tick_ms(&self) -> u64 {
        u64::try_from(self.tick.as_millis()).unwrap_or(u64::MAX)
    }

    /// What this node uses of its machine, since it was asked last.
    async fn node_load(&self) -> NodeLoad {
        let load = self.load.clone();
        tokio::task::spawn_blocking(move || load.take()).await.unwrap_or_default()
    }

    /// How many nodes there should be, while this one leads meta and has looked.
    #[cfg(feature = "kubernetes")]
    fn nodes_recommended(&self) -> Option<u32> {
        let pools = self.leader_view.pools.lock();
        let own = pools.iter().find(|(name, _)| name.as_str() == OWN);
        own.map(|(_, outlook)| outlook.seen.recommended)
    }

    /// How pools stand, as meta's leader has it: one type, or all.
    pub async fn pools(&self, agent_type: Option<Name>, deadline: Instant) -> Result<Vec<PoolSeen>, Refusal> {
        self.cluster.call_leader(META_GROUP, GetPools { agent_type }, Repeat::Safe, deadline).await
    }

    /// The same with what pools are expected to use.
    pub async fn outlooks(&self, agent_type: Option<Name>, deadline: Instant) -> Result<Vec<Outlook>, Refusal> {
        self.cluster.call_leader(META_GROUP, GetPoolOutlooks { agent_type }, Repeat::Safe, deadline).await
    }

    /// How pools stand, if this node leads meta: policies as they are now, the rest as of the last look.
    async fn pools_seen(&self, agent_type: Option<&Name>) -> Result<Vec<Outlook>, CallError> {
        let meta = self.cluster.led_group(META_GROUP)?;
        if let Some(agent_type) = agent_type {
            self.look_first(agent_type).await;
        }
        let mut pools = self.leader_view.pools.lock().clone();
        let policies = bravo_model::view::scalings(&*meta.replica.state.read());
        // Of those without a look nobody says a size: the smallest one would end agents that work.
        for Outlook { seen, .. } in pools.values_mut().filter(|pool| pool.seen.policy.agent_type.as_str() != OWN) {
            let set = policies.iter().find(|policy| policy.agent_type == seen.policy.agent_type);
            let policy = set.cloned().unwrap_or_else(|| ScalingPolicy::of(seen.policy.agent_type.clone()));
            *seen = pool::under(seen, policy, set.is_some());
        }
        for policy in policies {
            let now = self.cluster.now(META_GROUP);
            let unseen = |policy| Outlook { seen: pool::unseen(policy, now), uses: Vec::new() };
            pools.entry(policy.agent_type.clone()).or_insert_with(|| unseen(policy));
        }
        let wanted = |pool: &Outlook| agent_type.is_none_or(|wanted| *wanted == pool.seen.policy.agent_type);
        Ok(pools.into_values().filter(wanted).collect())
    }

    /// A node's shares of the pools that it looks after, if this node leads meta: a majority says so now, since of two that
    /// think so each would give out whole pools.
    async fn shares(&self, from: NodeId, pools: &[PoolHere]) -> Result<Vec<Option<Share>>, CallError> {
        let meta = self.cluster.led_group(META_GROUP)?;
        meta.linearize().await.map_err(|_| CallError::NotLeader(None))?;
        let seen = self.leader_view.pools.lock().clone();
        let mut reports = self.leader_view.reports.lock();
        reports.take(from, pools, Instant::now());
        let share = |pool: &PoolHere| {
            let of = &seen.get(&pool.agent_type)?.seen;
            let agents = reports.share(from, pool, of, Instant::now())?;
            Some(Share { agents, of: of.clone() })
        };
        Ok(pools.iter().map(share).collect())
    }

    /// Waits until what this node knows of pools may have changed.
    pub fn watch_changes(&self) -> watch::Receiver<u64> {
        self.leader_view.watch()
    }
}
