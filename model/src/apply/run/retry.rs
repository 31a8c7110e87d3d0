//! Retries that have a run do some of its journal again: from a step on, or the children that did not succeed.

use std::collections::BTreeSet;

use crate::apply::Answer;
use crate::code::{Code, Refusal};
use crate::job::{Job, JobState};
use crate::rules;
use crate::run::{Child, Entry, Parent, Retry, Run, What};
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::Key;

impl State<'_> {
    pub(in crate::apply) fn retry_from(&mut self, Retry { seq, from }: Retry) -> Answer {
        let Some(job) = self.job_asked(seq) else {
            return Err(Refusal::new(Code::NotFound, "there is no such job"));
        };
        let (Some(first), Some(mut run)) = (self.entry(seq, &from), self.run_of(seq)) else {
            return Err(Refusal::new(Code::NotFound, format!("from: the journal has no entry {from:?}")));
        };
        let reply = self.retry(seq)?;
        let mut forgotten = BTreeSet::new();
        for (key, entry) in self.rows_of::<Entry>(tag::JOURNAL, seq) {
            if entry.number >= first.number {
                self.forget_entry(&job, &mut run, &key, &entry);
                forgotten.insert(table::run::named(tag::CHILD, seq, &entry.key));
            }
        }
        // A child that came later, or whose end is forgotten, is made anew.
        for (key, child) in self.rows_of::<Child>(tag::CHILD, seq) {
            if child.after >= first.number || forgotten.contains(&key) {
                self.forget_child(&mut run, &key, child);
            }
        }
        self.put_run(seq, &run);
        Ok(reply)
    }

    /// Puts back the last job of a task whose workflow is retried, if it is a run that can go on. One whose code may have
    /// heard of a cancel cannot: it may have undone its steps.
    pub(in crate::apply) fn retry_as_task(&mut self, job: &Job) -> bool {
        let may_go_on = matches!(job.state, JobState::Dead | JobState::Cancelled) && !job.cancel_requested;
        let run = if may_go_on && self.rules >= rules::RUNS_AS_TASKS { self.run_of(job.seq) } else { None };
        let Some(mut run) = run else { return false };
        self.put_back(job);
        // A retry of a workflow repeats what did not succeed, and its caller can name no step.
        for (key, entry) in self.rows_of::<Entry>(tag::JOURNAL, job.seq) {
            if let (What::Failed(_), Some(child)) = (&entry.what, self.child(job.seq, &entry.key)) {
                self.forget_entry(job, &mut run, &key, &entry);
                self.forget_child(&mut run, &table::run::named(tag::CHILD, job.seq, &entry.key), child);
            }
        }
        for (key, child) in self.rows_of::<Child>(tag::CHILD, job.seq) {
            let is_open = !child.is_workflow && self.read::<Parent>(&child.parent_key()).is_some();
            if is_open && self.job(child.seq).is_some_and(|child| child.cancel_requested) {
                self.forget_child(&mut run, &key, child);
            }
        }
        self.put_run(job.seq, &run);
        true
    }

    fn forget_entry(&mut self, job: &Job, run: &mut Run, key: &Key, entry: &Entry) {
        self.txn.delete(key);
        let bytes = (entry.key.len() + entry.what.bytes()) as u64;
        self.count_bytes(&job.project, bytes, 0);
        run.bytes = run.bytes.saturating_sub(bytes);
        run.entries = run.entries.saturating_sub(1);
    }

    fn forget_child(&mut self, run: &mut Run, key: &Key, child: Child) {
        self.txn.delete(key);
        self.txn.delete(&child.parent_key());
        run.children = run.children.saturating_sub(1);
    }
}
