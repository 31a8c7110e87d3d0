//! Tell: a signal for a run, the answer of a person among them.

use crate::apply::Answer;
use crate::code::{Code, Refusal};
use crate::job::{Job, Payload};
use crate::limits;
use crate::reply::Reply;
use crate::row;
use crate::run::{Entry, On, Run, Signal, Tell, Wait, What};
use crate::state::State;
use crate::table::{self, tag};

/// Bytes of the first answer that whoever comes second is shown.
const SHOWN_BYTES: usize = 200;

impl State<'_> {
    /// The oldest wait for the signal takes it, if the run is parked; else it is kept until the run waits for it. An answer
    /// goes to its open question whatever the run does, so that no later question gets it.
    pub(in crate::apply) fn tell(&mut self, tell: Tell) -> Answer {
        let Some(job) = self.job_asked(tell.seq) else {
            return Err(Refusal::new(Code::NotFound, "there is no such job"));
        };
        tell.check()?;
        if job.state.is_final() {
            return Err(Refusal::new(Code::Conflict, format!("the job is {} already", job.state.as_str())));
        }
        let mut run = self.run_of(job.seq).unwrap_or_default();
        let waits = |wait: &Wait| {
            matches!(&wait.on, On::Signal(name) if *name == tell.name)
                && tell.wait.is_none_or(|number| number == wait.number)
        };
        let wait =
            self.waits_of(job.seq).into_iter().find(waits).filter(|wait| run.is_parked || wait.question.is_some());
        let is_unwanted = match &wait {
            Some(wait) => {
                wait.question.is_some() && (self.over(wait).is_some() || self.signal_for(job.seq, wait).is_some())
            }
            None => tell.wait.is_some(),
        };
        if is_unwanted {
            self.refuse_second_answer(&job, &tell.name)?;
            return Err(Refusal::new(Code::Conflict, unwanted(&tell.name)));
        }
        // What is kept becomes entries.
        if run.check_room(1, tell.payload.len() + run.signal_bytes as usize).is_err() {
            return Err(Refusal::new(Code::PayloadTooLarge, "the journal of the run has no room for it"));
        }
        match wait {
            Some(wait) => {
                let payload = Payload { json: true, bytes: tell.payload };
                self.leave_entry(&job, &mut run, &wait, What::Value(payload));
                if run.is_parked {
                    self.wake_run(&job, &mut run, false);
                }
            }
            None => self.keep_signal(&job, &mut run, tell)?,
        }
        self.put_run(job.seq, &run);
        Ok(Reply::State(self.job(job.seq).map_or(job.state, |job| job.state)))
    }

    fn keep_signal(&mut self, job: &Job, run: &mut Run, Tell { seq, name, payload, .. }: Tell) -> Result<(), Refusal> {
        self.refuse_second_answer(job, &name)?;
        if run.signals >= limits::RUN_SIGNALS_MAX {
            let detail = format!("{} signals are kept already that the run did not take", limits::RUN_SIGNALS_MAX);
            return Err(Refusal::new(Code::Conflict, detail));
        }
        run.signals += 1;
        run.last_signal += 1;
        run.signal_bytes += payload.len() as u64;
        self.count_bytes(&job.project, 0, payload.len() as u64);
        let at = self.now();
        self.put(table::run::told(seq, &name, run.last_signal), &Signal { at, payload });
        Ok(())
    }

    /// A question has one answer, whether or not the run has seen it.
    fn refuse_second_answer(&self, job: &Job, name: &str) -> Result<(), Refusal> {
        let Some(key) = self.read::<String>(&table::run::named(tag::ASKED, job.seq, name)) else { return Ok(()) };
        let kept = row::front(self.rows(), &table::run::named(tag::TOLD, job.seq, name));
        let is_open = self.txn.contains(&table::run::named(tag::WAIT, job.seq, &key));
        let detail = match (kept, self.entry(job.seq, &key)) {
            (None, _) if is_open => return Ok(()),
            (Some((key, value)), _) => {
                let signal: Option<Signal> = row::parse(self.rows(), &key, &value);
                answered(name, &signal.map(|signal| signal.payload).unwrap_or_default())
            }
            (None, Some(Entry { what: What::Value(answer), .. })) => answered(name, &answer.bytes),
            (None, _) => unwanted(name),
        };
        Err(Refusal::new(Code::Conflict, detail))
    }
}

