//! Invariants of the rows that searches and bulk actions have.

use std::collections::BTreeSet;

use super::Census;
use crate::attributes;
use crate::table::{self, tag};
use crate::txn::Key;

/// Each index row follows from metadata that is there. Jobs from before the rules that index have none.
pub(super) fn attributes_point_back(census: &Census) -> Vec<String> {
    let of_job = |(seq, job): (&u64, &crate::Job)| attributes::keys(tag::JOB_ATTRIBUTE, *seq, &job.metadata);
    let of_jobs: BTreeSet<Key> = census.jobs.iter().flat_map(of_job).collect();
    let indexed = census.keys(tag::JOB_ATTRIBUTE);
    let mut wrong: Vec<_> = indexed.difference(&of_jobs).map(|key| format!("{key:?} is of no job")).collect();
    let described = census.table(tag::WORKFLOW_METADATA).into_iter().map(|(key, text)| (table::last_u64(&key), text));
    let (workflows, mut of_workflows) = (census.keys(tag::WORKFLOW), BTreeSet::new());
    for (seq, metadata) in described {
        if !workflows.contains(&table::by_seq(tag::WORKFLOW, seq)) {
            wrong.push(format!("workflow {seq} has metadata and is not there"));
        }
        of_workflows.extend(attributes::keys(tag::WORKFLOW_ATTRIBUTE, seq, &metadata));
    }
    wrong.extend(super::differences("attributes", &of_workflows, &census.keys(tag::WORKFLOW_ATTRIBUTE)));
    wrong
}
