//! Attempts that failed, by queue. The state counts leases that ended, among which are those of runs that only wait.

use std::collections::BTreeMap;

use bravo_model::{Effect, Name, limits};
use parking_lot::Mutex;

/// What failed in the entries that a replica applied since somebody last asked.
#[derive(Default)]
pub struct Failures(Mutex<BTreeMap<Name, u64>>);

impl Failures {
    /// Counts those of one entry.
    pub(super) fn note(&self, effects: &[Effect]) {
        let mut counts = None;
        for effect in effects {
            let Effect::LeasesEnded(ended) = effect else { continue };
            if ended.failed.is_empty() {
                continue;
            }
            let counts = counts.get_or_insert_with(|| self.0.lock());
            if (counts.len() as u64) < limits::QUEUES_MAX || counts.contains_key(&ended.queue) {
                *counts.entry(ended.queue.clone()).or_default() += ended.failed.len() as u64;
            }
        }
    }

    /// The counts, which begin anew.
    pub fn take(&self) -> BTreeMap<Name, u64> {
        std::mem::take(&mut *self.0.lock())
    }
}
