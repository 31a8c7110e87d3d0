//! What a leader does for nodes whose workers wait for jobs or hold some: gives them out, tells when there are more, and
//! tells what nobody wants any more.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{Cancelled, Delivery, JobsReady, JournalRead, LeaseJobs, TellCancelled};
use bravo_cluster::raft::group::Group;
use bravo_cluster::raft::proposer::ProposeError;
use bravo_cluster::{CallError, Repeat, query};
use bravo_common::ids::{GroupId, NodeId, partition_group};
use bravo_common::telemetry::events::JobsStarted;
use bravo_model::command::{Lease, Nack};
use bravo_model::grown::Later;
use bravo_model::reply::LeasedJob;
use bravo_model::view::{Limits, Offer};
use bravo_model::{Command, Envelope, JobId, Name, Reply, view};

use super::Dispatch;
use super::loans::Borrowed;
use super::queue::SAFETY_ROUND;
use super::streams::Unwanted;
use super::turns::Claim;

/// When fewer jobs became ready than nodes wait for them, the others are told after this if jobs are left.
const TOLD_FIRST: Duration = Duration::from_millis(20);

/// Leases that are tried for one call while there are jobs and none that may run.
const LOOKS_MAX: u32 = 20;
/// Calls under way that tell of cancels; beyond it workers learn of them with their next extends.
pub(super) const CANCEL_CALLS_MAX: usize = 64;
/// Longest of them.
const CANCEL_CALL_MAX: Duration = Duration::from_secs(2);

impl Dispatch {
    /// Gives a node jobs of a queue, or tells it when there are some.
    pub(super) async fn lease_jobs(self: Arc<Self>, from: NodeId, call: LeaseJobs) -> Result<Delivery, CallError> {
        let LeaseJobs { group: id, mut lease, served_elsewhere, priority_min } = call;
        let group = self.cluster.led_group(id)?;
        let offer = self.ready_or_register(group, from, &lease);
        if priority_min > 0 {
            // Partitions give what is most urgent first.
            let ready = view::ready_by_priority(&*group.replica.state.read(), &lease, group.replica.clock.now());
            let urgent: u64 = ready.iter().skip(priority_min.into()).sum();
            lease.max = lease.max.min(u32::try_from(urgent).unwrap_or(u32::MAX));
        }
        if let Limits::Here(left) = offer.limits {
            let (turns, queue, now) = (&self.loans.turns, &lease.queue, Instant::now());
            let priority = view::urgency(&*group.replica.state.read(), queue);
            let own = Claim { partition: group.replica.partition, priority };
            let share = turns.share(id, queue, own, left, now);
            if share == 0 && (offer.ready > 0 || offer.is_held_back) {
                turns.turned_away(id, queue, own, now);
                self.hungry.register(id, queue, from);
                // It is told before, unless that gets lost.
                let again_at = group.replica.clock.now().saturating_add(SAFETY_ROUND.as_millis() as u64);
                let until = offer.until.or((offer.ready > 0).then_some(again_at));
                return Ok(nothing(group, &Offer { ready: 0, until, ..offer }));
            }
            lease.max = lease.max.min(u32::try_from(share).unwrap_or(u32::MAX));
        }
        if lease.max == 0 || offer.ready == 0 {
            return Ok(nothing(group, &offer));
        }
        let mut borrowing = None;
        if offer.limits == Limits::Elsewhere {
            match Box::pin(self.borrow(group, &lease, offer.ready)).await {
                Borrowed::Leases { lent, held_max, speaking } => {
                    (lease.max, lease.held_max, borrowing) = (lent, held_max, Some(speaking));
                }
                Borrowed::Nothing(until) => {
                    self.hungry.register(id, &lease.queue, from);
                    return Ok(nothing(group, &Offer { ready: 0, until: Some(until), ..offer }));
                }
            }
        }
        let propose = |command| group.propose(Envelope::plain(command).encode(), false);
        let told = async {
            if !served_elsewhere.is_empty() {
                let queue = lease.queue.clone();
                // Best effort: if this proposal is lost, so is the lease beside it.
                let _ = propose(Command::ServedElsewhere { queue, lanes: served_elsewhere }).await;
            }
        };
        let first = async {
            let Some(speaking) = borrowing else { return propose(Command::Lease(lease.clone())).await };
            // Goes on though nobody waits for it any more: what was lent is used before anybody else speaks of the queue.
            let (group, command) = (group.clone(), Envelope::plain(Command::Lease(lease.clone())).encode());
            let used = tokio::spawn(async move {
                let answer = group.propose(command, false).await;
                drop(speaking);
                answer
            });
            used.await.unwrap_or_else(|error| Err(ProposeError::Unknown(error.to_string())))
        };
        let (_, mut answer) = tokio::join!(told, first);
        let mut looks = 1;
        let leased = loop {
            match answer? {
                // Each look puts aside so many jobs that may not run yet: behind them are others.
                Reply::Leased(leased) if leased.jobs.is_empty() && leased.more && looks < LOOKS_MAX => {
                    looks += 1;
                    answer = propose(Command::Lease(lease.clone())).await;
                }
                Reply::Leased(leased) => break leased,
                Reply::Refused(refusal) => return Err(refusal.into()),
                other => return Err(CallError::Unknown(format!("a lease was answered by {other:?}"))),
            }
        };
        match offer.limits {
            Limits::Here(_) if !leased.jobs.is_empty() => {
                self.loans.turns.served(id, &lease.queue, group.replica.partition);
            }
            Limits::Elsewhere if leased.jobs.len() < lease.max as usize => {
                self.tell_home(id, lease.queue.clone(), lease.max - leased.jobs.len() as u32);
            }
            _ => {}
        }
        JobsStarted { jobs: &leased.jobs }.emit(&self.start_delays);
        let keys: Vec<_> = leased.jobs.iter().map(|job| view::payload_key(job.seq)).collect();
        let journals = journals(group, &leased.jobs);
        // If this fails, or the journals could not be read, the leases run out, and another replica gives the jobs to others.
        let ((), payloads) = group.replica.payloads(&keys, |_| ()).await?;
        let jobs = leased.jobs.into_iter().zip(payloads).filter_map(|(job, payload)| Some((job, payload?))).collect();
        let offer = self.ready_or_register(group, from, &lease);
        // Jobs that came meanwhile need not wait for those that were put aside.
        let next_at = leased.next_at.filter(|_| offer.ready == 0);
        let rest = nothing(group, &Offer { until: offer.until.or(next_at), ..offer });
        Ok(Delivery { jobs, partition: group.replica.partition, journals: Later(journals), ..rest })
    }

