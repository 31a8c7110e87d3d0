//! The load of the last day, for charts. Every node has a replica of each partition, so each one counts for itself and keeps
//! its own history in memory: it costs no message, and begins anew when the node starts.

mod history;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bravo_api::json::{LoadAnswer, LoadQuery};
use bravo_cluster::{Cluster, query};
use bravo_common::ids::META_GROUP;
use bravo_model::row::Flow;
use bravo_model::{Code, Name, Refusal, Time};

use crate::app::App;
use history::{Figures, SAMPLE_MS, SPAN_MS_DEFAULT, SPAN_MS_MAX};

pub(crate) use history::History;

/// A replica that is older catches up at once later, which is not when the work was done.
const STALENESS_MS_MAX: u64 = 2 * SAMPLE_MS;

/// The points of a span that ends now.
pub(crate) fn read(app: &App, query: LoadQuery) -> Result<LoadAnswer, Refusal> {
    let queue = query.queue.map(|text| Name::parse("queue", &text)).transpose()?;
    let span_ms = query.span_ms.unwrap_or(SPAN_MS_DEFAULT);
    if !(1..=SPAN_MS_MAX).contains(&span_ms) {
        return Err(Refusal::new(Code::InvalidArgument, format!("span_ms: 1 to {SPAN_MS_MAX}")));
    }
    Ok(app.load.lock().read(queue.as_ref(), app.cluster.now(META_GROUP), span_ms))
}

/// Takes samples until the node takes its leave.
pub(crate) async fn sample(app: Arc<App>) {
    let mut before: Option<Look> = None;
    while !app.drain.is_cancelled() {
        let look = look(&app.cluster).await;
        if let Some((before, look)) = before.as_ref().zip(look.as_ref()).filter(|(before, look)| before.at < look.at) {
            let since = look.since(before);
            app.load.lock().add(look.at, look.at - before.at, &since);
        }
        // A node that starts has its first point soon after its replicas are fresh.
        let pause_ms = if before.is_some() && look.is_some() { SAMPLE_MS } else { SAMPLE_MS / 5 };
        before = look;
        let _ = tokio::time::timeout(Duration::from_millis(pause_ms), app.drain.cancelled()).await;
    }
}

/// All queues at one moment: what has ever gone through each, and the figures that need no earlier look.
struct Look {
    at: Time,
    queues: BTreeMap<Name, (Flow, Figures)>,
}

/// None unless all replicas are fresh.
async fn look(cluster: &Cluster) -> Option<Look> {
    let mut queues: BTreeMap<Name, (Flow, Figures)> = BTreeMap::new();
    let mut is_fresh = !cluster.is_restoring();
    for group in cluster.job_groups() {
        is_fresh &= cluster.staleness_ms(group.replica.group) <= STALENESS_MS_MAX;
        let failures = group.replica.failures.take();
        for counts in query::queues(&group.replica) {
            let failed = failures.get(&counts.name).copied().unwrap_or(0);
            let wait_ms = counts.oldest_ready_at.map_or(0, |at| counts.now.saturating_sub(at));
            let (ready, leased, dead) = (counts.ready, counts.leased, counts.dead);
            let (flow, figures) = queues.entry(counts.name).or_default();
            *flow = flow.plus(counts.flow);
            *figures = figures.beside(Figures { failed, wait_ms, ready, leased, dead, ..Figures::default() });
        }
        tokio::task::yield_now().await;
    }
    is_fresh.then(|| Look { at: cluster.now(META_GROUP), queues })
}

impl Look {
    /// The queues in which there is or was anything since an earlier look.
    fn since(&self, before: &Look) -> Vec<(Name, Figures)> {
        let since = |(name, (flow, figures)): (&Name, &(Flow, Figures))| {
            let earlier = before.queues.get(name).map(|(flow, _)| *flow).unwrap_or_default();
            let Flow { arrived, succeeded, served, service_ms, .. } = flow.since(earlier);
            let figures = Figures { arrived, succeeded, served, service_ms, ..*figures };
            (figures != Figures::default()).then(|| (name.clone(), figures))
        };
        self.queues.iter().filter_map(since).collect()
    }
}
