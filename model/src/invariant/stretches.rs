//! Invariants of the marks by which searches find the jobs of a project.

use std::collections::BTreeMap;

use super::Census;
use crate::row;
use crate::stretch::{self, Marks, SEQS};
use crate::table::{self, tag};

/// From the first job with a mark on, each has its project's, and is counted in its stretch. No other stretch has rows.
pub(super) fn marks_follow_from_jobs(census: &Census) -> Vec<String> {
    let first = stretch::first_marked(&census.table(tag::FIRST_MARKED)).unwrap_or(u64::MAX);
    let (marks, mut counts, mut wrong) = (census.table(tag::MARKS), BTreeMap::<u64, u32>::new(), Vec::new());
    for (seq, job) in census.jobs.range(first..) {
        *counts.entry(seq / SEQS).or_default() += 1;
        let mark = marks.get(&stretch::marks_key(seq / SEQS)).map(|marks| Marks::of(marks).at(*seq));
        if mark != Some(stretch::mark_of(job.project.as_str())) {
            wrong.push(format!("job {seq} has the mark {mark:?}"));
        }
    }
    let stored = census.table(tag::MARKED);
    let stored: BTreeMap<u64, u32> =
        stored.iter().map(|(key, value)| (table::last_u64(key), row::decode(value).unwrap_or(0))).collect();
    if stored != counts {
        wrong.push(format!("stretches have {counts:?} jobs, and count {stored:?}"));
    }
    let expected = counts.keys().copied().map(stretch::marks_key).collect();
    wrong.extend(super::differences("marks", &expected, &census.keys(tag::MARKS)));
    wrong
}
