//! Takes the spans of what this node applies as leader.

use std::sync::{Arc, OnceLock};

use bravo_cluster::raft::replica::{Replica, Tracer};
use bravo_common::ids::META_GROUP;
use bravo_model::trace::{Sampler, Span, Traced};
use bravo_model::view;

use super::holds::Holds;
use super::queue::Queue;
use super::settings::Sampling;
use crate::Services;

/// The tracer of all partitions of a node.
pub(super) struct Traces {
    sampling: Sampling,
    meta: Arc<Replica>,
    /// The cluster's number, which it gets in its first second.
    cluster: OnceLock<u64>,
    holds: Arc<Holds>,
    queue: Arc<Queue<Span>>,
}

impl Traces {
    /// Fills the queue until the node stops.
    pub(super) fn start(services: &Services, sampling: Sampling, queue: Arc<Queue<Span>>) {
        let cluster = &services.cluster;
        let Some(meta) = cluster.group(META_GROUP).map(|meta| meta.replica.clone()) else { return };
        let holds = Arc::new(Holds::default());
        cluster.tasks.spawn_essential("looking why jobs wait", holds.clone().watch(services.dispatch.clone()));
        let traces = Arc::new(Self { sampling, meta, cluster: OnceLock::new(), holds, queue });
        cluster.job_groups().for_each(|group| group.replica.trace(traces.clone()));
    }

    fn cluster(&self) -> Option<u64> {
        let read = || view::cluster_number(&*self.meta.state.read()).map(|number| *self.cluster.get_or_init(|| number));
        self.cluster.get().copied().or_else(read)
    }
}

impl Tracer for Traces {
    fn sampler(&self) -> Sampler {
        let Sampling { follows_parent, ratio } = self.sampling;
        Sampler { cluster: self.cluster().unwrap_or_default(), follows_parent, ratio }
    }

    fn take(&self, partition: u16, mut traced: Traced) {
        if !traced.spans.is_empty() || !traced.turns.is_empty() {
            self.holds.explain(partition, &mut traced);
            self.queue.add(traced.spans.into_iter());
        }
    }
}
