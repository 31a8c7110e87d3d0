//! For tests: whether a run that begins anew reaches all that it did before.

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;

use super::call::Place;
use super::state::State;

/// Characters of arguments in an error.
const SHOWN_CHARS: usize = 200;

/// What the code of each run reached, by the run's id. A test has few runs, and those that succeed are removed.
#[derive(Default)]
pub(super) struct Replays(Mutex<HashMap<String, Trace>>);

#[derive(Default)]
struct Trace {
    /// Calls of the earlier executions, in order.
    before: Vec<Reached>,
    /// Those of this one.
    now: Vec<Reached>,
    /// Keys of the steps that this one has finished.
    finished: HashSet<String>,
}

struct Reached {
    place: Place,
    /// The call as people read it.
    label: String,
}

impl Replays {
    /// The code of a run begins.
    pub(super) fn begin(&self, id: &str) {
        let mut traces = self.0.lock();
        let trace = traces.entry(id.to_owned()).or_default();
        let known: HashSet<String> = trace.before.iter().map(|call| call.place.key.clone()).collect();
        trace.before.extend(trace.now.drain(..).filter(|call| !known.contains(&call.place.key)));
        trace.finished.clear();
    }

    /// It reached a step, a wait or a child.
    pub(super) fn reach(&self, id: &str, place: Place, label: &str) {
        let label = match label.char_indices().nth(SHOWN_CHARS) {
            Some((end, _)) => format!("{}…", &label[..end]),
            None => label.to_owned(),
        };
        self.0.lock().entry(id.to_owned()).or_default().now.push(Reached { place, label });
    }

    /// It did a step to its end.
    pub(super) fn finish(&self, id: &str, key: &str) {
        self.0.lock().entry(id.to_owned()).or_default().finished.insert(key.to_owned());
    }

    /// Whether it has finished a step since it began, which no replay has reached yet.
    pub(super) fn is_due(&self, id: &str) -> bool {
        self.0.lock().get(id).is_some_and(|trace| !trace.finished.is_empty())
    }

    /// The run has succeeded.
    pub(super) fn end(&self, id: &str) {
        self.0.lock().remove(id);
    }

    /// What the code did not reach although the journal has it. It is asked when the code has heard of all entries.
    pub(super) fn difference(&self, id: &str, state: &State) -> Option<String> {
        let traces = self.0.lock();
        // Code that cleans up takes another way on purpose.
        let trace = traces.get(id).filter(|_| !state.is_cancelled)?;
        let keys = |calls: &[Reached]| calls.iter().map(|call| call.place.key.clone()).collect::<HashSet<_>>();
        let (before, now) = (keys(&trace.before), keys(&trace.now));
        // What a step did inside is reached again only if the step's function was called again.
        let has_run = |step: &str| step.is_empty() || trace.finished.contains(step) || state.is_under_way(step);
        let is_missed = |Place { step, key }: &Place| !now.contains(key) && state.find(key).is_some() && has_run(step);
        let missed = trace.before.iter().find(|call| is_missed(&call.place))?;
        let other = trace.now.iter().find(|call| !before.contains(&call.place.key));
        let instead = other.map_or_else(String::new, |other| format!(", but {}", other.label));
        Some(format!(
            "when replayed, the run did not reach {} again{instead}. \
             Put what differs each time, such as clocks and random numbers, into a step",
            missed.label
        ))
    }
}
