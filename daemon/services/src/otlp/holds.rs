//! Why ready jobs wait. A job's record does not say what held its queue, so the leader looks at its queues once a second.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::{Cluster, homes, query};
use bravo_common::ids::partition_group;
use bravo_model::trace::{Step, Traced, What};
use bravo_model::view::{self, QueueView};
use bravo_model::{JobId, JobState, Name, Time};
use parking_lot::Mutex;

use crate::dispatch::{Dispatch, overview};

const LOOK_MS: u64 = 1_000;
/// A queue whose oldest ready job is younger is not asked what holds it.
const WAITED_MS_MIN: u64 = 250;
/// How long it is believed which queues have workers: finding out takes a call to each node.
const WORKERS_KEPT: Duration = Duration::from_secs(5);
/// Jobs that are remembered between their turn and their lease.
const TURNS_MAX: usize = 1 << 16;

/// What this node has seen of the partitions that it leads.
#[derive(Default)]
pub(super) struct Holds(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    /// By partition, the queues that have had ready jobs at each look since something held them.
    queues: BTreeMap<u16, BTreeMap<Name, Vec<Hold>>>,
    /// Jobs that waited behind their order key, and are not leased yet.
    turns: HashSet<JobId>,
}

/// The latest stretch for which one reason held a queue.
struct Hold {
    why: &'static str,
    from: Time,
    until: Time,
}

impl Holds {
    /// Gives the waits of ready jobs that have no reason the one that held them longest, if any was seen.
    pub(super) fn explain(&self, partition: u16, traced: &mut Traced) {
        let Seen { queues, turns } = &mut *self.0.lock();
        if turns.len() >= TURNS_MAX {
            turns.clear();
        }
        turns.extend(traced.turns.iter().map(|seq| JobId { partition, seq: *seq }));
        let queues = queues.get(&partition).filter(|queues| !queues.is_empty());
        if queues.is_none() && turns.is_empty() {
            return;
        }
        for span in &mut traced.spans {
            let What::Job(job, Step::Wait(why)) = &mut span.what else { continue };
            let has_had_turn = !turns.is_empty() && turns.remove(&job.id);
            let holds = queues.and_then(|queues| queues.get(&traced.names[job.names].queue)).into_iter().flatten();
            let lasted = |hold: &Hold| Some((hold.until.checked_sub(hold.from.max(span.from))?, hold.why));
            let longest = || holds.filter_map(lasted).max().map(|(_, why)| why);
            *why = why.or(has_had_turn.then_some("behind_order_key")).or_else(longest);
        }
    }

    /// Looks for ever.
    pub(super) async fn watch(self: Arc<Self>, dispatch: Arc<Dispatch>) {
        let mut served = Served::default();
        loop {
            tokio::time::sleep(Duration::from_millis(LOOK_MS)).await;
            for replica in dispatch.cluster.job_groups().map(|group| &group.replica) {
                let (queues, ages) =
                    if replica.is_leader() { query::queues_with_ages(replica) } else { Default::default() };
                let (now, mut found) = (replica.clock.now(), Vec::new());
                for queue in queues {
                    let Some(oldest) = ages.of(&queue) else { continue };
                    let has_waited = now.saturating_sub(oldest) >= WAITED_MS_MIN;
                    let why = if has_waited { reason(&dispatch, &queue, &mut served).await } else { None };
                    found.push((queue.name, why));
                }
                self.note(replica.partition, found, now);
            }
        }
    }

    fn note(&self, partition: u16, found: Vec<(Name, Option<&'static str>)>, now: Time) {
        let mut seen = self.0.lock();
        let queues = seen.queues.entry(partition).or_default();
        let mut before = std::mem::take(queues);
        for (queue, why) in found {
            let mut holds = before.remove(&queue).unwrap_or_default();
            if let Some(why) = why {
                let goes_on = holds.last().filter(|last| last.why == why && last.until + 3 * LOOK_MS >= now);
                let from = goes_on.map_or(now, |last| last.from);
                holds.retain(|hold| hold.why != why);
                holds.push(Hold { why, from, until: now });
            }
            if !holds.is_empty() {
                queues.insert(queue, holds);
            }
        }
    }
}

/// What holds all jobs of a queue now, in the order in which a job's `why` asks.
async fn reason(dispatch: &Dispatch, queue: &QueueView, served: &mut Served) -> Option<&'static str> {
    let cluster = &dispatch.cluster;
    if queue.paused {
        return Some("paused");
    }
    if queue.config.max_in_flight.is_some() || queue.config.rate_limit.is_some() {
        let home = &cluster.group(partition_group(homes::queue_home(&queue.name, cluster.partitions())))?.replica;
        let left = view::lendable(&*home.state.read(), &queue.name, 0, home.clock.now());
        if let (0, until) = left {
            return Some(if until.is_some() { "rate_limited" } else { "concurrency_limited" });
        }
    }
    if dispatch.balance.breaker_of(cluster, &queue.name).0 == "open" {
        return Some("breaker_open");
    }
    (queue.count(JobState::Leased) == 0 && !served.has(cluster, &queue.name).await).then_some("no_workers")
}

/// The queues that workers have asked for lately.
#[derive(Default)]
struct Served {
    queues: HashSet<Name>,
    asked: Option<Instant>,
}

impl Served {
    async fn has(&mut self, cluster: &Cluster, queue: &Name) -> bool {
        if self.asked.is_none_or(|asked| asked.elapsed() >= WORKERS_KEPT) {
            self.queues = overview::workers(cluster).await.into_iter().flat_map(|(_, worker)| worker.queues).collect();
            self.asked = Some(Instant::now());
        }
        self.queues.contains(queue)
    }
}
