//! The look at queues, workers and the node itself, once a tick.
//!
//! Queues are read off this node's own replicas: every node holds every partition, and under load a replica is
//! milliseconds behind its leader. So no look waits for another node, and none is missing when one is down. Workers
//! are known to the node that they talk to, and change less: they are asked for once a second, and so is how many jobs
//! ask at each node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::Cluster;
use bravo_cluster::protocol::{GetOfferedRates, OfferedRates, PoolSeen, WorkerSeen};
use bravo_cluster::raft::group::Group;
use bravo_common::ids::{NodeId, partition_group};
use bravo_common::telemetry::ProcessSample;
use bravo_common::telemetry::events::EtaChecked;
use bravo_common::telemetry::samples::AdmissionSample;
use bravo_model::row::Flow;
use bravo_model::scaling::Mode;
use bravo_model::view::{QueueLanes, QueueLoad};
use bravo_model::{Name, view};
use parking_lot::Mutex;

use super::coming::{Growing, OnTheWay};
use super::door::{Admission, Queue};
use super::estimate::Coming;
use super::lanes::Lanes;
use super::overload::{Limit, Overload, Signals};
use super::queue::Look;
use super::sample::Fate;
use super::served::Served;
use super::survey::{Partition, Surveys};
use super::{PRIORITIES, memory, offered};
use crate::dispatch::{Dispatch, Profile, overview};
use crate::last_reported::LastReported;
use crate::scaling::Scaling;

/// How often workers and memory are asked for while jobs come.
const SELDOM: Duration = Duration::from_secs(1);
/// And how often otherwise: an idle cluster costs nearly nothing.
const SELDOM_IDLE: Duration = Duration::from_secs(10);
/// Longest wait for how pools stand.
const POOLS_PATIENCE: Duration = Duration::from_millis(250);

/// Looks at queues, workers and this node once a tick.
pub(super) async fn run(dispatch: Arc<Dispatch>, scaling: Arc<Scaling>, admission: Arc<Admission>) {
    let (cluster, every) = (dispatch.cluster.clone(), Duration::from_millis(admission.options.tick_ms));
    let mut watch = Watch::new(dispatch, admission);
    loop {
        if watch.is_due() {
            let (workers, offered, pools) =
                tokio::join!(overview::workers(&cluster), cluster.call_all(GetOfferedRates), growing(&scaling));
            watch.offered(offered);
            watch.workers(workers.into_iter().map(|(_, worker)| worker));
            watch.pools(pools);
        }
        watch.tick();
        tokio::time::sleep(every).await;
    }
}

/// Pools that somebody sees to; none if meta's leader does not say.
async fn growing(scaling: &Scaling) -> Vec<PoolSeen> {
    let pools = scaling.pools(None, Instant::now() + POOLS_PATIENCE).await.unwrap_or_default();
    pools.into_iter().filter(|pool| pool.policy.mode == Mode::Act).collect()
}

/// What the task remembers from tick to tick.
struct Watch {
    cluster: Arc<Cluster>,
    dispatch: Arc<Dispatch>,
    admission: Arc<Admission>,
    overload: Overload,
    slots: HashMap<Name, f64>,
    served: HashMap<Name, Arc<Served>>,
    surveys: Surveys,
    offered: LastReported<OfferedRates>,
    memory_used: f64,
    memory_bound: Option<f64>,
    asked: Option<Instant>,
    way: OnTheWay,
}

impl Watch {
    /// Over the node's groups.
    fn new(dispatch: Arc<Dispatch>, admission: Arc<Admission>) -> Self {
        let memory_bound = memory::bound(admission.options.memory_bytes_max);
        let (overload, slots, served) = (Overload::default(), HashMap::new(), HashMap::new());
        Self {
            cluster: dispatch.cluster.clone(),
            dispatch,
            admission,
            overload,
            slots,
            served,
            surveys: Surveys::default(),
            offered: LastReported::default(),
            memory_used: 0.0,
            memory_bound,
            asked: None,
            way: OnTheWay::default(),
        }
    }

    /// Whether workers are to be asked for.
    fn is_due(&self) -> bool {
        let every = if self.admission.is_used() { SELDOM } else { SELDOM_IDLE };
        self.asked.is_none_or(|asked| asked.elapsed() >= every)
    }

