//! The state's own clock.
//!
//! Leases and timers are measured by stamps in the log. A stamp is not the wall clock: every
//! replica keeps the offset between the state's time and a clock of its own that only goes forward ([`Moment`]), refreshed
//! by what it applies and by heartbeats, and a new leader goes on from there. The wall clock starts a
//! fresh or wholly restarted cluster, and afterwards pulls the state's time by at most 1 %, so that
//! a jump of a node's wall clock neither ends leases early nor delivers before `run_at`. It is the median of
//! the nodes' wall clocks: whoever answers a leader, or one that would like to be it, says what its own shows.

use std::collections::BTreeMap;
use std::time::Duration;

use bravo_common::ids::NodeId;
use bravo_common::time::wall_clock;
use bravo_model::Time;
use bravo_model::planted::Bug;
use parking_lot::Mutex;

use super::moment::Moment;

/// The wall clock may speed up or slow down the state's time by one part in this many: 1 %, less room for the drift of
/// the node's own clock.
const PULL_SHARE: Time = 110;
/// Milliseconds that one pull gains or loses at most, so that it ends soon when its leader is deposed.
const PULL_MAX: i64 = 10;
/// A replica that is ahead of its leader is slower by one part in this many.
const YIELD_SHARE: Time = 100;
/// What a node's wall clock showed counts for so long.
const WALL_KNOWN: Duration = Duration::from_secs(60);
/// Wall clocks that differ by at most so many milliseconds agree.
const WALL_SKEW: Time = 50;

/// One group's clock on this node.
pub struct StateClock {
    inner: Mutex<Inner>,
}

struct Inner {
    /// The state's time at `since`.
    base: Time,
    since: Moment,
    /// Milliseconds that it gains from then on, one at a time; loses, if negative.
    pull: i64,
    /// When another replica last told the time.
    told: Moment,
    /// Whether one has since this process started.
    heard: bool,
    /// What the wall clocks of other nodes showed.
    walls: BTreeMap<NodeId, Reading>,
}

/// Another node's wall clock, read at some moment of a call.
#[derive(Clone, Copy)]
struct Reading {
    wall: Time,
    arrived: Moment,
    took: Duration,
}

impl Reading {
    /// What that clock shows when this node's shows `own`. If the call's time explains the difference, the two agree. Otherwise
    /// a slow link would start the state's time late, and the next restart of all nodes would skip that much of each delay.
    fn beside(&self, own: Time, now: Moment) -> Time {
        let least = self.wall.saturating_add(now.since(self.arrived).as_millis() as Time);
        let most = least.saturating_add(self.took.as_millis() as Time);
        if own <= most.saturating_add(WALL_SKEW) { own.clamp(least, most) } else { least }
    }
}

/// How far a leader had committed when it was last heard, and as of when this replica has all of that.
#[derive(Default)]
pub(crate) struct Progress {
    inner: Mutex<Heard>,
}

#[derive(Default)]
struct Heard {
    /// What the leader had committed, and when it said so; none if this replica had it all.
    missing: Option<(u64, Moment)>,
    complete: Option<Moment>,
}

impl Progress {
    /// At this moment the leader had committed up to `committed`; this replica has applied up to `applied`.
    pub(crate) fn hear(&self, committed: u64, applied: u64, at: Moment) {
        let mut heard = self.inner.lock();
        heard.look(applied);
        // Keep the older target until it is reached: the leader's newest commit is always a little ahead of this
        // replica.
        if heard.missing.is_none() {
            heard.missing = Some((committed, at));
            heard.look(applied);
        }
    }

    /// This replica led at this moment, and so had all that was acknowledged.
    pub(crate) fn lead(&self, at: Moment) {
        let complete = &mut self.inner.lock().complete;
        *complete = (*complete).max(Some(at));
    }

    /// How long ago this replica had all that its leader had committed; for ever if it never did since this process
    /// started.
    pub(crate) fn age(&self, applied: u64) -> Duration {
        let mut heard = self.inner.lock();
        heard.look(applied);
        heard.complete.map_or(Duration::MAX, |at| at.elapsed())
    }
}

impl Heard {
    fn look(&mut self, applied: u64) {
        if let Some((_, at)) = self.missing.take_if(|(committed, _)| *committed <= applied) {
            self.complete = self.complete.max(Some(at));
        }
    }
}

impl Default for StateClock {
    fn default() -> Self {
        Self { inner: Mutex::new(Inner::new(Moment::now())) }
    }
}

impl StateClock {
    /// The state's time as this node sees it.
    pub fn now(&self) -> Time {
        if Bug::ExpiryByLocalClock.is_planted() {
            return wall_clock();
        }
        self.inner.lock().now(Moment::now())
    }

    /// An entry with this stamp was applied here: the clock is at least there.
    pub fn at_least(&self, stamp: Time) {
        let now = Moment::now();
        let mut inner = self.inner.lock();
        if stamp > inner.now(now) {
            inner.set(stamp, now);
        }
    }

    /// The leader said what its clock showed: follow it.
    pub fn follow(&self, leader: Time) {
        self.inner.lock().follow(leader, Moment::now());
    }

