//! What is remembered of one agent type: enough to build every model anew, and never more.
//!
//! Four days by tick and four weeks by five minutes, once for the arrivals and once for the completions. It is all that a
//! replica needs to go on where another stopped, and a model is a function of the arrivals.

use std::collections::VecDeque;
use std::ops::Range;

/// Ticks that are kept: four days of 15 s.
pub const TICKS_MAX: usize = 23_040;
/// Roll-ups that are kept: four weeks of five minutes.
pub const ROLLUPS_MAX: usize = 8_064;
/// Ticks of one roll-up.
pub(crate) const ROLLUP_TICKS: u64 = 20;

/// Jobs by tick and by five minutes: those that arrived, or those that were completed.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct History {
    /// Ticks that were seen in all.
    pub seen: u64,
    ticks: VecDeque<u32>,
    rollups: Vec<u32>,
    open: u32,
}

impl History {
    /// The history in which these roll-ups and the ticks after them are all that ever was, the oldest first; what is too old
    /// is left out.
    pub(crate) fn of(older: &[u32], ticks: &[u32]) -> Self {
        let kept = &older[older.len().saturating_sub(ROLLUPS_MAX)..];
        let seen = kept.len() as u64 * ROLLUP_TICKS;
        let mut own = Self { seen, rollups: kept.to_vec(), ..Self::default() };
        for jobs in ticks {
            own.push(*jobs);
        }
        own
    }

    /// Roll-ups of what is older than the ticks, and the ticks that follow them; the oldest first. Ticks that are part of
    /// a roll-up whose first ones are forgotten are in the roll-up alone.
    pub(crate) fn parts(&self) -> (Vec<u32>, Vec<u32>) {
        let first = self.first().next_multiple_of(ROLLUP_TICKS);
        let older = (first / ROLLUP_TICKS).saturating_sub(self.first_rollup()) as usize;
        let older = &self.rollups[..older.min(self.rollups.len())];
        let skip = (first - self.first()) as usize;
        (older.to_vec(), self.ticks.iter().skip(skip).copied().collect())
    }

    /// Adds the jobs of one tick; returns the roll-up that it completed.
    pub fn push(&mut self, jobs: u32) -> Option<f64> {
        self.seen += 1;
        if self.ticks.len() == TICKS_MAX {
            self.ticks.pop_front();
        }
        self.ticks.push_back(jobs);
        self.open = self.open.saturating_add(jobs);
        if !self.seen.is_multiple_of(ROLLUP_TICKS) {
            return None;
        }
        if self.rollups.len() == ROLLUPS_MAX {
            // A day at once: a slice that is whole is worth a rare move.
            self.rollups.drain(..ROLLUPS_MAX / 28);
        }
        let whole = std::mem::take(&mut self.open);
        self.rollups.push(whole);
        Some(f64::from(whole))
    }

    /// Keeps only a share of the jobs of the ticks with these numbers.
    pub(crate) fn thin(&mut self, ticks: Range<u64>, share: f64) {
        let (first, first_rollup) = (self.first(), self.first_rollup());
        let mut carry = 0.0;
        for tick in ticks.start.max(first_rollup * ROLLUP_TICKS)..ticks.end.min(self.seen) {
            let rollup = self.rollups.get_mut((tick / ROLLUP_TICKS - first_rollup) as usize).unwrap_or(&mut self.open);
            if let Some(jobs) = tick.checked_sub(first).and_then(|at| self.ticks.get_mut(at as usize)) {
                carry += f64::from(*jobs) * (1.0 - share);
                let gone = (carry as u32).min(*jobs);
                carry -= f64::from(gone);
                *jobs -= gone;
                *rollup = rollup.saturating_sub(gone);
            } else if tick.is_multiple_of(ROLLUP_TICKS) {
                // The ticks of this roll-up are forgotten.
                *rollup = (f64::from(*rollup) * share).round() as u32;
            }
        }
    }

    /// The jobs by tick, the oldest first.
    pub fn ticks(&self) -> impl ExactSizeIterator<Item = f64> {
        self.ticks.iter().map(|n| f64::from(*n))
    }

    /// The jobs of the ticks from number `tick` on.
    pub(crate) fn ticks_from(&self, tick: u64) -> impl Iterator<Item = f64> {
        let skip = (tick.saturating_sub(self.first()) as usize).min(self.ticks.len());
        self.ticks.range(skip..).map(|n| f64::from(*n))
    }

    /// The jobs by five minutes, the oldest first.
    pub fn rollups(&self) -> &[u32] {
        &self.rollups
    }

    /// The number of the first tick that is kept.
    pub fn first(&self) -> u64 {
        self.seen - self.ticks.len() as u64
    }

    /// The number of the first roll-up that is kept.
    pub fn first_rollup(&self) -> u64 {
        self.seen / ROLLUP_TICKS - self.rollups.len() as u64
    }
}
