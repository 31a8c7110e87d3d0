//! Retry from: puts a run back, and has it do a step and all later ones again.

use std::collections::BTreeSet;

use crate::apply::Answer;
use crate::code::{Code, Refusal};
use crate::run::{Child, Entry, Retry};
use crate::state::State;
use crate::table::{self, tag};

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
                self.txn.delete(&key);
                let bytes = (entry.key.len() + entry.what.bytes()) as u64;
                self.count_bytes(&job.project, bytes, 0);
                run.bytes = run.bytes.saturating_sub(bytes);
                run.entries = run.entries.saturating_sub(1);
                forgotten.insert(table::run::named(tag::CHILD, seq, &entry.key));
            }
        }
        // A child that came later, or whose end is forgotten, is made anew.
        for (key, child) in self.rows_of::<Child>(tag::CHILD, seq) {
            if child.after >= first.number || forgotten.contains(&key) {
                self.txn.delete(&key);
                self.txn.delete(&child.parent_key());
                run.children = run.children.saturating_sub(1);
            }
        }
        self.put_run(seq, &run);
        Ok(reply)
    }
}
