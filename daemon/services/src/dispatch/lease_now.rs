//! Leases what is ready now, for a call that does not wait: partitions are asked in turn until it has enough.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_common::ids::partition_group;
use bravo_model::command::Lease;
use bravo_model::{Code, Name, Refusal, view};
use bravo_storage::state::StateStore;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::card::Card;
use super::priorities::{Ask, ByPriority, before_limits, top};
use super::rank::{OLDEST_EVERY, Rank};
use super::shares::{self, Shares};
use super::undelivered::Undelivered;
use super::{Dispatch, Profile};

/// Longest wait for partitions to say what they have.
const PEEK_MAX: Duration = Duration::from_millis(500);

impl Dispatch {
    /// Whether the asker's jobs of several priorities lie in several partitions, so that who is asked first matters.
    pub fn has_priorities(&self, asker: &Lease) -> bool {
        let queue = &asker.queue;
        // Each lease call comes here, and for most queues their counts settle it.
        let versions = self.cluster.job_groups().map(|group| group.replica.state.version()).sum();
        self.mixed.or_find((versions, queue.clone()), || before_limits(&self.cluster, queue).is_some())
            && ByPriority::of(&self.cluster, asker).is_some()
    }

    /// Whether other partitions than this one are worth asking for a call that began then. They are not if this node's replicas
    /// have all that was written before the call, and no jobs: so an idle worker gets its job without waiting for their leaders.
    pub fn may_have_more(&self, queue: &Name, partition: u16, began: Instant) -> bool {
        let open = view::open_by_priority::<StateStore>(queue);
        let others = (0..self.cluster.partitions()).filter(|other| *other != partition);
        others.map(partition_group).any(|id| {
            Duration::from_millis(self.cluster.staleness_ms(id)) > began.elapsed()
                || self.cluster.group(id).is_some_and(|group| top(&open(&group.replica.state.read())).is_some())
        })
    }

    /// Leases from whatever partition has something now; from `skip` only for the sake of priorities. Runs apart from the
    /// call, so that what is leased when the caller leaves is given back.
    pub fn lease_now<'a>(
        self: &'a Arc<Self>,
        card: &'a Arc<Card>,
        mut lease: Lease,
        skip: Option<u16>,
    ) -> BoxFuture<'a, Result<Undelivered, Refusal>> {
        Box::pin(async move {
            // As far as its own standing and that of the type of agent lets it.
            let gate = self.balance.gate(&self.cluster, &lease.queue);
            let allowed = card.quota.take(lease.max);
            let through = gate.as_ref().map_or(allowed, |gate| gate.take(allowed));
            card.quota.settle(allowed - through, 0);
            if through == 0 {
                return Ok(Undelivered::new(self));
            }
            lease.max = through;
            let (sender, receiver) = oneshot::channel();
            let (this, card) = (self.clone(), card.clone());
            tokio::spawn(async move {
                let leased = this.ask_in_turn(lease, skip).await;
                let used = leased.as_ref().map_or(0, |leased| u32::try_from(leased.len()).unwrap_or(u32::MAX));
                card.quota.settle(through, used);
                if let Some(gate) = gate {
                    gate.settle(through, used);
                }
                let _ = sender.send(leased);
            });
            receiver.await.unwrap_or_else(|_| Err(Refusal::new(Code::Internal, "the lease was given up")))
        })
    }

    async fn ask_in_turn(self: &Arc<Self>, lease: Lease, skip: Option<u16>) -> Result<Undelivered, Refusal> {
        let profile = Arc::new(Profile { project: lease.project.clone(), labels: lease.labels.clone() });
        let shares = self.shares.of(&lease.queue, &profile, self.cluster.partitions());
        let leased = Undelivered::new(self);
        let mut gathered = Gathered { leased, left: lease.max, bytes_max: lease.bytes_max, failed: None };
        if let Some(mut ready) = ByPriority::of(&self.cluster, &lease) {
            while let Some(ask) = ready.next(gathered.left).filter(|_| !gathered.is_full()) {
                let jobs = gathered.ask(self, &shares, &lease, ask).await;
                ready.gave(ask, jobs);
            }
        }
        if gathered.leased.is_empty() {
            for partition in self.stocked(&shares, &lease, skip).await? {
                let ask = Ask { partition, jobs: gathered.left, floor: 0 };
                gathered.ask(self, &shares, &lease, ask).await;
                if gathered.is_full() {
                    break;
                }
            }
        }
        match gathered.failed {
            Some(refusal) if gathered.leased.is_empty() => Err(refusal),
            _ => Ok(gathered.leased),
        }
    }

    /// Partitions that have something ready, the first to ask first. Fails if no partition could be asked.
    async fn stocked(&self, shares: &Mutex<Shares>, lease: &Lease, skip: Option<u16>) -> Result<Vec<u16>, Refusal> {
        let cluster = &self.cluster;
        let peeks = (0..cluster.partitions()).filter(|partition| Some(*partition) != skip).map(|partition| {
            let look = Lease { max: 0, ..lease.clone() };
            async move {
                let answer = tokio::time::timeout(PEEK_MAX, shares::lease(cluster, shares, partition, look, 0)).await;
                let silent = || Refusal::retry_after(Code::NoLeader, "no partition answered", 100);
                (partition, answer.unwrap_or_else(|_| Err(silent())).map(|delivery| delivery.ready_left))
            }
        });
        let answers = join_all(peeks).await;
        if let Some((_, Err(refusal))) = answers.first()
            && answers.iter().all(|(_, answer)| answer.is_err())
        {
            return Err(refusal.clone());
        }
        let stock = answers.into_iter().filter_map(|(partition, answer)| Some((partition, answer.ok()?)));
        let shares = shares.lock();
        // Nothing is remembered from call to call, so chance says which partition has waited longest.
        let is_oldest_due = rand::random_range(0..OLDEST_EVERY) == 0;
        let rank = |partition, ready| Rank {
            age: if is_oldest_due { rand::random() } else { 0 },
            ..Rank::of(cluster, &shares, partition, ready)
        };
        let mut stock: Vec<(Rank, u16)> = stock
            .filter(|(_, ready)| *ready > 0)
            .map(|(partition, ready)| (rank(partition, ready), partition))
            .collect();
        stock.sort_unstable_by_key(|(rank, _)| Reverse(*rank));
        Ok(stock.into_iter().map(|(_, partition)| partition).collect())
    }
}

/// What partitions gave so far to one who asks them in turn.
struct Gathered {
    leased: Undelivered,
    /// Jobs that are still wanted.
    left: u32,
    /// Bytes that they may have together.
    bytes_max: u32,
    /// Why the last one gave nothing that did not answer.
    failed: Option<Refusal>,
}

impl Gathered {
    fn is_full(&self) -> bool {
        self.left == 0 || self.leased.bytes_left(self.bytes_max) == 0
    }

    /// Asks one partition; says how many jobs it gave.
    async fn ask(&mut self, dispatch: &Dispatch, shares: &Mutex<Shares>, lease: &Lease, ask: Ask) -> u32 {
        let Ask { partition, jobs, floor } = ask;
        let lease = Lease { max: jobs, bytes_max: self.leased.bytes_left(self.bytes_max), ..lease.clone() };
        let delivery = match shares::lease(&dispatch.cluster, shares, partition, lease, floor).await {
            Ok(delivery) => delivery,
            Err(refusal) => {
                self.failed = Some(refusal);
                return 0;
            }
        };
        let jobs = u32::try_from(delivery.jobs.len()).unwrap_or(u32::MAX);
        self.left = self.left.saturating_sub(jobs);
        self.leased.add(delivery);
        jobs
    }
}
