//! A trace of arrivals, and the jobs that are made of it.
//!
//! Counts are scaled so that every trace asks for the same pool, spread over their bin, and given service times.
//! Chance is only played: each draw is a function of the seed and its number, so that a report can be had again.

use std::fmt;

use super::pool::Jobs;

/// Bins that a trace may have.
pub(crate) const BINS_MAX: usize = 2_000_000;
/// Jobs that are made of a trace.
pub(crate) const JOBS_MAX: f64 = 20_000_000.0;
/// Ticks over which a trace may go: nearly five years of 15 s.
const TICKS_MAX: f64 = 1e7;
/// The longest bin in seconds, six hours: a minute that is written in milliseconds is none.
const BIN_S_MAX: f64 = 21_600.0;

/// Why a trace cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceError {
    /// No line names this column, or one that may be it.
    Column(&'static str),
    /// Any of these columns may have the arrivals.
    Columns(String),
    /// A cell, in a line counted from 1, cannot be read, or may mean several things.
    Cell {
        /// The line.
        line: usize,
        /// What is in it.
        cell: String,
        /// What is wrong with it.
        why: &'static str,
    },
    /// An answer of Prometheus has this many series, and not one.
    Series(usize),
    /// There are fewer than two bins, or the bins have no length.
    Short,
    /// A line, counted from 1, does not follow the one before at the same distance as most do.
    Uneven(usize),
    /// There are more bins or jobs than are replayed.
    Long,
    /// It goes over more time than is replayed, or has bins that are longer than a pool is sized by.
    Slow,
}

impl fmt::Display for TraceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Column(name) => write!(f, "no line names a column {name}, or one that may be it"),
            Self::Columns(names) => write!(f, "which of these columns has the arrivals: {names}? Name it arrivals"),
            Self::Cell { line, cell, why } => write!(f, "line {line}: {cell:?} {why}"),
            Self::Series(count) => {
                write!(f, "JSON is taken from query_range of Prometheus with one series; this has {count}")
            }
            Self::Short => f.write_str("a trace needs two bins at least, evenly spaced"),
            Self::Uneven(line) => write!(f, "line {line} does not follow the one before as evenly as the others do"),
            Self::Long => write!(f, "a trace has at most {BINS_MAX} bins and {JOBS_MAX:.0} jobs"),
            Self::Slow => write!(
                f,
                "a trace has bins of {BIN_S_MAX:.0} s at most and goes over {TICKS_MAX:.0} ticks at most; is timestamp_s in seconds?"
            ),
        }
    }
}

impl std::error::Error for TraceError {}

/// Arrivals by bin.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trace {
    /// Seconds of a bin.
    pub bin_s: f64,
    /// Arrivals of each bin.
    pub counts: Vec<f64>,
    /// Mean seconds of service of each bin, where the source has it.
    pub services: Vec<Option<f64>>,
}

/// How jobs are made.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Making {
    /// Agents' worth of load at the 99.5th percentile; 0 leaves counts as they are.
    pub peak: f64,
    /// Mean seconds of service.
    pub service_s: f64,
    /// The coefficient of variation of the service (log-normal).
    pub service_cv: f64,
    /// What the draws depend on.
    pub seed: u64,
}

impl Default for Making {
    fn default() -> Self {
        Self { peak: 14.0, service_s: 20.0, service_cv: 1.0, seed: 1 }
    }
}

