//! Leases of queues with `max_in_flight` or `rate_limit` for jobs that are not at the queue's home: their partition borrows
//! them there (see `bravo_model`'s `lend`).
//!
//! A partition speaks of one queue one call after the other, so that what it says it holds is all that it holds. It tells its
//! home when leases end; home tells those whom it turned away when there are leases again.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{BorrowLeases, LeasesAvailable, Lent};
use bravo_cluster::raft::group::Group;
use bravo_cluster::{CallError, Repeat, homes};
use bravo_common::ids::{GroupId, partition_group};
use bravo_model::command::{Lease, Lend};
use bravo_model::planted::Bug;
use bravo_model::{Command, Envelope, Name, Refusal, Reply, Time, view};
use futures_util::StreamExt;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turn, OwnedMutexGuard};

use super::Dispatch;
use super::turns::{Claim, KEPT_FOR, Turns};

/// How long a worker's call waits for the queue's home.
const BORROW_PATIENCE: Duration = Duration::from_secs(1);
/// How long home may be away until it hears of ended leases. Then it asks.
const TELL_PATIENCE: Duration = Duration::from_secs(5);
/// How often homes ask after leases that they lent.
const ASK_EVERY: Duration = Duration::from_secs(5);
/// Partitions that a home asks at once.
const ASKED_AT_ONCE: usize = 16;
/// Who was turned away and was not heard of since has no use for leases.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);

/// A queue in one group.
type OneQueue = (GroupId, Name);

/// What a node remembers of loans.
#[derive(Default)]
pub(crate) struct Loans {
    /// Who speaks of a queue in a group does so alone.
    speaking: Mutex<HashMap<OneQueue, Arc<Turn<()>>>>,
    /// Groups and queues whose homes are about to hear of ended leases.
    to_tell: Mutex<HashSet<OneQueue>>,
    /// Homes that did not answer lately, and since when.
    silent: Mutex<HashMap<GroupId, Instant>>,
    pub(super) turns: Turns,
}

/// The right to speak, until it is dropped.
type Speaking = OwnedMutexGuard<()>;

impl Loans {
    async fn speak(&self, group: GroupId, queue: &Name) -> Speaking {
        let turn = self.speaking.lock().entry((group, queue.clone())).or_default().clone();
        turn.lock_owned().await
    }

    /// Whether a home is asked: one that did not answer is left alone for a moment, since those who ask wait.
    fn is_heard(&self, home: GroupId) -> bool {
        self.silent.lock().get(&home).is_none_or(|since| since.elapsed() >= BORROW_PATIENCE)
    }

    /// Forgets those who are not heard of any more.
    fn tidy(&self) {
        self.speaking.lock().retain(|_, turn| Arc::strong_count(turn) > 1);
        self.turns.tidy(Instant::now(), FORGOTTEN_AFTER);
    }
}

/// What home said.
pub(super) enum Borrowed {
    /// So many leases, with which the partition holds so many; nobody else borrows until they are used.
    Leases { lent: u32, held_max: u64, speaking: Speaking },
    /// None; there may be some then.
    Nothing(Time),
}

impl Dispatch {
    fn home_of(&self, queue: &Name) -> GroupId {
        partition_group(homes::queue_home(queue, self.cluster.partitions()))
    }

    /// Asks a queue's home for leases of jobs that this node's group has.
    pub(super) async fn borrow(&self, group: &Group, lease: &Lease, ready: u64) -> Borrowed {
        let nothing = |retry_in: Option<u64>| {
            let retry_in = retry_in.unwrap_or(BORROW_PATIENCE.as_millis() as u64);
            Borrowed::Nothing(group.replica.clock.now().saturating_add(retry_in))
        };
        let home = self.home_of(&lease.queue);
        let speak = self.loans.speak(group.replica.group, &lease.queue);
        let Ok(speaking) = tokio::time::timeout(BORROW_PATIENCE, speak).await else { return nothing(None) };
        if !self.loans.is_heard(home) {
            return nothing(None);
        }
        // Leases of an earlier leader are among those that count; and what that one said was before its successor's first entry.
        if group.linearize().await.is_err() {
            return nothing(None);
        }
        let max = lease.max.min(u32::try_from(ready).unwrap_or(u32::MAX));
        match self.ask_home(group, &lease.queue, (0, max), BORROW_PATIENCE).await {
            Some((_, Lent { leases: 0, retry_in_ms })) => nothing(retry_in_ms),
            Some((held, Lent { leases: lent, .. })) => {
                Borrowed::Leases { lent, held_max: held + u64::from(lent), speaking }
            }
            None => {
                self.loans.silent.lock().insert(home, Instant::now());
                nothing(None)
            }
        }
    }

    /// Tells a queue's home what is held here, and asks for more; the caller speaks alone, and has made sure that this node leads.
    /// Answers how many leases were held then, and what home lends; none: it was not heard.
    async fn ask_home(
        &self,
        group: &Group,
        queue: &Name,
        (unused, max): (u32, u32),
        patience: Duration,
    ) -> Option<(u64, Lent)> {
        let as_of = group.replica.applied();
        let (held, priority) = {
            let state = group.replica.state.read();
            (view::held(&*state, queue), view::urgency(&*state, queue))
        };
        let said = if Bug::LoanCountedTwice.is_planted() { 0 } else { held };
        let lend = Lend { queue: queue.clone(), to: group.replica.partition, as_of, held: said, unused, max };
        let home = self.home_of(queue);
        // What is given back must not come back twice.
        let repeat = if unused > 0 { Repeat::Never } else { Repeat::Safe };
        let call = BorrowLeases { home, lend, priority };
        let lent = self.cluster.call_leader(home, call, repeat, Instant::now() + patience).await.ok()?;
        Some((held, lent))
    }

