//! Takes the spans of what this node applies as leader.

use std::sync::{Arc, OnceLock};

use bravo_cluster::raft::replica::{Replica, Tracer};
use bravo_common::ids::META_GROUP;
use bravo_model::trace::{Sampler, Traced, Tracing};
use bravo_model::view;
use parking_lot::Mutex;

use super::holds::Holds;
use super::queue::Queue;
use super::requests::Requests;
use super::settings::Sampling;
use crate::Services;

/// A list with room for more spans is not used again.
const SPARE_SPANS_MAX: usize = 1 << 13;

/// The tracer of all partitions of a node.
pub(super) struct Traces {
    sampling: Sampling,
    meta: Arc<Replica>,
    /// The cluster's number, which it gets in its first second.
    cluster: OnceLock<u64>,
    holds: Arc<Holds>,
    queue: Arc<Queue<Requests>>,
    /// Emptied lists: at most as many as entries were applied at once.
    spare: Mutex<Vec<Traced>>,
}

impl Traces {
    /// Fills the queue until the node stops.
    pub(super) fn start(services: &Services, sampling: Sampling, queue: Arc<Queue<Requests>>) {
        let cluster = &services.cluster;
        let Some(meta) = cluster.group(META_GROUP).map(|meta| meta.replica.clone()) else { return };
        let holds = Arc::new(Holds::default());
        cluster.tasks.spawn_essential("looking why jobs wait", holds.clone().watch(services.dispatch.clone()));
        let traces = Arc::new(Self { sampling, meta, cluster: OnceLock::new(), holds, queue, spare: Mutex::default() });
        cluster.job_groups().for_each(|group| group.replica.trace(traces.clone()));
    }

    fn cluster(&self) -> Option<u64> {
        let read = || view::cluster_number(&*self.meta.state.read()).map(|number| *self.cluster.get_or_init(|| number));
        self.cluster.get().copied().or_else(read)
    }
}

impl Tracer for Traces {
    fn begin(&self) -> Tracing {
        let Sampling { follows_parent, ratio } = self.sampling;
        let sampler = Sampler { cluster: self.cluster().unwrap_or_default(), follows_parent, ratio };
        Tracing::new(sampler, self.spare.lock().pop().unwrap_or_default())
    }

    fn take(&self, partition: u16, mut traced: Traced) {
        if !traced.spans.is_empty() || !traced.turns.is_empty() {
            self.holds.explain(partition, &mut traced);
            self.queue.add(traced.spans.iter().map(|span| (span, &traced.names[..])));
        }
        traced.clear();
        if traced.spans.capacity() <= SPARE_SPANS_MAX {
            self.spare.lock().push(traced);
        }
    }
}
