//! Spawn: children of a run, and what their ends mean to it.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::apply::{Answer, invalid};
use crate::code::{Code, Refusal};
use crate::command::NewJob;
use crate::job::{Job, JobState, Payload};
use crate::limits;
use crate::reply::{Enqueued, Reply};
use crate::rules;
use crate::run::ask::check_key;
use crate::run::{Child, NewChild, NewEntry, On, Parent, Run, Spawn, Wait, What};
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::Key;

impl State<'_> {
    /// Children live in their parent's partition, so that their ends and its waits meet in one command.
    pub(in crate::apply) fn spawn(&mut self, Spawn { seq, token, jobs }: Spawn) -> Answer {
        let parent = self.held_parent(seq, token)?;
        let keys: BTreeSet<&str> = jobs.iter().map(|child| child.key.as_str()).collect();
        if keys.len() < jobs.len() || jobs.is_empty() {
            return invalid("jobs: one or more, each with a key of its own");
        }
        let mut run = self.run_of(seq).unwrap_or_default();
        for child in &jobs {
            check_child(child)?;
        }
        let is_new = |child: &&NewChild| !self.txn.contains(&table::run::named(tag::CHILD, seq, &child.key));
        let new: Vec<NewJob> = jobs.iter().filter(is_new).map(|child| child.job.clone()).collect();
        run.check_children(new.len())?;
        let is_workflow = |key: &&str| self.child(seq, key).is_some_and(|child| child.is_workflow);
        if let Some(key) = keys.into_iter().find(is_workflow) {
            return Err(Refusal::new(Code::Conflict, format!("key: {key:?} is a workflow of this run")));
        }
        if !new.is_empty() {
            self.check_jobs(&new)?;
        }
        run.children += new.len() as u32;
        let answers = jobs.into_iter().map(|child| self.spawn_one(&parent, &run, child)).collect();
        run.grew_by = token;
        self.put_run(seq, &run);
        self.prolong(&parent, None);
        Ok(Reply::Enqueued(answers))
    }

    pub(super) fn held_parent(&mut self, seq: u64, token: u64) -> Result<Box<Job>, Refusal> {
        self.leased(seq, token).map_err(|code| Refusal::new(code, "the run is not held under this lease"))
    }

    pub(super) fn child(&self, parent: u64, key: &str) -> Option<Child> {
        self.read(&table::run::named(tag::CHILD, parent, key))
    }

    /// Has parent and child know each other.
    pub(super) fn adopt(&mut self, child: Child, parent: &Parent) {
        self.put(table::run::named(tag::CHILD, parent.seq, &parent.key), &child);
        self.put(child.parent_key(), parent);
    }

    fn spawn_one(&mut self, parent: &Job, run: &Run, NewChild { key, is_detached, mut job }: NewChild) -> Enqueued {
        if let Some(Child { seq, .. }) = self.child(parent.seq, &key) {
            // It may be forgotten by now; what it left is in the journal.
            let state = self.job(seq).map_or(JobState::Succeeded, |job| job.state);
            return Enqueued { seq, state, duplicate: true, eta: None };
        }
        job.project = parent.project.clone();
        job.metadata = self.in_trace_of(&parent.metadata, job.metadata);
        let made = self.take_in(job);
        let child = Child { seq: made.seq, after: run.last_entry, is_workflow: false };
        self.adopt(child, &Parent { seq: parent.seq, key, is_detached });
        made
    }

    /// A child is over, or removed before it was: its parent's journal has an entry of it.
    pub(super) fn child_ended(&mut self, child: &Job) {
        self.tell_parent(&table::by_seq(tag::PARENT, child.seq), |state| state.what_came_of(child));
    }

    /// Writes the end of a child into the journal of the parent that a row names, if there is such a row.
    pub(super) fn tell_parent(&mut self, place: &Key, what: impl FnOnce(&Self) -> What) {
        let Some(Parent { seq, key, .. }) = self.read(place) else { return };
        self.txn.delete(place);
        let (Some(parent), Some(mut run)) = (self.job(seq), self.run_of(seq)) else { return };
        let mut what = what(self);
        if run.check_room(0, what.bytes()).is_err() {
            what = failed("payload_too_large", "the journal of the parent has no room for its result");
        }
        let wait: Option<Wait> =
            self.read(&table::run::named(tag::WAIT, seq, &key)).filter(|wait: &Wait| wait.on == On::Child);
        match wait {
            Some(wait) => {
                self.leave_entry(&parent, &mut run, &wait, what);
                let gathers = parent.state == JobState::Scheduled && run.gathers_until == Some(parent.run_at);
                if run.is_parked || gathers && run.awaited == 0 {
                    self.wake_run(&parent, &mut run, true);
                }
            }
            // Who waited for it no longer has an entry that says so.
            None if self.entry(seq, &key).is_some() => return,
            None => drop(self.write_entry(&parent, &mut run, 0, NewEntry { key, took_ms: None, what })),
        }
        self.put_run(seq, &run);
    }

    fn what_came_of(&self, child: &Job) -> What {
        let why = child.error.as_deref().unwrap_or_default();
        match child.state {
            JobState::Succeeded => {
                let nothing = || Payload { json: true, bytes: Bytes::from_static(b"null") };
                What::Value(self.read(&table::by_seq(tag::RESULT, child.seq)).unwrap_or_else(nothing))
            }
            JobState::Dead => failed("dead", why),
            JobState::Cancelled => failed("cancelled", why),
            _ => failed("cancelled", "it was removed from its queue"),
        }
    }

    /// Cancels children of a cancelled run, a bounded number at a time; none: there are no more.
    pub(in crate::apply) fn children_due(&mut self, seq: u64) -> Option<()> {
        if self.rules >= rules::CHILDREN_FIRST && self.job(seq)?.state != JobState::Cancelled {
            // It was retried meanwhile.
            return None;
        }
        let is_to_stop = |child: &Child| {
            let is_asked = || self.job(child.seq).is_none_or(|job| job.cancel_requested);
            self.read::<Parent>(&child.parent_key()).is_some_and(|parent| !parent.is_detached)
                && (child.is_workflow || !is_asked())
        };
        let children = self.rows_of::<Child>(tag::CHILD, seq).into_iter().map(|(_, child)| child);
        let read = children.len();
        let open: Vec<Child> = children.filter(is_to_stop).take(limits::CHILDREN_CANCELLED_MAX + 1).collect();
        self.cleared += read + open.len() * limits::STOP_ROWS;
        let mut stopped = 0;
        for child in open {
            if stopped >= limits::CHILDREN_CANCELLED_MAX {
                return Some(());
            }
            // It has a parent, so it is there and not over: nothing is refused.
            if child.is_workflow {
                stopped += self.workflow(child.seq).map_or(0, |workflow| workflow.running as usize);
                let _ = self.cancel_workflow(child.seq);
            } else {
                let _ = self.cancel(child.seq);
            }
            stopped += 1;
        }
        None
    }
}

