use std::collections::BTreeMap;

use bravo_model::Payload;
use bravo_model::view::{LaneLoad, QueueLanes};

use super::*;
use crate::admission::queue::Look;
use crate::dispatch::Profile;

#[test]
fn a_deadline_is_held_against_the_states_time_and_not_against_a_clock_that_jumped() {
    let admission = Admission::new(config::Admission::default());
    let now = Instant::now();
    // Far from any wall clock.
    admission.is_now(1_000_000, now);
    let mut job = NewJob::new(name("q"), name("p"), Payload { json: true, bytes: "1".into() });
    job.deadline = Some(When::At(1_012_000));
    let later = now + Duration::from_secs(2);
    let place = Place { at: 0, job: &job, rung: 0, now: later, time: admission.time(later) };
    assert_eq!(admission.ask(&place).1.ttl_ms, Some(10_000.0));
}

fn name(text: &str) -> Name {
    Name::parse("name", text).unwrap()
}

/// A queue of ten busy workers, whose jobs take 100 ms, and behind them 10,000 jobs of project `a`. The gate is shut.
fn flooded() -> Admission {
    asked_in_vain(10.0, 10_000, [10.0; RUNGS])
}

/// The same with so many busy workers and waiting jobs, after so many asked in each tick and some in vain.
fn asked_in_vain(leased: f64, waiting: u64, asked: [f64; RUNGS]) -> Admission {
    let admission = Admission::new(config::Admission::default());
    let now = Instant::now();
    admission.is_now(1_000_000, now);
    let queue = admission.queue(&name("q"), now).unwrap();
    let queue = &mut *queue.lock();
    let mut look = Look {
        elapsed_ms: 250.0,
        leased,
        slots: 10.0,
        starts_per_ms_max: f64::INFINITY,
        tokens: f64::INFINITY,
        ended: 25.0,
        served: (25.0, 2_500.0, 250_000.0),
        ..Look::default()
    };
    look.open[4] = waiting as f64;
    let counts = Counts { missed_ms: 2_000.0, asked, ..Counts::default() };
    (0..20).for_each(|_| queue.standing = Some(queue.control.tick(&look, &counts)));
    let mut open = [0; PRIORITIES];
    open[4] = waiting;
    let lane = LaneLoad { number: 0, project: "a".into(), key: None, requirements: BTreeMap::new(), open };
    let mut served = Served::default();
    served.add(&Arc::new(Profile::default()));
    queue.lanes = Lanes::of(vec![QueueLanes { lanes: vec![lane], ..QueueLanes::default() }], &served);
    queue.served = Arc::new(served);
    queue.looked = Some(now);
    admission
}

fn job(project: &str, ttl_ms: u64) -> NewJob {
    let mut job = NewJob::new(name("q"), name(project), Payload { json: true, bytes: "1".into() });
    job.deadline = Some(When::In(ttl_ms));
    job
}

fn is_open(admission: &Admission) -> bool {
    admission.known(&name("q")).unwrap().lock().standing.as_ref().unwrap().gate.is_open()
}

#[test]
fn a_backlog_that_outlasts_all_deadlines_shuts_no_gate_for_others() {
    let mut asked = [0.0; RUNGS];
    asked[rung(4, "b", 1_000_000)] = 1.0;
    assert!(!is_open(&asked_in_vain(10.0, 300, asked)), "it is of such jobs, and the gate can make it short");
    let admission = asked_in_vain(10.0, 10_000, asked);
    assert!(admission.admit(&[job("a", 2_000)]).is_err(), "10,000 jobs of its own are before it");
    assert!(admission.admit(&vec![job("b", 2_000); 40]).is_ok());
}

#[test]
fn a_batch_that_meets_a_free_worker_passes_the_gate_if_it_is_in_time() {
    let admission = asked_in_vain(5.0, 0, [10.0; RUNGS]);
    assert!(!is_open(&admission));
    assert!(admission.admit(&vec![job("a", 2_000); 1_000]).is_err());
    let in_turns = (0..40).flat_map(|_| [job("a", 2_000), NewJob { queue: name("other"), ..job("a", 2_000) }]);
    assert!(admission.admit(&in_turns.collect::<Vec<_>>()).is_ok());
    assert!(admission.admit(&[job("a", 2_000)]).is_err(), "no worker is free any more");
}

