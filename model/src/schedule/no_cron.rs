//! In the place of cron patterns, in a build without the feature `cron`: the client's cluster in memory has no schedules.

use crate::Time;

/// A schedule's ticks, of which this build has none.
#[derive(Clone, Debug)]
pub enum Ticks {}

impl Ticks {
    /// Refuses every pattern.
    pub fn parse(_cron: &str, _timezone: &str) -> Result<Self, (&'static str, String)> {
        Err(("cron", "this build has no schedules".into()))
    }

    /// The first tick after a time.
    pub fn after(&self, _time: Time) -> Option<Time> {
        match *self {}
    }

    /// The first ticks after a time.
    pub fn next(&self, _time: Time, _count: usize) -> Vec<Time> {
        match *self {}
    }
}
