//! Invariants of runs.

use std::collections::{BTreeMap, BTreeSet};

use super::{Census, differences};
use crate::job::JobState;
use crate::row;
use crate::run::{Child, Entry, On, Parent, Run, Wait};
use crate::table::{self, due, tag};
use crate::txn::Key;
use crate::workflow::Workflow;

impl Census {
    /// Runs by their jobs.
    pub(super) fn runs(&self) -> BTreeMap<u64, Run> {
        let rows = self.table(tag::RUN).into_iter();
        rows.filter_map(|(key, value)| Some((table::last_u64(&key), row::decode(&value)?))).collect()
    }

    /// Rows of a table whose keys begin with a job, by that.
    fn by_job<T: serde::de::DeserializeOwned>(&self, tag: u8) -> BTreeMap<u64, Vec<T>> {
        let mut all: BTreeMap<u64, Vec<T>> = BTreeMap::new();
        for (key, value) in self.table(tag) {
            if let (Some(seq), Some(row)) = (seq_of(&key), row::decode(&value)) {
                all.entry(seq).or_default().push(row);
            }
        }
        all
    }
}

fn seq_of(key: &Key) -> Option<u64> {
    Some(u64::from_be_bytes(key.as_slice().get(1..9)?.try_into().ok()?))
}

/// What a run counts is what it has, and each of its rows has a run, and each run a job.
pub(super) fn runs_are_counted(census: &Census) -> Vec<String> {
    let runs = census.runs();
    let entries = census.by_job::<Entry>(tag::JOURNAL);
    let waits = census.by_job::<Wait>(tag::WAIT);
    let children = census.by_job::<Child>(tag::CHILD);
    let mut signals: BTreeMap<u64, u32> = BTreeMap::new();
    for seq in census.keys(tag::TOLD).iter().filter_map(seq_of) {
        *signals.entry(seq).or_default() += 1;
    }
    let mut wrong = Vec::new();
    for (seq, run) in &runs {
        let entries = entries.get(seq).map(Vec::as_slice).unwrap_or_default();
        let bytes: usize = entries.iter().map(|entry| entry.key.len() + entry.what.bytes()).sum();
        let numbers: BTreeSet<u32> = entries.iter().map(|entry| entry.number).collect();
        let awaited = waits.get(seq).into_iter().flatten().filter(|wait| wait.on == On::Child).count();
        let found = (entries.len(), bytes as u64, awaited, signals.get(seq).copied().unwrap_or(0));
        let counted = (run.entries as usize, run.bytes, run.awaited as usize, run.signals);
        let is_numbered = numbers.len() == entries.len() && numbers.last().is_none_or(|last| *last <= run.last_entry);
        let has_children = children.get(seq).map_or(0, Vec::len) == run.children as usize;
        if found != counted || !is_numbered || !has_children || !census.jobs.contains_key(seq) {
            wrong.push(format!("run {seq}: counted {run:?}, found {found:?}"));
        }
    }
    let with_rows = [tag::JOURNAL, tag::WAIT, tag::CHILD, tag::TOLD, tag::ASKED];
    let with_rows = with_rows.into_iter().flat_map(|tag| census.keys(tag)).filter_map(|key| seq_of(&key));
    wrong.extend(with_rows.filter(|seq| !runs.contains_key(seq)).map(|seq| format!("{seq} is no run and has rows")));
    let all: u64 = census.table(tag::RUNS).values().next().and_then(row::decode).unwrap_or(0);
    if all != runs.len() as u64 {
        wrong.push(format!("{all} runs are counted, {} are there", runs.len()));
    }
    wrong
}

/// A parked run is blocked, waits for something, and is woken when the first of its waits ends.
pub(super) fn parked_are_woken(census: &Census) -> Vec<String> {
    let (mut wrong, mut expected) = (Vec::new(), BTreeSet::new());
    let waits = census.by_job::<Wait>(tag::WAIT);
    for (seq, run) in census.runs() {
        let waits = waits.get(&seq).map(Vec::as_slice).unwrap_or_default();
        let is_blocked = census.jobs.get(&seq).is_some_and(|job| job.state == JobState::Blocked);
        let first = waits.iter().filter_map(|wait| wait.until).min();
        let is_right = if run.is_parked {
            is_blocked && !waits.is_empty() && run.wakes_at == first
        } else {
            run.wakes_at.is_none()
        };
        if !is_right {
            wrong.push(format!("run {seq} is {run:?}, with {waits:?}"));
        }
        expected.extend(run.wakes_at.map(|at| table::run::due_waits(at, seq)));
    }
    let is_wait = |key: &Key| table::split_due(key).is_some_and(|(_, kind, _)| kind == due::WAITS);
    let found = census.keys(tag::DUE).into_iter().filter(is_wait).collect();
    [wrong, differences("DUE of waits", &expected, &found)].concat()
}

/// Open questions are listed, and children and parents know each other until the child is over.
pub(super) fn runs_point_back(census: &Census) -> Vec<String> {
    let mut listed = BTreeSet::new();
    for (seq, waits) in census.by_job::<Wait>(tag::WAIT) {
        let Some(job) = census.jobs.get(&seq) else { continue };
        let asked = waits.iter().filter(|wait| wait.question.is_some());
        listed.extend(asked.map(|wait| table::run::question(&job.project, seq, wait)));
    }
    let mut wrong = differences("QUESTION", &listed, &census.keys(tag::QUESTION));
    for (table, is_workflow) in [(tag::PARENT, false), (tag::WORKFLOW_PARENT, true)] {
        for (child, parents) in census.by_job::<Parent>(table) {
            let is_open = if is_workflow {
                let row = census.table(tag::WORKFLOW).get(&table::by_seq(tag::WORKFLOW, child)).cloned();
                row.and_then(|row| row::decode::<Workflow>(&row)).is_some_and(|there| !there.status.is_final())
            } else {
                census.jobs.get(&child).is_some_and(|job| !job.state.is_final())
            };
            let knows = |parent: &Parent| {
                let key = table::run::named(tag::CHILD, parent.seq, &parent.key);
                let there = census.table(tag::CHILD).get(&key).and_then(row::decode::<Child>);
                there.is_some_and(|there| (there.seq, there.is_workflow) == (child, is_workflow))
            };
            if !is_open || !parents.iter().all(knows) {
                wrong.push(format!("{child} has {parents:?} for a parent"));
            }
        }
    }
    wrong
}