    /// What the queue has here for the asker; if that is nothing, remembers to tell the node when it has.
    fn ready_or_register(&self, group: &Group, node: NodeId, lease: &Lease) -> Offer {
        // The state's clock stands still while nothing is applied.
        let now = group.replica.clock.now();
        let (id, state) = (group.replica.group, &group.replica.state);
        let offer = || self.offers.to(lease, (id, state.version(), now), || view::offer(&*state.read(), lease, now));
        let first = offer();
        if first.ready > 0 {
            return first;
        }
        self.hungry.register(id, &lease.queue, node);
        // What became ready between the look and the note was not told to anybody.
        offer()
    }

    /// Something of the queue became deliverable in a group that this node leads.
    pub(crate) fn became_ready(self: &Arc<Self>, id: GroupId, queue: &Name) {
        let Some(group) = self.cluster.group(id) else { return };
        let now = group.replica.clock.now();
        let (ready, next_at) = view::deliverable_at(&*group.replica.state.read(), queue, now);
        self.tell_hungry(id, queue, ready, ready);
        self.lend_again(id, queue);
        let again_in = match next_at {
            _ if ready > 0 => TOLD_FIRST,
            // The queue's rate lets none out just now.
            Some(at) => Duration::from_millis(at.saturating_sub(now) + 1),
            None => return,
        };
        if again_in > SAFETY_ROUND {
            // Whoever waits asks again by then.
            return;
        }
        if self.hungry.watch(id, queue) {
            let (this, group, queue) = (self.clone(), group.clone(), queue.clone());
            self.cluster.tasks.spawn_request(async move {
                tokio::time::sleep(again_in).await;
                this.hungry.looked(id, &queue);
                // First, so that they have their turn.
                this.lend_again(id, &queue);
                let ready = view::deliverable(&*group.replica.state.read(), &queue, group.replica.clock.now());
                if ready > 0 {
                    this.tell_hungry(id, &queue, ready, u64::MAX);
                }
            });
        }
    }

