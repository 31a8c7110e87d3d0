//! Repetitions of one call at two partitions in memory, in an order and at times that a test chooses.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::ready;

use bravo_model::command::NewJob;
use bravo_model::{Code, Entry, Key, Name, Payload, Time, Value, view};
use futures_util::FutureExt;

use super::*;

const KEY: Idempotency = Idempotency { key: [1; 16], body: [2; 16], kept_ms: 86_400_000 };
/// So much later than the first partition the second one hears that the call is withdrawn.
const APART_MS: u64 = 60_000;

#[derive(Default)]
struct Partitions {
    rows: RefCell<[BTreeMap<Key, Value>; 2]>,
    now: Cell<Time>,
}

impl Partitions {
    /// A call was withdrawn and its number never released. The first partition has just stopped refusing it.
    fn half_forgotten() -> Self {
        let all = Self::default();
        for partition in [0, 1] {
            all.pass(APART_MS);
            let idempotency = Idempotency { kept_ms: REFUSED_MS, ..KEY };
            all.apply(partition, &Envelope::plain(Command::Withdraw { idempotency, undo: true }));
        }
        all.pass(REFUSED_MS - APART_MS / 2);
        all
    }

    fn pass(&self, ms: u64) {
        self.now.set(self.now.get() + ms);
    }

    fn apply(&self, partition: u16, envelope: &Envelope) -> Reply {
        let entry = Entry { at: self.now.get(), commands: vec![envelope.encode()] };
        bravo_model::apply(&mut self.rows.borrow_mut()[usize::from(partition)], partition, &entry).remove(0).reply
    }

    /// Proposes one job to each partition.
    fn repeat(&self) -> Verdict {
        let name = || Name::parse("name", "a").unwrap();
        let job = NewJob::new(name(), name(), Payload { json: true, bytes: "1".into() });
        let envelope = Envelope::new(Some(KEY), Command::Enqueue(vec![job]));
        let reply = |partition: u16| (partition, vec![usize::from(partition)], Ok(self.apply(partition, &envelope)));
        judge(vec![reply(0), reply(1)], false)
    }

    fn withdraw(&self, verdict: Verdict) -> bool {
        let Verdict::Withdraw { first, .. } = verdict else { panic!("nothing is to be withdrawn") };
        let send = |partition, envelope| ready(Ok(self.apply(partition, &envelope)));
        withdraw(vec![0, 1], first, KEY, Instant::now(), send).now_or_never().unwrap().unwrap()
    }

    /// Which partitions have a job.
    fn jobs(&self) -> [bool; 2] {
        self.rows.borrow().each_ref().map(|rows| view::job(rows, 1).is_some())
    }
}

#[test]
fn a_repetition_that_met_a_withdrawal_leaves_the_jobs_that_a_later_one_was_answered_with() {
    let partitions = Partitions::half_forgotten();
    let slow = partitions.repeat();
    assert_eq!(partitions.jobs(), [true, false]);
    partitions.pass(APART_MS);
    assert!(matches!(partitions.repeat(), Verdict::Settled(Outcome::All(_))));
    let is_withdrawn = partitions.withdraw(slow);
    assert_eq!((is_withdrawn, partitions.jobs()), (false, [true, true]));
}

#[test]
fn a_repetition_that_met_a_withdrawal_takes_its_jobs_out_and_keeps_later_ones_out() {
    let partitions = Partitions::half_forgotten();
    assert!(partitions.withdraw(partitions.repeat()));
    partitions.pass(APART_MS);
    assert!(matches!(partitions.repeat(), Verdict::Withdraw { .. }));
    assert_eq!(partitions.jobs(), [false, false]);
}

#[test]
fn a_repetition_that_meets_a_portion_of_another_size_is_told_so_and_withdraws_nothing() {
    let Verdict::Settled(Outcome::All(mut first)) = Partitions::default().repeat() else { panic!("it is not taken") };
    let kept = Reply::Enqueued(vec![first.remove(0).1]);
    let replies = vec![(2, vec![2], Err(Refusal::new(Code::QueueFull, "full"))), (0, vec![0, 1], Ok(kept))];
    let Verdict::Settled(Outcome::Unknown(Some(refusal))) = judge(replies, false) else { panic!("it is withdrawn") };
    assert_eq!(refusal.code, Code::Conflict);
}

#[tokio::test]
async fn a_withdrawal_that_is_shed_is_repeated_or_the_caller_is_not_told_that_nothing_changed() {
    for (patience, outcome, stays) in [(600, Ok(true), false), (0, Err(Code::NoLeader), true)] {
        let (partitions, is_busy) = (Partitions::half_forgotten(), Cell::new(true));
        partitions.repeat();
        let send = |partition, envelope| match is_busy.take() {
            true => ready(Err(Refusal::new(Code::Shed, "busy"))),
            false => ready(Ok(partitions.apply(partition, &envelope))),
        };
        let withdrawn = withdraw(vec![0, 1], Some(1), KEY, Instant::now() + Duration::from_secs(patience), send).await;
        assert_eq!((withdrawn.map_err(|refusal| refusal.code), partitions.jobs()), (outcome, [stays, false]));
    }
}
