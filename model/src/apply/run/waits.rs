//! Waits: what a run waits for, and what meets it.

use std::collections::BTreeMap;

use super::json;
use crate::Time;
use crate::apply::enqueue::at;
use crate::happened::{Happened, JobEvent};
use crate::job::{Job, Payload};
use crate::row;
use crate::run::{Entry, NewEntry, NewWait, On, Run, Signal, Wait, What};
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::Key;

impl State<'_> {
    /// What a run waits for, the oldest first.
    pub(super) fn waits_of(&self, seq: u64) -> Vec<Wait> {
        let mut waits: Vec<Wait> = self.rows_of(tag::WAIT, seq).into_iter().map(|(_, wait)| wait).collect();
        waits.sort_unstable_by_key(|wait| wait.number);
        waits
    }

    /// The run waits for these from now on, and for nothing else. What it waited for before keeps its end: a worker that
    /// died does not start the clock anew.
    pub(super) fn replace_waits(&mut self, job: &Job, run: &mut Run, new: Vec<NewWait>) -> Vec<Wait> {
        let there = self.waits_of(job.seq).into_iter().map(|wait| (wait.key.clone(), wait));
        let mut there: BTreeMap<String, Wait> = there.collect();
        let mut waits = Vec::with_capacity(new.len());
        for new in new {
            if let Some(known) =
                there.get(&new.key).filter(|known| known.on == new.on && known.question == new.question)
            {
                waits.push(known.clone());
                there.remove(&new.key);
                continue;
            }
            if let Some(changed) = there.remove(&new.key) {
                self.drop_wait(job, run, &changed);
            }
            waits.push(self.begin_wait(job, run, new));
        }
        for gone in there.into_values() {
            self.drop_wait(job, run, &gone);
        }
        waits.sort_unstable_by_key(|wait| wait.number);
        waits
    }

    fn begin_wait(&mut self, job: &Job, run: &mut Run, NewWait { key, on, until, question }: NewWait) -> Wait {
        let now = self.now();
        run.last_wait += 1;
        run.awaited += u32::from(on == On::Child);
        let until = until.map(|until| at(until, now));
        let wait = Wait { number: run.last_wait, key, since: now, on, until, question };
        let key = table::run::named(tag::WAIT, job.seq, &wait.key);
        self.put(key, &wait);
        if let On::Signal(name) = &wait.on {
            let asked = table::run::named(tag::ASKED, job.seq, name);
            match &wait.question {
                Some(_) => {
                    self.put(asked, &wait.key);
                    self.put(table::run::question(&job.project, job.seq, &wait), &table::h16(&[&wait.key]));
                    if self.is_followed() {
                        self.note(Happened::Job(JobEvent::asked(job, name, now)));
                    }
                }
                None => self.txn.delete(&asked),
            }
        }
        wait
    }

    pub(super) fn drop_wait(&mut self, job: &Job, run: &mut Run, wait: &Wait) {
        self.trace_wait(job, wait);
        self.txn.delete(&table::run::named(tag::WAIT, job.seq, &wait.key));
        if wait.question.is_some() {
            self.txn.delete(&table::run::question(&job.project, job.seq, wait));
        }
        if wait.on == On::Child {
            run.awaited = run.awaited.saturating_sub(1);
        }
    }

    /// A wait is over, and leaves its entry.
    pub(super) fn leave_entry(&mut self, job: &Job, run: &mut Run, wait: &Wait, what: What) -> Entry {
        self.drop_wait(job, run, wait);
        self.write_entry(job, run, 0, NewEntry { key: wait.key.clone(), took_ms: None, what })
    }

    /// Ends the waits for which there is something already, or whose time is over. One signal is taken at a time: the code
    /// may wait for the first of several, and leave the others for later.
    pub(super) fn meet_waits(&mut self, job: &Job, run: &mut Run, waits: &[Wait]) -> Vec<Entry> {
        let (mut met, mut has_taken) = (Vec::new(), false);
        for wait in waits {
            let what = match self.signal_for(job.seq, wait) {
                Some(_) if has_taken => continue,
                Some((key, signal)) => {
                    self.txn.delete(&key);
                    run.signals = run.signals.saturating_sub(1);
                    run.signal_bytes = run.signal_bytes.saturating_sub(signal.payload.len() as u64);
                    self.count_bytes(&job.project, signal.payload.len() as u64, 0);
                    has_taken = true;
                    What::Value(Payload { json: true, bytes: signal.payload })
                }
                None => match self.over(wait) {
                    Some(what) => what,
                    None => continue,
                },
            };
            met.push(self.leave_entry(job, run, wait, what));
        }
        met
    }

    /// The oldest signal that is kept for a wait, if it came in time.
    pub(super) fn signal_for(&self, seq: u64, wait: &Wait) -> Option<(Key, Signal)> {
        let On::Signal(name) = &wait.on else { return None };
        let (key, value) = row::front(self.rows(), &table::run::named(tag::TOLD, seq, name))?;
        let signal: Signal = row::parse(self.rows(), &key, &value)?;
        wait.until.is_none_or(|until| signal.at < until).then_some((key, signal))
    }

    /// What a wait leaves whose time is over.
    pub(super) fn over(&self, wait: &Wait) -> Option<What> {
        let is_over = wait.until.is_some_and(|until: Time| until <= self.now());
        is_over.then(|| if wait.on == On::Time { What::Value(json("null")) } else { What::TimedOut })
    }
}
