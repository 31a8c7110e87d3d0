//! Invariants of jobs and the rows that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Census, differences};
use crate::footprint::Footprint;
use crate::job::{JobState, Place};
use crate::label::Label;
use crate::quota::Usage;
use crate::row::{self, Flow, Stats};
use crate::table::{self, due, tag};
use crate::txn::Key;
use crate::webhook;

/// Every job, queue and count decodes, and stands under its own key.
pub(super) fn rows_decode(census: &Census) -> Vec<String> {
    let mut wrong = Vec::new();
    if census.jobs.len() != census.keys(tag::JOB).len() {
        wrong.push("a job does not decode".to_owned());
    }
    if census.queues.len() != census.keys(tag::QUEUE).len() {
        wrong.push("a queue does not decode".to_owned());
    }
    let misplaced = census.jobs.iter().filter(|(seq, job)| **seq != job.seq || job.seq > census.meta.last_seq);
    wrong.extend(misplaced.map(|(seq, job)| format!("job {} stands under {seq}", job.seq)));
    wrong
}

/// A ready job is in exactly one place, and no other job is in any.
pub(super) fn one_place_per_job(census: &Census) -> Vec<String> {
    let stray = census.jobs.values().filter(|job| {
        let placed = job.keeping.place != Place::Nowhere;
        placed != (job.state == JobState::Ready)
    });
    stray.map(|job| format!("job {} is {:?} and {:?}", job.seq, job.state, job.keeping.place)).collect()
}

/// STATE, DUE, READY, PARKED, CHAINED and TURN hold what the records of jobs and chains say, and nothing else.
pub(super) fn index_rows_follow_from_jobs(census: &Census) -> Vec<String> {
    let expected = |pick: fn(&Footprint) -> Option<Key>, tag: u8| -> BTreeSet<Key> {
        let keys = census.footprints.values().filter_map(pick).chain(census.fronts().map(|(_, row)| row));
        keys.filter(|key| key.as_slice().first() == Some(&tag)).collect()
    };
    let is_job = |key: &Key| table::split_due(key).is_some_and(|(_, kind, _)| kind == due::JOB);
    let due: BTreeSet<Key> = census.keys(tag::DUE).into_iter().filter(is_job).collect();
    [
        differences("STATE", &expected(|f| f.state, tag::STATE), &census.keys(tag::STATE)),
        differences("DUE", &expected(|f| f.due, tag::DUE), &due),
        differences("READY", &expected(|f| f.place, tag::READY), &census.keys(tag::READY)),
        differences("PARKED", &expected(|f| f.place, tag::PARKED), &census.keys(tag::PARKED)),
        differences("CHAINED", &expected(|f| f.place, tag::CHAINED), &census.keys(tag::CHAINED)),
        differences("TURN", &expected(|f| f.turn, tag::TURN), &census.keys(tag::TURN)),
    ]
    .concat()
}

/// The DUE row of a job has that job's label, or none.
pub(super) fn labels_follow_from_jobs(census: &Census) -> Vec<String> {
    let wrong = census.jobs.values().filter(|job| {
        let value = census.footprints.get(&job.seq).and_then(|rows| census.tables.get(&tag::DUE)?.get(&rows.due?));
        value.is_some_and(|value| !value.is_empty() && row::decode(value).map(Some) != Some(Label::of(job)))
    });
    wrong.map(|job| format!("job {} is {:?}, and has another label", job.seq, job.state)).collect()
}

/// A leased job has a worker and an end, and no other job has an end.
pub(super) fn leased_have_due(census: &Census) -> Vec<String> {
    let wrong = census.jobs.values().filter(|job| {
        let leased = job.state == JobState::Leased;
        leased != job.lease_expires_at.is_some() || (leased && job.worker.is_none())
    });
    wrong.map(|job| format!("job {} is {:?} until {:?}", job.seq, job.state, job.lease_expires_at)).collect()
}

/// The fencing token grows with each attempt, and attempts stay within what was granted.
pub(super) fn tokens_grow(census: &Census) -> Vec<String> {
    // In a cluster that was restored they begin higher.
    let restored = !census.keys(tag::RESTORED).is_empty();
    // A run goes on with its attempt under a new lease.
    let runs = census.runs();
    let wrong = census.jobs.values().filter(|job| {
        let waits = !job.state.is_final() && job.state != JobState::Leased;
        let attempt = u64::from(job.attempt);
        let token = if attempt == 0 { 0 } else { job.tokens_from() + attempt };
        (if restored || runs.contains_key(&job.seq) { job.lease_token < attempt } else { job.lease_token != token })
            || job.attempt > job.max_attempts
            || (waits && job.attempt >= job.max_attempts)
    });
    let say = |job: &crate::Job| format!("job {}: attempt {}/{}", job.seq, job.attempt, job.max_attempts);
    wrong.map(say).collect()
}

