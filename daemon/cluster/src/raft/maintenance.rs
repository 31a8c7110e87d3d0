//! Keeps the state in memory within its bounds, and the log behind the last snapshot short.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bravo_common::time::next_beat;

use super::group::Group;
use super::replica::Replica;

/// How often groups are maintained while entries are applied.
const MAINTENANCE_EVERY: Duration = Duration::from_millis(100);
/// And how often otherwise.
const MAINTENANCE_EVERY_IDLE: Duration = Duration::from_millis(500);
/// Steps of maintenance in one round.
const MAINTENANCE_STEPS: usize = 16;
/// A snapshot is due when a restart would take longer than this for the logs of all groups, judged by what they took the first
/// time. Its caches are empty, so it may take twice as long.
const REPLAY_TIME_MAX: Duration = Duration::from_secs(3);
/// About what it takes to decode a piece. With thousands of them, twice as long would not be enough.
const PIECE_TIME: Duration = Duration::from_micros(200);
/// Groups that recover at a time, each on a thread of its own. More would push each other's pages out of the cache.
pub(crate) const RECOVERING_MAX: u32 = 2;
/// One entry counts as load for at most so long. A node that stood still in the middle of one was not busy.
const ENTRY_LOAD_MAX: Duration = Duration::from_millis(50);

/// What a replica takes: memory now, and time when it is started again.
#[derive(Default)]
pub(super) struct Usage {
    /// Bytes held in memory, as of the last maintenance.
    pub(super) bytes: AtomicU64,
    /// Whether the state was well beyond its budget after the last entry. Kept here, so that asking takes no lock.
    pub(super) is_crowded: AtomicBool,
    /// Nanoseconds spent on applying entries, of each at most [`ENTRY_LOAD_MAX`].
    busy_ns: AtomicU64,
    /// Bytes of entries applied since the last snapshot was begun.
    log_bytes: AtomicU64,
    /// Nanoseconds that those entries took.
    log_ns: AtomicU64,
    /// That time in milliseconds, summed over the rounds of maintenance since.
    burden: AtomicU64,
}

impl Usage {
    /// An entry of so many bytes was applied.
    pub(super) fn applied(&self, bytes: usize, took: Duration) {
        self.log_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        for (sum, time) in [(&self.log_ns, took), (&self.busy_ns, took.min(ENTRY_LOAD_MAX))] {
            sum.fetch_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
        }
    }

    /// A snapshot has what was applied until now.
    pub(super) fn snapshot_begins(&self) {
        self.log_bytes.store(0, Ordering::Relaxed);
        self.log_ns.store(0, Ordering::Relaxed);
        self.burden.store(0, Ordering::Relaxed);
    }

    /// That snapshot was not written, so one is due whether or not more is applied.
    pub(super) fn snapshot_is_owed(&self) {
        self.log_bytes.store(u64::MAX / 2, Ordering::Relaxed);
    }

    /// What was applied since the last snapshot was begun, and is to be applied once more after a restart.
    fn replay(&self) -> (u64, Duration) {
        (self.log_bytes.load(Ordering::Relaxed), Duration::from_nanos(self.log_ns.load(Ordering::Relaxed)))
    }

    /// One more round has passed; answers the burden.
    fn age(&self) -> u64 {
        let ms = self.replay().1.as_millis() as u64;
        self.burden.fetch_add(ms, Ordering::Relaxed).saturating_add(ms)
    }

    fn busy(&self) -> Duration {
        Duration::from_nanos(self.busy_ns.load(Ordering::Relaxed))
    }
}

impl Replica {
    /// Bytes of state held in memory, as of the last maintenance.
    pub fn bytes(&self) -> u64 {
        self.usage.bytes.load(Ordering::Relaxed)
    }

    /// Whether maintenance has seen its rows, which it first does when all groups have started.
    pub(super) fn is_maintained(&self) -> bool {
        self.bytes() > 0
    }

    /// How long this replica has applied entries, in all, without long pauses within one.
    pub fn apply_time(&self) -> Duration {
        self.usage.busy()
    }
}