    /// How long ago the state's time was last told (to a follower: by its leader); for ever if it never was since this
    /// process started.
    pub fn silent_for(&self) -> Duration {
        let inner = self.inner.lock();
        if inner.heard { inner.told.elapsed() } else { Duration::MAX }
    }

    /// Another node said what its wall clock shows, in a call that took so long.
    pub fn wall_of(&self, node: NodeId, wall: Time, took: Duration) {
        self.inner.lock().walls.insert(node, Reading { wall, arrived: Moment::now(), took });
    }

    /// This node starts to lead: if no replica has told the time since this process started, the
    /// whole cluster was restarted (or is new), and the wall clocks say how long it was away.
    pub fn lead(&self) {
        let now = Moment::now();
        let mut inner = self.inner.lock();
        if !inner.heard {
            let wall = inner.wall(wall_clock(), now);
            if wall > inner.now(now) {
                inner.set(wall, now);
            }
            inner.heard = true;
        }
    }

    /// The time that this node sends to its followers as their leader.
    pub fn tell(&self) -> Time {
        // Heartbeats may leave before this node has noticed that it leads.
        self.lead();
        self.now()
    }

    /// The leader calls this regularly: the state's time goes on towards the median of the wall clocks.
    pub fn pull(&self) {
        let now = Moment::now();
        self.inner.lock().pull(wall_clock(), now);
    }
}

impl Inner {
    fn new(now: Moment) -> Self {
        Self { base: 0, since: now, pull: 0, told: now, heard: false, walls: BTreeMap::new() }
    }

    fn now(&self, now: Moment) -> Time {
        let most = (self.passed(now) / PULL_SHARE) as i64;
        (self.base + self.passed(now)).saturating_add_signed(self.pull.clamp(-most, most))
    }

    /// Changes the speed, and never the time: a step would shorten what began just before it by more than its share.
    fn pull(&mut self, own: Time, now: Moment) {
        // The last pull has had no effect yet.
        if self.passed(now) < PULL_SHARE {
            return;
        }
        // What has passed of this millisecond is not lost.
        self.set(self.now(now), self.since + Duration::from_millis(self.passed(now)));
        self.pull = (self.wall(own, now) as i64 - self.base as i64).clamp(-PULL_MAX, PULL_MAX);
    }

    /// The leader's time may have taken seconds to arrive. A replica that is ahead of it slows its clock down, and
    /// never sets it back.
    fn follow(&mut self, leader: Time, now: Moment) {
        let (shown, most) = (self.now(now), self.passed(now) / YIELD_SHARE);
        if leader >= shown || !self.heard {
            self.set(leader, now);
        } else if most > 0 {
            self.set(leader.max(shown - most), now);
        }
        self.told = now;
        self.heard = true;
    }

    /// The median of the nodes' wall clocks, of which this one's shows `own`; of two the lower one, as nothing may come
    /// too early.
    fn wall(&self, own: Time, now: Moment) -> Time {
        let others = self.walls.values().filter(|reading| now.since(reading.arrived) < WALL_KNOWN);
        let mut walls: Vec<Time> = others.map(|reading| reading.beside(own, now)).chain([own]).collect();
        walls.sort_unstable();
        walls.get((walls.len() - 1) / 2).copied().unwrap_or(own)
    }

    /// Milliseconds of this node's own clock since the time was set.
    fn passed(&self, now: Moment) -> Time {
        now.since(self.since).as_millis() as Time
    }

