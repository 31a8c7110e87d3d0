//! The lanes of a queue that a look did not read: their sum is known, and how they were at the last census.
//!
//! Jobs that came to them since may be anybody's, so they count as before every other.

use std::sync::Arc;

use super::PRIORITIES;
use super::census::{Census, Count};
use super::turns::Turns;

/// The lanes that were not read.
#[derive(Clone, Debug)]
pub(super) struct Rest {
    census: Arc<Census>,
    /// The numbers of those that were, in order.
    read: Vec<u64>,
    priorities: [Part; PRIORITIES],
    /// The queue has as many fairness keys as get a lane of their own.
    is_full: bool,
}

/// What waits in them with one priority.
#[derive(Clone, Debug)]
struct Part {
    /// Jobs that live workers may have.
    met: f64,
    /// As many as they were at the census.
    counted: f64,
    unmet: f64,
    /// Let in by this node since the look, and in no lane that it tells apart.
    since: f64,
    /// What the lanes that were read have in the turns of the census.
    read: Turns,
}

impl Rest {
    /// `open` jobs wait in other lanes than those that were read.
    pub(super) fn new(census: Arc<Census>, read: Vec<u64>, open: [f64; PRIORITIES], is_full: bool) -> Self {
        let known: Vec<&Count> = read.iter().flat_map(|number| census.of(*number)).collect();
        let priorities = std::array::from_fn(|priority| {
            let known = |is_met| {
                known.iter().filter(move |count| usize::from(count.priority) == priority && count.is_met == is_met)
            };
            let jobs = |is_met| known(is_met).map(|count| f64::from(count.jobs)).sum::<f64>();
            let (counted, others) = (census.met[priority] - jobs(true), census.unmet[priority] - jobs(false));
            let unmet = others.min(open[priority]);
            let read = Turns::of(known(true).map(|count| count.waiting()));
            Part { met: open[priority] - unmet, counted, unmet, since: 0.0, read }
        });
        Self { census, read, priorities, is_full }
    }

    /// Jobs that live workers may have; `scale` jobs of all nodes for each that this one let in.
    pub(super) fn waits(&self, priority: usize, scale: f64) -> f64 {
        self.priorities.get(priority).map_or(0.0, |part| part.met + part.since * scale)
    }

    /// Jobs that none may have.
    pub(super) fn unmet(&self) -> f64 {
        self.priorities.iter().map(|part| part.unmet).sum()
    }

    /// A job was let in.
    pub(super) fn add(&mut self, priority: usize) {
        if let Some(part) = self.priorities.get_mut(priority) {
            part.since += 1.0;
        }
    }

    /// The jobs of one lane, if it is one of these.
    pub(super) fn jobs(&self, number: u64, priority: usize) -> f64 {
        if self.read.binary_search(&number).is_ok() { 0.0 } else { self.census.jobs(number, priority) }
    }

    /// Whether the jobs of a fairness key would wait in their project's lane, and not in the one of this number.
    pub(super) fn has_no_room_for(&self, number: u64) -> bool {
        self.is_full && self.census.of(number).next().is_none()
    }

    /// Jobs that are served in so many turns.
    pub(super) fn served(&self, priority: usize, scale: f64, turns: f64) -> f64 {
        let Some((part, all)) = self.priorities.get(priority).zip(self.census.turns.get(priority)) else { return 0.0 };
        let known = (all.served(turns) - part.read.served(turns)).max(0.0).min(part.met);
        known + (part.met - part.counted).max(0.0) + part.since * scale
    }
}