impl Group {
    /// Keeps the state in memory within `memory_bytes_max`, and the log short, as if it took `charge` longer to apply.
    /// False once the group has ended.
    async fn maintain(&self, memory_bytes_max: u64, charge: Duration) -> bool {
        if self.metrics().running_state.is_err() {
            return false;
        }
        self.replica.digests.expire();
        self.replica.incoming.expire(Instant::now());
        // In bounded steps, each under its own lock, so that apply is not held up.
        for _ in 0..MAINTENANCE_STEPS {
            let mut state = self.replica.state.write();
            state.limit_memory(memory_bytes_max);
            let more = state.maintain().more;
            self.replica.usage.bytes.store(state.bytes(), Ordering::Relaxed);
            if let Err(error) = state.health() {
                // Checked here too, since a group that applies nothing would not notice.
                self.replica.fail(error);
                return false;
            }
            if !more {
                break;
            }
        }
        if self.replica.is_leader() {
            self.replica.clock.pull();
        }
        !self.needs_snapshot(charge) || self.raft.trigger().snapshot().await.is_ok()
    }

    fn needs_snapshot(&self, charge: Duration) -> bool {
        let (state, (bytes, time)) = (self.replica.state.read(), self.replica.usage.replay());
        let time = time + charge + decoding_time(state.pieces_altered());
        // On a nearly full disk any snapshot helps: it lets old entries go.
        let least = if self.replica.disk_space.is_low() { 0 } else { *self.snapshot_log_bytes.start() };
        let most = *self.snapshot_log_bytes.end();
        if state.has_outgrown_pages() {
            // It will cost far less soon, unless views keep maintenance from its work.
            return is_snapshot_due((bytes / 2, time / 2), self.replica.bytes(), &(least..=most));
        }
        // A store that wants one still waits for the least log, which followers that lag may need.
        let most = if state.wants_snapshot() { least } else { most };
        is_snapshot_due((bytes, time), self.replica.bytes(), &(least..=most))
    }
}

/// What counts for the pieces that a restart would decode. Most of the time stays for the log: a snapshot that comes sooner
/// finds hardly fewer of them, and writes to each.
fn decoding_time(pieces: u32) -> Duration {
    PIECE_TIME.saturating_mul(pieces).min(REPLAY_TIME_MAX / 3)
}

/// Whether a restart would have too much to apply again, by the bytes of the log since the last snapshot and the time
/// that applying them took. As a small state is written whole, it has less log.
fn is_snapshot_due(log: (u64, Duration), state_bytes: u64, log_bytes: &RangeInclusive<u64>) -> bool {
    log.0 > state_bytes.clamp(*log_bytes.start(), *log_bytes.end()) || log.1 > REPLAY_TIME_MAX
}

/// Maintains a node's groups, one after the other, as long as they run. Together their states have `memory_bytes_max`.
pub async fn maintain(mut groups: Vec<Group>, memory_bytes_max: u64) {
    let mut applied = Duration::ZERO;
    while !groups.is_empty() {
        let before = std::mem::replace(&mut applied, groups.iter().map(|group| group.replica.apply_time()).sum());
        if applied == before {
            tokio::time::sleep_until(next_beat(MAINTENANCE_EVERY_IDLE)).await;
        } else {
            tokio::time::sleep(MAINTENANCE_EVERY).await;
        }
        let ceiling = ceiling(groups.iter().map(|group| group.replica.bytes()).collect(), memory_bytes_max);
        let charges = charges(groups.iter().map(|group| &group.replica.usage));
        let mut running = Vec::with_capacity(groups.len());
        for (group, charge) in groups.into_iter().zip(charges) {
            if group.maintain(ceiling, charge).await {
                running.push(group);
            }
        }
        groups = running;
    }
}

/// Once a round: one group is charged with the time that a restart takes for all others, so it makes the node's next snapshot.
///
/// That is the one with the greatest burden. If it were the one with the longest log, groups that have gone quiet would keep
/// theirs for ever, and leave a busy one little.
fn charges<'a>(groups: impl Iterator<Item = &'a Usage>) -> Vec<Duration> {
    let (burdens, times): (Vec<_>, Vec<_>) = groups.map(|usage| (usage.age(), usage.replay().1)).unzip();
    let mut charges = vec![Duration::ZERO; times.len()];
    if let Some(next) = (0..times.len()).max_by_key(|group| burdens[*group]) {
        charges[next] = (times.iter().sum::<Duration>() - times[next]) / RECOVERING_MAX;
    }
    charges
}

