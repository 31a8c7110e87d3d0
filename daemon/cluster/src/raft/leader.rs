//! Who leads a group, as far as this node knows.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bravo_common::ids::NodeId;
use bravo_common::telemetry::events::LeaderChanged;
use bravo_model::Time;
use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::clock::Progress;
use super::group::{Group, changes_from};
use super::moment::Moment;
use super::replica::Replica;
use crate::raft_types::stored::Vote;

/// A group that has lost its leader has the next one within this time, if nothing is wrong and elections are not set to be slower.
const CHANGE_WITHIN: Duration = Duration::from_secs(1);
/// Pause after a look that could not tell whether this node leads.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// The leader of a group as this node knows it.
pub(super) struct KnownLeader {
    /// The one that this node follows, or itself; 0 for none.
    id: AtomicU64,
    /// The same, for those who wait for another one.
    changes: watch::Sender<NodeId>,
    /// The highest term in which another voter follows a leader, and which one; 0 for none.
    of_others: Mutex<(u64, NodeId)>,
    /// When this node last heard from the group's leader, or gave its vote.
    heard: Mutex<Instant>,
    /// The last two nodes that were heard as leaders or learnt to lead, the later one first, and when.
    heard_last: Mutex<[Option<(NodeId, Instant)>; 2]>,
    /// When this node last sent a pre-vote.
    asked: Mutex<Option<Instant>>,
    /// The last one that ceased to lead, and when.
    former: Mutex<Option<(NodeId, Instant)>>,
    /// How much of what the leader has committed is here.
    progress: Progress,
}

impl Default for KnownLeader {
    fn default() -> Self {
        Self {
            id: AtomicU64::new(0),
            changes: watch::channel(0).0,
            of_others: Mutex::default(),
            heard: Mutex::new(Instant::now()),
            heard_last: Mutex::default(),
            asked: Mutex::default(),
            former: Mutex::default(),
            progress: Progress::default(),
        }
    }
}

impl Replica {
    /// The leader as this node knows it, or else as others do: the link to it may be cut.
    pub fn leader(&self) -> Option<NodeId> {
        let leader = match self.known_leader.id.load(Ordering::Acquire) {
            0 => self.known_leader.of_others.lock().1,
            id => id,
        };
        (leader != 0).then_some(leader)
    }

    /// Whether this node leads.
    pub fn is_leader(&self) -> bool {
        self.known_leader.id.load(Ordering::Acquire) == self.node
    }

    /// Since when this node leads, by the state's clock; 0 if it never did.
    pub fn leads_since(&self) -> Time {
        self.leadership.since()
    }

    /// `Some(who leads instead)` if this node does not lead.
    pub(crate) fn foreign_leader(&self) -> Option<Option<NodeId>> {
        (!self.is_leader()).then(|| self.leader())
    }

    /// Another voter refused its vote and named the leader that it follows.
    pub(super) fn hear_vote_of_another(&self, vote: &Vote) {
        let leader = if vote.is_leader { vote.candidate } else { 0 };
        let mut of_others = self.known_leader.of_others.lock();
        *of_others = (*of_others).max((vote.term, leader));
    }

    /// Tells of each change of the leader as this node knows it; 0 for none.
    pub fn watch_leader(&self) -> watch::Receiver<NodeId> {
        self.known_leader.changes.subscribe()
    }

    /// Ready when, from now on, another node than this one comes to lead.
    pub(crate) async fn led_by_another_than(&self, node: NodeId) {
        let mut changes = self.watch_leader();
        while changes.changed().await.is_ok() {
            let leader = *changes.borrow_and_update();
            if leader != 0 && leader != node {
                return;
            }
        }
    }

    /// When this node last heard from the group's leader, or gave its vote.
    pub fn heard(&self) -> Instant {
        *self.known_leader.heard.lock()
    }

    /// The group's leader was heard, or this node gave its vote to one that may become it.
    pub fn hear(&self) {
        *self.known_leader.heard.lock() = Instant::now();
    }

    /// When this node last sent a pre-vote.
    pub(super) fn asked(&self) -> Option<Instant> {
        *self.known_leader.asked.lock()
    }

    /// This node sends a pre-vote.
    pub(super) fn ask(&self) {
        *self.known_leader.asked.lock() = Some(Instant::now());
    }

    /// Whether the node was heard as the group's leader within this time, or learnt to be it.
    pub(crate) fn has_heard(&self, leader: NodeId, within: Duration) -> bool {
        self.known_leader.heard_last.lock().iter().flatten().any(|(id, at)| *id == leader && at.elapsed() < within)
    }