    /// Tells a queue's home that leases ended here, or were not used.
    pub(crate) fn tell_home(self: &Arc<Self>, id: GroupId, queue: Name, unused: u32) {
        // A report to this queue's home is already pending and will include these.
        if unused == 0 && !self.loans.to_tell.lock().insert((id, queue.clone())) {
            return;
        }
        let this = self.clone();
        // Essential, since a report that is noted as pending and never sent would keep all later ones from home.
        self.cluster.tasks.spawn_essential("telling a queue's home", async move {
            let speaking = this.loans.speak(id, &queue).await;
            this.loans.to_tell.lock().remove(&(id, queue.clone()));
            if let Some(group) = this.cluster.group(id)
                && group.linearize().await.is_ok()
            {
                // If it is not heard, it will ask.
                let _ = this.ask_home(group, &queue, (unused, 0), TELL_PATIENCE).await;
            }
            drop(speaking);
        });
    }

    /// As a queue's home: hears what another partition holds, and lends what is left.
    pub(super) async fn lend(&self, call: BorrowLeases) -> Result<Lent, CallError> {
        let BorrowLeases { home: id, mut lend, priority } = call;
        let group = self.cluster.led_group(id)?;
        let (turns, queue, to, now) = (&self.loans.turns, lend.queue.clone(), lend.to, Instant::now());
        let is_wanted = turns.is_wanted_by_others(id, &queue, to);
        let (counted, (left, next_at)) = {
            let state = group.replica.state.read();
            let counted = view::lent(&*state, &queue, to);
            // What it gives back it may have again, unless others wait for it.
            let back = if is_wanted { 0 } else { counted.saturating_sub(lend.held) };
            (counted, view::lendable(&*state, &queue, back, group.replica.clock.now()))
        };
        let (wanted, claim) = (lend.max, Claim { partition: to, priority });
        lend.max = lend.max.min(u32::try_from(turns.share(id, &queue, claim, left, now)).unwrap_or(u32::MAX));
        let nothing = |next_at: Option<Time>| {
            if wanted > 0 {
                turns.turned_away(id, &queue, claim, now);
            }
            let retry_in_ms = next_at.map(|at| at.saturating_sub(group.replica.clock.now()).max(1));
            Lent { leases: 0, retry_in_ms }
        };
        if lend.max == 0 && lend.unused == 0 && lend.held == counted {
            return Ok(nothing(next_at));
        }
        match group.propose(Envelope::plain(Command::Lend(lend)).encode(), false).await? {
            Reply::Lent(0) => Ok(nothing(next_at)),
            Reply::Lent(leases) => {
                turns.served(id, &queue, to);
                Ok(Lent { leases, retry_in_ms: None })
            }
            Reply::Refused(refusal) => Err(refusal.into()),
            other => Err(CallError::Unknown(format!("a loan was answered by {other:?}"))),
        }
    }

    /// As a queue's home: there may be leases again, for which other partitions wait.
    pub(super) fn lend_again(self: &Arc<Self>, id: GroupId, queue: &Name) {
        let Some(group) = self.cluster.group(id) else { return };
        let own = group.replica.partition;
        // The usual case costs no more than this.
        if !self.loans.turns.is_wanted_by_others(id, queue, own) {
            return;
        }
        if view::lendable(&*group.replica.state.read(), queue, 0, group.replica.clock.now()).0 == 0 {
            return;
        }
        // Who waits at home itself is told by others.
        let mut waiting = self.loans.turns.freed(id, queue, Instant::now());
        waiting.retain(|partition| *partition != own);
        if waiting.is_empty() {
            return;
        }
        let (this, queue) = (self.clone(), queue.clone());
        self.cluster.tasks.spawn_request(async move {
            join_all(waiting.into_iter().map(|partition| this.tell_lendable(partition, &queue))).await;
            // What was kept for those whose turn it was, and who did not come, is for the others.
            tokio::time::sleep(KEPT_FOR).await;
            this.became_ready(id, &queue);
        });
    }

    /// As the leader of a partition: the queue's home has leases again, or asks after those that it lent.
    pub(super) fn leases_available(self: &Arc<Self>, call: LeasesAvailable) -> Result<(), CallError> {
        let LeasesAvailable { group, queue } = call;
        self.cluster.led_group(group)?;
        self.became_ready(group, &queue);
        self.tell_home(group, queue, 0);
        Ok(())
    }

    /// Tells a partition's leader that this queue's home may have leases for it, and asks how many it holds.
    async fn tell_lendable(&self, partition: u16, queue: &Name) -> Result<(), Refusal> {
        let group = partition_group(partition);
        let call = LeasesAvailable { group, queue: queue.clone() };
        self.cluster.call_leader(group, call, Repeat::Safe, Instant::now() + BORROW_PATIENCE).await
    }
}

/// Asks after leases that homes led by this node have lent: word of their end may have been lost.
pub(super) async fn ask_after(dispatch: Arc<Dispatch>) {
    loop {
        tokio::time::sleep(ASK_EVERY).await;
        dispatch.loans.tidy();
        for group in dispatch.cluster.job_groups() {
            if !group.replica.is_leader() {
                continue;
            }
            let lent = view::loans(&*group.replica.state.read());
            let each = lent.into_iter().flat_map(|(queue, of)| of.into_iter().map(move |of| (queue.clone(), of)));
            let ask = async |(queue, of): (Name, u16)| {
                if let Err(refusal) = dispatch.tell_lendable(of, &queue).await {
                    tracing::debug!(%queue, partition = of, detail = refusal.detail, "lent leases stay counted");
                }
            };
            futures_util::stream::iter(each).for_each_concurrent(ASKED_AT_ONCE, ask).await;
        }
    }
}