#[test]
fn queues_that_only_have_workers_make_room_for_one_with_jobs() {
    let (admission, now) = (Admission::new(config::Admission::default()), Instant::now());
    let serve = |at| (0..QUEUES_MAX).for_each(|number| admission.serve(&name(&format!("idle-{number}")), at));
    let is_looked_after = || admission.admit(&[job("p", 1_000)]).is_ok() && admission.known(&name("q")).is_some();
    serve(now);
    assert!(!is_looked_after());
    serve(now + FORGOTTEN_AFTER);
    admission.watched(now + FORGOTTEN_AFTER);
    assert!(is_looked_after());
}

#[test]
fn a_project_is_not_refused_for_the_backlog_of_one_with_which_it_takes_turns() {
    let admission = flooded();
    assert!(admission.admit(&[job("a", 2_000)]).is_err(), "10,000 jobs of its own are before it");
    let eta = admission.admit(&[job("b", 2_000)]).unwrap().etas.remove(0).unwrap();
    assert!(eta.p95_ms < 1_000, "{eta:?}");
    // Its own backlog counts, and as much again for the turns of the other.
    assert!(admission.admit(&vec![job("b", 2_000); 200]).is_err());
}

#[test]
fn what_is_told_of_some_jobs_of_a_call_stands_at_their_places() {
    let eta = |ms| Some(Eta { p50_ms: ms, p95_ms: ms });
    let some = Admitted { etas: vec![eta(7), eta(9)], ..Admitted::default() };
    assert_eq!(some.among(&[1, 4]).etas, [None, eta(7), None, None, eta(9)]);
    let admission = flooded();
    let place = |at: usize| [1, 4][at];
    let refused = admission.admit_some(&[job("b", 2_000), job("a", 2_000)], place).map(|_| ()).unwrap_err();
    assert!(refused.detail.starts_with("jobs[4]: "), "{}", refused.detail);
    let let_in = admission.admit_some(&[job("b", 2_000), job("b", 2_000)], place).unwrap();
    assert!(let_in.samples.iter().all(|(at, ..)| [1, 4].contains(at)), "it is followed at its place");
}

#[test]
fn a_deadline_that_nothing_can_meet_is_refused_as_a_mistake_by_the_name_that_the_caller_used() {
    let admission = Admission::new(config::Admission::default());
    admission.is_now(1_000_000, Instant::now());
    let code = |deadline, run_at| {
        let job = NewJob { deadline: Some(deadline), run_at, ..job("p", 0) };
        admission.admit(&[self::job("p", 1), job]).map(|_| ()).map_err(|refusal| (refusal.code, refusal.detail))
    };
    for (deadline, run_at, wrong) in [
        (When::At(999_999), None, "deadline: has passed"),
        (When::At(1_000_000), None, "deadline: has passed"),
        (When::In(0), None, "ttl_ms: is 0"),
        (When::In(500), Some(When::In(500)), "ttl_ms: is not after its delay_ms"),
        (When::In(500), Some(When::At(2_000_000)), "ttl_ms: is not after its run_at"),
        (When::At(1_500_000), Some(When::At(2_000_000)), "deadline: is not after its run_at"),
    ] {
        let (code, detail) = code(deadline, run_at).unwrap_err();
        assert!(code == Code::InvalidArgument && detail.starts_with(&format!("jobs[1].{wrong}")), "{detail}");
    }
    assert_eq!(code(When::In(500), Some(When::In(400))), Ok(()));
    assert_eq!(code(When::In(500), Some(When::At(1))), Ok(()), "what was to run before runs now");
}

#[test]
fn a_job_that_no_live_worker_may_have_is_let_in_without_an_estimate_and_counts_as_nothing() {
    let admission = flooded();
    let mut gpu = job("a", 2_000);
    gpu.requirements = BTreeMap::from([("gpu".to_owned(), "yes".to_owned())]);
    assert_eq!(admission.admit(&[gpu]).unwrap().etas, [None]);
    assert_eq!(admission.known(&name("q")).unwrap().lock().since[4], 0.0);
}
