//! What a leader keeps of the streams of its partitions' runs.
//!
//! Positions follow the state's clock, so that those of a later leader are larger. What earlier leaders kept is lost; who has
//! read some of it is told so, and so is who begins to read the stream of a run that worked under one of them.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use bravo_cluster::protocol::{Emitted, StreamItem};
use bravo_common::ids::GroupId;
use bravo_model::{Time, limits};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::ring::Ring;

/// What a stream costs beside its events.
const STREAM_BYTES: usize = 512;
/// What a step's name costs beside its text.
const STEP_BYTES: usize = 128;
/// Bytes of step names that a stream remembers. Further steps are known only while their events are kept.
const STEPS_BYTES_MAX: usize = 256 << 10;
/// Calls of a worker that are known again.
const CALLS_KNOWN: usize = 16;
/// The clocks of two leaders, one after the other, differ by less.
const CLOCKS_MS: Time = 1_000;
/// Positions of a millisecond.
const PER_MS: u64 = 1 << 12;
/// Bytes of events that are handed on at a time.
const PART_BYTES: usize = 256 << 10;
/// A stream's run is looked up in each of so many sweeps after its last event. One that ends within five minutes of it expires meanwhile.
const SWEEPS_AT_FIRST: u32 = 32;
/// Later the pauses double, up to so many sweeps.
const PAUSE_MAX: u32 = 256;

/// A run, by its partition's group and its number there.
pub(super) type StreamId = (GroupId, u64);

/// What the state says of a run at the moment of a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    /// Its time.
    pub(super) now: Time,
    /// Since when this node leads the run's partition.
    pub(super) leads_since: Time,
    /// The run emitted nothing before this time; none: it has not begun.
    pub(super) began: Option<Time>,
    /// Since when its stream may have been forgotten, because the run is over for long.
    pub(super) expired_at: Option<Time>,
}

/// The streams of one node.
pub(super) struct Kept {
    inner: Mutex<Inner>,
    bytes_max: usize,
}

#[derive(Default)]
struct Inner {
    streams: HashMap<StreamId, Stream>,
    /// They, from the one on that was silent for longest.
    order: BTreeMap<u64, StreamId>,
    turn: u64,
    bytes: usize,
    /// The last position of all streams that had to make room.
    forgotten: u64,
}

struct Stream {
    ring: Ring,
    leads_since: Time,
    /// Positions up to this one may be those of streams that are lost.
    base: u64,
    /// Nothing that the run told is lost with them.
    is_whole: bool,
    turn: u64,
    /// Sweeps since it was told something.
    silent: u32,
    /// The run's newest lease that is known here.
    token: u64,
    /// Steps that emitted something. Watchers still have their events when the ring has dropped them.
    steps: BTreeSet<Arc<str>>,
    steps_bytes: usize,
    /// Steps that told something under earlier leases, and nothing since.
    earlier: BTreeMap<Arc<str>, Earlier>,
    calls: VecDeque<[u8; 16]>,
    grew: watch::Sender<()>,
}

/// What is known of a step that told something under an earlier lease.
#[derive(Clone, Copy)]
struct Earlier {
    /// That lease.
    token: u64,
    /// The step was done under it, so what it told counts.
    is_done: bool,
}

