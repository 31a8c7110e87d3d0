//! What scaling expected lately, so that it can be held against what came. Each node notes it for itself, as it does the
//! decisions.

use std::collections::{BTreeMap, VecDeque};

use bravo_api::Timestamp;
use bravo_api::json::{PastForecastAnswer, PastForecastListAnswer};
use bravo_cluster::protocol::PoolSeen;
use bravo_model::Name;
use parking_lot::Mutex;

/// Of each pool: more than an hour at the default tick.
const KEPT_MAX: usize = 150;

/// The nearest point of every second forecast, of the pools that there are.
pub(crate) struct Forecasts {
    apart_ms: u64,
    kept: Mutex<BTreeMap<Name, VecDeque<PastForecastAnswer>>>,
}

impl Forecasts {
    pub(crate) fn new(tick_ms: u64) -> Self {
        // Ticks are not exact, so two of them may take a little less than twice as long.
        Self { apart_ms: tick_ms.saturating_add(tick_ms / 2), kept: Mutex::default() }
    }

    pub(crate) fn of(&self, agent_type: &Name) -> PastForecastListAnswer {
        let kept = self.kept.lock();
        PastForecastListAnswer { forecasts: kept.get(agent_type).into_iter().flatten().cloned().collect() }
    }

    pub(super) fn note(&self, pools: &[PoolSeen]) {
        let mut kept = self.kept.lock();
        let mut before = std::mem::take(&mut *kept);
        for pool in pools {
            let mut own = before.remove(&pool.policy.agent_type).unwrap_or_default();
            let is_due = own.front().is_none_or(|last| pool.at >= last.made_at.0.saturating_add(self.apart_ms));
            if let Some(point) = pool.points.first().filter(|_| is_due) {
                let (made_at, at) = (Timestamp(pool.at), Timestamp(point.at));
                own.truncate(KEPT_MAX - 1);
                own.push_front(PastForecastAnswer { made_at, at, p50: point.p50, p90: point.p90 });
            }
            kept.insert(pool.policy.agent_type.clone(), own);
        }
    }
}