    /// Takes over which queues live workers serve, how many jobs each works on at once, and which it may have.
    fn workers(&mut self, workers: impl Iterator<Item = WorkerSeen>) {
        self.asked = Some(Instant::now());
        self.admission.rest();
        self.memory_used = ProcessSample::resident().unwrap_or(0.0);
        self.slots.clear();
        let mut served: HashMap<Name, Served> = HashMap::new();
        let now = Instant::now();
        for WorkerSeen { queues, capacity, labels, project, .. } in workers.filter(|worker| !worker.leaves) {
            let profile = Arc::new(Profile { project, labels });
            for queue in queues {
                self.admission.serve(&queue, now);
                served.entry(queue.clone()).or_default().add(&profile);
                *self.slots.entry(queue).or_default() += f64::from(capacity);
            }
        }
        self.served = served.into_iter().map(|(queue, served)| (queue, Arc::new(served))).collect();
    }

    /// Takes over how many jobs ask at each node.
    fn offered(&mut self, told: Vec<(NodeId, Option<OfferedRates>)>) {
        self.offered.take(told);
    }

    /// Takes over which pools grow.
    fn pools(&mut self, pools: Vec<PoolSeen>) {
        let now = Instant::now();
        let there: HashMap<Name, u32> =
            pools.iter().map(|pool| (pool.policy.agent_type.clone(), pool.current)).collect();
        let growing = |pool: PoolSeen| Growing {
            missing: pool.recommended.saturating_sub(pool.current),
            boot: Duration::from_millis(pool.boot_ms),
            agent_type: pool.policy.agent_type,
        };
        let expected = self.way.look(pools.into_iter().map(growing).collect(), now);
        for (queue, _) in self.admission.watched(now) {
            let agent_type = self.cluster.agent_type(&queue);
            let coming = expected.get(&agent_type).map(|(agents, in_ms)| {
                // As many jobs at a time as those do that are there.
                let agents_there = there.get(&agent_type).copied().unwrap_or(0).max(1);
                let slots = self.slots.get(&queue).copied().unwrap_or(1.0).max(1.0) / f64::from(agents_there);
                Coming { slots: slots * f64::from(*agents), in_ms: *in_ms }
            });
            self.admission.expect(&queue, coming.as_slice());
        }
    }

    /// One tick.
    fn tick(&mut self) {
        let time = self.partitions().map(|group| group.replica.clock.now()).max();
        if let Some(time) = time.filter(|time| *time > 0) {
            self.admission.is_now(time, Instant::now());
        }
        let mut shut = 0.0_f64;
        self.surveys.tick();
        let mut offered = OfferedRates::new();
        for (name, queue) in self.admission.watched(Instant::now()) {
            shut = shut.max(self.look(&name, &queue));
            let per_ms = queue.lock().control.offered_per_ms();
            offered.push((name, per_ms));
        }
        if shut > 0.0 {
            self.cluster.keep_current();
        }
        self.admission.offer(offered);
        self.compare();
        let node = self.node();
        AdmissionSample { node, queues: shut }.emit();
    }

    fn partitions(&self) -> impl Iterator<Item = &Group> {
        self.cluster.job_groups()
    }

    /// The lanes of a queue, all partitions'.
    fn lanes(&mut self, name: &Name, loads: &[Option<QueueLoad>], served: &Served, busiest: &[u64]) -> Option<Lanes> {
        let waiting = self.cluster.job_groups().zip(loads);
        let waiting =
            waiting.filter_map(|(group, load)| Some(Replica { group, name, load: load.filter(QueueLoad::waits)? }));
        self.surveys.lanes(name, &waiting.collect::<Vec<_>>(), served, busiest)
    }

