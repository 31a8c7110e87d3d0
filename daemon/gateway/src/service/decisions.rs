//! What scaling decided lately. Meta's leader knows the latest advice alone, so each node notes the changes for itself, and
//! a new leader takes nothing away.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::Timestamp;
use bravo_api::json::{DecisionAnswer, DecisionListAnswer};
use bravo_cluster::protocol::PoolSeen;
use bravo_common::ids::META_GROUP;
use bravo_model::scaling::Mode;
use bravo_model::{Name, Time};
use parking_lot::Mutex;

use crate::app::App;

/// Of all pools together.
const KEPT_MAX: usize = 5_000;
const TOLD_MAX: usize = 200;
const LOOK_EVERY_MS_MIN: u64 = 1_000;

/// The newest changes of all pools.
pub(crate) struct Decisions {
    look_every: Duration,
    kept: Mutex<VecDeque<(Name, DecisionAnswer)>>,
}

/// The size of each pool, and the one that is advised.
type Sizes = BTreeMap<Name, (u32, u32)>;

impl Decisions {
    /// It looks twice in a tick of scaling, so as to miss none.
    pub(crate) fn new(tick_ms: u64) -> Self {
        Self { look_every: Duration::from_millis((tick_ms / 2).max(LOOK_EVERY_MS_MIN)), kept: Mutex::default() }
    }

    pub(crate) fn of(&self, agent_type: &Name) -> DecisionListAnswer {
        let kept = self.kept.lock();
        let own = kept.iter().filter(|(of, _)| of == agent_type).take(TOLD_MAX);
        DecisionListAnswer { decisions: own.map(|(_, decision)| decision.clone()).collect() }
    }

    fn note(&self, pools: Vec<PoolSeen>, before: &Sizes, now: Time) -> Sizes {
        let (mut kept, mut sizes) = (self.kept.lock(), Sizes::new());
        for PoolSeen { policy, current, recommended, why, is_seen, .. } in pools {
            let last = before.get(&policy.agent_type).copied();
            if !is_seen || policy.mode == Mode::Off {
                sizes.extend(last.map(|last| (policy.agent_type, last)));
                continue;
            }
            if last != Some((current, recommended)) {
                kept.push_front((
                    policy.agent_type.clone(),
                    DecisionAnswer { at: Timestamp(now), current, recommended, why },
                ));
            }
            sizes.insert(policy.agent_type, (current, recommended));
        }
        kept.truncate(KEPT_MAX);
        sizes
    }
}

/// Notes changes and forecasts until the node takes its leave.
pub(crate) async fn follow(app: Arc<App>) {
    let (every, mut sizes) = (app.decisions.look_every, Sizes::new());
    while tokio::time::timeout(every, app.drain.cancelled()).await.is_err() {
        if let Ok(pools) = app.scaling.pools(None, Instant::now() + every).await {
            app.forecasts.note(&pools);
            sizes = app.decisions.note(pools, &sizes, app.cluster.now(META_GROUP));
        }
    }
}