    fn set(&mut self, time: Time, now: Moment) {
        self.base = time;
        self.since = now;
        self.pull = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::moment::tests::after_suspension;

    #[test]
    fn a_replica_is_as_old_as_the_last_word_of_its_leader_that_it_has_caught_up_with() {
        let progress = Progress::default();
        assert_eq!(progress.age(0), Duration::MAX, "nobody was heard yet");
        let now = Moment::now();
        progress.hear(10, 3, now - Duration::from_millis(20));
        progress.hear(20, 4, now);
        assert_eq!(progress.age(9), Duration::MAX, "it hears its leader, and lacks what that has");
        let age = progress.age(10);
        assert!(age >= Duration::from_millis(20) && age < Duration::from_secs(20), "{age:?}");
        progress.hear(20, 20, now);
        assert!(progress.age(20) < age);
    }

    #[test]
    fn a_replica_that_led_is_no_older_than_that_whatever_it_heard_before() {
        const HOUR: Duration = Duration::from_secs(3_600);
        let progress = Progress::default();
        progress.hear(10, 3, Moment::now());
        after_suspension(HOUR, || {
            progress.lead(Moment::now());
            assert!(progress.age(10) < HOUR);
        });
    }

    #[test]
    fn a_replica_whose_machine_was_suspended_is_older_by_that_time_and_so_is_what_it_had_not_read_yet() {
        const HOUR: Duration = Duration::from_secs(3_600);
        let (clock, progress) = (StateClock::default(), Progress::default());
        clock.follow(5_000);
        progress.hear(10, 10, Moment::now());
        after_suspension(HOUR, || {
            assert!(progress.age(10) >= HOUR);
            assert!(clock.now() >= 5_000 + 3_600_000, "what was said before is told by it from what is said now");
        });
    }

    #[test]
    fn a_fresh_cluster_starts_with_the_wall_clock() {
        let clock = StateClock::default();
        clock.lead();
        assert!(clock.now().abs_diff(wall_clock()) < 1_000);
    }

    #[test]
    fn a_restarted_cluster_goes_by_the_clocks_of_most_nodes_and_not_by_its_leaders() {
        const HOUR: Time = 3_600_000;
        for wrong in [HOUR, wall_clock().wrapping_neg() / 2, HOUR.wrapping_neg()] {
            let clock = StateClock::default();
            clock.wall_of(2, wall_clock().wrapping_add(HOUR), Duration::ZERO);
            clock.wall_of(3, wall_clock().wrapping_add(wrong), Duration::ZERO);
            clock.wall_of(4, wall_clock(), Duration::ZERO);
            clock.wall_of(5, wall_clock(), Duration::ZERO);
            clock.lead();
            assert!(clock.now().abs_diff(wall_clock()) < 60_000, "{wrong}");
        }
        // One of two is wrong, and nobody knows which: nothing comes too early.
        let clock = StateClock::default();
        clock.wall_of(2, wall_clock() - HOUR, Duration::ZERO);
        clock.lead();
        assert!(clock.now().abs_diff(wall_clock() - HOUR) < 60_000);
    }

    #[test]
    fn a_clock_that_was_not_heard_of_for_a_minute_does_not_count() {
        let start = Moment::now();
        let reading = Reading { wall: 9_000, arrived: start, took: Duration::ZERO };
        let walls = BTreeMap::from([(2, reading), (3, reading)]);
        let clock = Inner { walls, ..Inner::new(start) };
        assert_eq!(clock.wall(5_000, start + Duration::from_secs(1)), 10_000);
        assert_eq!(clock.wall(5_000, start + Duration::from_secs(60)), 5_000);
    }

    #[test]
    fn an_answer_that_was_long_under_way_is_not_taken_for_a_clock_that_is_behind() {
        let arrived = Moment::now();
        let reading = Reading { wall: 9_000, arrived, took: Duration::from_millis(200) };
        let clock = Inner { walls: BTreeMap::from([(2, reading)]), ..Inner::new(arrived) };
        assert_eq!(clock.wall(9_170, arrived), 9_170);
        assert_eq!(clock.wall(9_202, arrived), 9_200, "the whole delay was on the way back");
        assert_eq!(clock.wall(12_000, arrived), 9_000, "one of the two is wrong, and nothing may come too early");
        assert_eq!(clock.wall(6_000, arrived), 6_000);
    }

    #[test]
    fn a_fresh_leader_tells_nobody_a_time_since_it_started() {
        assert!(StateClock::default().tell().abs_diff(wall_clock()) < 1_000);
    }

    #[test]
    fn a_new_leader_goes_on_from_what_it_heard_not_from_its_wall_clock() {
        let clock = StateClock::default();
        clock.follow(5_000);
        clock.lead();
        assert!((5_000..6_000).contains(&clock.now()));
    }

    #[test]
    fn what_comes_late_slows_the_clock_down_and_does_not_turn_it_back() {
        let start = Moment::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut clock = Inner::new(start);
        clock.follow(500_000, start);
        // Said four seconds ago, on a link that was cut meanwhile. Whoever leads next goes on from here.
        clock.follow(496_050, at(50));
        assert_eq!(clock.now(at(50)), 500_050);
        clock.follow(496_200, at(200));
        assert_eq!(clock.now(at(200)), 500_198);
        clock.follow(500_300, at(300));
        assert_eq!(clock.now(at(300)), 500_300);
    }

    #[test]
    fn the_wall_clock_pulls_without_a_step_and_by_at_most_a_hundredth_of_any_span() {
        for (ahead, every) in [(100, 20), (100, 500), (100, 3_000), (-100, 20), (-100, 500), (-100, 3_000)] {
            let start = Moment::now();
            let wall = |ms: Time| (500_000 + ms).saturating_add_signed(ahead);
            let mut clock = Inner { base: 500_000, ..Inner::new(start) };
            let mut shown = Vec::new();
            for ms in 0..40_000 {
                let now = start + Duration::from_millis(ms);
                if ms % every == 0 {
                    clock.pull(wall(ms), now);
                }
                shown.push(clock.now(now));
            }
            assert!(shown.is_sorted(), "it goes back");
            for span in [1, 100, 900, 5_000] {
                let most = shown.iter().zip(&shown[span..]).map(|(from, to)| (to - from).abs_diff(span as Time)).max();
                assert!(most <= Some(span as Time / 100 + 1), "{most:?} ms in {span}, pulled each {every}");
            }
            assert_eq!(shown.last(), Some(&wall(39_999)), "{ahead} ms ahead, pulled each {every}");
        }
    }

    #[test]
    fn a_stamp_moves_the_clock_forward_and_never_back() {
        let clock = StateClock::default();
        clock.at_least(9_000);
        clock.at_least(4_000);
        assert!((9_000..10_000).contains(&clock.now()));
    }
}
