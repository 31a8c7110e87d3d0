//! One line of a queue at one gateway: waiting workers that may have the same jobs, and what is known of
//! each partition.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bravo_cluster::Cluster;
use bravo_cluster::protocol::Delivery;
use bravo_common::ids::{GroupId, partition_group};
use bravo_common::tasks::let_others_run;
use bravo_common::telemetry::events::WorkerPicked;
use bravo_model::command::{Lease, Sticky};
use bravo_model::{Name, limits};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::Instant;

use super::bunch::Flow;
use super::choice::{Draws, choose};
use super::priorities::ByPriority;
use super::quota::Quota;
use super::rank::{OLDEST_EVERY, Rank, next_priority};
use super::rendezvous::{Slots, stable};
use super::shares::{self, Shares};
use super::shelf::{Shelf, Stock, UnderWay};
use super::waiter::{Sink, Waiter};
use super::{Dispatch, Profile};

/// Hungry partitions are asked again after this long, in case a message was lost.
pub(crate) const SAFETY_ROUND: Duration = Duration::from_secs(1);
/// Jobs of one ask.
const ASK_JOBS_MAX: u32 = limits::LEASE_JOBS_MAX;
/// Waiters that are drawn, before each choice, to see whether they wait for nothing.
const PRUNED: usize = 4;

struct State {
    waiters: VecDeque<Waiter>,
    shelves: Vec<Shelf>,
    /// Asks so far.
    asked: u64,
    flow: Flow,
    draws: Draws,
    finished: bool,
}

/// One line's dispatch at one gateway.
pub struct QueueDispatch {
    queue: Name,
    profile: Arc<Profile>,
    /// A lease of no jobs for anybody in this line.
    look: Lease,
    shares: Arc<Mutex<Shares>>,
    slow_start: Duration,
    sticky_wait_ms: u64,
    state: Mutex<State>,
    wake: Notify,
}

/// The partition to ask for jobs that anybody may have, by its [`Rank`], and how many it has.
fn stocked(
    shelves: &[Shelf],
    asked: u64,
    priority: impl Fn(usize) -> usize,
    ahead: impl Fn(usize) -> u64,
    is_led_here: impl Fn(usize) -> bool,
) -> Option<(usize, u64)> {
    let is_oldest_due = asked.is_multiple_of(OLDEST_EVERY);
    let stocked =
        shelves.iter().enumerate().filter_map(|(index, shelf)| Some((index, shelf.unclaimed()?, asked - shelf.last)));
    let best = stocked.max_by_key(|&(index, ready, age)| Rank {
        priority: priority(index),
        ahead: Reverse(ahead(index)),
        age: if is_oldest_due { age } else { 0 },
        is_led_here: is_led_here(index),
        ready,
    });
    best.map(|(index, ready, _)| (index, ready))
}

/// An ask that came back.
struct Asked {
    partition: u16,
    waiter: Option<Waiter>,
    /// Credit was set aside for its jobs.
    ask: UnderWay,
    /// Of what the type of agent has left it was taken too.
    gate: Option<Arc<Quota>>,
    answer: Option<Delivery>,
}

impl QueueDispatch {
    pub(super) fn start(dispatch: Arc<Dispatch>, queue: Name, profile: Arc<Profile>) -> Arc<Self> {
        let cluster = &dispatch.cluster;
        let shelves = (0..cluster.partitions()).map(|_| Shelf::default()).collect();
        let draws = Draws::new(stable(queue.as_str()) ^ cluster.node);
        let (config, flow) = (&dispatch.balance.config, Flow::new(Instant::now()));
        let nobody = Name::parse("worker_id", "peek").unwrap_or_else(|_| queue.clone());
        let (project, labels) = (profile.project.clone(), profile.labels.clone());
        let this = Arc::new(Self {
            look: Lease { project, labels, ..Lease::new(queue.clone(), nobody, 0) },
            shares: dispatch.shares.of(&queue, &profile, cluster.partitions()),
            queue,
            profile,
            slow_start: Duration::from_millis(config.slow_start_ms),
            sticky_wait_ms: config.sticky_wait_ms,
            state: Mutex::new(State { waiters: VecDeque::new(), shelves, asked: 0, flow, draws, finished: false }),
            wake: Notify::new(),
        });
        let tasks = cluster.tasks.clone();
        tasks.spawn_essential(format!("dispatch of queue {}", this.queue), this.clone().run(dispatch));
        this
    }

