//! Brings ready jobs and waiting workers together.
//!
//! ```text
//!  worker ── credit ──► gateway's QueueDispatch ── ask(max) ──► leader of a partition
//!                            ▲   │                                 │ nothing ready: remembers who asked
//!                            │   └── jobs ──► worker               │
//!                            └────────── ready(n) ◄────────────────┘ when something becomes ready
//! ```
//!
//! Partitions are not polled: a leader that has nothing remembers which nodes asked ([`hungry`]). When it
//! has, it tells as many as there are jobs, once, and the others soon after if jobs are left. A slow safety
//! round covers what a broken connection lost. Cancels of leased jobs go the other way round: the leader
//! tells every node, and the one that has the worker's stream passes it on ([`streams`]).
//!
//! Workers that may have the same jobs (the same labels, the same project or none) stand in one line of a queue;
//! a leader has something for all in a line or for none, but for jobs with a sticky key. Of a line, [`choice`]
//! says who is next, and [`shares`] which partition is asked. Who gets little or nothing for a while follows from [`health`]; which sticky keys look for
//! whom, from [`rendezvous`]; [`balance`] keeps both up to date. Calls with a [`minimum`] stand in lines of their own.

pub mod balance;
pub mod breaker;
mod bunch;
mod card;
pub mod choice;
pub mod credit;
pub mod ended;
pub mod health;
pub mod hungry;
mod lease_now;
mod leases;
mod loans;
pub mod minimum;
mod offers;
pub mod overview;
mod priorities;
pub mod queue;
pub mod quota;
mod rank;
pub mod rendezvous;
pub mod shares;
mod shelf;
pub mod streams;
pub(crate) mod turns;
mod undelivered;
mod waiter;
pub mod workers;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bravo_cluster::Cluster;
use bravo_cluster::protocol::{
    BorrowLeases, GetRoster, JobsReady, LeaseJobs, LeasesAvailable, ListWorkers, TellCancelled, TellLeasesEnded,
    WorkerSeen,
};
use bravo_cluster::raft::group::Group;
use bravo_common::config::Balancing;
use bravo_common::ids::{GroupId, group_name};
use bravo_common::last::Last;
use bravo_common::telemetry::events::StartDelays;
use bravo_model::Name;
use bravo_model::reply::LeasesEnded;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub use card::{Card, Described};
pub use credit::Credit;
pub use queue::QueueDispatch;
pub use undelivered::{Taken, Undelivered};
pub use waiter::{InLine, Sink, Waiter};

use hungry::Hungry;
use loans::Loans;

/// Which jobs of a queue a worker may have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Profile {
    /// Those of this project alone.
    pub project: Option<Name>,
    /// Those whose requirements are among these.
    pub labels: BTreeMap<String, String>,
}

/// The lines of one queue.
type Lines = HashMap<Arc<Profile>, Arc<QueueDispatch>>;

/// One node's part in bringing jobs and workers together.
pub struct Dispatch {
    pub(crate) cluster: Arc<Cluster>,
    /// All queues that somebody at this node waits for.
    queues: Mutex<HashMap<Name, Lines>>,
    /// Workers that were seen at this node lately.
    pub workers: workers::Workers,
    /// Workers' streams that are open at this node.
    pub streams: streams::Streams,
    /// How work is shared out.
    pub balance: balance::Balance,
    /// What projects were given, for fairness over partitions.
    pub shares: shares::AllShares,
    /// Nodes that asked leaders on this one for jobs when there were none.
    hungry: Hungry,
    offers: offers::Offers,
    /// Whether a queue had several priorities in several partitions, by the sum of their versions.
    mixed: Last<(u64, Name), bool>,
    start_delays: StartDelays,
    /// Leases that are counted in other partitions.
    loans: Loans,
    /// Lease calls that wait for more than the first job.
    minimums: minimum::Minimums,
    /// Calls under way that tell of cancelled jobs.
    cancel_calls: Arc<Semaphore>,
}

impl Dispatch {
    /// Starts to give out jobs. Nobody waits yet.
    pub fn start(cluster: &Arc<Cluster>, config: Balancing) -> Arc<Self> {
        let this = Arc::new(Self {
            cluster: cluster.clone(),
            queues: Mutex::default(),
            workers: workers::Workers::default(),
            streams: streams::Streams::default(),
            balance: balance::Balance::new(config),
            shares: shares::AllShares::default(),
            hungry: Hungry::default(),
            offers: offers::Offers::default(),
            mixed: Last::default(),
            start_delays: StartDelays::default(),
            loans: Loans::default(),
            minimums: minimum::Minimums::default(),
            cancel_calls: Arc::new(Semaphore::new(leases::CANCEL_CALLS_MAX)),
        });
        this.answer_calls();
        cluster.tasks.spawn_essential("balancing workers", balance::run(this.clone()));
        cluster.tasks.spawn_essential("asking after borrowed leases", loans::ask_after(this.clone()));
        for group in cluster.job_groups() {
            let name = format!("dispatch from the leader of {}", group_name(group.replica.group));
            cluster.tasks.spawn_essential(name, this.clone().follow_leader(group.clone()));
        }
        this
    }

