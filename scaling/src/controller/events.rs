//! Announced events: the load that they promise is the least that is forecast and planned for, under every policy.

use super::Controller;
use crate::erlang::{Variability, smallest_pool};
use crate::event::{EVENTS_MAX, Event, FACTOR_MAX, Outcome};
use crate::words::span;

/// The upper quantile of an announced load, relative to it: a factor is a guess.
const MARGIN: f64 = 1.2;

/// The highest load that events promise in some time.
pub(super) struct Promise {
    /// In agents' worth: the middle and the upper quantile.
    pub(super) p50: f64,
    pub(super) p90: f64,
    /// When it is reached.
    at: f64,
}

impl Controller {
    /// Replaces the announced events; call it before the first tick and whenever they may have changed. An event keeps its
    /// [`Outcome`] for as long as it is passed, also after its end. Those without a duration, and all beyond
    /// [`EVENTS_MAX`], are left out.
    pub fn expect(&mut self, events: impl IntoIterator<Item = Event>) {
        self.events.clear();
        let sound = events.into_iter().filter(|event| event.from_s < event.until_s && !event.factor.is_nan());
        let within = |event: Event| Event { factor: event.factor.clamp(1.0, FACTOR_MAX), ..event };
        self.events.extend(sound.take(EVENTS_MAX).map(within));
        self.state.events.keep(&self.events);
    }

    /// What came of the announced events of which at least one tick was seen.
    pub fn outcomes(&self) -> &[Outcome] {
        self.state.events.outcomes()
    }

    /// What is promised between two times from `now`; none if no event is on then.
    pub(super) fn promise(&self, now: f64, from_s: f64, to_s: f64) -> Option<Promise> {
        let (from, to, tick_s) = (now + from_s, now + to_s, self.settings.tick_s);
        let season = self.model.seasons().last().copied();
        let load = |at: f64| {
            let surplus: f64 = self.events.iter().filter(|event| event.is_on(at)).map(|event| event.factor - 1.0).sum();
            let usual = self.state.events.usual(&self.state.history, season, (at - now) / tick_s);
            let p50 = (1.0 + surplus) * usual * self.state.service.mean_s() / tick_s;
            Promise { p50, p90: p50 * MARGIN, at }
        };
        // The sum of the factors only rises where an event begins.
        let inside = self.events.iter().filter(|event| event.from_s <= to && event.until_s > from);
        inside.map(|event| load(event.from_s.max(from))).max_by(|a, b| a.p50.total_cmp(&b.p50))
    }

    /// The agents that must be asked for at `now` to be ready for the events, and the words for why.
    pub(super) fn for_events(&self, now: f64) -> Option<(u32, String)> {
        // One tick passes until the next decision, and one may until somebody acts on it.
        let wait_s = self.settings.behaviour.map_or(0.0, |blocks| blocks.up.stabilisation_s);
        let promise = self.promise(now, 0.0, self.boot_s() + 2.0 * self.settings.tick_s + wait_s)?;
        let (min, max) = self.bounds();
        let of = Variability { arrivals: 1.0, service: self.state.service.scv() };
        let agents =
            smallest_pool(promise.p90, self.state.service.mean_s(), of, self.settings.late_s(), 0.05, min, max);
        let on: Vec<&Event> = self.events.iter().filter(|event| event.is_on(promise.at)).collect();
        let event = on.iter().max_by(|a, b| a.factor.total_cmp(&b.factor))?;
        let name =
            if event.name.is_empty() { "an announced event".to_owned() } else { format!("the event {:?}", event.name) };
        let when = if event.from_s > now {
            format!("begins in {}", span(event.from_s - now))
        } else {
            format!("lasts another {}", span(event.until_s - now))
        };
        let others = if on.len() > 1 { format!(" together with {} more", on.len() - 1) } else { String::new() };
        let factor = on.iter().fold(1.0, |sum, event| sum + event.factor - 1.0);
        let factor = (factor * 100.0).round() / 100.0;
        let work = if promise.p50 > 0.0 {
            format!("work for {:.1} agents", promise.p50)
        } else {
            "but none are usual: raise the policy's min to have agents ready".to_owned()
        };
        Some((agents, format!("{name} {when} and{others} is to bring {factor} times the usual jobs, {work}")))
    }
}