    /// Which jobs those in this line may have.
    pub(super) fn profile(&self) -> &Profile {
        &self.profile
    }

    /// Somebody may be given jobs again.
    pub(super) fn look_again(&self) {
        self.wake.notify_one();
    }

    pub(super) fn push(&self, waiter: Waiter) {
        self.state.lock().waiters.push_back(waiter);
        self.wake.notify_one();
    }

    pub(super) fn ready(&self, group: GroupId, ready: u64) -> bool {
        self.change(group, |shelf| shelf.told(ready));
        self.state.lock().waiters.iter().any(|waiter| !waiter.is_gone() && waiter.credit.open() > 0)
    }

    pub(super) fn forget(&self, group: GroupId) {
        self.change(group, |shelf| shelf.stock = Stock::Unknown);
    }

    fn change(&self, group: GroupId, change: impl FnOnce(&mut Shelf)) {
        let Some(index) = (group as usize).checked_sub(1) else { return };
        if let Some(shelf) = self.state.lock().shelves.get_mut(index) {
            change(shelf);
        }
        self.wake.notify_one();
    }

    pub(super) fn is_finished(&self) -> bool {
        self.state.lock().finished
    }

    /// Ends the dispatch if nobody waits.
    pub(super) fn try_finish(&self) -> bool {
        let mut state = self.state.lock();
        state.finished = state.waiters.is_empty();
        state.finished
    }

    async fn run(self: Arc<Self>, dispatch: Arc<Dispatch>) {
        let mut asks: FuturesUnordered<BoxFuture<'static, Asked>> = FuturesUnordered::new();
        let mut safety = Instant::now() + SAFETY_ROUND;
        let mut idle_rounds = 0;
        loop {
            let_others_run().await;
            // The answers of one entry come together, and so should the asks for what they tell of.
            while let Some(Some(asked)) = asks.next().now_or_never() {
                self.settle(&dispatch, asked);
            }
            while let Some(ask) = self.next_ask(&dispatch) {
                asks.push(ask);
            }
            let until = self.wake_at().min(safety);
            tokio::select! {
                biased;
                Some(asked) = asks.next(), if !asks.is_empty() => self.settle(&dispatch, asked),
                () = self.wake.notified() => idle_rounds = 0,
                () = tokio::time::sleep_until(until) => {}
            }
            if Instant::now() >= safety {
                safety = Instant::now() + SAFETY_ROUND;
                if self.safety_round() || !asks.is_empty() {
                    idle_rounds = 0;
                } else {
                    idle_rounds += 1;
                    if idle_rounds > 3 && dispatch.retire(&self.queue, &self) {
                        return;
                    }
                }
            }
        }
    }

    /// Drops workers that left; answers whether any is there. Hungry partitions are asked again.
    fn safety_round(&self) -> bool {
        let mut state = self.state.lock();
        state.waiters.retain(|waiter| !waiter.is_gone());
        for shelf in &mut state.shelves {
            if shelf.stock == Stock::Hungry {
                shelf.stock = Stock::Unknown;
            }
        }
        !state.waiters.is_empty()
    }

    fn wake_at(&self) -> Instant {
        let far = Instant::now() + SAFETY_ROUND;
        let state = self.state.lock();
        if state.waiters.is_empty() {
            // Nobody would end a pause that is over, and waking for it would go round and round.
            return far;
        }
        state.shelves.iter().filter_map(|shelf| shelf.stock.until()).fold(far, Instant::min)
    }

