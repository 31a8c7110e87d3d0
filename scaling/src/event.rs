//! Events that people announce: what is expected of them, what came, and a history without them.
//!
//! An event multiplies the *usual* load: the season's forecast, or else the mean of the last while, both as of before the
//! event. The model learns the real arrivals while it runs, so an event that exceeds its announcement is followed like
//! any rise. Afterwards the surplus is taken out of a copy of the history, and the model is fitted to that copy.

use serde::{Deserialize, Serialize};

use crate::forecast::season_at;
use crate::history::{History, ROLLUP_TICKS};

/// Events that one controller takes.
pub const EVENTS_MAX: usize = 256;
/// The largest factor that is planned for.
pub const FACTOR_MAX: f64 = 1000.0;
/// Ticks whose mean is the usual load where no season is known.
const USUAL_TICKS: usize = 120;
/// Ticks after an event until its surplus is taken out: load that outlasts it has shown by then.
const SETTLE_TICKS: u64 = ROLLUP_TICKS;

/// A time in which more jobs than usual are announced. Where events overlap their surpluses add up: factors of 2 and 3
/// make 4.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// What reasons call it; may be empty. With `from_s` it tells events apart.
    pub name: String,
    /// When it begins, on the clock of [`Observation::t`](crate::Observation::t).
    pub from_s: f64,
    /// When it ends.
    pub until_s: f64,
    /// How many times the usual jobs arrive, from 1 to [`FACTOR_MAX`].
    pub factor: f64,
}

impl Event {
    pub(crate) fn is_on(&self, t: f64) -> bool {
        self.from_s <= t && t < self.until_s
    }

    fn is_same(&self, other: &Self) -> bool {
        self.name == other.name && self.from_s == other.from_s
    }
}

/// What came of an event that has begun.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// The event.
    pub event: Event,
    /// Jobs that were forecast without it, so far.
    pub usual: f64,
    /// Jobs that came. Events that overlap share the surplus as they announced it.
    pub came: f64,
    /// Whether it has ended, so that the numbers are final.
    pub is_over: bool,
}

impl Outcome {
    /// The factor that really came; none while less than one job was forecast.
    pub fn factor(&self) -> Option<f64> {
        (self.usual >= 1.0).then(|| self.came / self.usual)
    }
}

/// Ticks in a row in which some event was on.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Stretch {
    from: u64,
    until: u64,
    /// Arrivals a tick before it.
    level: f64,
    usual: f64,
    came: f64,
}

/// What a controller has learned of events. It is no part of a serialized [`State`](crate::State), whose bytes are fixed,
/// and is stored beside it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct EventMemory {
    outcomes: Vec<Outcome>,
    stretch: Option<Stretch>,
    /// The arrivals without the surplus of past events; none while that is the history itself.
    calm: Option<History>,
}

impl EventMemory {
    pub(crate) fn outcomes(&self) -> &[Outcome] {
        &self.outcomes
    }

    /// The history to fit models to, of which `real` is what really came.
    pub(crate) fn history<'a>(&'a self, real: &'a History) -> &'a History {
        self.calm.as_ref().filter(|calm| calm.seen == real.seen).unwrap_or(real)
    }

    /// Keeps the outcomes of these events only.
    pub(crate) fn keep(&mut self, events: &[Event]) {
        self.outcomes.retain_mut(|outcome| {
            let event = events.iter().find(|event| event.is_same(&outcome.event));
            event.inspect(|event| outcome.event.clone_from(event)).is_some()
        });
    }

    /// The arrivals of the tick that is `ahead` ticks from now, if no event were on.
    pub(crate) fn usual(&self, real: &History, season: Option<usize>, ahead: f64) -> f64 {
        let history = self.history(real);
        let known = self.stretch.map_or(history.seen, |stretch| stretch.from);
        let by_season = season.and_then(|season| season_at(history, known, season, history.seen as f64 + ahead));
        by_season.unwrap_or_else(|| self.stretch.map_or_else(|| level(history), |stretch| stretch.level))
    }

    /// Takes in the tick whose middle is `t`, before `real` does. Answers whether the past was rewritten.
    pub(crate) fn learn(&mut self, events: &[Event], t: f64, came: u32, real: &History, season: Option<usize>) -> bool {
        let on: Vec<&Event> = events.iter().filter(|event| event.is_on(t)).collect();
        let patience = if on.is_empty() { SETTLE_TICKS } else { 0 };
        let ended = self.stretch.take_if(|stretch| real.seen > stretch.until + patience);
        let surplus = ended.filter(|stretch| stretch.came > stretch.usual);
        if let Some(stretch) = surplus {
            let mut calm = self.history(real).clone();
            calm.thin(stretch.from..stretch.until, stretch.usual / stretch.came);
            self.calm = Some(calm);
        }
        if !on.is_empty() {
            self.count(&on, f64::from(came), real, season);
        }
        if let Some(calm) = &mut self.calm {
            calm.push(came);
        }
        surplus.is_some()
    }

    /// Whether events have begun or ended a short while before the tick `seen`, so that the model has yet to follow.
    pub(crate) fn is_settling(&self, seen: u64) -> bool {
        self.stretch.is_some_and(|stretch| seen <= stretch.from + SETTLE_TICKS || seen > stretch.until)
    }

    /// Marks the events as over whose last tick was seen by `t`.
    pub(crate) fn close(&mut self, t: f64) {
        for outcome in &mut self.outcomes {
            outcome.is_over = t >= outcome.event.until_s;
        }
    }

    fn count(&mut self, on: &[&Event], came: f64, real: &History, season: Option<usize>) {
        let (usual, level) = (self.usual(real, season, 0.5), level(self.history(real)));
        let new = Stretch { from: real.seen, until: real.seen, level, usual: 0.0, came: 0.0 };
        let stretch = self.stretch.get_or_insert(new);
        stretch.until = real.seen + 1;
        stretch.usual += usual;
        stretch.came += came;
        let announced: f64 = on.iter().map(|event| event.factor - 1.0).sum();
        for event in on {
            let share = if announced > 0.0 { (event.factor - 1.0) / announced } else { 1.0 };
            let came = usual + (came - usual) * share;
            match self.outcomes.iter_mut().find(|outcome| outcome.event.is_same(event)) {
                Some(outcome) => (outcome.usual, outcome.came) = (outcome.usual + usual, outcome.came + came),
                None => self.outcomes.push(Outcome { event: (*event).clone(), usual, came, is_over: false }),
            }
        }
    }
}

/// Arrivals a tick, lately.
fn level(history: &History) -> f64 {
    let ticks = history.ticks().len().min(USUAL_TICKS);
    history.ticks_from(history.seen - ticks as u64).sum::<f64>() / ticks.max(1) as f64
}