impl Kept {
    /// Keeps so many bytes at most.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { inner: Mutex::default(), bytes_max }
    }

    /// Adds what a worker tells under a lease, unless this call did so before.
    pub(super) fn add(&self, id: StreamId, times: Times, call: [u8; 16], token: u64, events: Vec<Emitted>) {
        let inner = &mut *self.inner.lock();
        let stream = inner.open(id, times);
        if stream.calls.contains(&call) {
            return;
        }
        stream.calls.push_back(call);
        if stream.calls.len() > CALLS_KNOWN {
            stream.calls.pop_front();
        }
        let before = stream.bytes();
        stream.take(times.now, token, events);
        stream.grew.send_replace(());
        let after = stream.bytes();
        inner.bytes = inner.bytes + after - before;
        inner.touch(id);
        inner.make_room(self.bytes_max);
    }

    /// The steps that told something under leases before this one, and of which it is not known how they ended.
    pub(super) fn cut_short(&self, id: StreamId, times: Times, token: u64) -> Vec<Arc<str>> {
        let inner = &mut *self.inner.lock();
        let stream = inner.open(id, times);
        stream.know_lease(token);
        stream.earlier.iter().filter(|(_, earlier)| !earlier.is_done).map(|(step, _)| step.clone()).collect()
    }

    /// These steps were done, each under this lease. What one told under an earlier lease does not count.
    pub(super) fn done(&self, id: StreamId, times: Times, steps: Vec<(Arc<str>, u64)>) {
        let inner = &mut *self.inner.lock();
        let stream = inner.open(id, times);
        let before = stream.bytes();
        for (step, token) in steps {
            match stream.earlier.get_mut(&step) {
                Some(earlier) if earlier.token < token => {
                    stream.earlier.remove(&step);
                    stream.push(times.now, Emitted { step, data: None });
                    stream.grew.send_replace(());
                }
                Some(earlier) => earlier.is_done = true,
                None => (),
            }
        }
        let after = stream.bytes();
        inner.bytes = inner.bytes + after - before;
    }

    /// What a run told after a position, and what tells of more.
    pub(super) fn after(&self, id: StreamId, times: Times, after: u64) -> (Vec<StreamItem>, watch::Receiver<()>) {
        let inner = &mut *self.inner.lock();
        let stream = inner.open(id, times);
        let mut items = stream.ring.after(after, PART_BYTES);
        let is_behind = after < stream.base && (after > 0 || !stream.is_whole);
        if is_behind && items.first().is_none_or(|(_, event)| event.is_some()) {
            items.insert(0, (stream.base, None));
        }
        let grew = stream.grew.subscribe();
        inner.make_room(self.bytes_max);
        (items, grew)
    }

    /// The runs to look up in this sweep. Those that are silent for long come ever more seldom: many may be parked for days.
    pub(super) fn sweep(&self, is_led: impl Fn(GroupId) -> bool) -> Vec<StreamId> {
        let inner = &mut *self.inner.lock();
        let due = inner.streams.iter_mut().filter_map(|(id, stream)| {
            stream.silent = stream.silent.wrapping_add(1);
            let is_time = stream.silent.is_power_of_two() || stream.silent.is_multiple_of(PAUSE_MAX);
            (is_time || stream.silent <= SWEEPS_AT_FIRST || !is_led(id.0)).then_some(*id)
        });
        due.collect()
    }

    /// Drops what a run told that is over for long and may be retried. Who watches it then is told that they missed it.
    pub(super) fn empty(&self, id: StreamId, times: Times) {
        let inner = &mut *self.inner.lock();
        if let Some(stream) = inner.streams.get_mut(&id).filter(|stream| stream.leads_since == times.leads_since) {
            inner.bytes -= stream.bytes();
            *stream = Stream { silent: stream.silent, ..Stream::new(times, inner.forgotten, stream.turn) };
        }
    }

    /// Forgets the stream of a run of which nobody is to hear any more.
    pub(super) fn forget(&self, id: StreamId) {
        self.inner.lock().remove(id);
    }
}

impl Inner {
    /// The stream of a run, a new one if there is none of this node's present leadership.
    fn open(&mut self, id: StreamId, times: Times) -> &mut Stream {
        if self.streams.get(&id).is_some_and(|stream| stream.leads_since != times.leads_since) {
            self.remove(id);
        }
        if !self.streams.contains_key(&id) {
            self.turn += 1;
            self.order.insert(self.turn, id);
            self.bytes += STREAM_BYTES;
        }
        let (turn, forgotten) = (self.turn, self.forgotten);
        self.streams.entry(id).or_insert_with(|| Stream::new(times, forgotten, turn))
    }

    /// The stream was told something just now.
    fn touch(&mut self, id: StreamId) {
        self.turn += 1;
        if let Some(stream) = self.streams.get_mut(&id) {
            self.order.remove(&std::mem::replace(&mut stream.turn, self.turn));
            self.order.insert(self.turn, id);
            stream.silent = 0;
        }
    }

    /// Forgets the streams that were silent for longest, but for one, until there are no more bytes than that.
    fn make_room(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max && self.streams.len() > 1 {
            let oldest = self.order.first_key_value().map(|(_, id)| *id);
            let Some(stream) = oldest.and_then(|id| self.remove(id)) else { return };
            self.forgotten = self.forgotten.max(stream.ring.last());
        }
    }

    fn remove(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.streams.remove(&id)?;
        self.order.remove(&stream.turn);
        self.bytes -= STREAM_BYTES + stream.bytes();
        Some(stream)
    }
}