    /// The next call to a partition's leader that is worth making now.
    fn next_ask(self: &Arc<Self>, dispatch: &Dispatch) -> Option<BoxFuture<'static, Asked>> {
        let cluster = &dispatch.cluster;
        let gate = dispatch.balance.gate(cluster, &self.queue);
        let mut state = self.state.lock();
        while state.waiters.front().is_some_and(Waiter::is_gone) {
            state.waiters.pop_front();
        }
        if state.waiters.is_empty() {
            return None;
        }
        let now = Instant::now();
        for shelf in &mut state.shelves {
            if shelf.stock.until().is_some_and(|at| at <= now) {
                shelf.stock = Stock::Unknown;
            }
        }
        if let Some(partition) = state.shelves.iter().position(|shelf| shelf.stock == Stock::Unknown) {
            return Some(self.peek(cluster, partition as u16, state.shelves[partition].ask(0)));
        }
        let (partition, waiter, max) = loop {
            if gate.as_ref().is_some_and(|gate| gate.is_used_up()) {
                return None;
            }
            if let Some((partition, ready, chosen)) = self.best(cluster, &mut state) {
                let first = || Some(ByPriority::of(cluster, &self.look)?.first_in(partition as u16));
                match self.reserve(&mut state, chosen, (ready, first), gate.as_deref()) {
                    Some((waiter, max)) => break (partition, waiter, max),
                    // Its credit was taken by another line at this very moment.
                    None => continue,
                }
            }
            let has_stock = |shelf: &Shelf| shelf.unclaimed().is_some() || shelf.kept().is_some();
            if !state.shelves.iter().any(has_stock) || !Self::step_out(&mut state.waiters) {
                return None;
            }
        };
        state.asked += 1;
        state.shelves[partition].last = state.asked;
        let ask = state.shelves[partition].ask(max);
        drop(state);
        Some(self.ask(cluster, partition as u16, waiter, ask, gate))
    }

    /// Takes all out who left or have no credit, so that whoever gives them some puts them back and is noticed;
    /// whether one of them got some at this very moment.
    fn step_out(waiters: &mut VecDeque<Waiter>) -> bool {
        let mut came = false;
        waiters.retain(|waiter| match &waiter.sink {
            _ if waiter.is_gone() => false,
            Sink::Stream(_, in_line) if waiter.credit.open() == 0 => {
                let stays = !in_line.step_out(&waiter.credit);
                came |= stays;
                stays
            }
            _ => true,
        });
        came
    }

    /// The partition to ask, what it has, and the worker to ask for.
    fn best(&self, cluster: &Cluster, state: &mut State) -> Option<(usize, u64, usize)> {
        let State { waiters, shelves, draws, asked, .. } = state;
        let is_led_here = |partition| cluster.leads(partition_group(partition as u16));
        let are_several = shelves.iter().filter(|shelf| shelf.unclaimed().is_some()).nth(1).is_some();
        let priority = |partition| if are_several { next_priority(cluster, &self.look, partition as u16) } else { 0 };
        let (shares, now) = (self.shares.lock(), Instant::now().into_std());
        let stocked = stocked(shelves, *asked, priority, |partition| shares.ahead(partition, now), is_led_here);
        drop(shares);
        if let Some((partition, ready)) = stocked
            && let Some(waiter) = self.choose(waiters, draws, None)
        {
            return Some((partition, ready, waiter));
        }
        shelves
            .iter()
            .enumerate()
            .find_map(|(index, shelf)| Some((index, 1, self.choose(waiters, draws, Some(shelf.kept()?))?)))
    }

    /// Of two, the one with less to do. Those who are drawn and have no credit step out.
    fn choose(&self, waiters: &mut VecDeque<Waiter>, draws: &mut Draws, kept: Option<Slots>) -> Option<usize> {
        for _ in 0..PRUNED {
            let drawn = draws.below(waiters.len());
            let is_spent = |waiter: &Waiter| match &waiter.sink {
                Sink::Stream(_, in_line) => waiter.credit.open() == 0 && in_line.step_out(&waiter.credit),
                Sink::Once(_) => false,
            };
            if waiters.get(drawn).is_some_and(|waiter| waiter.is_gone() || is_spent(waiter)) {
                waiters.swap_remove_back(drawn);
            }
        }
        let load = |index: usize| {
            let waiter = waiters.get(index).filter(|waiter| waiter.may_have(&self.queue, kept))?;
            Some(waiter.card.load(waiter.credit.asked()))
        };
        let chosen = choose(waiters.len(), draws, self.slow_start, load)?;
        WorkerPicked { of: if waiters.len() > 1 { "two" } else { "only" } }.emit();
        Some(chosen)
    }

    /// Takes the credit of a worker for an ask, and what its standing and its type's let through. A stream goes on
    /// waiting.
    fn reserve(
        &self,
        State { waiters, flow, .. }: &mut State,
        chosen: usize,
        (ready, first): (u64, impl FnOnce() -> Option<u64>),
        gate: Option<&Quota>,
    ) -> Option<(Waiter, u32)> {
        let among = u32::try_from(waiters.len()).unwrap_or(u32::MAX).max(1);
        let bunch = flow.bunch(waiters.len(), Instant::now());
        let waiter = waiters.swap_remove_back(chosen)?;
        // More may be there than was told. A long poll is answered with what its one ask brings, so that it asks
        // for all that it takes, if nobody else waits.
        let is_poll = matches!(waiter.sink, Sink::Once(_));
        let ready = if among == 1 && is_poll { u64::MAX } else { ready };
        // It takes only those that come `first` among all partitions, and is topped up by priority.
        let first = (is_poll && waiter.credit.open() > 1).then(first).flatten();
        let ready = first.map_or(ready, |first| ready.min(first));
        let wanted = ASK_JOBS_MAX.min(u32::try_from(ready).unwrap_or(u32::MAX)).max(1);
        let wanted = wanted.div_ceil(among).max(bunch).min(wanted);
        let taken = waiter.credit.take(wanted);
        let allowed = waiter.card.quota.take(taken);
        let through = gate.map_or(allowed, |gate| gate.take(allowed));
        waiter.card.quota.settle(allowed - through, 0);
        if through < taken {
            waiter.credit.put_back(taken - through);
        }
        if through == 0 {
            waiters.push_back(waiter);
            return None;
        }
        waiters.extend(waiter.again());
        Some((waiter, through))
    }

    fn peek(self: &Arc<Self>, cluster: &Arc<Cluster>, partition: u16, ask: UnderWay) -> BoxFuture<'static, Asked> {
        let asked = move |answer| Asked { partition, waiter: None, ask, gate: None, answer };
        let (cluster, shares, lease) = (cluster.clone(), self.shares.clone(), self.look.clone());
        Box::pin(async move { asked(shares::lease(&cluster, &shares, partition, lease, 0).await.ok()) })
    }

    fn ask(
        self: &Arc<Self>,
        cluster: &Arc<Cluster>,
        partition: u16,
        waiter: Waiter,
        ask: UnderWay,
        gate: Option<Arc<Quota>>,
    ) -> BoxFuture<'static, Asked> {
        let Slots { any: slots, alike } = waiter.card.slots(&self.queue);
        let lease = Lease {
            bytes_max: limits::LEASE_BYTES_MAX,
            lease_ms: waiter.lease_ms,
            project: self.profile.project.clone(),
            labels: self.profile.labels.clone(),
            sticky: waiter.is_sticky.then_some(Sticky { slots, alike, wait_ms: self.sticky_wait_ms }),
            ..Lease::new(self.queue.clone(), waiter.card.worker.clone(), ask.jobs)
        };
        let (cluster, shares) = (cluster.clone(), self.shares.clone());
        Box::pin(async move {
            let answer = shares::lease(&cluster, &shares, partition, lease, 0).await.ok();
            Asked { partition, waiter: Some(waiter), ask, gate, answer }
        })
    }

    /// Takes in an answer: jobs to the worker, what is left to the shelf, unused credit to the queue.
    fn settle(&self, dispatch: &Dispatch, asked: Asked) {
        let mut gone = None;
        {
            let mut state = self.state.lock();
            let (reserved, now) = (asked.ask.jobs, Instant::now());
            state.shelves[asked.partition as usize].answered(asked.ask, asked.answer.as_ref(), now);
            if let Some(waiter) = asked.waiter {
                let delivery = asked.answer.filter(|delivery| !delivery.jobs.is_empty());
                let used = delivery.as_ref().map_or(0, |delivery| delivery.jobs.len() as u32);
                state.flow.gave(used, now);
                let credit = waiter.credit.clone();
                waiter.card.quota.settle(reserved, used);
                if let Some(gate) = &asked.gate {
                    gate.settle(reserved, used);
                }
                match (delivery, waiter.sink) {
                    (Some(delivery), Sink::Once(sender)) => gone = sender.send(delivery).err(),
                    (Some(delivery), Sink::Stream(sender, _)) => {
                        credit.waits(delivery.payload_bytes());
                        gone = sender.try_send(delivery).err().map(TrySendError::into_inner);
                    }
                    // It waits on, unless its time was over meanwhile.
                    (None, Sink::Once(sender)) => {
                        if !credit.is_closed() {
                            state.waiters.push_front(Waiter { sink: Sink::Once(sender), ..waiter });
                        }
                    }
                    // Its stream is told by the credit that comes back, and stands in line again.
                    (None, Sink::Stream(..)) => {}
                }
                credit.settle(reserved, used);
            }
        }
        if let Some(delivery) = gone {
            // The worker left while its jobs were leased: somebody else should have them now.
            dispatch.give_back(&delivery);
        }
    }
}

#[cfg(test)]
mod tests;