    /// Tells up to `count` nodes that asked for jobs of the queue, and more for those where nobody waits.
    fn tell_hungry(self: &Arc<Self>, group: GroupId, queue: &Name, ready: u64, count: u64) {
        let mut missing = count;
        while missing > 0 {
            let nodes = self.hungry.take(group, queue, missing);
            missing = 0;
            if nodes.is_empty() {
                return;
            }
            for node in nodes {
                if node == self.cluster.node {
                    missing += u64::from(!self.ready(queue, group, ready));
                    continue;
                }
                let (this, queue) = (self.clone(), queue.clone());
                self.cluster.tasks.spawn_request(async move {
                    let told = this.cluster.call(node, JobsReady { group, queue: queue.clone(), ready }).await;
                    if !matches!(told, Ok(true)) {
                        this.tell_hungry(group, &queue, ready, 1);
                    }
                });
            }
        }
    }

    /// Tells every node of leased jobs that nobody wants any more, since the leader does not know where their
    /// workers' streams are. As well as it can: the workers' next extends tell them in any case.
    pub(crate) fn tell_cancelled(self: &Arc<Self>, cancelled: Vec<Cancelled>) {
        if cancelled.is_empty() {
            return;
        }
        for node in self.cluster.other_members() {
            let Ok(place) = self.cancel_calls.clone().try_acquire_owned() else { break };
            let (cluster, jobs) = (self.cluster.clone(), cancelled.clone());
            self.cluster.tasks.spawn_request(async move {
                let told = cluster.call(node, TellCancelled { jobs });
                let _ = tokio::time::timeout(CANCEL_CALL_MAX, told).await;
                drop(place);
            });
        }
        self.pass_on(cancelled);
    }

    /// Tells the workers whose streams are at this node.
    pub(super) fn pass_on(&self, cancelled: Vec<Cancelled>) {
        for Cancelled { group, seq, token, worker } in cancelled {
            let Some(replica) = self.cluster.group(group).map(|group| &group.replica) else { continue };
            let unwanted = Unwanted { job: JobId { partition: replica.partition, seq }, token };
            let project = || view::job(&*replica.state.read(), seq).map(|job| job.project);
            self.streams.cancel(&worker, unwanted, project);
        }
    }

    /// Ends leases whose worker left before it got them, so that others can have the jobs now.
    pub fn give_back(&self, delivery: &Delivery) {
        let nack = |job: &LeasedJob| Nack {
            seq: job.seq,
            token: job.token,
            error: Some("the worker left before the job reached it".into()),
            retry_in_ms: Some(0),
            dead: false,
            released: true,
        };
        let nacks = delivery.jobs.iter().map(|(job, _)| nack(job)).collect();
        let (cluster, group) = (self.cluster.clone(), partition_group(delivery.partition));
        self.cluster.tasks.spawn_request(async move {
            let envelope = Envelope::plain(Command::Nack(nacks));
            let deadline = Instant::now() + Duration::from_secs(5);
            cluster.propose(group, &envelope, Repeat::Safe, deadline).await
        });
    }
}

/// What those of the jobs have done so far that are runs.
fn journals(group: &Group, jobs: &[LeasedJob]) -> Vec<(u64, JournalRead)> {
    let state = group.replica.state.read();
    jobs.iter().filter_map(|job| Some((job.seq, query::journal(&*state, job.seq, 0)?))).collect()
}

/// What an asker is told who gets no jobs.
fn nothing(group: &Group, offer: &Offer) -> Delivery {
    let now = group.replica.clock.now();
    Delivery {
        ready_left: offer.ready,
        retry_in_ms: offer.until.map(|at| at.saturating_sub(now).clamp(1, 60_000)),
        kept: offer.slots,
        kept_alike: offer.alike,
        front: offer.front,
        ..Delivery::default()
    }
}