fn unwanted(name: &str) -> String {
    format!("nobody waits for the answer to {name} any more")
}

fn answered(name: &str, answer: &[u8]) -> String {
    let text = String::from_utf8_lossy(answer).into_owned();
    format!("{name} is answered already: {}", crate::job::cut(text, SHOWN_BYTES))
}

#[cfg(test)]
mod tests {
    use crate::command::Command;
    use crate::run::{NewWait, Retry, Tell};
    use crate::testing::run::{gave, keys, question, said, signal};
    use crate::testing::{World, name, refusal};
    use crate::{Code, JobState, Reply, limits, view};

    #[test]
    fn signals_are_kept_in_order_until_a_wait_takes_each() {
        let mut world = World::new();
        let seq = world.add(|_| {});
        for json in ["1", "2"] {
            assert_eq!(world.tell(seq, "s", json), Reply::State(JobState::Ready));
        }
        world.lease(1);
        for (key, json) in [("a", "1"), ("b", "2")] {
            let wait = NewWait { key: key.into(), ..signal("s", None) };
            assert_eq!(world.park(seq, vec![wait]).unwrap().entries[0].what, gave("", json).what);
        }
        assert!(world.park(seq, vec![NewWait { key: "c".into(), ..signal("s", None) }]).unwrap().is_parked);
    }

