//! The controller of one agent type: observations in, recommendations out. The daemon, the evaluator and the
//! backtest all run this code.

mod decision;
mod events;
mod outlook;
mod rest;

use serde::{Deserialize, Serialize};

use crate::advice::Recommendation;
use crate::behaviour::Brake;
use crate::boot::Boot;
use crate::event::{Event, EventMemory};
use crate::forecast::{self, Model, WINDOW, quantile};
use crate::history::{History, ROLLUP_TICKS, TICKS_MAX};
use crate::judge::Judge;
use crate::observation::{Due, Observation};
use crate::past::Past;
use crate::plan::Planner;
use crate::reactive::{Reactive, USE_AIM};
use crate::service::Service;
use crate::settings::{Behaviour, Policy, Settings};
use crate::shadow::Shadow;
use crate::threshold;
use crate::usage::Usage;
use crate::words::agents;

/// Ticks until a forecast rests on anything, and seconds: with short ticks a single job in one of them is many agents'
/// worth, and what is believed before anything was seen would fill the pool.
const TICKS_MIN: usize = 8;
const SEEN_MIN_S: f64 = 120.0;
/// Ticks that one late observation may stand for: all that are remembered.
const GAP_TICKS_MAX: u32 = TICKS_MAX as u32;
const LEAD_MAX: usize = 40;

/// All that must outlive a process: bounded, and the same on every replica that gets it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// Arrivals.
    pub history: History,
    /// Completions.
    pub completed: History,
    service: Service,
    boot: Boot,
    near: Judge,
    far: Judge,
    reactive: Reactive,
    shadow: Shadow,
    brake: Brake,
    usage: Usage,
    last: Option<(f64, u32)>,
    /// What was learned of events. It is not serialized with the rest: whoever stores a state stores it beside.
    #[serde(skip)]
    pub events: EventMemory,
}

impl State {
    /// What is known before anything was seen.
    pub fn new(settings: &Settings) -> Self {
        Self {
            history: History::default(),
            completed: History::default(),
            service: Service::new(settings.service_s),
            boot: Boot::new(settings.boot_s),
            near: Judge::default(),
            far: Judge::default(),
            reactive: Reactive::default(),
            shadow: Shadow::default(),
            brake: Brake::default(),
            usage: Usage::default(),
            last: None,
            events: EventMemory::default(),
        }
    }

    /// What is known of a past that was not seen here, and that ends now. How forecasts did is not known.
    pub fn of_past(settings: &Settings, past: &Past) -> Self {
        let service_s = past.service_s.unwrap_or(settings.service_s);
        let boot_s = past.boot_s.unwrap_or(settings.boot_s);
        let known = Settings { service_s, boot_s, ..settings.clone() }.within_limits();
        Self {
            history: History::of(&past.older, &past.ticks),
            completed: History::of(&past.completed_older, &past.completed),
            ..Self::new(&known)
        }
    }

    /// The arrivals that models are fitted to: without the surplus of past events.
    fn learned(&self) -> &History {
        self.events.history(&self.history)
    }

    /// What of it can be carried away.
    pub fn past(&self, tick_s: f64) -> Past {
        let (older, ticks) = self.history.parts();
        let (completed_older, completed) = self.completed.parts();
        let (service_s, boot_s) = (Some(self.service.mean_s()), Some(self.boot.mean_s()));
        Past { tick_s, older, ticks, completed_older, completed, service_s, boot_s }
    }
}

/// The controller.
#[derive(Debug)]
pub struct Controller {
    settings: Settings,
    state: State,
    model: Model,
    planner: Planner,
    p90s: (f64, f64),
    /// What was known to come at the last tick.
    due: Vec<Due>,
    /// When something last waited, ran or was foreseen.
    needed_at: Option<f64>,
    /// Agents of whom there was any use at the last tick, if that is bounded.
    useful: Option<u32>,
    events: Vec<Event>,
    /// Whether the surplus of an event was taken out of the past since the model was fitted.
    is_rewritten: bool,
}

impl Controller {
    /// A controller that knows nothing yet.
    pub fn new(settings: Settings) -> Self {
        let state = State::new(&settings);
        Self::resume(settings, state)
    }