    /// This node learns who leads. It may hand over again before it has sent anything here, and is not silent for that.
    pub(crate) fn learn_of(&self, leader: NodeId) {
        let mut last = self.known_leader.heard_last.lock();
        *last = [Some((leader, Instant::now())), last[0].filter(|(id, _)| *id != leader).or(last[1])];
    }

    /// The group's leader said how far it has committed, if it knew, when its clock showed that. A node that was stopped for
    /// a while finds what was said meanwhile.
    pub(crate) fn hear_of(&self, leader: NodeId, committed: Option<u64>, said: Time) {
        self.learn_of(leader);
        let Some(committed) = committed else { return };
        let ago = Duration::from_millis(self.clock.now().saturating_sub(said));
        self.known_leader.progress.hear(committed, self.applied(), Moment::now() - ago);
    }

    /// At this moment a majority followed this node, which had applied all of earlier terms.
    pub(super) fn led_at(&self, at: Moment) {
        self.known_leader.progress.lead(at);
    }

    /// How old this replica may be while another node leads. One that is set aside is too old for any read.
    pub fn age(&self) -> Duration {
        if self.is_set_aside() { Duration::MAX } else { self.known_leader.progress.age(self.applied()) }
    }

    /// Whether this replica had all that was committed at some moment since the node started.
    pub(crate) fn was_current(&self) -> bool {
        self.known_leader.progress.age(self.applied()) < Duration::MAX
    }

    /// The leader is this one now; none: nobody that this node knows of.
    fn set_leader(&self, leader: Option<NodeId>, term: u64) {
        if leader.is_some() {
            *self.known_leader.of_others.lock() = (term, 0);
        }
        let id = leader.unwrap_or(0);
        let before = self.known_leader.id.load(Ordering::Acquire);
        if before != id && before != 0 {
            *self.known_leader.former.lock() = Some((before, Instant::now()));
        }
        if let Some(new) = leader.filter(|leader| ![before, self.node].contains(leader)) {
            self.learn_of(new);
        }
        self.known_leader.id.store(id, Ordering::Release);
        self.known_leader.changes.send_if_modified(|seen| std::mem::replace(seen, id) != id);
        if before != id {
            LeaderChanged { group: self.group, leader, term }.emit();
            self.timer.wake();
            self.definitions_changed.notify_one();
        }
    }
}

impl Group {
    /// Who led until a moment ago. Calls wait for the next leader meanwhile, and do not fail.
    pub fn led_just_now(&self) -> Option<NodeId> {
        let (former, until) = (*self.replica.known_leader.former.lock())?;
        (until.elapsed() < CHANGE_WITHIN.max(self.lease())).then_some(former)
    }

    /// Follows who leads, until the group ends. This node leads once all of earlier terms is applied here.
    pub(super) async fn follow_leader(self) {
        let (replica, mut metrics) = (&*self.replica, self.raft.server_metrics());
        let mut findings = replica.watch_findings();
        loop {
            let told = metrics.borrow_and_update().clone();
            // openraft tells of a change before its full metrics have it, and all below reads those. No other change need
            // follow: a leader that missed this one would hold its group for ever, and take no call.
            let is_early = self
                .look(|all| (all.state, all.current_leader, all.vote) != (told.state, told.current_leader, told.vote));
            let now = told.current_leader;
            // A replica that differs may pass its log on until it has handed over, but its answers would be wrong.
            let is_leader = now == Some(replica.node) && self.raft.is_leader() && !replica.differs();
            if is_leader {
                replica.leadership.followers.lead(replica.group, replica.node, &self.voters());
            }
            let term = || self.look(|metrics| metrics.current_term);
            let now_term = term();
            if is_leader && !(replica.is_leader() && replica.leadership.is_of(now_term)) {
                // Reading before this node has applied all earlier entries would be stale.
                let asked = Moment::now();
                if !self.confirm(ReadPolicy::ReadIndex).await || term() != now_term {
                    tokio::time::sleep(LOOK_AGAIN).await;
                    continue;
                }
                replica.led_at(asked);
                replica.clock.lead();
                replica.leadership.begin(now_term, replica.clock.now());
            }
            let leader = if is_leader { Some(replica.node) } else { now.filter(|id| *id != replica.node) };
            replica.set_leader(leader, now_term);
            let has_ended = tokio::select! {
                biased;
                changed = changes_from(&mut metrics, &told) => !changed,
                _ = findings.changed() => false,
                () = tokio::time::sleep(LOOK_AGAIN), if is_early => {
                    tracing::debug!(group = replica.group, state = ?told.state, ?leader, "looking again who leads");
                    false
                }
            };
            if has_ended {
                replica.stopped.store(true, Ordering::Release);
                return;
            }
        }
    }
}