/// The draw with number `n`, evenly between 0 and 1 (splitmix64).
pub(super) fn draw(seed: u64, n: u64) -> f64 {
    let mut z = seed.wrapping_mul(0xd134_2543_de82_ef95).wrapping_add(n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((z ^ (z >> 31)) >> 11) as f64 / (1u64 << 53) as f64
}

/// How much of its length a bin may be off, as times are rounded.
const UNEVEN_MAX: f64 = 0.1;

/// The seconds between times that stand in these lines, evenly spaced, and whether the newest comes first.
pub(super) fn spaced(times: &[f64], lines: &[usize]) -> Result<(f64, bool), TraceError> {
    let steps: Vec<f64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    let mut sorted = steps.clone();
    sorted.sort_by(f64::total_cmp);
    let step = sorted.get(steps.len() / 2).copied().filter(|step| *step != 0.0).ok_or(TraceError::Short)?;
    match steps.iter().position(|own| (own / step - 1.0).abs() > UNEVEN_MAX) {
        Some(at) => Err(TraceError::Uneven(lines[at + 1])),
        None => Ok((step.abs(), step < 0.0)),
    }
}

impl Trace {
    /// Reads CSV with the columns `timestamp_s`, `arrivals` and, if there is one, `service_mean_s`, as programs and spreadsheets
    /// write it, under these names or others that are clear; or what Prometheus answers.
    pub fn parse(text: &str) -> Result<Self, TraceError> {
        super::file::read(text)
    }

    /// How many ticks it goes over, if they can be replayed and remembered.
    pub fn ticks(&self, tick_s: f64) -> Result<usize, TraceError> {
        let ticks = self.counts.len() as f64 * self.bin_s / tick_s;
        if self.bin_s <= BIN_S_MAX && ticks <= TICKS_MAX { Ok(ticks as usize) } else { Err(TraceError::Slow) }
    }

    /// Mean service by bin: the trace's own, brought to the mean that is asked for.
    fn means(&self, making: &Making) -> Vec<f64> {
        let known = || self.counts.iter().zip(&self.services).filter_map(|(n, service)| service.map(|s| (*n, s)));
        let (jobs, work) = known().fold((0.0, 0.0), |(jobs, work), (n, s)| (jobs + n, work + n * s));
        let own = if work > 0.0 { work / f64::max(jobs, 1.0) } else { 1.0 };
        self.services.iter().map(|service| service.map_or(making.service_s, |s| s * making.service_s / own)).collect()
    }

    /// What counts are multiplied with so that the pool that is asked for comes out.
    pub(super) fn scale(&self, means: &[f64], peak: f64) -> f64 {
        let load: Vec<f64> = self.counts.iter().zip(means).map(|(n, mean)| n * mean / self.bin_s).collect();
        let width = ((300.0 / self.bin_s).round() as usize).clamp(1, load.len().max(1));
        let mut smooth: Vec<f64> = load.windows(width).map(|near| near.iter().sum::<f64>() / width as f64).collect();
        smooth.sort_by(f64::total_cmp);
        let at = 0.995 * (smooth.len().saturating_sub(1)) as f64;
        let (low, high) = (smooth.get(at.floor() as usize), smooth.get(at.ceil() as usize));
        let top = low.zip(high).map_or(0.0, |(low, high)| low + (high - low) * at.fract());
        if peak > 0.0 && top > 0.0 { peak / top } else { 1.0 }
    }

    /// The jobs.
    pub fn jobs(&self, making: &Making) -> Result<Jobs, TraceError> {
        let means = self.means(making);
        let scale = self.scale(&means, making.peak);
        if self.counts.iter().sum::<f64>() * scale > JOBS_MAX {
            return Err(TraceError::Long);
        }
        let spread = (1.0 + making.service_cv.powi(2)).ln();
        let (mut jobs, mut n) = (Vec::new(), 0u64);
        let mut next = || {
            n += 1;
            draw(making.seed, n)
        };
        for (bin, (count, mean)) in self.counts.iter().zip(&means).enumerate() {
            for _ in 0..(count * scale + next()).floor() as u64 {
                let arrival = (bin as f64 + next()) * self.bin_s;
                let normal = (-2.0 * (1.0 - next()).ln()).sqrt() * (std::f64::consts::TAU * next()).cos();
                jobs.push((arrival, ((normal * spread.sqrt() - spread / 2.0).exp() * mean).max(0.05)));
            }
        }
        jobs.sort_by(|a, b| a.0.total_cmp(&b.0));
        let (arrivals, services) = jobs.into_iter().unzip();
        Ok(Jobs { arrivals, services, end_s: self.counts.len() as f64 * self.bin_s })
    }
}
