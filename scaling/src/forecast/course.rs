//! How arrivals go on from the shape of the last ticks: whether a jump stays, a rise continues, a burst fades.
//!
//! The experts of the ensemble are weighed by how they did lately, so after a calm hour the slow ones speak when a burst
//! begins. This forecaster is told the situation instead: how the last two ticks and averages of all speeds lie to each
//! other. It is a mixture of three normal distributions whose weights, means and spreads are linear in these signs, and it
//! learns by gradient steps on the likelihood (AdaGrad). All is in roots of counts (Anscombe's transform), in which
//! Poisson noise is 1 at every height.

use std::array::from_fn;
use std::collections::VecDeque;

use super::ensemble::Chance;

/// Memories of the averages, in ticks.
const MEMORIES: [f64; 7] = [2.0, 4.0, 8.0, 20.0, 80.0, 400.0, 2000.0];
/// Which of them a forecast starts from, which is that of the last while, and which gives the scale.
const BASE: usize = 1;
const WHILE: usize = 4;
const SLOWEST: usize = 6;
const RHYTHMS: usize = 2;
/// A constant, two ticks, the averages, the season and the rhythms.
const SIGNS: usize = 4 + MEMORIES.len() + RHYTHMS;
const SIGN_MAX: f64 = 6.0;
/// What is believed at first of each part: the logarithm of its weight, its shift, and the logarithm of its spread. Most
/// windows are like the last ones, some stray, and a few rise far.
const PARTS: [[f64; 3]; 3] = [[2.0, 0.0, -1.0], [0.5, 0.0, 0.0], [-1.5, 1.5, 0.8]];
const VARIANCE_MIN: f64 = 0.5;
const RATE: f64 = 0.05;
/// The sum of squared gradients at the start, which keeps the first steps small.
const SQUARES_FIRST: f64 = 10.0;
const GRADIENT_MAX: f64 = 4.0;
/// How far one round moves what is known of a phase of a rhythm.
const PHASE_RATE: f64 = 0.1;
/// Its largest share in the forecast, and the ticks after which it has half of that.
const TRUST_MAX: f64 = 0.8;
const TRUST_TICKS: f64 = 500.0;

fn root(count: f64) -> f64 {
    2.0 * (count + 0.375).sqrt()
}

/// What was known at one tick.
#[derive(Clone, Copy, Debug)]
struct Situation {
    tick: u64,
    signs: [f64; SIGNS],
    base: f64,
    /// What signs, shifts and spreads are measured in, so that they mean the same for ten jobs as for a million.
    unit: f64,
}

/// One number that is linear in the signs.
#[derive(Clone, Copy, Debug)]
struct Line {
    weights: [f64; SIGNS],
    squares: [f64; SIGNS],
}

impl Line {
    fn new(constant: f64) -> Self {
        Self { weights: from_fn(|i| if i == 0 { constant } else { 0.0 }), squares: [SQUARES_FIRST; SIGNS] }
    }

    fn at(&self, of: &Situation) -> f64 {
        self.weights.iter().zip(&of.signs).map(|(weight, sign)| weight * sign).sum()
    }

    fn learn(&mut self, of: &Situation, gradient: f64) {
        for ((weight, squares), sign) in self.weights.iter_mut().zip(&mut self.squares).zip(&of.signs) {
            let step = gradient.clamp(-GRADIENT_MAX, GRADIENT_MAX) * sign;
            *squares += step * step;
            *weight += RATE * step / squares.sqrt();
        }
    }
}

/// One normal distribution of the mixture.
struct Part {
    share: f64,
    mean: f64,
    variance: f64,
}

/// Shares that add up to 1, of their logarithms.
fn shares<const N: usize>(logs: [f64; N]) -> [f64; N] {
    let top = logs.iter().copied().fold(f64::MIN, f64::max);
    let raw = logs.map(|log| (log - top).exp());
    let sum: f64 = raw.iter().sum();
    raw.map(|share| share / sum)
}

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Course {
    lead: usize,
    window: usize,
    lines: [[Line; 3]; PARTS.len()],
    /// The weighted sum and the weight of each average.
    averages: [(f64, f64); MEMORIES.len()],
    /// For each rhythm and each of its phases, how far windows came to lie from their base.
    phases: Vec<Vec<f64>>,
    recent: VecDeque<f64>,
    pending: VecDeque<Situation>,
    learned: u64,
}

impl Course {
    /// For windows of `window` ticks that begin `lead` ticks ahead.
    pub(crate) fn new(lead: usize, window: usize, rhythms: &[usize]) -> Self {
        Self {
            lead,
            window,
            lines: PARTS.map(|part| part.map(Line::new)),
            averages: Default::default(),
            phases: rhythms.iter().take(RHYTHMS).map(|period| vec![0.0; *period]).collect(),
            recent: VecDeque::new(),
            pending: VecDeque::new(),
            learned: 0,
        }
    }

