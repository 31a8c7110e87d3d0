//! Reads of schedules.

use bytes::Bytes;

use crate::Time;
use crate::id::Name;
use crate::row;
use crate::schedule::{Schedule, ScheduleRow, Started, Target};
use crate::table::{self, H16, tag};
use crate::txn::{Key, Read};

/// A schedule with what it starts, also as the caller wrote it.
pub fn schedule(rows: &impl Read, name: &Name) -> Option<(ScheduleRow, Target, Bytes)> {
    let hash = table::h16(&[name.as_str()]);
    let schedule = row::read(rows, &table::by_hash(tag::SCHEDULE, &hash))?;
    let (target, source) = row::read(rows, &table::by_hash(tag::SCHEDULE_TARGET, &hash))?;
    Some((schedule, target, source))
}

/// All schedules of this partition.
pub fn schedules(rows: &impl Read) -> Vec<Schedule> {
    let prefix = table::key(tag::SCHEDULE, &[]);
    let mut schedules = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        schedules.extend(row::parse::<ScheduleRow>(rows, key, value).map(|row| row.first));
        true
    });
    schedules
}

/// The runs that a schedule remembers, newest first from a number down; each with its number.
pub fn schedule_runs(rows: &impl Read, name: &Name, from: u64, limit: usize) -> Vec<(u64, Started)> {
    let hash = table::h16(&[name.as_str()]);
    let mut runs = Vec::new();
    row::walk(rows, &table::schedule_run(&hash, from), &table::by_hash(tag::SCHEDULE_RUN, &hash), &mut |key, value| {
        runs.extend(row::parse(rows, key, value).map(|started| (!table::last_u64(key), started)));
        runs.len() < limit
    });
    runs
}

/// A schedule whose leader is to work out more ticks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TicksWanted {
    /// The hash of its name.
    pub schedule: H16,
    /// Five fields, or six with seconds first.
    pub cron: String,
    /// A name of the IANA time zone database.
    pub timezone: String,
    /// What the ticks follow from: [`Schedule::pattern`].
    pub pattern: H16,
    /// The time behind which they begin.
    pub after: Time,
}

impl TicksWanted {
    fn of(schedule: H16, row: ScheduleRow) -> Self {
        let (pattern, after) = (row.first.pattern(), row.new.passed);
        Self { schedule, cron: row.first.cron, timezone: row.first.timezone, pattern, after }
    }
}

/// Schedules that know few ticks, behind one of them.
pub fn ticks_wanted(rows: &impl Read, after: Option<H16>, limit: usize) -> Vec<TicksWanted> {
    let (mut found, prefix) = (Vec::new(), table::key(tag::TICKS_WANTED, &[]));
    row::walk(rows, &behind(tag::TICKS_WANTED, after), &prefix, &mut |key, _| {
        found.extend(key.as_slice().last_chunk::<16>());
        found.len() < limit
    });
    let whole = |hash: H16| Some(TicksWanted::of(hash, row::read(rows, &table::by_hash(tag::SCHEDULE, &hash))?));
    found.into_iter().filter_map(whole).collect()
}

/// Of the next so many schedules behind one of them, those whose ticks were not worked out with this release of the time
/// zone data; and the last one that was looked at, none if there was none.
pub fn ticks_outdated(
    rows: &impl Read,
    release: &str,
    after: Option<H16>,
    looks: usize,
) -> (Vec<TicksWanted>, Option<H16>) {
    let (mut found, mut last, mut left) = (Vec::new(), None, looks);
    row::walk(rows, &behind(tag::SCHEDULE, after), &table::key(tag::SCHEDULE, &[]), &mut |key, value| {
        last = key.as_slice().last_chunk::<16>().copied();
        let row = row::parse::<ScheduleRow>(rows, key, value).filter(|row| row.new.release != release);
        found.extend(last.zip(row).map(|(hash, row)| TicksWanted::of(hash, row)));
        left = left.saturating_sub(1);
        left > 0
    });
    (found, last)
}

/// Where a table goes on behind a schedule.
fn behind(tag: u8, after: Option<H16>) -> Key {
    after.map_or(table::key(tag, &[]), |hash| table::after(&table::by_hash(tag, &hash)))
}
