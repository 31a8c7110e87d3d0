//! The first look at a pool. Whoever makes a policy, or a queue for agents of a new type, asks at once how many there
//! should be, and the next tick may be far away. What is seen here is told until that tick, and taught to no controller:
//! these learn from looks that are steady.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::Outlook;
use bravo_common::ids::META_GROUP;
use bravo_model::scaling::ScalingPolicy;
use bravo_model::{Name, view};

use super::Scaling;
use super::events::expected;
use super::look::Look;
use super::pool::Pool;

/// Longest look.
const PATIENCE: Duration = Duration::from_secs(2);

impl Scaling {
    /// Looks at the load if nobody has looked at that pool yet, and this node is the one that looks. Those who ask
    /// at a time share one look.
    pub(super) async fn look_first(&self, of: &Name) {
        let came = Instant::now();
        self.forget_deleted(of);
        if !self.is_unseen(of) {
            return;
        }
        let mut looked_at = self.first.lock().await;
        if looked_at.is_some_and(|at| at > came) || !self.is_unseen(of) {
            return;
        }
        *looked_at = Some(Instant::now());
        let Some(meta) = self.cluster.group(META_GROUP) else { return };
        let policies = view::scalings(&*meta.replica.state.read());
        let events = view::scaling_events(&*meta.replica.state.read(), None);
        let set: Vec<Name> = policies.iter().map(|policy| policy.agent_type.clone()).collect();
        let loads = Look::default().take(&self.cluster, self.tick(), &set, Instant::now() + PATIENCE).await;
        let (at, tick_s) = (self.cluster.now(META_GROUP), self.tick().as_secs_f64());
        let mut seen = BTreeMap::<Name, Outlook>::new();
        for (name, (load, _)) in loads.into_iter().filter(|(name, _)| self.is_unseen(name)) {
            let set = policies.iter().find(|policy| policy.agent_type == name).cloned();
            let (is_set, policy) = (set.is_some(), set.unwrap_or_else(|| ScalingPolicy::of(name.clone())));
            let mut pool = Pool::new(policy, is_set, tick_s, self.remembered(&name));
            pool.controller.expect(expected(&events, &name, at));
            seen.insert(name, pool.step(&load, at).0);
        }
        self.leader_view.add(seen);
    }

    /// What was seen of a pool whose policy was deleted does not tell whether there are such agents without it.
    fn forget_deleted(&self, of: &Name) {
        let Some(meta) = self.cluster.group(META_GROUP) else { return };
        let is_set = view::scalings(&*meta.replica.state.read()).iter().any(|policy| policy.agent_type == *of);
        let mut seen = self.leader_view.pools.lock();
        if !is_set && seen.get(of).is_some_and(|pool| pool.seen.is_set) {
            seen.remove(of);
        }
    }

    /// Whether this node looks at pools and has not seen that one. Who has just come to lead has seen none, and looks at all
    /// of them in a moment.
    fn is_unseen(&self, of: &Name) -> bool {
        let seen = self.leader_view.pools.lock();
        !seen.is_empty() && !seen.contains_key(of)
    }
}
