//! Schedules: each has its due rows and its ticks in order, and whoever wants ticks is there.

use std::collections::BTreeSet;

use super::{Census, differences};
use crate::limits;
use crate::row;
use crate::schedule::{Schedule, ScheduleRow};
use crate::table::{self, H16, due, tag};
use crate::txn::Key;

/// Every schedule with the hash of its name.
fn all(census: &Census) -> Vec<(H16, ScheduleRow)> {
    let row = |(key, value): (&Key, &_)| Some((*key.as_slice().last_chunk()?, row::decode(value)?));
    census.table(tag::SCHEDULE).iter().filter_map(row).collect()
}

pub(super) fn schedules_have_due(census: &Census) -> Vec<String> {
    let times = |of: &Schedule| [of.next, of.look_at].into_iter().flatten();
    let due_of = |(hash, row): &(H16, ScheduleRow)| times(&row.first).map(|at| table::due_schedule(at, hash)).collect();
    let expected: BTreeSet<Key> = all(census).iter().flat_map(|one| -> Vec<Key> { due_of(one) }).collect();
    let of_schedule = |key: &Key| matches!(table::split_due(key), Some((_, due::SCHEDULE, _)));
    let found = census.keys(tag::DUE).into_iter().filter(of_schedule).collect();
    let count = census.table(tag::SCHEDULES).values().find_map(row::decode::<u64>).unwrap_or(0);
    let there = all(census).len() as u64;
    let miscounted = (count != there).then(|| format!("{count} are counted, {there} are there"));
    differences("due", &expected, &found).into_iter().chain(miscounted).collect()
}

pub(super) fn timetables_are_in_order(census: &Census) -> Vec<String> {
    let wanted = census.keys(tag::TICKS_WANTED);
    let mut wrong = Vec::new();
    let mut there = BTreeSet::new();
    for (hash, row) in all(census) {
        let (of, mark) = (&row.first, table::by_hash(tag::TICKS_WANTED, &hash));
        there.insert(mark);
        let known: Vec<u64> = std::iter::once(row.new.passed).chain(row.ticks()).collect();
        let waiting = &row.new.waiting;
        if !known.is_sorted_by(|a, b| a < b) || known.len() > limits::TIMETABLE_TICKS + 1 {
            wrong.push(format!("{}: its ticks are not in order, or too many: {known:?}", of.name));
        }
        if !waiting.is_sorted_by(|a, b| a < b) || waiting.len() > of.queued as usize {
            wrong.push(format!("{}: {} wait, and known are {waiting:?}", of.name, of.queued));
        }
        if of.next.is_none() && row.new.release.is_empty() && !wanted.contains(&mark) {
            wrong.push(format!("{}: nobody is asked for its ticks", of.name));
        }
    }
    wrong.extend(wanted.difference(&there).map(|key| format!("{key:?} is of no schedule")));
    wrong
}

pub(super) fn histories_are_bounded(census: &Census) -> Vec<String> {
    let numbers = |runs: u64| runs.saturating_sub(limits::SCHEDULE_HISTORY_MAX) + 1..=runs;
    let keys =
        |(hash, row): (H16, ScheduleRow)| numbers(row.first.runs).map(move |run| table::schedule_run(&hash, run));
    let allowed: BTreeSet<Key> = all(census).into_iter().flat_map(keys).collect();
    census.keys(tag::SCHEDULE_RUN).difference(&allowed).map(|key| format!("{key:?} is left over")).collect()
}
