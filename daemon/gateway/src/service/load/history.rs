//! Samples of the load, kept in three resolutions and a few megabytes at most.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use bravo_api::Timestamp;
use bravo_api::json::{LoadAnswer, LoadPoint};
use bravo_model::{Name, Time};

pub(super) const SAMPLE_MS: u64 = 5_000;
pub(super) const SPAN_MS_DEFAULT: u64 = SAMPLE_MS * STEPS_MAX;
pub(super) const SPAN_MS_MAX: u64 = 86_400_000;
const STEPS_MAX: u64 = 180;
/// The steps of 15 minutes, three hours and a day.
const STEP_MS: [u64; 3] = [SAMPLE_MS, 60_000, SPAN_MS_MAX / STEPS_MAX];
/// Queues of which a step has figures of their own.
const QUEUES_MAX: usize = 100;

/// What [`LoadPoint`] describes, with the sums that its average is made of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    pub(super) arrived: u64,
    pub(super) succeeded: u64,
    pub(super) failed: u64,
    pub(super) served: u64,
    pub(super) service_ms: u64,
    pub(super) wait_ms: u64,
    pub(super) ready: u64,
    pub(super) leased: u64,
    pub(super) dead: u64,
}

impl Figures {
    /// With those of another queue or partition at the same time.
    pub(super) fn beside(self, other: Self) -> Self {
        self.join(other, u64::saturating_add)
    }

    /// With those of a later time.
    fn then(self, later: Self) -> Self {
        self.join(later, u64::max)
    }

    fn join(self, other: Self, levels: fn(u64, u64) -> u64) -> Self {
        Self {
            arrived: self.arrived.saturating_add(other.arrived),
            succeeded: self.succeeded.saturating_add(other.succeeded),
            failed: self.failed.saturating_add(other.failed),
            served: self.served.saturating_add(other.served),
            service_ms: self.service_ms.saturating_add(other.service_ms),
            wait_ms: self.wait_ms.max(other.wait_ms),
            ready: levels(self.ready, other.ready),
            leased: levels(self.leased, other.leased),
            dead: levels(self.dead, other.dead),
        }
    }
}

/// The samples that ended within one step.
#[derive(Default)]
struct Step {
    at: Time,
    observed_ms: u64,
    all: Figures,
    queues: BTreeMap<Name, Figures>,
    /// Queues were left out, so one that is not there need not have been idle.
    is_cut: bool,
}

impl Step {
    fn add(&mut self, at: Time, observed_ms: u64, queues: &[(Name, Figures)]) {
        (self.at, self.observed_ms) = (at, self.observed_ms + observed_ms);
        self.all = self.all.then(queues.iter().fold(Figures::default(), |all, (_, one)| all.beside(*one)));
        for (name, figures) in queues {
            let kept = self.queues.entry(name.clone()).or_default();
            *kept = kept.then(*figures);
        }
        if self.queues.len() > QUEUES_MAX {
            let mut busiest: Vec<_> = std::mem::take(&mut self.queues).into_iter().collect();
            busiest.sort_by_key(|(_, of)| Reverse((of.arrived.saturating_add(of.served), of.ready)));
            (self.queues, self.is_cut) = (busiest.into_iter().take(QUEUES_MAX).collect(), true);
        }
    }

    fn point(&self, queue: Option<&Name>) -> Option<LoadPoint> {
        let figures = match queue {
            Some(queue) => self.queues.get(queue).copied().or_else(|| (!self.is_cut).then(Figures::default))?,
            None => self.all,
        };
        let Figures { arrived, succeeded, failed, served, service_ms, wait_ms, ready, leased, dead } = figures;
        let (at, observed_ms, work_ms) = (Timestamp(self.at), self.observed_ms, service_ms.checked_div(served));
        Some(LoadPoint { at, observed_ms, arrived, succeeded, failed, work_ms, wait_ms, ready, leased, dead })
    }
}

/// The newest steps of each resolution.
#[derive(Default)]
pub(crate) struct History([VecDeque<Step>; STEP_MS.len()]);

impl History {
    /// Takes the sample of a time that ended at `at`.
    pub(super) fn add(&mut self, at: Time, observed_ms: u64, queues: &[(Name, Figures)]) {
        for (steps, step_ms) in self.0.iter_mut().zip(STEP_MS) {
            let mut step = match steps.back() {
                Some(last) if last.at / step_ms == at / step_ms => steps.pop_back().unwrap_or_default(),
                _ => Step::default(),
            };
            step.add(at, observed_ms, queues);
            steps.push_back(step);
            if steps.len() as u64 > STEPS_MAX {
                steps.pop_front();
            }
        }
    }

    /// A span in the finest resolution that has all of it.
    pub(super) fn read(&self, queue: Option<&Name>, now: Time, span_ms: u64) -> LoadAnswer {
        let which = STEP_MS.iter().position(|step_ms| span_ms <= step_ms * STEPS_MAX).unwrap_or(STEP_MS.len() - 1);
        let steps = self.0[which].iter().filter(|step| step.at > now.saturating_sub(span_ms));
        LoadAnswer { step_ms: STEP_MS[which], points: steps.filter_map(|step| step.point(queue)).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(number: u64) -> Name {
        Name::parse("queue", &format!("q{number}")).unwrap()
    }

    #[test]
    fn longer_steps_sum_up_events_and_keep_the_peak_of_levels_and_old_ones_go() {
        let mut history = History::default();
        let samples = 2 * SPAN_MS_MAX / SAMPLE_MS;
        for sample in 0..samples {
            let figures = Figures { arrived: 2, ready: sample % 12, served: 1, service_ms: 30, ..Figures::default() };
            history.add(sample * SAMPLE_MS, SAMPLE_MS, &[(queue(0), figures), (queue(1), figures)]);
        }
        assert!(history.0.iter().all(|steps| steps.len() as u64 == STEPS_MAX));
        let hour = history.read(None, samples * SAMPLE_MS, 3_600_000);
        let LoadPoint { observed_ms, arrived, ready, work_ms, .. } = hour.points[0];
        assert_eq!((hour.step_ms, hour.points.len()), (60_000, 60));
        assert_eq!((observed_ms, arrived, ready, work_ms), (60_000, 48, 22, Some(30)));
        assert_eq!(history.read(Some(&queue(1)), samples * SAMPLE_MS, SPAN_MS_MAX).points.len() as u64, STEPS_MAX);
    }

    #[test]
    fn a_queue_that_was_left_out_has_no_point_and_one_that_was_idle_has_zeros() {
        let mut history = History::default();
        let busy = |arrived| (queue(arrived), Figures { arrived, ..Figures::default() });
        history.add(SAMPLE_MS, SAMPLE_MS, &[]);
        history.add(2 * SAMPLE_MS, SAMPLE_MS, &(1..=101).map(busy).collect::<Vec<_>>());
        let arrived = |queue: Option<Name>| -> Vec<u64> {
            history.read(queue.as_ref(), 2 * SAMPLE_MS, 60_000).points.iter().map(|point| point.arrived).collect()
        };
        assert_eq!(
            (arrived(Some(queue(1))), arrived(Some(queue(2))), arrived(None)),
            (vec![0], vec![0, 2], vec![0, 5151])
        );
    }
}
