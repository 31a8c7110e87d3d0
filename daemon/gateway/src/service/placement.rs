//! Where jobs and workflows go that may go to any partition.

use std::time::{Duration, Instant};

use bravo_cluster::Cluster;
use bravo_common::ids::partition_group;
use bravo_model::placement::Rule;
use parking_lot::Mutex;

/// How often the load of partitions is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How much the last look counts.
const SMOOTHING: f64 = 0.3;
/// A partition that applies entries for this share of the time has enough to do.
const BUSY: f64 = 0.25;
/// Draws for a partition that has a leader; where a rule has none such, the call waits for one.
const DRAWS_MAX: usize = 16;

/// One of a rule's partitions, drawn by their weights.
pub(crate) fn by_weight(cluster: &Cluster, rule: &Rule) -> u16 {
    let partitions = cluster.partitions();
    let draw = || rule.partition(rand::random_range(0..partitions.max(1)), partitions, rand::random());
    std::iter::repeat_with(draw).take(DRAWS_MAX).find(|partition| is_led(cluster, *partition)).unwrap_or_else(draw)
}

fn is_led(cluster: &Cluster, partition: u16) -> bool {
    cluster.group(partition_group(partition)).is_some_and(|group| group.replica.leader().is_some())
}

/// Where this node puts jobs that may go anywhere.
///
/// Each entry of a partition's log costs much the same, however many commands it carries. So as long as
/// there is little to do, all goes to the first partition, whose entries are then large; when that one is
/// busy, the next one gets its share, and so on. Every node holds every partition, so all come to about the
/// same choice without talking about it.
#[derive(Default)]
pub(crate) struct Placement {
    load: Mutex<Load>,
}

/// How much the partitions have to do.
#[derive(Default)]
struct Load {
    /// When they were last looked at, and how long each had applied entries until then.
    at: Option<(Instant, Vec<Duration>)>,
    /// The share of its time in which each applies entries, smoothed.
    busy: Vec<f64>,
    /// The partition chosen last.
    last: u16,
}

impl Placement {
    /// A partition that has room and a known leader: the lowest one, or, at further attempts, another one.
    pub(crate) fn free_partition(&self, cluster: &Cluster, attempt: usize) -> u16 {
        let partitions = cluster.partitions();
        let group = |partition: u16| cluster.group(partition_group(partition));
        let mut load = self.load.lock();
        if load.at.as_ref().is_none_or(|(at, _)| at.elapsed() >= LOOK_EVERY) {
            let applied = (0..partitions).map(|p| group(p).map_or(Duration::ZERO, |g| g.replica.apply_time()));
            load.look(Instant::now(), applied.collect());
        }
        load.choose(attempt, |partition| is_led(cluster, partition))
    }
}

impl Load {
    fn look(&mut self, now: Instant, applied: Vec<Duration>) {
        self.busy.resize(applied.len(), 0.0);
        if let Some((at, before)) = &self.at {
            let elapsed = now.duration_since(*at).as_secs_f64().max(f64::EPSILON);
            for (busy, (now, before)) in self.busy.iter_mut().zip(applied.iter().zip(before)) {
                *busy += (now.saturating_sub(*before).as_secs_f64() / elapsed - *busy) * SMOOTHING;
            }
        }
        self.at = Some((now, applied));
    }

    fn choose(&mut self, attempt: usize, is_led: impl Fn(u16) -> bool) -> u16 {
        // The last choice is kept until it is busy; another one must be well below that.
        let room = |partition: u16, busy: f64| busy < if partition == self.last { BUSY } else { BUSY / 2.0 };
        let all = || (0u16..).zip(self.busy.iter().copied());
        let free = all().filter(|&(p, busy)| room(p, busy) && is_led(p)).map(|(p, _)| p);
        if let Some(first) = free.cycle().nth(attempt) {
            if attempt == 0 {
                self.last = first;
            }
            return first;
        }
        // All are busy: share the load.
        let mut led: Vec<(u16, f64)> = all().filter(|(p, _)| is_led(*p)).collect();
        led.sort_by(|a, b| a.1.total_cmp(&b.1));
        led.get(attempt.checked_rem(led.len()).unwrap_or(0)).map_or(0, |(partition, _)| *partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_fill_up_one_after_the_other_and_are_left_again() {
        let mut load = Load::default();
        let (mut now, mut applied) = (Instant::now(), vec![Duration::ZERO; 3]);
        let mut after = |load: &mut Load, share: [f64; 3]| {
            for _ in 0..40 {
                now += LOOK_EVERY;
                applied.iter_mut().zip(share).for_each(|(applied, share)| *applied += LOOK_EVERY.mul_f64(share));
                load.look(now, applied.clone());
            }
            load.choose(0, |_| true)
        };
        assert_eq!(after(&mut load, [0.0, 0.0, 0.0]), 0);
        assert_eq!(after(&mut load, [0.2, 0.0, 0.0]), 0, "it stays while there is room");
        assert_eq!(after(&mut load, [0.3, 0.0, 0.0]), 1);
        assert_eq!(after(&mut load, [0.2, 0.2, 0.0]), 1, "it does not go back and forth");
        assert_eq!(after(&mut load, [0.4, 0.5, 0.6]), 0, "the least busy of busy ones");
        assert_eq!(after(&mut load, [0.0, 0.1, 0.0]), 0);
    }

    #[test]
    fn a_partition_without_a_leader_gets_nothing_and_a_further_attempt_goes_elsewhere() {
        let mut load = Load::default();
        load.look(Instant::now(), vec![Duration::ZERO; 3]);
        assert_eq!((load.choose(0, |p| p != 0), load.choose(1, |p| p != 0)), (1, 2));
        assert_eq!(load.choose(0, |_| false), 0);
    }
}
