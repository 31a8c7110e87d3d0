//! One decision of the predictive policy: its price, its plan, and the sentence that says why.

use super::Controller;
use crate::Observation;
use crate::advice::Recommendation;
use crate::erlang::{Variability, smallest_pool};
use crate::forecast::{Chance, WINDOW};
use crate::plan::{Job, Plan, Question};
use crate::words::{agents, at_work, span, time, waiting};

/// Below this cost relative to the plain rule the price of a late job rises, by so much for each unit below.
const CHEAP: f64 = 0.92;
const CHEAP_STEEPNESS: f64 = 2.0;
/// By how much it falls for each unit above `Settings::dear`, and what share of it is left at least.
const DEAR_STEEPNESS: f64 = 8.0;
const PRICE_SHARE_MIN: f64 = 0.25;
/// Arrivals a tick below which a pool is called idle.
const IDLE: f64 = 0.01;
const NO_JOBS: &str = "no jobs have arrived lately";
/// Ticks for which a forecast is young: two hours of 15 s.
const YOUNG_TICKS: usize = 480;

impl Controller {
    /// The price of a late job: lower where ours already costs more than the plain rule would, higher where it
    /// saves so much that some of it is better spent.
    fn price(&self) -> f64 {
        let ratio = self.state.shadow.cost_ratio();
        let over = (ratio - self.settings.dear).max(0.0);
        let spared = (CHEAP - ratio).max(0.0);
        self.settings.late_job_price
            * (1.0 - over * DEAR_STEEPNESS).max(PRICE_SHARE_MIN)
            * (1.0 + spared * CHEAP_STEEPNESS)
    }

    /// The most agents that a young forecast may ask for. Its upper quantile is checked against what comes; the rare loads
    /// beyond are mostly what was believed before anything was seen, and the plan would fill the pool for them. So it gets
    /// what that quantile, the `known` load and the backlog need, or what the plain rule would have.
    fn most_while_young(&self, seen: &Observation, job: Job, known: f64) -> Option<u32> {
        (self.state.history.ticks().len() < YOUNG_TICKS).then(|| {
            let ((min, max), late_s) = (self.bounds(), self.settings.late_s());
            let load = self.p90s.0.max(known) + f64::from(seen.queue) * job.service_s / late_s;
            let of = Variability { arrivals: 1.0, service: job.scv };
            smallest_pool(load, job.service_s, of, late_s, 0.05, min, max).max(self.state.shadow.agents())
        })
    }

    pub(super) fn plan(&mut self, seen: &Observation, chances: &[Chance]) -> Plan {
        let (min, max) = self.bounds();
        let (tick_s, boot_s) = (self.settings.tick_s, self.state.boot.mean_s());
        let job = Job { service_s: self.state.service.mean_s(), scv: self.state.service.scv() };
        let serving = |step: usize| {
            seen.ready.saturating_add(self.state.boot.ready_by(seen.t, step as f64 * tick_s).min(seen.booting))
        };
        let agents: Vec<u32> = (0..self.lead()).map(serving).collect();
        let window_s = WINDOW as f64 * tick_s;
        let known = |from: f64, to: f64| seen.due_between(from, to) * job.service_s / (to - from);
        let known = (known(0.0, boot_s.max(tick_s)), known(boot_s, boot_s + window_s));
        self.planner.plan(&Question {
            chances,
            window_s,
            job,
            now: self.model.level() / tick_s * job.service_s,
            queue: f64::from(seen.queue),
            agents: &agents,
            tick_s,
            late_s: self.settings.late_s(),
            price: self.price(),
            known,
            min,
            max,
            most: self.most_while_young(seen, job, known.0.max(known.1)),
        })
    }

    /// The agents that the reactive rule asks for, and the load. The use says why they are fewer while all are busy just now.
    pub(super) fn by_load(&self, seen: &Observation, count: u32) -> String {
        let load = format!("{}: {}", agents(count), at_work(seen));
        if count >= seen.replicas {
            return load;
        }
        format!("{load}, after {:.0} % use lately", self.state.reactive.use_lately() * 100.0)
    }

    /// Why the reactive rule decides in place of a forecast.
    pub(super) fn excuse(&self, seen: &Observation, count: u32) -> String {
        let left_s = self.ticks_to_forecast() as f64 * self.settings.tick_s;
        let why = if left_s > 0.0 {
            format!("the pool follows the current load until the forecast begins, in {}", span(left_s))
        } else if self.model.level() < IDLE {
            NO_JOBS.to_owned()
        } else {
            "the pool follows the current load, since the forecast has been too far off lately".to_owned()
        };
        format!("{}; {why}", self.by_load(seen, count))
    }

    pub(super) fn reason(&self, seen: &Observation, plan: &Plan, advice: &Recommendation) -> String {
        // Before any job the numbers would be guesses.
        if plan.agents == self.bounds().0 && seen.due.is_empty() && self.state.history.ticks().all(|jobs| jobs <= 0.0) {
            return format!("{}: {}; {NO_JOBS}", agents(plan.agents), at_work(seen));
        }
        let less = match plan.late_with_less {
            Some(late) => format!("with one agent less {:.1} %", late * 100.0),
            None if self.settings.min == 0 => "without any agent all".to_owned(),
            None => "and the policy allows no fewer agents".to_owned(),
        };
        let young = if plan.is_capped { "; the forecast is too new to start agents for rare bursts" } else { "" };
        format!(
            "{}: work for {:.1} to {:.1} agents is expected in {}, a job takes {}, and {}; {:.1} % would start later than {}, {less}{young}",
            agents(plan.agents),
            advice.p50,
            advice.p90.max(advice.p50),
            span(self.state.boot.mean_s() + self.settings.tick_s),
            time(self.state.service.mean_s()),
            waiting(seen.queue),
            plan.late * 100.0,
            time(self.settings.late_s()),
        )
    }

    /// Why there are no more agents than `count`, where a bound says so.
    pub(super) fn bound(&self, count: u32) -> Option<&'static str> {
        let (_, max) = self.bounds();
        (count == max).then_some(if max < self.settings.max {
            "more would be of no use, since the queues let no more jobs be worked on at a time"
        } else {
            "the policy allows no more agents"
        })
    }
}
