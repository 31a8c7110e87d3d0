//! One node's replica of a group.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bravo_common::ids::{GroupId, NodeId, group_name, group_partition};
use bravo_common::telemetry::events::{WebhookDelivered, WorkflowEnded};
use bravo_common::time::wall_clock;
use bravo_model::rules::{self, Rules};
use bravo_model::trace::{Traced, Tracing};
use bravo_model::{Effect, Time, view};
use bravo_storage::cache::PayloadCache;
use bravo_storage::damaged::Mark;
use bravo_storage::state::{EngineError, StateStore};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::clock::StateClock;
use super::digests::Digests;
use super::effects::Effects;
use super::failures::Failures;
use super::health::Health;
use super::lag::Lagging;
use super::leader::KnownLeader;
use super::lease::Leadership;
use super::maintenance::Usage;
use super::strides::LastRead;
use super::timer::Timer;
use super::transfer::Incoming;
use crate::disk_space::DiskSpace;
use crate::events::Feed;
use crate::protocol::Condition;
use crate::raft::state::State;

/// Takes the spans of the entries that this node applies as leader. Applying waits for both calls.
pub trait Tracer: Send + Sync {
    /// An entry is about to be applied: which work is traced, and where that is noted.
    fn begin(&self) -> Tracing;
    /// An entry of the partition was applied.
    fn take(&self, partition: u16, traced: Traced);
}

/// What this node has of a group: shared by openraft's state machine, which fills it, and all who read it.
pub struct Replica {
    /// The group.
    pub group: GroupId,
    /// Its job partition, or `u16::MAX` for meta.
    pub partition: u16,
    /// Who this node is.
    pub(super) node: NodeId,
    /// When this process began with the group.
    pub began: Instant,
    /// The tables.
    pub state: State,
    /// What stands before the rows that moved to disk.
    pub(super) cache: PayloadCache,
    /// The state's clock.
    pub clock: StateClock,
    /// Attempts that failed lately.
    pub failures: Failures,
    /// Since when jobs were ready at the last look at all queues.
    pub(crate) ages: Mutex<Arc<view::Ages>>,
    /// What this node's disk has left.
    pub(crate) disk_space: Arc<DiskSpace>,
    /// The snapshot that a leader began to send last.
    pub(crate) incoming: Incoming,
    pub(super) known_leader: KnownLeader,
    pub(super) leadership: Leadership,
    pub(super) lagging: Lagging,
    pub(super) timer: Timer,
    pub(super) usage: Usage,
    pub(super) digests: Digests,
    pub(super) health: Health,
    pub(super) last_read: LastRead,
    /// Index of the last applied entry.
    applied: watch::Sender<u64>,
    /// The rules that the replica goes by; see [`bravo_model::rules`].
    rules: AtomicU32,
    /// The group's core ended, in order or by a panic.
    pub(super) stopped: AtomicBool,
    /// Why the replica cannot go on.
    failed: OnceLock<String>,
    /// What applied entries ask of the leader, while this node is it.
    effects: Effects,
    /// What happens, for those who watch.
    pub(super) feed: Arc<Feed>,
    /// Who takes spans, if traces are exported.
    tracer: OnceLock<Arc<dyn Tracer>>,
    /// Wakes whoever brings partitions to the newest queue definitions.
    pub definitions_changed: Notify,
}

impl Replica {
    /// The replica of a group that has not started.
    pub fn new(
        group: GroupId,
        node: NodeId,
        state: StateStore,
        cache: PayloadCache,
        effects: Effects,
        feed: Arc<Feed>,
        disk_space: Arc<DiskSpace>,
    ) -> Arc<Self> {
        Arc::new(Self {
            group,
            partition: group_partition(group),
            node,
            began: Instant::now(),
            state: State::new(state),
            cache,
            clock: StateClock::default(),
            ages: Mutex::default(),
            failures: Failures::default(),
            disk_space,
            incoming: Incoming::default(),
            known_leader: KnownLeader::default(),
            leadership: Leadership::default(),
            lagging: Lagging::default(),
            timer: Timer::default(),
            usage: Usage::default(),
            digests: Digests::default(),
            health: Health::default(),
            last_read: LastRead::default(),
            applied: watch::channel(0).0,
            rules: AtomicU32::new(rules::OLDEST),
            stopped: AtomicBool::new(false),
            failed: OnceLock::new(),
            effects,
            feed,
            tracer: OnceLock::new(),
            definitions_changed: Notify::new(),
        })
    }

