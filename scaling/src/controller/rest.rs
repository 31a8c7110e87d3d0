//! A pool that may be empty: it is while nothing waits, runs or is foreseen. The rules themselves plan for one agent at
//! least, since a pool of none serves nobody and has no use to go by.

use super::Controller;
use crate::Observation;
use crate::forecast::{Chance, mean};
use crate::settings::Behaviour;
use crate::words::span;

impl Controller {
    /// Why the pool goes without any agent now, if it does.
    pub(super) fn rest(
        &mut self,
        seen: &Observation,
        chances: &[Chance],
        fallback: bool,
        has_event: bool,
    ) -> Option<String> {
        if self.settings.min > 0 {
            return None;
        }
        let boot_s = self.state.boot.mean_s();
        let calm_s = self.settings.behaviour.unwrap_or(Behaviour::KUBERNETES).down.stabilisation_s;
        // An empty pool is filled just in time; one that has agents keeps them for what comes soon.
        let ahead_s = boot_s + 2.0 * self.settings.tick_s + if seen.replicas > 0 { calm_s } else { 0.0 };
        let foreseen = if fallback { 0.0 } else { self.near_load(mean(chances)) };
        // Jobs that may wait for an agent to start need none before.
        let is_worth = boot_s > self.settings.late_s() && foreseen * self.settings.late_job_price >= 1.0;
        let is_at_work = seen.arrivals > 0 || seen.queue > 0 || seen.busy > 0;
        if is_at_work || is_worth || has_event || seen.due_between(0.0, ahead_s) > 0.0 {
            self.needed_at = Some(seen.t);
            return None;
        }
        let idle_s = seen.t - *self.needed_at.get_or_insert(seen.t);
        let since = if idle_s > 0.0 { format!(", as for the last {}", span(idle_s)) } else { String::new() };
        (seen.replicas == 0 || idle_s >= calm_s)
            .then(|| format!("0 agents: no job waits, runs or is about to arrive{since}; the next job starts an agent"))
    }
}
