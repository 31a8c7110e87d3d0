//! The blocks that keep a pool from changing too fast or to and fro, as Kubernetes has them.

use std::collections::VecDeque;

use crate::settings::{Behaviour, Block};

/// Numbers that are remembered. Versions up to 0.10.0 would never shorten a stored list that is longer.
const MEMORY_MAX: usize = 240;

/// Wishes and sizes of the last while.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Brake {
    wishes: VecDeque<(f64, u32)>,
    sizes: VecDeque<(f64, u32)>,
}

fn remember(past: &mut VecDeque<(f64, u32)>, t: f64, n: u32) {
    past.push_back((t, n));
    if past.len() > MEMORY_MAX {
        *past = extremes(past, t);
    }
}

/// The latest of those numbers that are below or above all later ones. No other is the least or the most of a window up to `now`.
fn extremes(past: &VecDeque<(f64, u32)>, now: f64) -> VecDeque<(f64, u32)> {
    let (mut kept, mut low, mut high) = (VecDeque::new(), u32::MAX, 0);
    // A clock that was set back leaves times that are yet to come.
    for &(t, n) in past.iter().rev().filter(|(t, _)| *t <= now) {
        if (n < low || n > high) && kept.len() < MEMORY_MAX {
            kept.push_front((t, n));
            (low, high) = (low.min(n), high.max(n));
        }
    }
    kept
}

fn since(past: &VecDeque<(f64, u32)>, from: f64) -> impl Iterator<Item = u32> {
    past.iter().filter(move |(t, _)| *t > from).map(|(_, n)| *n)
}

impl Brake {
    /// What may be done at `t` of the wish for `wish` agents, with `now` of them.
    pub fn apply(&mut self, t: f64, now: u32, wish: u32, limits: &Behaviour) -> u32 {
        remember(&mut self.wishes, t, wish);
        let low = since(&self.wishes, t - limits.up.stabilisation_s.max(1e-6)).min().unwrap_or(wish);
        let high = since(&self.wishes, t - limits.down.stabilisation_s.max(1e-6)).max().unwrap_or(wish);
        let calm = if now < low { low } else { now.min(high) };
        remember(&mut self.sizes, t, now);
        let base = |block: &Block| since(&self.sizes, t - block.period_s - 1e-6);
        if calm > now && limits.up.period_s > 0.0 {
            let base = base(&limits.up).min().unwrap_or(now);
            return calm.min((f64::from(base) * (1.0 + limits.up.percent / 100.0)).ceil() as u32).max(now);
        }
        if calm < now && limits.down.period_s > 0.0 {
            let base = base(&limits.down).max().unwrap_or(now);
            return calm.max((f64::from(base) * (1.0 - limits.down.percent / 100.0)) as u32).min(now);
        }
        calm
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_of_an_hour_holds_with_ticks_of_a_second() {
        let block = Block { stabilisation_s: 3600.0, percent: 100.0, period_s: 0.0 };
        let (mut brake, limits) = (Brake::default(), Behaviour { up: block, down: block });
        brake.apply(0.0, 50, 50, &limits);
        let shrinks = (1..4000).find(|t| brake.apply(f64::from(*t), 50, 1 + t % 7, &limits) < 50);
        assert_eq!(shrinks, Some(3600));
    }

    #[test]
    fn every_window_has_the_least_and_the_most_of_all_its_ticks() {
        let (mut past, mut all) = (VecDeque::new(), VecDeque::new());
        for tick in 0..3000_u32 {
            let (t, n) = (f64::from(tick), tick.abs_diff(1700) / 10 + (tick.wrapping_mul(2_654_435_761) >> 27));
            remember(&mut past, t, n);
            all.push_back((t, n));
            for window in [1.0, 30.0, 300.0, 2000.0] {
                let ends = |ticks| (since(ticks, t - window).min(), since(ticks, t - window).max());
                assert_eq!(ends(&past), ends(&all), "{window} s up to {t}");
            }
        }
    }

    #[test]
    fn memory_is_bounded_and_outlives_no_clock_that_is_set_back() {
        let mut past = VecDeque::new();
        (1000..2000).for_each(|n| remember(&mut past, f64::from(n), n));
        assert_eq!((past.len(), past.back()), (MEMORY_MAX, Some(&(1999.0, 1999))));
        remember(&mut past, 5.0, 1);
        assert_eq!(past, [(5.0, 1)]);
    }
}