    #[test]
    fn the_answer_to_one_wait_is_not_taken_for_that_to_a_later_one() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let answer = |wait| Command::Tell(Tell { seq, name: "ok".into(), payload: "1".into(), wait: Some(wait) });
        assert_eq!(refusal(&world.ask(answer(1))), Some(Code::Conflict), "nothing is asked yet");
        world.park(seq, vec![question("ok")]).unwrap();
        assert_eq!(world.ask(answer(1)), Reply::State(JobState::Ready));
        world.lease(1);
        world.park(seq, vec![NewWait { key: "ok#2".into(), ..question("ok") }]).unwrap();
        assert_eq!(refusal(&world.ask(answer(1))), Some(Code::Conflict));
        assert_eq!(world.ask(answer(2)), Reply::State(JobState::Ready));
    }

    #[test]
    fn an_answer_while_the_run_works_goes_to_its_question_and_a_late_one_to_none() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let brief = NewWait { until: signal("", Some(1_000)).until, ..question("brief") };
        world.park(seq, vec![signal("other", None), question("long"), brief]).unwrap();
        world.tell(seq, "other", "0");
        world.lease(1);
        world.tick(1_000);
        let open = view::questions_of(&world.rows, seq, view::now(&world.rows));
        assert_eq!(Vec::from_iter(open.iter().map(view::OpenQuestion::name)), ["long"]);
        assert_eq!(refusal(&world.tell(seq, "brief", "1")), Some(Code::Conflict));
        assert_eq!(world.tell(seq, "long", "2"), Reply::State(JobState::Leased));
        assert_eq!((said(&world, seq, "long"), view::run(&world.rows, seq).unwrap().signals), ("2".into(), 0));
    }

    #[test]
    fn signals_that_are_kept_have_no_more_bytes_than_the_journal() {
        let mut world = World::new();
        let seq = world.add(|_| {});
        let payload = bytes::Bytes::from(vec![b'1'; limits::JOURNAL_ENTRY_BYTES_MAX]);
        let mut tell =
            || world.ask(Command::Tell(Tell { seq, name: "s".into(), payload: payload.clone(), wait: None }));
        for _ in 0..limits::JOURNAL_BYTES_MAX / limits::JOURNAL_ENTRY_BYTES_MAX {
            assert_eq!(refusal(&tell()), None);
        }
        assert_eq!(refusal(&tell()), Some(Code::PayloadTooLarge));
        world.lease(1);
        world.park(seq, vec![signal("s", None)]).unwrap();
        world.ack(seq).unwrap();
        world.tick(400 * 86_400_000);
        assert_eq!(view::usage(&world.rows, &name("p")).bytes, 0);
    }

    #[test]
    fn an_open_question_is_listed_and_has_one_answer() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        world.park(seq, vec![question("publish")]).unwrap();
        let open = view::questions(&world.rows, Some(&name("p")), &[], 9);
        assert_eq!((open.len(), open[0].name(), &*open[0].question().title, open[0].seq), (1, "publish", "Well?", seq));
        assert!(view::questions(&world.rows, Some(&name("other")), &[], 9).is_empty());
        assert!(view::questions(&world.rows, None, &open[0].place, 9).is_empty(), "the next page");
        assert_eq!(world.why(seq), "answer");
        world.tell(seq, "publish", "true");
        assert!(view::questions(&world.rows, None, &[], 9).is_empty());
        let Reply::Refused(second) = world.tell(seq, "publish", "false") else { panic!("a second answer") };
        assert_eq!((second.code, second.detail.contains("already: true")), (Code::Conflict, true), "{second:?}");
        assert_eq!(said(&world, seq, "publish"), "true");
    }

    #[test]
    fn an_answer_may_come_before_the_run_asks_but_not_twice() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        // Another wait wakes the run while the question is open.
        world.park(seq, vec![question("ok"), signal("s", None)]).unwrap();
        world.tell(seq, "s", "1");
        assert_eq!(world.tell(seq, "ok", "true"), Reply::State(JobState::Ready));
        assert_eq!(refusal(&world.tell(seq, "ok", "false")), Some(Code::Conflict));
        world.lease(1);
        assert_eq!(world.park(seq, vec![question("ok")]).unwrap().entries[0].what, gave("", "true").what);
    }

    #[test]
    fn who_tells_a_run_that_is_over_or_too_much_is_refused() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        assert_eq!(refusal(&world.tell(99, "s", "1")), Some(Code::NotFound));
        assert_eq!(refusal(&world.tell(seq, "", "1")), Some(Code::InvalidArgument));
        world.check = false;
        for _ in 0..limits::RUN_SIGNALS_MAX {
            assert_eq!(world.tell(seq, "s", "1"), Reply::State(JobState::Leased));
        }
        assert_eq!(refusal(&world.tell(seq, "s", "1")), Some(Code::Conflict));
        world.ack(seq).unwrap();
        assert_eq!(refusal(&world.tell(seq, "s", "1")), Some(Code::Conflict));
        world.check = true;
        world.tick(7 * 86_400_000);
        assert_eq!(view::run(&world.rows, seq), None, "all goes with the job");
    }

    #[test]
    fn a_run_is_tried_again_from_a_step_on() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        world.journal(seq, vec![gave("a", "1"), gave("b", "2")]).unwrap();
        let child = world.spawn(seq, &["child"], |_| {})[0].seq;
        assert_eq!(world.lease(1), [child]);
        world.ack(child).unwrap();
        world.journal(seq, vec![gave("c", "3")]).unwrap();
        let from = |key: &str| Command::RetryFrom(Retry { seq, from: key.into() });
        assert_eq!(refusal(&world.ask(from("b"))), Some(Code::Conflict), "it is under way");
        world.nack(seq, None, true).unwrap();
        assert_eq!(refusal(&world.ask(from("x"))), Some(Code::NotFound));
        assert_eq!(world.ask(from("b")), Reply::State(JobState::Ready));
        assert_eq!(keys(&world, seq), ["a"]);
        world.lease(1);
        let again = world.spawn(seq, &["child"], |_| {})[0];
        assert!(!again.duplicate && again.seq != child, "what came after the step is done again");
    }
}