    /// Takes in the arrivals of a tick; `season` is what the season expects of the window ahead.
    pub(crate) fn learn(&mut self, arrivals: f64, season: Option<f64>) {
        self.learned += 1;
        for ((sum, weight), ticks) in self.averages.iter_mut().zip(MEMORIES) {
            let keep = 1.0 - 1.0 / ticks;
            (*sum, *weight) = (*sum * keep + arrivals, *weight * keep + 1.0);
        }
        let before = self.recent.back().copied().unwrap_or(arrivals);
        self.recent.push_back(arrivals);
        if self.recent.len() > self.window {
            self.recent.pop_front();
        }
        if self.pending.len() == self.lead + self.window
            && let Some(then) = self.pending.pop_front()
        {
            self.judge(&then, root(self.recent.iter().sum()));
        }
        self.pending.push_back(self.situation([arrivals, before], season));
    }

    /// Arrivals in a window, by one of the averages.
    fn average(&self, which: usize) -> f64 {
        let (sum, weight) = self.averages[which];
        sum / weight.max(1.0) * self.window as f64
    }

    fn situation(&self, ticks: [f64; 2], season: Option<f64>) -> Situation {
        let (base, unit) = (root(self.average(BASE)), (root(self.average(SLOWEST)) / 4.0).max(1.0));
        let counts = ticks.into_iter().map(|count| count * self.window as f64);
        let counts = counts.chain((0..MEMORIES.len()).map(|which| self.average(which)));
        let counts = counts.chain([season.unwrap_or_else(|| self.average(BASE))]);
        let phases = self.phases.iter().map(|phases| phases[(self.learned % phases.len() as u64) as usize]);
        let mut shifts = counts.map(|count| root(count) - base).chain(phases);
        let mut sign = || shifts.next().map_or(0.0, |shift| (shift / unit).clamp(-SIGN_MAX, SIGN_MAX));
        Situation { tick: self.learned, signs: from_fn(|i| if i == 0 { 1.0 } else { sign() }), base, unit }
    }

    fn parts(&self, of: &Situation) -> [Part; PARTS.len()] {
        let shares = shares::<{ PARTS.len() }>(from_fn(|i| self.lines[i][0].at(of)));
        from_fn(|i| {
            let [_, shift, spread] = &self.lines[i];
            let spread = spread.at(of).clamp(-4.0, 2.5).exp() * of.unit;
            Part { share: shares[i], mean: of.base + shift.at(of) * of.unit, variance: VARIANCE_MIN + spread * spread }
        })
    }

    fn judge(&mut self, then: &Situation, came: f64) {
        let parts = self.parts(then);
        let log = |part: &Part| {
            (part.share + 1e-9).ln() - (part.variance.ln() + (came - part.mean).powi(2) / part.variance) / 2.0
        };
        let blames = shares(parts.each_ref().map(log));
        for (([weight, shift, spread], part), blame) in self.lines.iter_mut().zip(&parts).zip(blames) {
            let (off, variance) = (came - part.mean, part.variance);
            weight.learn(then, blame - part.share);
            shift.learn(then, blame * off / variance * then.unit);
            spread.learn(then, blame * (off * off / variance - 1.0) * (1.0 - VARIANCE_MIN / variance));
        }
        for phases in &mut self.phases {
            let phase = (then.tick % phases.len() as u64) as usize;
            phases[phase] += PHASE_RATE * (came - then.base - phases[phase]);
        }
    }

    /// Its share in the forecast. Less than one job in a window has no shape, and is far from normal.
    fn trust(&self) -> f64 {
        let jobs = self.average(BASE).max(self.average(WHILE)).powi(2);
        TRUST_MAX * self.learned as f64 / (self.learned as f64 + TRUST_TICKS) * jobs / (jobs + 1.0)
    }

    /// Mixes what it expects into the chances of others.
    pub(crate) fn mix(&self, mut chances: Vec<Chance>) -> Vec<Chance> {
        let trust = self.trust();
        let Some(now) = self.pending.back().filter(|_| trust > 1e-4) else { return chances };
        for chance in &mut chances {
            chance.share *= 1.0 - trust;
        }
        // Each part as points that are a third of its spread apart.
        let points: [f64; 21] = from_fn(|i| (i as f64 - 10.0) / 3.0);
        let weights = shares(points.map(|z| -z * z / 2.0));
        for part in self.parts(now) {
            chances.extend(points.iter().zip(weights).map(|(z, weight)| {
                let root = (part.mean + z * part.variance.sqrt()).max(0.0);
                Chance { arrivals: (root * root / 4.0 - 0.375).max(0.0), share: trust * part.share * weight }
            }));
        }
        chances
    }
}