impl Stream {
    fn new(times: Times, forgotten: u64, turn: u64) -> Self {
        let Times { leads_since, began, expired_at, .. } = times;
        let forgotten = forgotten.max(expired_at.map_or(0, position));
        let base = position(leads_since + CLOCKS_MS).max(forgotten);
        let is_whole = began.is_none_or(|began| began >= leads_since && position(began) > forgotten);
        Self {
            ring: Ring::after_position(base),
            leads_since,
            base,
            is_whole,
            turn,
            silent: 0,
            token: 0,
            steps: BTreeSet::new(),
            steps_bytes: 0,
            earlier: BTreeMap::new(),
            calls: VecDeque::new(),
            grew: watch::channel(()).0,
        }
    }

    fn bytes(&self) -> usize {
        self.ring.bytes() + self.steps_bytes
    }

    fn know_lease(&mut self, token: u64) {
        if token <= self.token {
            return;
        }
        let last = |step: &Arc<str>| self.earlier.get(step).map_or(self.token, |earlier| earlier.token);
        // A retry may have made the journal forget what was done.
        let steps = self
            .ring
            .steps()
            .chain(&self.steps)
            .map(|step| (step.clone(), Earlier { token: last(step), is_done: false }));
        (self.earlier, self.token) = (steps.collect(), token);
    }

    fn take(&mut self, now: Time, token: u64, events: Vec<Emitted>) {
        self.know_lease(token);
        for event in events {
            if self.steps_bytes < STEPS_BYTES_MAX && self.steps.insert(event.step.clone()) {
                self.steps_bytes += STEP_BYTES + event.step.len();
            }
            // A worker that took over need not know that the one before told something.
            if self.earlier.remove(&event.step).is_some() && event.data.is_some() {
                self.push(now, Emitted { step: event.step.clone(), data: None });
            }
            self.push(now, event);
        }
    }

    fn push(&mut self, now: Time, event: Emitted) {
        let at = position(now).max(self.ring.last() + 1);
        self.ring.push(at, Some(event), limits::STREAM_BYTES);
    }
}

fn position(at: Time) -> u64 {
    at.saturating_mul(PER_MS)
}

#[cfg(test)]
mod tests {
    use super::super::testing::{says, texts};
    use super::*;

    const NEW: Times = Times { now: 20_000, leads_since: 10_000, began: Some(15_000), expired_at: None };

    fn all(kept: &Kept, id: StreamId, times: Times) -> Vec<String> {
        texts(&kept.after(id, times, 0).0)
    }

    #[test]
    fn a_call_that_is_repeated_tells_nothing_twice() {
        let kept = Kept::new(1 << 20);
        for call in [1, 2, 1] {
            kept.add((1, 1), NEW, [call; 16], 7, vec![says("s", &call.to_string())]);
        }
        assert_eq!(all(&kept, (1, 1), NEW), ["s 1", "s 2"]);
    }

    #[test]
    fn a_step_that_another_lease_began_begins_anew() {
        let kept = Kept::new(1 << 20);
        kept.add((1, 1), NEW, [1; 16], 7, vec![says("done", "1"), says("cut", "2"), says("again", "3")]);
        let reset = Emitted { step: "again".into(), data: None };
        kept.add((1, 1), NEW, [2; 16], 8, vec![says("cut", "4"), says("cut", "5"), reset, says("again", "6")]);
        let heard = ["done 1", "cut 2", "again 3", "cut reset", "cut 4", "cut 5", "again reset", "again 6"];
        assert_eq!(all(&kept, (1, 1), NEW), heard);
    }

    #[test]
    fn what_another_leader_kept_is_missed_by_those_who_may_have_known_of_it() {
        let (old, new) = (Kept::new(1 << 20), Kept::new(1 << 20));
        old.add((1, 1), NEW, [1; 16], 7, vec![says("s", "1")]);
        let last = old.after((1, 1), NEW, 0).0[0].0;
        // Its clock is a little behind.
        let next = Times { now: 19_990, leads_since: 19_980, ..NEW };
        new.add((1, 1), next, [2; 16], 7, vec![says("s", "2")]);
        assert_eq!(texts(&new.after((1, 1), next, last).0), ["missed", "s 2"]);
        assert_eq!(all(&new, (1, 1), next), ["missed", "s 2"]);
        let later = Times { began: Some(19_985), ..next };
        new.add((1, 2), later, [3; 16], 7, vec![says("s", "3")]);
        assert_eq!(all(&new, (1, 2), later), ["s 3"], "it began under this leader");
        let again = Times { now: 30_000, leads_since: 29_000, ..next };
        assert_eq!(all(&new, (1, 1), again), ["missed"], "others led in between");
    }