    /// A controller that goes on from what another one, or an earlier process, had learned. The model is fitted anew.
    pub fn resume(settings: Settings, state: State) -> Self {
        let settings = settings.within_limits();
        let (model, planner) = (Model::new(1), Planner::default());
        let (p90s, due) = ((0.0, 0.0), Vec::new());
        let (events, is_rewritten) = (Vec::new(), false);
        let mut own =
            Self { settings, state, model, planner, p90s, due, needed_at: None, useful: None, events, is_rewritten };
        own.refit();
        own.p90s = (
            own.near_load(quantile(&own.model.near(), own.state.near.level(WINDOW))),
            own.far_load(quantile(&own.model.far(), own.state.far.level(1))),
        );
        own
    }

    /// Agents' worth of so many arrivals in the window of the short forecast.
    fn near_load(&self, arrivals: f64) -> f64 {
        arrivals * self.state.service.mean_s() / (WINDOW as f64 * self.settings.tick_s)
    }

    /// The same of the long one.
    fn far_load(&self, arrivals: f64) -> f64 {
        arrivals * self.state.service.mean_s() / (ROLLUP_TICKS as f64 * self.settings.tick_s)
    }

    /// What must outlive the process.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The shares of all windows that stayed below the upper quantile, of the short and of the long forecast, and the
    /// cost relative to the reactive rule, lately.
    pub fn coverage(&self) -> (f64, f64, f64) {
        (self.state.near.coverage(), self.state.far.coverage(), self.state.shadow.cost_ratio())
    }

    /// The settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Changes the settings; what was learned stays.
    pub fn configure(&mut self, settings: Settings) {
        self.settings = settings.within_limits();
    }

    /// The model, for those who want to look.
    pub fn model(&self) -> &Model {
        &self.model
    }

    /// Ticks from a decision until its agents serve.
    pub fn lead(&self) -> usize {
        ((self.state.boot.mean_s() / self.settings.tick_s).round() as usize).clamp(1, LEAD_MAX)
    }

    /// Seconds that an agent takes to start, as was seen lately.
    pub fn boot_s(&self) -> f64 {
        self.state.boot.mean_s()
    }

    /// Whether [`Controller::refit`] should be run, wherever there is time for it.
    pub fn wants_refit(&self) -> bool {
        self.is_rewritten || self.model.is_stale(&self.state.history, self.lead())
    }

    /// Fits the model anew, to the history without the surplus of past events.
    pub fn refit(&mut self) {
        self.adopt(forecast::refit(self.state.learned(), self.lead()));
    }

    /// Takes a model that was fitted elsewhere, and brings it up to date.
    pub fn adopt(&mut self, mut model: Model) {
        model.catch_up(self.state.learned());
        (self.model, self.is_rewritten) = (model, false);
    }

    /// One tick, refitting in place where that is due: what a backtest does.
    pub fn tick(&mut self, seen: &Observation) -> Recommendation {
        if self.wants_refit() {
            self.refit();
        }
        self.step(seen)
    }

    /// One tick on the hot path.
    pub fn step(&mut self, seen: &Observation) -> Recommendation {
        self.useful = seen.useful;
        self.learn(seen);
        self.due.clone_from(&seen.due);
        let chances = self.model.near();
        let upper = quantile(&chances, self.state.near.level(WINDOW));
        self.state.near.bet(upper, self.model.level() * WINDOW as f64 / USE_AIM);
        self.p90s.0 = self.near_load(upper);
        let (min, max) = self.bounds();
        let now = seen.replicas.max(1);
        let busy_s = self.busy_s(seen);
        let early = self.ticks_to_forecast() > 0;
        let mut blocks = self.settings.behaviour.unwrap_or(Behaviour::KUBERNETES);
        if early && self.settings.behaviour.is_none() && self.settings.policy == Policy::Predictive {
            // A new pool has had no time to go to and fro, and its first jobs wait.
            blocks.up.stabilisation_s = 0.0;
        }
        let for_events = self.for_events(seen.t);
        let least = for_events.as_ref().map_or(min, |(agents, _)| *agents);
        let (by_load, reactive) =
            self.state.reactive.decide_within(&blocks, seen, busy_s, self.settings.tick_s, least, max);
        let p50 = self.near_load(quantile(&chances, 0.5));
        let mut advice = Recommendation { p50, p90: self.p90s.0, ..Recommendation::default() };
        advice.fallback = early || self.state.near.verdict().is_some();
        (advice.replicas, advice.why) = match self.settings.policy {
            Policy::Threshold => threshold::decide(seen, min, max),
            Policy::Reactive => (by_load, format!("{}; the policy aims at 70 % use", self.by_load(seen, by_load))),
            Policy::Predictive if advice.fallback => (by_load, self.excuse(seen, by_load)),
            Policy::Predictive => {
                let plan = self.plan(seen, &chances);
                (plan.agents, self.reason(seen, &plan, &advice))
            }
        };
        match &for_events {
            Some((_, why)) if least >= advice.replicas => {
                (advice.replicas, advice.why) = (least, format!("{}: {why}", agents(least)));
            }
            Some((_, why)) => advice.why = format!("{}; {why}", advice.why),
            None => {}
        }
        let wish = advice.replicas;
        let own_brake =
            self.settings.policy == Policy::Reactive || (self.settings.policy == Policy::Predictive && advice.fallback);
        advice.replicas = if !own_brake {
            self.state.brake.apply(seen.t, now, wish, &self.settings.behaviour.unwrap_or_default())
        } else if self.settings.behaviour.is_some() {
            // Limits that the policy itself names hold for events, too.
            reactive
        } else {
            reactive.max(least)
        };
        // Whatever a rule or a block makes of a pool that is out of its bounds.
        advice.replicas = advice.replicas.clamp(min, max);
        if advice.replicas != wish {
            advice.why = format!("{}; {} at first, since the pool may not change faster", advice.why, advice.replicas);
        }
        // A pool that is only slow to leave its upper bound is not held by it.
        if let Some(bound) = self.bound(advice.replicas).filter(|_| wish >= max || now > max) {
            advice.why = format!("{}; {bound}", advice.why);
        }
        if let Some(why) = self.rest(seen, &chances, advice.fallback, for_events.is_some()) {
            (advice.replicas, advice.why) = (0, why);
        }
        self.state.boot.request(seen, advice.replicas);
        self.state.last = Some((seen.t, seen.busy));
        advice
    }

