//! Chooses the indexes that together have all that a filter may take.

use super::index::Index;
use crate::filter::{Condition, Filter, Test, Text};
use crate::id::Name;
use crate::job::JobState;
use crate::row::{self, Stats};
use crate::table::{self, tag};
use crate::txn::{Key, Read};
use crate::workflow::Status;
use crate::{limits, metadata};

/// Queues whose jobs in one state are merged for a list over all queues.
const QUEUES_MAX: usize = 100;
/// Rows of an index that are counted to tell whether another one is shorter.
const COUNTED_MAX: usize = 1_000;

pub(super) fn of_jobs(rows: &impl Read, filter: &Filter, partition: u16) -> Vec<Index> {
    if let Some(ids) = by_id(filter, partition) {
        return ids;
    }
    let states: Vec<_> = JobState::ALL.into_iter().filter(|state| filter.allows(Text::State, state.as_str())).collect();
    let of_state = |(queue, state): (u32, JobState)| Index::Rising(without_seq(table::state(queue, state, 0)));
    let by_state = match filter.values_of(Text::Queue) {
        Some(queues) => {
            let numbers = queues.iter().filter_map(|name| row::queue_number(rows, &Name::parse("queue", name).ok()?));
            Some(numbers.flat_map(|number| states.iter().map(move |state| of_state((number, *state)))).collect())
        }
        None if states.len() < JobState::ALL.len() => {
            // Those of one project may be few among very many.
            let jobs_max = filter.values_of(Text::Project).map_or(u64::MAX, |_| limits::LIST_SCAN_MAX as u64);
            queues_with(rows, &states, jobs_max).map(|queues| queues.into_iter().map(of_state).collect())
        }
        None => None,
    };
    let plans = by_attributes(filter, tag::JOB_ATTRIBUTE).chain(by_state).collect();
    shortest(rows, plans).unwrap_or_else(|| vec![Index::Rising(table::key(tag::JOB, &[]))])
}

pub(super) fn of_workflows(rows: &impl Read, filter: &Filter, partition: u16) -> Vec<Index> {
    if let Some(mut ids) = by_id(filter, partition) {
        let is_listed = |seq| crate::view::workflow(rows, seq).is_some_and(|workflow| workflow.parent.is_none());
        ids.retain(|id| matches!(id, Index::One(seq) if is_listed(*seq)));
        return ids;
    }
    let statuses = || Status::ALL.into_iter().filter(|status| filter.allows(Text::State, status.as_str()));
    let by_owner = |tag, owners: &[String]| {
        let keys = owners.iter().flat_map(|owner| statuses().map(move |status| table::by_owner(tag, owner, status, 0)));
        keys.collect::<Vec<_>>()
    };
    let keys = match (filter.values_of(Text::Project), filter.values_of(Text::Template)) {
        (Some(projects), _) => by_owner(tag::BY_PROJECT, projects),
        (None, Some(templates)) => by_owner(tag::BY_TEMPLATE, templates),
        (None, None) => statuses().map(|status| table::by_status(status, 0)).collect(),
    };
    let by_status = keys.into_iter().map(|key| Index::Falling(without_seq(key))).collect();
    shortest(rows, by_attributes(filter, tag::WORKFLOW_ATTRIBUTE).chain([by_status]).collect()).unwrap_or_default()
}

fn by_id(filter: &Filter, partition: u16) -> Option<Vec<Index>> {
    filter.0.iter().find_map(|condition| {
        let Condition::Id(ids) = condition else { return None };
        Some(ids.iter().filter(|(of, _)| *of == partition).map(|(_, seq)| Index::One(*seq)).collect())
    })
}

/// A plan for each attribute that must have one of some values.
fn by_attributes(filter: &Filter, tag: u8) -> impl Iterator<Item = Vec<Index>> {
    filter.0.iter().filter_map(move |condition| {
        let Condition::Attribute(name, Test::OneOf(values)) = condition else { return None };
        let hashes = values.iter().map(|value| metadata::hash(name, value)).chain([metadata::OF_TOO_MANY]);
        Some(hashes.map(|hash| Index::Rising(table::by_hash(tag, &hash))).collect())
    })
}

/// The plan with the fewest rows; the first of those that all have many.
fn shortest(rows: &impl Read, mut plans: Vec<Vec<Index>>) -> Option<Vec<Index>> {
    if plans.len() == 1 {
        return plans.pop();
    }
    let count =
        |sum: usize, index: &Index| if sum < COUNTED_MAX { sum + index.count(rows, COUNTED_MAX - sum) } else { sum };
    plans.into_iter().min_by_key(|plan| plan.iter().fold(0, count))
}

fn without_seq(key: Key) -> Key {
    let bytes = key.as_slice();
    Key::new(&bytes[..bytes.len() - 8])
}

/// The queues that have jobs in these states; none if there are too many of either to go through all of them.
fn queues_with(rows: &impl Read, states: &[JobState], jobs_max: u64) -> Option<Vec<(u32, JobState)>> {
    let (mut queues, mut jobs, mut looked_at) = (Vec::new(), 0_u64, 0);
    let mut are_few = true;
    rows.scan(&table::key(tag::STATS, &[]), &table::key(tag::STATS + 1, &[]), &mut |key, value| {
        let stats = row::parse::<Stats>(rows, key, value).unwrap_or_default();
        for state in states.iter().filter(|state| stats.count(**state) > 0) {
            queues.push((table::last_u32(key), *state));
            jobs = jobs.saturating_add(stats.count(*state));
        }
        looked_at += 1;
        are_few = queues.len() <= QUEUES_MAX && jobs <= jobs_max && looked_at < limits::LIST_SCAN_MAX;
        are_few
    });
    are_few.then_some(queues)
}
