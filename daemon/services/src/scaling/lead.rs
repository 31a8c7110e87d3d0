//! The loop of meta's leader: a look each tick; what was learned is handed on when another node comes to lead.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_common::ids::META_GROUP;
use bravo_common::time::next_beat;
use futures_util::FutureExt;

use super::Scaling;
use super::brain::Brain;

/// How often it is looked who leads.
const WATCH_EVERY: Duration = Duration::from_millis(200);
/// Time that the leader before has to hand on what it learned.
const SETTLE: Duration = Duration::from_secs(2);

pub(super) async fn run(scaling: Arc<Scaling>) {
    let cluster = &scaling.cluster;
    let (mut since, mut next) = (None, Instant::now());
    loop {
        tokio::time::sleep_until(next_beat(WATCH_EVERY)).await;
        let now = Instant::now();
        if !cluster.leads(META_GROUP) {
            (since, next) = (None, now);
            let mut brain = scaling.brain.lock().await;
            if let Some(lived) = brain.take() {
                lived.save(&scaling, Duration::ZERO).await;
            }
            // Whether it had looked or not: others may have told it of their pools.
            scaling.leader_view.forget();
            continue;
        }
        if now.duration_since(*since.get_or_insert(now)) < SETTLE || now < next {
            continue;
        }
        // Who lost the majority decides nothing: another one may lead already.
        if let Some(meta) = cluster.group(META_GROUP)
            && meta.linearize().await.is_err()
        {
            continue;
        }
        next = following(next, now, scaling.tick());
        let mut brain = scaling.brain.lock().await;
        let lived = brain.take().unwrap_or_default();
        // Whatever fails in a look, the next one is another try.
        let ticked = AssertUnwindSafe(lived.tick(&scaling)).catch_unwind().await;
        *brain = Some(ticked.unwrap_or_else(|_| {
            tracing::error!("a look at the load failed");
            Brain::default()
        }));
    }
}

/// When the look after the one that was due at `due` and begins now is due: steady, but never at once to make up for one
/// that is late by a tick.
fn following(due: Instant, now: Instant, tick: Duration) -> Instant {
    let next = due + tick;
    if next > now { next } else { now + tick }
}

impl Scaling {
    /// Keeps what was learned, before this node hands meta over.
    pub async fn hand_on(self: &Arc<Self>) {
        let mut brain = self.brain.lock().await;
        if let Some(lived) = brain.take() {
            let lived: Brain = lived.save(self, Duration::ZERO).await;
            drop(lived);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_are_steady_and_one_that_is_late_by_more_than_a_tick_is_not_made_up_for() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let after = |due: u32, now: u32| following(start + second * due, start + second * now, second * 15) - start;
        assert_eq!([after(0, 0), after(15, 16), after(30, 44)].map(|at| at.as_secs()), [15, 30, 45]);
        assert_eq!(after(0, 600).as_secs(), 615, "the first look after another node has led");
    }
}
