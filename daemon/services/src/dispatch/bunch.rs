//! How many ready jobs one worker gets while others wait too.
//!
//! Jobs are shared among all who wait. But each share costs a command and a message, and so does its ack. So a worker gets a
//! few jobs at once where the next choices soon make up for it: where workers are many, or jobs flow fast.

use std::time::Duration;

use tokio::time::Instant;

/// Jobs that go to one worker together though its share is smaller.
const BUNCH_MAX: u32 = 8;
/// For so many workers in line, a bunch may have one job.
const WORKERS_PER_JOB: u32 = 8;
/// The flow is counted in periods of this length.
const PERIOD: Duration = Duration::from_millis(100);
/// A worker gets at least so many bunches in a period.
const BUNCHES_MIN: u32 = 4;

/// The jobs that one line has given out lately.
pub(super) struct Flow {
    period_began: Instant,
    /// In this period, and in the two before it. The smaller of those counts, so that one burst is no flow.
    jobs: [u32; 3],
}

impl Flow {
    pub(super) fn new(now: Instant) -> Self {
        Self { period_began: now, jobs: [0; 3] }
    }

    pub(super) fn gave(&mut self, jobs: u32, now: Instant) {
        self.advance(now);
        self.jobs[0] = self.jobs[0].saturating_add(jobs);
    }

    /// How many jobs one of so many workers may get at once, however small its share is.
    pub(super) fn bunch(&mut self, workers: usize, now: Instant) -> u32 {
        self.advance(now);
        let workers = u32::try_from(workers).unwrap_or(u32::MAX).max(1);
        let by_flow = self.jobs[1].min(self.jobs[2]) / workers / BUNCHES_MIN;
        by_flow.max(workers / WORKERS_PER_JOB).clamp(1, BUNCH_MAX)
    }

    fn advance(&mut self, now: Instant) {
        let passed = now.duration_since(self.period_began);
        if passed >= 2 * PERIOD {
            *self = Self::new(now);
        } else if passed >= PERIOD {
            *self = Self { period_began: self.period_began + PERIOD, jobs: [0, self.jobs[0], self.jobs[1]] };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After a second in which so many jobs were given every 10 ms.
    fn flowing(jobs: u32) -> (Flow, Instant) {
        let mut now = Instant::now();
        let mut flow = Flow::new(now);
        for _ in 0..100 {
            flow.gave(jobs, now);
            now += Duration::from_millis(10);
        }
        (flow, now)
    }

    #[test]
    fn bunches_grow_with_each_workers_flow_and_with_the_line_up_to_a_bound() {
        let cases = [(0, 0, 1), (0, 3, 1), (2, 3, 1), (5, 3, 4), (5, 10, 1), (u32::MAX, 3, 8), (0, 24, 3), (0, 500, 8)];
        for (jobs, workers, bunch) in cases {
            let (mut flow, now) = flowing(jobs);
            assert_eq!(flow.bunch(workers, now), bunch, "{jobs} jobs, {workers} workers");
        }
    }

    #[test]
    fn jobs_are_shared_one_by_one_after_a_pause() {
        for periods in [1, 2, 1_000] {
            let (mut flow, now) = flowing(100);
            assert_eq!(flow.bunch(3, now + PERIOD * periods), 1);
        }
    }

    #[test]
    fn one_burst_is_no_flow() {
        let (mut flow, now) = flowing(0);
        flow.gave(10_000, now);
        assert!((0..8).all(|step| flow.bunch(3, now + PERIOD / 2 * step) == 1));
    }
}