/// How much each of these may have so that all together have `total`: those with the most give first.
fn ceiling(mut bytes: Vec<u64>, total: u64) -> u64 {
    bytes.sort_unstable();
    let mut left = total;
    let mut share = total;
    for (index, has) in bytes.iter().enumerate() {
        share = left / (bytes.len() - index) as u64;
        if *has >= share {
            break;
        }
        left -= has;
    }
    share
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_never_applies_more_log_than_the_state_is_large_nor_for_longer_than_seconds() {
        let is_due = |log, seconds, state| is_snapshot_due((log, Duration::from_secs(seconds)), state, &(10..=100));
        assert!(!is_due(50, 1, 60) && is_due(70, 1, 60));
        assert!(!is_due(10, 1, 0), "a small state is not written for each entry");
        let is_due_on_a_full_disk = |log| is_snapshot_due((log, Duration::ZERO), 0, &(0..=100));
        assert!(is_due_on_a_full_disk(1) && !is_due_on_a_full_disk(0));
        assert!(is_due(101, 1, 1_000), "nor has a large one any log");
        assert!(is_due(11, 6, 60), "many small entries take long, whatever their bytes");
    }

    #[test]
    fn a_log_that_alters_many_pieces_is_due_sooner_but_never_at_once() {
        let is_due = |ms, pieces| is_snapshot_due((0, Duration::from_millis(ms) + decoding_time(pieces)), 0, &(1..=1));
        assert!(!is_due(2_500, 100) && is_due(2_500, 5_000));
        assert!(!is_due(1_500, u32::MAX));
    }

    /// A thousand rounds in which the first groups share 80 ms of work: the snapshots of each, and the most that a restart
    /// would have applied.
    fn work(groups: &[Usage; 8], busy: u32) -> ([u32; 8], Duration) {
        let (mut snapshots, mut longest) = ([0; 8], Duration::ZERO);
        for _ in 0..1_000 {
            groups[..busy as usize].iter().for_each(|usage| usage.applied(0, Duration::from_millis(80) / busy));
            for ((usage, charge), made) in groups.iter().zip(charges(groups.iter())).zip(&mut snapshots) {
                if is_snapshot_due((0, usage.replay().1 + charge), 0, &(1..=1)) {
                    usage.snapshot_begins();
                    *made += 1;
                }
            }
            longest = longest.max(groups.iter().map(|usage| usage.replay().1).sum());
        }
        (snapshots, longest)
    }

    #[test]
    fn many_busy_groups_share_the_time_of_a_restart_and_each_writes_less_often_than_one_alone() {
        let (([alone, ..], _), (each, longest)) = (work(&Default::default(), 1), work(&Default::default(), 8));
        assert!(longest <= REPLAY_TIME_MAX * RECOVERING_MAX, "{longest:?}");
        assert!(each.iter().all(|made| (1..alone).contains(made)), "{each:?} against {alone}");
    }

    #[test]
    fn groups_that_have_gone_quiet_make_one_more_snapshot_and_leave_the_time_to_the_busy_one() {
        let (groups, ([alone, ..], _)) = (Default::default(), work(&Default::default(), 1));
        work(&groups, 8);
        let ([busy, quiet @ ..], _) = work(&groups, 1);
        assert!(busy <= alone + 3 && quiet.iter().all(|made| *made <= 1), "{busy} against {alone}, {quiet:?}");
    }

    #[test]
    fn a_pause_within_an_entry_is_little_load_and_many_short_entries_count_in_full() {
        let (paused, busy, second) = (Usage::default(), Usage::default(), Duration::from_secs(1));
        paused.applied(100, second);
        (0..100).for_each(|_| busy.applied(1, second / 100));
        assert!(paused.busy() < second / 10);
        assert_eq!(busy.busy(), second);
        assert_eq!(paused.replay(), busy.replay(), "an entry that was slow may be so again at a restart");
    }

    #[test]
    fn a_snapshot_that_had_no_room_stays_due_until_the_next_one_begins() {
        let usage = Usage::default();
        usage.snapshot_is_owed();
        assert!(is_snapshot_due(usage.replay(), 1 << 30, &(1 << 20..=1 << 40)));
        usage.snapshot_begins();
        assert!(!is_snapshot_due(usage.replay(), 0, &(0..=100)));
    }

    #[test]
    fn a_group_that_is_alone_in_use_has_all_memory_and_the_largest_give_first() {
        assert_eq!(ceiling(vec![0, 90, 0], 100), 100);
        assert_eq!(ceiling(vec![10, 20, 30], 100), 70);
        assert_eq!(ceiling(vec![200, 10, 80], 100), 45);
        assert_eq!(ceiling(vec![200, 200, 200, 200], 100), 25);
        assert_eq!(ceiling(vec![], 100), 100);
    }
}