    #[test]
    fn the_stream_that_was_silent_for_longest_makes_room() {
        let kept = Kept::new(3 * (STREAM_BYTES + STEP_BYTES + 1_100));
        let large = "x".repeat(1_000);
        for (call, seq) in [(1, 1), (2, 2), (3, 3), (4, 1), (5, 4)] {
            let times = Times { now: NEW.now + u64::from(call), ..NEW };
            let text = if call == 4 { "4" } else { &large };
            kept.add((1, seq), times, [call; 16], 7, vec![says("s", text)]);
        }
        let mut ids = kept.sweep(|_| false);
        ids.sort_unstable();
        assert_eq!(ids, [(1, 1), (1, 3), (1, 4)]);
        assert_eq!(all(&kept, (1, 2), NEW), ["missed"]);
        let later = Times { now: 21_000, began: Some(20_500), ..NEW };
        assert!(all(&kept, (1, 5), later).is_empty(), "nothing of a run that began since is lost");
        kept.sweep(|_| false).into_iter().for_each(|id| kept.forget(id));
        assert_eq!(kept.inner.lock().bytes, 0);
    }

    #[test]
    fn a_repeated_step_is_reset_when_its_events_are_not_kept_any_more() {
        let kept = Kept::new(8 << 20);
        let large = says("large", &"x".repeat(limits::STREAM_BYTES));
        kept.add((1, 1), NEW, [1; 16], 7, vec![says("s", "1"), large]);
        kept.add((1, 1), NEW, [2; 16], 8, vec![says("s", "2")]);
        assert_eq!(all(&kept, (1, 1), NEW), ["missed", "s reset", "s 2"]);
    }

    #[test]
    fn the_run_of_a_silent_stream_is_looked_up_ever_more_seldom() {
        let kept = Kept::new(1 << 20);
        let looks = |sweeps: u32| (1..=sweeps).filter(|_| !kept.sweep(|_| true).is_empty()).collect::<Vec<_>>();
        kept.add((1, 1), NEW, [1; 16], 7, vec![says("s", "1")]);
        assert_eq!(looks(1_000), Vec::from_iter((1..=32).chain([64, 128, 256, 512, 768])));
        kept.add((1, 1), NEW, [2; 16], 7, vec![says("s", "2")]);
        assert_eq!(looks(40), Vec::from_iter(1..=32));
        assert_eq!(kept.sweep(|_| false), [(1, 1)], "another node leads");
    }

    #[test]
    fn a_stream_that_expired_is_missed_once() {
        let kept = Kept::new(1 << 20);
        kept.add((1, 1), NEW, [1; 16], 7, vec![says("s", "1"), says("s", "2")]);
        let first = kept.after((1, 1), NEW, 0).0[0].0;
        kept.forget((1, 1));
        let late = Times { now: 400_000, expired_at: Some(330_000), ..NEW };
        assert_eq!(all(&kept, (1, 1), late), ["missed"]);
        let resumed = kept.after((1, 1), late, first).0;
        assert_eq!(texts(&resumed), ["missed"]);
        assert!(kept.after((1, 1), late, resumed[0].0).0.is_empty());
        assert!(all(&kept, (1, 2), Times { began: None, ..late }).is_empty(), "it never ran");
    }

    #[test]
    fn what_a_run_told_long_before_its_retry_is_missed() {
        let kept = Kept::new(1 << 20);
        kept.add((1, 1), NEW, [1; 16], 7, vec![says("s", "1")]);
        let last = kept.after((1, 1), NEW, 0).0[0].0;
        kept.empty((1, 1), Times { now: 340_000, expired_at: Some(330_000), ..NEW });
        assert_eq!(kept.inner.lock().bytes, STREAM_BYTES);
        let retried = Times { now: 400_000, ..NEW };
        kept.add((1, 1), retried, [2; 16], 8, vec![says("s", "2")]);
        for after in [0, last] {
            assert_eq!(texts(&kept.after((1, 1), retried, after).0), ["missed", "s 2"]);
        }
    }
}
