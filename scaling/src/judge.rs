//! Forecasts on trial: how often reality stays below the 90 % quantile, and whether the plain rule does better.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The share of windows that are to stay below the upper quantile.
pub(crate) const UPPER: f64 = 0.9;
/// How far one verdict moves the level: by `STEP` over the root of how many there were, within these bounds.
const STEP: f64 = 0.3;
const STEPS: (f64, f64) = (0.005, 0.03);
/// The highest level that is asked for only because little was seen: beyond it lies what was believed before anything was.
const UNSURE_MAX: f64 = 0.97;
const KEEP: f64 = 0.995;
/// Verdicts before the forecast may be sent away.
const TRIAL_MIN: f64 = 45.0;
/// How much worse than the plain rule a forecast must be to be sent away, and to be called back.
const WORSE: f64 = 2.0;
const WELL: f64 = 1.6;

/// Asks for that level of the forecast's distribution below which reality stays 90 % of the time, whatever the
/// distribution itself claims (adaptive conformal inference, Gibbs and Candès 2021), in steps that become smaller
/// (Angelopoulos, Barber, Bates 2024).
///
/// `windows` are those that were judged and do not overlap. Of `n` of them, 90 % say no more than the quantile at
/// `0.9 (n + 1) / n` does (split conformal prediction): who has seen little asks for more.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Calibration {
    level: f64,
}

impl Default for Calibration {
    fn default() -> Self {
        Self { level: UPPER }
    }
}

impl Calibration {
    /// The level to ask for.
    fn level(&self, windows: f64) -> f64 {
        self.level.max((self.level + UPPER / windows).min(UNSURE_MAX))
    }

    /// Learns whether reality stayed below.
    fn learn(&mut self, below: bool, windows: f64) {
        let step = (STEP / windows.sqrt()).clamp(STEPS.0, STEPS.1);
        let towards = if below { -(1.0 - UPPER) } else { UPPER };
        self.level = (self.level + step * towards).clamp(0.5, 0.999);
    }
}

/// A pending forecast: our upper quantile and that of the plain rule.
type Bet = (f64, f64);

/// The trial of the forecast beside the plain rule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Judge {
    bets: VecDeque<Bet>,
    recent: VecDeque<f64>,
    /// Our loss and theirs, lately.
    ours: f64,
    theirs: f64,
    /// All windows that were judged, and those that stayed below our upper quantile.
    verdicts: f64,
    covered: f64,
    away: bool,
    calibration: Calibration,
}

/// The pinball loss: what an upper quantile costs that was too low or too high.
fn loss(quantile: f64, came: f64) -> f64 {
    let above = came - quantile;
    if above > 0.0 { UPPER * above } else { (UPPER - 1.0) * above }
}

impl Judge {
    /// Takes in the arrivals of a step, and judges the bet whose window of `window` steps they end.
    pub fn learn(&mut self, arrivals: f64, lead: usize, window: usize) {
        self.judge(arrivals, lead, window, false);
    }

    /// The same. A forecast that `is_excused` loses no more than the plain rule does.
    pub(crate) fn judge(&mut self, arrivals: f64, lead: usize, window: usize, is_excused: bool) {
        self.recent.push_back(arrivals);
        while self.recent.len() > window {
            self.recent.pop_front();
        }
        while self.bets.len() >= lead + window {
            let Some((ours, theirs)) = self.bets.pop_front() else { break };
            let came: f64 = self.recent.iter().sum();
            let below = came <= ours;
            let (our_loss, their_loss) = (loss(ours, came), loss(theirs, came));
            self.ours = self.ours * KEEP + if is_excused { our_loss.min(their_loss) } else { our_loss };
            self.theirs = self.theirs * KEEP + their_loss;
            self.covered += f64::from(u8::from(below));
            self.verdicts += 1.0;
            self.calibration.learn(below, self.verdicts / window as f64);
        }
        self.away = self.verdicts >= TRIAL_MIN && self.ours > self.theirs * if self.away { WELL } else { WORSE };
    }

    /// The level of the forecast's distribution at which its upper quantile is, for windows of `window` steps.
    pub fn level(&self, window: usize) -> f64 {
        self.calibration.level(self.verdicts / window as f64)
    }

    /// Notes what was forecast at this step.
    pub fn bet(&mut self, ours: f64, theirs: f64) {
        self.bets.push_back((ours, theirs));
    }

    /// Our loss over that of the plain rule, when the forecast is to be left aside.
    pub fn verdict(&self) -> Option<f64> {
        self.away.then(|| self.ours / self.theirs.max(1e-9))
    }

    /// The share of windows that stayed below the upper quantile.
    pub fn coverage(&self) -> f64 {
        if self.verdicts > 0.0 { self.covered / self.verdicts } else { UPPER }
    }
}
