//! How many jobs of many lanes are served in so many turns.

/// Sums over lanes, those with the fewest turns to take first, so that nobody walks all lanes for each job.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns {
    sums: Vec<Sum>,
}

/// Up to a lane; the first is before them all.
#[derive(Clone, Copy, Debug)]
struct Sum {
    /// Turns that the lane takes until its jobs are done.
    turns: f64,
    /// Jobs of it and those before it.
    jobs: f64,
    /// The weights of those behind it.
    weight_behind: f64,
}

/// What waits in a lane with one priority, and its weight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    pub(super) jobs: f64,
    pub(super) weight: f64,
}

impl Waiting {
    /// Jobs that are served in so many turns.
    pub(super) fn served(self, turns: f64) -> f64 {
        self.jobs.min(turns * self.weight)
    }
}

impl Turns {
    pub(super) fn of(lanes: impl Iterator<Item = Waiting>) -> Self {
        let mut lanes: Vec<Waiting> = lanes.filter(|lane| lane.jobs > 0.0).collect();
        lanes.sort_unstable_by(|a, b| (a.jobs / a.weight).total_cmp(&(b.jobs / b.weight)));
        let none = Sum { turns: 0.0, jobs: 0.0, weight_behind: lanes.iter().map(|lane| lane.weight).sum() };
        let sums = lanes.iter().scan(none, |sum, lane| {
            *sum = Sum {
                turns: lane.jobs / lane.weight,
                jobs: sum.jobs + lane.jobs,
                weight_behind: sum.weight_behind - lane.weight,
            };
            Some(*sum)
        });
        Self { sums: std::iter::once(none).chain(sums).collect() }
    }

    /// Jobs of all lanes that were served in so many turns.
    pub(super) fn served(&self, turns: f64) -> f64 {
        let done = self.sums.partition_point(|sum| sum.turns <= turns);
        self.sums.get(done.saturating_sub(1)).map_or(0.0, |sum| sum.jobs + turns * sum.weight_behind)
    }
}