    /// Looks at a queue; how much of it is shut.
    fn look(&mut self, name: &Name, queue: &Mutex<Queue>) -> f64 {
        // Read before the queue is locked: a replica may be busy with an entry.
        let now = Instant::now();
        let loads: Vec<_> = self.partitions().map(|group| view::load(&*group.replica.state.read(), name)).collect();
        let served = self.served.get(name).cloned().unwrap_or_default();
        let busiest = queue.lock().lanes.as_ref().map(Lanes::busiest).unwrap_or_default();
        let lanes = self.lanes(name, &loads, &served, &busiest);
        let held_ms = self.dispatch.balance.held_ms(&self.cluster, name).map(|ms| ms as f64);
        let mut locked = queue.lock();
        let queue = &mut *locked;
        let slots = self.slots.get(name).copied().unwrap_or(0.0);
        let mut look = Look { slots, starts_per_ms_max: f64::INFINITY, tokens: f64::INFINITY, ..Look::default() };
        look.held_ms = held_ms;
        look.elsewhere_per_ms = offered::elsewhere(&self.offered, self.cluster.node, name);
        let is_first = queue.flows.is_empty();
        queue.flows.resize(loads.len(), Flow::default());
        let mut since = Flow::default();
        for (load, before) in loads.iter().zip(&mut queue.flows) {
            let Some(load) = load else { continue };
            look.open.iter_mut().zip(load.open).for_each(|(sum, open)| *sum += open as f64);
            look.leased += load.leased as f64;
            look.paused |= load.paused;
            if let Some((per_second, tokens)) = load.rate {
                look.starts_per_ms_max = per_second / 1e3;
                look.tokens = look.tokens.min(tokens as f64);
            }
            if let Some(max) = load.in_flight_max {
                look.slots = look.slots.min(f64::from(max));
            }
            since = since.plus(load.flow.since(*before));
            *before = load.flow;
        }
        look.open = lanes.as_ref().map_or(look.open, Lanes::open);
        let unmet = lanes.as_ref().map_or(0.0, Lanes::unmet);
        let unmet_before = std::mem::replace(&mut queue.unmet, unmet);
        let replaced = (std::mem::replace(&mut queue.lanes, lanes), std::mem::replace(&mut queue.served, served));
        look.elapsed_ms = queue.looked.map_or(0.0, |looked| now.duration_since(looked).as_secs_f64() * 1e3);
        look.served = (since.served as f64, since.service_ms as f64, since.service_ms2 as f64);
        if !is_first {
            look.arrived = (since.arrived as f64 - (unmet - unmet_before).max(0.0)).max(0.0);
            look.ended = since.ended as f64;
        }
        queue.coming.retain(|(coming, said)| said.elapsed().as_secs_f64() * 1e3 < coming.in_ms);
        let left = |(coming, said): &(Coming, Instant)| Coming {
            in_ms: coming.in_ms - said.elapsed().as_secs_f64() * 1e3,
            ..*coming
        };
        look.coming = queue.coming.iter().map(left).collect();
        let counts = std::mem::take(&mut queue.counts);
        queue.since = [0.0; PRIORITIES];
        queue.looked = Some(now);
        let standing = queue.control.tick(&look, &counts);
        let shut = standing.gate.shut();
        queue.standing = Some(standing);
        // What was replaced may take a while to free, and enqueues wait for the lock.
        drop(locked);
        drop(replaced);
        shut
    }

    /// Compares predictions with what came of them.
    fn compare(&self) {
        let now = Instant::now();
        let due = self.admission.samples.lock().due(now);
        for sample in due {
            let Some(group) = self.cluster.group(partition_group(sample.job.partition)) else { continue };
            let job = view::job(&*group.replica.state.read(), sample.job.seq);
            match sample.seen(job.as_ref(), now) {
                Fate::Waits => self.admission.samples.lock().push(sample),
                Fate::Lost => {}
                Fate::Started(wait_ms) => {
                    EtaChecked {
                        held: sample.interval.holds(wait_ms),
                        below: wait_ms <= sample.interval.p95_ms.ceil(),
                    }
                    .emit();
                    if let Some(queue) = self.admission.known(&sample.queue) {
                        queue.lock().control.calibration.learn(sample.guess, wait_ms);
                    }
                }
            }
        }
    }

