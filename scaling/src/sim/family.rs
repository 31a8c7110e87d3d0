//! Families of made-up loads, to judge a controller by loads that it was not tuned to.
//!
//! Each load is four days of Poisson arrivals: a base with a daily wave, and surges on top of it. The numbers here were
//! fixed before the controller was tuned. Tune on the seeds below [`JUDGED_FROM`] only.

use std::f64::consts::TAU;

use super::trace::{Making, Trace, draw};

/// The first seed of the loads that are kept to judge by.
pub const JUDGED_FROM: u64 = 100;
const BIN_S: f64 = 15.0;
const DAY_S: f64 = 86_400.0;
const DAYS: f64 = 4.0;
/// The share of its beats that a clock skips.
const SKIPPED: f64 = 0.2;

/// What comes on top of the base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Surge {
    /// Every 20 minutes about twice the base, for about four minutes.
    Small,
    /// Every 40 minutes a burst of about six minutes: most are small, one in twenty is over six times the base.
    Large,
    /// Every four hours a rise that grows for half an hour, to 3 to 7 times the base.
    Rise,
}

/// A family of loads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Family {
    /// Its name, which is fit for a file.
    pub name: &'static str,
    /// Surges that begin at random times.
    random: &'static [Surge],
    /// Surges that begin on a rhythm. Their size and length are random anyway.
    clocked: &'static [Surge],
}

/// All families.
pub const FAMILIES: [Family; 9] = [
    Family { name: "small-bursts", random: &[Surge::Small], clocked: &[] },
    Family { name: "large-bursts", random: &[Surge::Large], clocked: &[] },
    Family { name: "rises", random: &[Surge::Rise], clocked: &[] },
    Family { name: "both", random: &[Surge::Large, Surge::Rise], clocked: &[] },
    Family { name: "small-bursts-rhythm", random: &[], clocked: &[Surge::Small] },
    Family { name: "large-bursts-rhythm", random: &[], clocked: &[Surge::Large] },
    Family { name: "rises-rhythm", random: &[], clocked: &[Surge::Rise] },
    Family { name: "both-rhythm", random: &[], clocked: &[Surge::Large, Surge::Rise] },
    Family { name: "mixed", random: &[Surge::Large], clocked: &[Surge::Rise] },
];

struct Draws {
    seed: u64,
    n: u64,
}

impl Draws {
    /// Above 0, up to 1.
    fn even(&mut self) -> f64 {
        self.n += 1;
        1.0 - draw(self.seed, self.n)
    }

    fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.even()
    }

    fn log_normal(&mut self, median: f64, sigma: f64) -> f64 {
        median * (sigma * (-2.0 * self.even().ln()).sqrt() * (TAU * self.even()).cos()).exp()
    }

    fn poisson(&mut self, mean: f64) -> f64 {
        let (mut count, mut left) = (0.0, mean + self.even().ln());
        while left > 0.0 {
            count += 1.0;
            left += self.even().ln();
        }
        count
    }
}

impl Surge {
    fn gap_s(self) -> f64 {
        match self {
            Self::Small => 1200.0,
            Self::Large => 2400.0,
            Self::Rise => 14_400.0,
        }
    }

    /// What one adds, in times the base, and the seconds for which it grows, stays and fades.
    fn shape(self, draws: &mut Draws) -> (f64, [f64; 3]) {
        let sudden = |draws: &mut Draws, median_s: f64| {
            [draws.between(0.0, 60.0), draws.log_normal(median_s, 0.6), draws.between(0.0, 120.0)]
        };
        match self {
            Self::Small => (draws.log_normal(1.0, 0.4), sudden(draws, 240.0)),
            Self::Large => ((0.7 * draws.even().powf(-1.0 / 1.5)).min(10.0), sudden(draws, 360.0)),
            Self::Rise => {
                let times = [draws.between(1500.0, 2100.0), draws.between(0.0, 1800.0), draws.between(600.0, 3600.0)];
                (draws.between(2.0, 6.0), times)
            }
        }
    }

    fn add(self, rates: &mut [f64], is_clocked: bool, draws: &mut Draws) {
        // A clock beats in whole five minutes, as schedules do.
        let period_s = (self.gap_s() * draws.between(0.6, 1.2) / 300.0).round() * 300.0;
        let mut from_s = -draws.between(0.0, period_s);
        while from_s < DAYS * DAY_S {
            from_s += if is_clocked { period_s } else { -self.gap_s() * draws.even().ln() };
            if is_clocked && draws.even() < SKIPPED {
                continue;
            }
            let (height, [grow_s, stay_s, fade_s]) = self.shape(draws);
            let all_s = grow_s + stay_s + fade_s;
            let bins = rates.iter_mut().enumerate().skip((from_s / BIN_S) as usize).take((all_s / BIN_S) as usize + 2);
            for (bin, rate) in bins {
                let since_s = (bin as f64 + 0.5) * BIN_S - from_s;
                *rate += height * (since_s / grow_s).min((all_s - since_s) / fade_s).clamp(0.0, 1.0);
            }
        }
    }
}

impl Family {
    /// The load of a seed, at the size to which a backtest scales traces by default.
    pub fn trace(&self, seed: u64) -> Trace {
        let mut draws =
            Draws { seed: self.name.bytes().fold(seed, |n, byte| n.wrapping_mul(31) ^ u64::from(byte)), n: 0 };
        let (wave, phase) = (draws.between(0.0, 0.5), draws.even());
        let base = |bin: usize| 1.0 + wave * (TAU * (bin as f64 * BIN_S / DAY_S + phase)).sin();
        let mut rates: Vec<f64> = (0..(DAYS * DAY_S / BIN_S) as usize).map(base).collect();
        for (surges, is_clocked) in [(self.random, false), (self.clocked, true)] {
            for surge in surges {
                surge.add(&mut rates, is_clocked, &mut draws);
            }
        }
        let mut trace = Trace { bin_s: BIN_S, services: vec![None; rates.len()], counts: rates };
        // Counts are drawn at their final size, since scaling them afterwards would change their noise.
        let making = Making::default();
        let scale = trace.scale(&vec![making.service_s; trace.counts.len()], making.peak);
        for count in &mut trace.counts {
            *count = draws.poisson(*count * scale);
        }
        trace
    }
}