/// What queues count is what there is.
pub(super) fn counts_match_rows(census: &Census) -> Vec<String> {
    let mut recount: BTreeMap<u32, Stats> = census.queues.keys().map(|number| (*number, Stats::default())).collect();
    let mut wrong = Vec::new();
    for job in census.jobs.values() {
        let Some(stats) = recount.get_mut(&job.keeping.queue_number) else {
            wrong.push(format!("job {} is in no queue", job.seq));
            continue;
        };
        stats.add(job.state, true);
        if census.place(job).is_open() {
            stats.open.iter_mut().skip(usize::from(job.priority)).take(1).for_each(|open| *open += 1);
        }
    }
    let flows: BTreeMap<u32, Flow> = census.flows();
    for (number, (def, stats)) in &census.queues {
        let flow = flows.get(number).copied().unwrap_or_default();
        let jobs = census.jobs.values().filter(|job| job.keeping.queue_number == *number);
        let (attempts, came) = jobs.fold((0, 0), |(attempts, came), job| {
            let has_come = job.attempt > 0 || job.state == JobState::Ready;
            (attempts + u64::from(job.attempt), came + u64::from(has_come))
        });
        let leased = flow.started.saturating_sub(flow.ended) == stats.count(JobState::Leased);
        let grows = flow.served <= flow.ended && attempts <= flow.started && came <= flow.arrived;
        if !leased || !grows {
            wrong.push(format!("{}: {flow:?} and {} leased", def.name, stats.count(JobState::Leased)));
        }
        let found = recount.get(number).map(|stats| (stats.counts, stats.open)).unwrap_or_default();
        if found != (stats.counts, stats.open) {
            wrong.push(format!("{}: counted {:?} {:?}, found {found:?}", def.name, stats.counts, stats.open));
        }
    }
    if census.meta.queues != census.queues.len() as u64 || census.keys(tag::NUMBER).len() != census.queues.len() {
        wrong.push(format!("{} queues are counted, {} are there", census.meta.queues, census.queues.len()));
    }
    wrong
}

/// What projects are counted to have is what they have.
pub(super) fn usage_is_counted(census: &Census) -> Vec<String> {
    let mut expected: BTreeMap<Key, Usage> = BTreeMap::new();
    for job in census.jobs.values().filter(|job| !webhook::is_queue(&job.queue)) {
        let usage = expected.entry(table::of_project(tag::USAGE, &job.project)).or_default();
        usage.jobs += u64::from(!job.state.is_final());
        usage.bytes += u64::from(job.keeping.payload_bytes);
    }
    for (seq, run) in census.runs() {
        let Some(job) = census.jobs.get(&seq) else { continue };
        expected.entry(table::of_project(tag::USAGE, &job.project)).or_default().bytes += run.bytes + run.signal_bytes;
    }
    expected.retain(|_, usage| *usage != Usage::default());
    let found = census.table(tag::USAGE).into_iter();
    let found: BTreeMap<Key, Usage> = found.filter_map(|(key, value)| Some((key, row::decode(&value)?))).collect();
    if expected == found { Vec::new() } else { vec![format!("counted {found:?}, there is {expected:?}")] }
}

/// Each job has a payload; payloads, results and notes have jobs; only what succeeded has a result.
pub(super) fn no_orphan_rows(census: &Census) -> Vec<String> {
    let seqs = |tag| census.keys(tag).iter().map(table::last_u64).collect::<BTreeSet<u64>>();
    let jobs: BTreeSet<u64> = census.jobs.keys().copied().collect();
    let mut wrong = Vec::new();
    for seq in seqs(tag::PAYLOAD).symmetric_difference(&jobs) {
        wrong.push(format!("job {seq} and its payload are not both there"));
    }
    for (tag, what) in [(tag::SHARED, "is shared"), (tag::FAILED, "has failed"), (tag::BULK, "has a mandate")] {
        for seq in seqs(tag).difference(&jobs) {
            wrong.push(format!("job {seq} {what} and is not there"));
        }
    }
    for seq in seqs(tag::RESULT) {
        if census.jobs.get(&seq).is_none_or(|job| job.state != JobState::Succeeded) {
            wrong.push(format!("result {seq} has no job that succeeded"));
        }
    }
    wrong
}