    /// Hands spans to this tracer from now on. The first one stays.
    pub fn trace(&self, tracer: Arc<dyn Tracer>) {
        let _ = self.tracer.set(tracer);
    }

    /// Who takes the spans of the next entry. A follower makes none, and so neither does a replay.
    pub(super) fn tracer(&self) -> Option<&dyn Tracer> {
        self.tracer.get().filter(|_| self.is_leader()).map(Arc::as_ref)
    }

    /// Notes why the replica cannot go on, for whoever asks why the node ended.
    pub(super) fn fail(&self, error: EngineError) -> io::Error {
        if let EngineError::Snapshot(why) = &error {
            // The next start then repairs the snapshot before it needs the same piece.
            self.set_aside(Mark::Unreadable, why);
        }
        self.fail_with(&error.to_string());
        io::Error::other(error)
    }

    /// The same in words.
    pub(super) fn fail_with(&self, why: &str) {
        let _ = self.failed.set(format!("{}: {why}", group_name(self.group)));
    }

    /// Why the replica cannot go on, if it has said so.
    pub fn failure(&self) -> Option<&str> {
        self.failed.get().map(String::as_str)
    }

    pub(super) fn go_by(&self, rules: &Rules) {
        self.rules.store(rules.number, Ordering::Release);
    }

    /// The number of the rules that the replica goes by.
    pub fn rules(&self) -> u32 {
        self.rules.load(Ordering::Acquire)
    }

    /// What this node says of itself to the group's leader.
    pub(crate) fn condition(&self) -> Condition {
        Condition { wall: wall_clock(), is_low: self.disk_space.is_low() }
    }

    /// Another node said this of itself, in a call that took so long.
    pub(super) fn note_condition(&self, node: NodeId, condition: Condition, took: Duration) {
        self.clock.wall_of(node, condition.wall, took);
        self.leadership.followers.note_low(node, condition.is_low);
    }

    /// Acts on what an entry did: the leader tells workers; every replica arms its timer.
    pub(super) fn after_apply(&self, effects: Vec<Effect>, next_due: Option<Time>) {
        let is_leader = self.is_leader();
        let asked = effects.into_iter().filter(|effect| {
            match effect {
                Effect::DefinitionsChanged => self.definitions_changed.notify_one(),
                _ if !is_leader => {}
                Effect::WorkflowEnded { status, took_ms, template } => {
                    let (status, took) = (*status, std::time::Duration::from_millis(*took_ms));
                    WorkflowEnded { status, took, template: template.as_ref() }.emit();
                }
                Effect::DeliveriesDropped(count) => WebhookDelivered::dropped(*count),
                _ => return true,
            }
            false
        });
        self.effects.send(self.group, asked);
        self.timer.arm(next_due);
    }

    /// An entry was applied, with all before it.
    pub(super) fn applied_index(&self, index: u64) {
        self.applied.send_replace(index);
    }

    /// Tells of each entry that is applied here.
    pub fn watch_applied(&self) -> watch::Receiver<u64> {
        self.keep_current();
        self.applied.subscribe()
    }

    /// Whether anybody here waits for entries to be applied.
    pub(super) fn is_watched(&self) -> bool {
        self.applied.receiver_count() > 0
    }

    /// Waits until the entry at `index` is applied here.
    pub async fn wait_applied(&self, index: u64) {
        // The sender lives as long as `self`.
        let _ = self.watch_applied().wait_for(|applied| *applied >= index).await;
    }

    /// Index of the last applied entry.
    pub fn applied(&self) -> u64 {
        *self.applied.borrow()
    }
}