impl Run {
    /// Refuses more children than the journal has entries for.
    pub(super) fn check_children(&self, more: usize) -> Result<(), Refusal> {
        if self.children as usize + more > limits::JOURNAL_ENTRIES_MAX {
            return invalid(format!("a run has at most {} children", limits::JOURNAL_ENTRIES_MAX));
        }
        Ok(())
    }
}

pub(super) fn check_child_key(key: &str) -> Result<(), Refusal> {
    check_key(key).map_err(|code| Refusal::new(code, format!("key: 1 to {} bytes", limits::JOURNAL_KEY_BYTES_MAX)))
}

pub(super) fn failed(code: &str, detail: &str) -> What {
    What::Failed(serde_json::json!({ "code": code, "detail": detail }).to_string().into())
}

/// Keys that hold across a queue are kept at its home, which is elsewhere.
fn check_child(NewChild { key, job, .. }: &NewChild) -> Result<(), Refusal> {
    check_child_key(key)?;
    let held =
        [("unique_key", &job.unique_key), ("order_key", &job.order_key), ("concurrency_key", &job.concurrency_key)];
    match held.into_iter().find(|(_, key)| key.is_some()) {
        Some((what, _)) => invalid(format!("{what}: a run's children have none: start such a job by itself")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::command::{Ack, Command};
    use crate::run::{NewChild, Spawn};
    use crate::testing::run::{end_of, keys, said, signal};
    use crate::testing::{World, new_job, refusal};
    use crate::{Code, JobState, Payload, QueueConfig, invariant, rules};

    fn ack(world: &mut World, seq: u64, json: &'static str) {
        let (token, result) =
            (world.job(seq).lease_token, Payload { json: true, bytes: Bytes::from_static(json.as_bytes()) });
        world.item(Command::Ack(vec![Ack { seq, token, result: Some(result) }])).unwrap();
    }

    #[test]
    fn the_end_of_a_child_is_an_entry_and_wakes_its_parent() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let [good, bad, gone] = world.spawn(seq, &["good", "bad", "gone"], |_| {})[..] else { panic!("three") };
        let again = world.spawn(seq, &["bad", "new"], |_| {});
        assert_eq!((again[0].seq, again[0].duplicate, again[1].duplicate), (bad.seq, true, false));
        assert_eq!(world.lease(2), [good.seq, bad.seq]);
        ack(&mut world, good.seq, "7");
        assert_eq!(world.park(seq, vec![end_of("good")]).unwrap().entries.len(), 1);
        assert!(world.park(seq, vec![end_of("bad")]).unwrap().is_parked);
        world.nack(bad.seq, None, true).unwrap();
        assert_eq!(world.state(seq), Some(JobState::Ready));
        assert_eq!(world.lease(1), [seq]);
        world.ask(Command::Purge(crate::testing::name("q")));
        assert_eq!(world.state(gone.seq), None);
        assert_eq!(
            (said(&world, seq, "good"), said(&world, seq, "bad")),
            ("7".into(), r#"{"code":"dead","detail":"no"}"#.into())
        );
    }

    #[test]
    fn children_that_end_together_wake_their_parent_once() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let children = world.spawn(seq, &["a", "b", "c"], |_| {});
        world.park(seq, ["a", "b", "c"].map(end_of).to_vec()).unwrap();
        world.lease(3);
        world.ack(children[0].seq).unwrap();
        assert_eq!(world.state(seq), Some(JobState::Scheduled));
        world.tick(50);
        assert_eq!(world.lease(1), [seq], "it waits for others for a moment only");
        world.park(seq, ["b", "c"].map(end_of).to_vec()).unwrap();
        world.ack(children[1].seq).unwrap();
        world.ack(children[2].seq).unwrap();
        assert_eq!(world.state(seq), Some(JobState::Ready), "there are no others");
        assert_eq!(keys(&world, seq), ["a", "b", "c"]);
    }

    #[test]
    fn a_cancel_goes_down_but_to_those_that_are_detached() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let kept = world.spawn(seq, &["kept"], |child| child.is_detached = true)[0].seq;
        let keys: Vec<String> = (0..900).map(|number| format!("c{number}")).collect();
        world.check = false;
        let children = world.spawn(seq, &keys.iter().map(String::as_str).collect::<Vec<_>>(), |_| {});
        assert_eq!(world.lease(2), [kept, children[0].seq]);
        world.park(seq, vec![signal("s", None)]).unwrap();
        world.ask(Command::Cancel(seq));
        world.tick(0);
        world.check = true;
        assert!(world.job(children[0].seq).cancel_requested && !world.job(kept).cancel_requested);
        assert!(children[1..].iter().all(|child| world.state(child.seq) == Some(JobState::Cancelled)));
    }

    #[test]
    fn a_cancel_goes_down_also_where_the_run_is_not_kept() {
        let keys: Vec<String> = (0..900).map(|number| format!("c{number}")).collect();
        for (rules, left) in [(rules::CHILDREN_FIRST - 1, 900), (rules::CHILDREN_FIRST, 0)] {
            let mut world = World::new();
            world.raise(rules);
            world.set(QueueConfig { retention_ms: 0, ..QueueConfig::default() });
            let seq = world.leased(|_| {});
            let kept = world.spawn(seq, &["kept"], |child| child.is_detached = true)[0].seq;
            world.check = false;
            let children = world.spawn(seq, &keys.iter().map(String::as_str).collect::<Vec<_>>(), |_| {});
            world.park(seq, vec![signal("s", None)]).unwrap();
            world.ask(Command::Cancel(seq));
            world.tick(0);
            assert_eq!(invariant::check(&world.rows), []);
            assert_eq!((world.state(seq), world.state(kept)), (None, Some(JobState::Ready)));
            assert_eq!(children.iter().filter(|child| world.state(child.seq) == Some(JobState::Ready)).count(), left);
        }
    }

    #[test]
    fn a_run_that_is_retried_before_its_cancel_went_down_keeps_its_children() {
        for (rules, state) in
            [(rules::CHILDREN_FIRST - 1, JobState::Cancelled), (rules::CHILDREN_FIRST, JobState::Ready)]
        {
            let mut world = World::new();
            world.raise(rules);
            let seq = world.leased(|_| {});
            let child = world.spawn(seq, &["c"], |_| {})[0].seq;
            world.park(seq, vec![end_of("c")]).unwrap();
            world.ask(Command::Cancel(seq));
            assert_eq!(refusal(&world.ask(Command::Retry(seq))), None);
            world.tick(0);
            assert_eq!(world.state(child), Some(state));
        }
    }

    #[test]
    fn children_are_taken_in_together_or_not_at_all() {
        let mut world = World::new();
        world.set(QueueConfig { max_ready: 2, ..QueueConfig::default() });
        let seq = world.leased(|_| {});
        let child = |key: &str| NewChild { key: key.into(), is_detached: false, job: new_job() };
        let mut ordered = child("o");
        ordered.job.order_key = Some("k".into());
        let bad = [
            (vec![child("a"), child("b"), child("c")], Code::QueueFull),
            (vec![child("a"), child("a")], Code::InvalidArgument),
            (vec![], Code::InvalidArgument),
            (vec![ordered], Code::InvalidArgument),
        ];
        for (jobs, code) in bad {
            let spawn = Command::Spawn(Box::new(Spawn { seq, token: 1, jobs }));
            assert_eq!(refusal(&world.ask(spawn)), Some(code));
        }
        let late = Command::Spawn(Box::new(Spawn { seq, token: 9, jobs: vec![child("a")] }));
        assert_eq!(refusal(&world.ask(late)), Some(Code::LeaseLost));
        assert!(world.lease(9).is_empty());
    }

    #[test]
    fn a_child_whose_parent_is_gone_goes_on() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let child = world.spawn(seq, &["c"], |_| {})[0].seq;
        world.ack(seq).unwrap();
        world.lease(1);
        world.tick(29_000);
        for _ in 0..30 {
            world
                .item(Command::Extend(vec![crate::command::Extend {
                    seq: child,
                    token: 1,
                    lease_ms: Some(86_400_000),
                    progress: None,
                }]))
                .unwrap();
            world.tick(80_000_000);
        }
        assert_eq!(world.state(seq), None);
        world.ack(child).unwrap();
    }
}