    /// Ticks until enough was seen to forecast from. Roll-ups that came from elsewhere are no ticks.
    fn ticks_to_forecast(&self) -> usize {
        let needed = TICKS_MIN.max((SEEN_MIN_S / self.settings.tick_s).ceil() as usize);
        needed.saturating_sub(self.state.history.ticks().len())
    }

    /// The bounds of a pool that is not empty.
    fn bounds(&self) -> (u32, u32) {
        let (min, max) = (self.settings.min.max(1), self.settings.max);
        (min, self.useful.map_or(max, |useful| useful.clamp(min, max)))
    }

    fn busy_s(&self, seen: &Observation) -> f64 {
        let before = self.state.last.map_or(0, |(_, busy)| busy);
        (f64::from(before) + f64::from(seen.busy)) / 2.0 * self.settings.tick_s
    }

    fn learn(&mut self, seen: &Observation) {
        let (tick_s, state) = (self.settings.tick_s, &mut self.state);
        state.service.learn(seen.completed, seen.service_sum);
        state.boot.learn(seen);
        state.usage.learn(seen);
        // The first observation counts from nobody knows when.
        let Some((last, _)) = state.last else { return };
        let ticks = ((seen.t - last) / tick_s).round().clamp(1.0, f64::from(GAP_TICKS_MAX)) as u32;
        for i in 0..ticks {
            let until = |jobs: u32, n: u32| u64::from(jobs) * u64::from(n) / u64::from(ticks);
            let part = |jobs: u32| u32::try_from(until(jobs, i + 1) - until(jobs, i)).unwrap_or(u32::MAX);
            let arrivals = part(seen.arrivals);
            state.completed.push(part(seen.completed));
            let middle = seen.t - (f64::from(ticks - i) - 0.5) * tick_s;
            let season = self.model.seasons().last().copied();
            self.is_rewritten |= state.events.learn(&self.events, middle, arrivals, &state.history, season);
            let rollup = state.history.push(arrivals);
            self.model.catch_up(state.learned());
            // The model is not told of events, so their jumps say nothing against it.
            let is_excused = state.events.is_settling(state.history.seen);
            state.near.judge(f64::from(arrivals), self.model.lead(), WINDOW, is_excused);
            if let Some(rollup) = rollup {
                state.far.learn(rollup, 2, 1);
                let upper = quantile(&self.model.far(), state.far.level(1));
                state.far.bet(upper, rollup / USE_AIM);
                self.p90s.1 = upper * state.service.mean_s() / (ROLLUP_TICKS as f64 * tick_s);
            }
        }
        state.events.close(seen.t);
        let (min, max) = self.bounds();
        let state = &mut self.state;
        state.shadow.step(seen, tick_s, state.boot.mean_s(), state.service.mean_s(), min, max);
    }
}