    /// Looks at the node itself; how much of it is shut.
    fn node(&mut self) -> f64 {
        let options = &self.admission.options;
        let backlog = |group: &Group| group.log_status().last.saturating_sub(group.replica.applied());
        let led = self.cluster.groups().iter().filter(|group| group.replica.is_leader());
        let backlog = led.map(backlog).max().unwrap_or(0) as f64 / options.log_backlog_entries_max.max(1) as f64;
        let memory = self.memory_bound.map_or(0.0, |bound| self.memory_used / bound);
        let node = &mut *self.admission.node.lock();
        let fastest_ms = node.fastest.take().map_or(0.0, |fastest| fastest.as_secs_f64() * 1e3);
        let queue_time = fastest_ms / options.queue_time_target_ms.max(1) as f64;
        let signals: Signals = [(Limit::QueueTime, queue_time), (Limit::Memory, memory), (Limit::Backlog, backlog)];
        let asked = std::mem::replace(&mut node.asked, [0.0; super::ladder::RUNGS]);
        let admitted = std::mem::take(&mut node.admitted);
        if !options.overload {
            return 0.0;
        }
        let (gate, limit) = self.overload.tick(&signals, &asked, admitted);
        node.gate = gate;
        node.limit = limit.or(node.limit);
        // What is queued now, and the ticks that it takes to let more in.
        node.drain_ms = fastest_ms + 2.0 * options.tick_ms as f64;
        gate.shut()
    }
}

/// A queue in this node's replica of a partition.
struct Replica<'a> {
    group: &'a Group,
    name: &'a Name,
    load: QueueLoad,
}

impl Partition for Replica<'_> {
    fn load(&self) -> &QueueLoad {
        &self.load
    }

    fn lanes(&self, max: usize) -> Option<QueueLanes> {
        view::lanes(&*self.group.replica.state.read(), self.name, max)
    }

    fn lanes_from(&self, from: u64, max: usize) -> (QueueLanes, Option<u64>) {
        view::lanes_from(&*self.group.replica.state.read(), self.name, from, max)
    }

    fn lanes_at(&self, numbers: &[u64]) -> QueueLanes {
        view::lanes_at(&*self.group.replica.state.read(), self.name, numbers)
    }
}

#[cfg(test)]
mod tests {
    use bravo_model::view::LaneLoad;

    use super::*;
    use crate::admission::queue::{Ask, Control, Counts, Verdict};

    fn lane(project: &str, gpu: bool, jobs: u64) -> LaneLoad {
        let requirements = gpu.then(|| ("gpu".to_owned(), "yes".to_owned())).into_iter().collect();
        let mut open = [0; PRIORITIES];
        open[4] = jobs;
        LaneLoad { number: 0, project: project.into(), key: None, requirements, open }
    }

    /// What is said of a job with two seconds of time after a minute in which jobs waited that nobody may have.
    fn judged(is_left_out: bool) -> Verdict {
        let mut served = Served::default();
        served.add(&Arc::new(Profile::default()));
        let mut control = Control::default();
        let mut standing = None;
        for _ in 0..240 {
            let mut look = Look {
                elapsed_ms: 250.0,
                slots: 10.0,
                leased: 1.0,
                arrived: 2.0,
                ended: 2.0,
                served: (2.0, 200.0, 20_000.0),
                starts_per_ms_max: f64::INFINITY,
                tokens: f64::INFINITY,
                ..Look::default()
            };
            look.open[4] = 10_003.0;
            let lanes = vec![lane("a", true, 10_000), lane("a", false, 3)];
            let lanes = Lanes::of(vec![QueueLanes { lanes, ..QueueLanes::default() }], &served).unwrap();
            assert_eq!((lanes.unmet(), lanes.open()[4]), (10_000.0, 3.0));
            if is_left_out {
                look.open = lanes.open();
            }
            standing = Some(control.tick(&look, &Counts::default()));
        }
        let ask = Ask { priority: 4, rung: 0, share: 1.0, ttl_ms: Some(2_000.0) };
        standing.unwrap().judge(ask, &[0.0; PRIORITIES], 0.0, 0).0
    }

    #[test]
    fn jobs_that_no_live_worker_may_have_make_nobody_wait_and_no_worker_look_slow() {
        assert!(matches!(judged(true), Verdict::Admitted(Some((guess, _))) if guess.is_at_once()));
        assert!(matches!(judged(false), Verdict::Missed(_)), "as if they were before it");
    }
}