    fn answer_calls(self: &Arc<Self>) {
        let cluster = &self.cluster;
        cluster.answer(self, async |this: Arc<Self>, from, call: LeaseJobs| this.lease_jobs(from, call).await);
        cluster.answer(self, async |this: Arc<Self>, _, JobsReady { group, queue, ready }| {
            Ok(this.ready(&queue, group, ready))
        });
        cluster.answer(self, async |this: Arc<Self>, _, call: BorrowLeases| this.lend(call).await);
        cluster.answer(self, async |this: Arc<Self>, _, call: LeasesAvailable| this.leases_available(call));
        cluster.answer(self, async |this: Arc<Self>, _, TellCancelled { jobs }| {
            this.pass_on(jobs);
            Ok(())
        });
        cluster.answer(self, async |this: Arc<Self>, _, TellLeasesEnded { ended }| {
            this.balance.ended(&this, &ended);
            Ok(())
        });
        cluster.answer(self, async |this: Arc<Self>, _, GetRoster { known }| Ok(balance::roster(&this.workers, known)));
        cluster.answer(self, async |this: Arc<Self>, _, ListWorkers| Ok(this.workers_here()));
    }

    /// When a group's leader changes, what the last one remembered is gone.
    async fn follow_leader(self: Arc<Self>, group: Group) {
        let mut leader = group.replica.watch_leader();
        while leader.changed().await.is_ok() {
            self.leader_changed(group.replica.group);
        }
    }

    /// The workers that were seen here lately, with how they fare.
    fn workers_here(&self) -> Vec<WorkerSeen> {
        let mut workers = self.workers.list();
        for seen in &mut workers {
            (seen.breaker, seen.set_aside_until) = self.balance.standing(&seen.worker);
        }
        workers
    }

    /// Leases ended in groups that this node leads.
    pub(crate) fn leases_ended(&self, ended: &[(GroupId, LeasesEnded)]) {
        if !ended.is_empty() {
            let ended = self.balance.sum(ended);
            self.balance.ended(self, &ended);
            self.balance.to_tell(&ended);
        }
    }

    /// Adds a waiting worker to its line.
    pub fn wait(self: &Arc<Self>, queue: &Name, waiter: Waiter) {
        let mut queues = self.queues.lock();
        let lines = queues.entry(queue.clone()).or_default();
        let dispatch = match lines.get(&waiter.profile) {
            Some(dispatch) if !dispatch.is_finished() => dispatch.clone(),
            _ => {
                let (queue, profile) = (queue.clone(), waiter.profile.clone());
                let dispatch = QueueDispatch::start(self.clone(), queue, profile.clone());
                lines.insert(profile, dispatch.clone());
                dispatch
            }
        };
        dispatch.push(waiter);
    }

    /// A leader says that its partition has `ready` jobs of the queue; answers whether a worker waits for
    /// them here.
    pub fn ready(&self, queue: &Name, group: GroupId, ready: u64) -> bool {
        let queues = self.queues.lock();
        // Each line is told: whose jobs they are the leader says when it is asked.
        let lines = queues.get(queue).into_iter().flat_map(HashMap::values);
        let waiting = lines.filter(|line| line.ready(group, ready)).count();
        waiting > 0
    }

    /// A group has another leader: what the last one remembered is gone.
    fn leader_changed(&self, group: GroupId) {
        for dispatch in self.queues.lock().values().flat_map(HashMap::values) {
            dispatch.forget(group);
        }
    }

    /// The queues that somebody waits for.
    fn queues(&self) -> Vec<Name> {
        self.queues.lock().keys().cloned().collect()
    }

    /// Workers of these queues may be given jobs again that they might not.
    pub fn look_again(&self, queues: &[Name]) {
        let all = self.queues.lock();
        for dispatch in queues.iter().filter_map(|queue| all.get(queue)).flat_map(HashMap::values) {
            dispatch.look_again();
        }
    }

    /// Forgets a line whose last worker left, if nobody came meanwhile.
    fn retire(&self, queue: &Name, dispatch: &QueueDispatch) -> bool {
        let mut queues = self.queues.lock();
        if !dispatch.try_finish() {
            return false;
        }
        if let Some(lines) = queues.get_mut(queue) {
            lines.remove(dispatch.profile());
            if lines.is_empty() {
                queues.remove(queue);
            }
        }
        true
    }
}
