use std::collections::BTreeMap;

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::command::{Command, Entry, Envelope, Lease, NewJob, When};
use crate::job::{JobState, Place};
use crate::table::{self, tag};
use crate::testing::{World, name, new_job};
use crate::trace::{Sampler, Step, Traced, Tracing, What};
use crate::{QueueConfig, apply_observed, invariant, limits, rules, view};

mod crowds;

const JOBS: u64 = 6_000;
/// The last rules by which a lease parks each job by itself, and nothing else does.
const UNCHAINED: u32 = rules::KEY_BACKLOGS - 1;

fn keyed(key: &str) -> NewJob {
    NewJob { concurrency_key: Some(key.into()), ..new_job() }
}

fn gpu() -> BTreeMap<String, String> {
    BTreeMap::from([("gpu".to_owned(), "yes".to_owned())])
}

fn set_slots(world: &mut World, concurrency_per_key: u32) {
    world.set(QueueConfig { concurrency_per_key, ..QueueConfig::default() });
}

fn world_with(rules: u32, slots: u32, job: impl Fn(u64) -> NewJob) -> World {
    let mut world = World::new();
    world.raise(rules);
    set_slots(&mut world, slots);
    world.check = false;
    fill(&mut world, job);
    world
}

fn fill(world: &mut World, job: impl Fn(u64) -> NewJob) {
    for first in (0..JOBS).step_by(500) {
        world.quick(Command::Enqueue((first..first + 500).map(&job).collect()));
    }
    check(world);
}

fn check(world: &World) {
    assert_eq!(invariant::check(&world.rows), []);
}

fn open(world: &World) -> u64 {
    view::queue(&world.rows, &name("q")).expect("it is there").open
}

fn rows_of(world: &World, tag: u8) -> u64 {
    world.rows.keys().filter(|key| key.tag() == tag).count() as u64
}

/// Leases until there are so many jobs, or no more.
fn take(world: &mut World, max: u32) -> Vec<u64> {
    let mut taken = Vec::new();
    loop {
        let leased = world.leases_as(max - taken.len() as u32, |lease| lease.labels = gpu());
        taken.extend(leased.jobs.iter().map(|job| job.seq));
        if !leased.more || taken.len() as u32 == max {
            return taken;
        }
    }
}

/// Every job that is given, until none is left.
fn work_off(world: &mut World, max: u32) -> Vec<u64> {
    let mut given = Vec::new();
    while open(world) > 0 {
        for seq in take(world, max) {
            world.ack(seq).expect("acked");
            given.push(seq);
        }
    }
    check(world);
    assert_eq!(
        [tag::CHAIN, tag::CHAINED, tag::PARKED, tag::SLOT, tag::KEY_BACKLOG].map(|tag| rows_of(world, tag)),
        [0; 5]
    );
    given
}

#[test]
fn leases_to_get_past_a_backlog_do_not_grow_with_it() {
    let kinds: [(u64, &dyn Fn(u64) -> NewJob); 5] = [
        (1, &|_| keyed("a")),
        (2, &|number| keyed(["a", "b"][number as usize % 2])),
        (2, &|number| NewJob { fairness_key: Some((number % 2).to_string()), ..keyed("a") }),
        (1, &|_| NewJob { requirements: gpu(), ..keyed("a") }),
        (1, &|number| NewJob { sticky_key: Some((number % 3).to_string()), ..keyed("a") }),
    ];
    for (kind, (backlogs, job)) in kinds.into_iter().enumerate() {
        let mut world = world_with(rules::NEWEST, 8, job);
        fill(&mut world, job);
        assert_eq!(open(&world), 2 * JOBS, "estimates count all of kind {kind}");
        let other = world.add(|job| job.priority = 0);
        let lease = |lease: &mut Lease| lease.labels = gpu();
        let needed = (1..20).find(|_| world.lease_as(99, lease).contains(&other)).expect("it is reached");
        assert!(needed <= backlogs + 1, "{needed} leases for kind {kind}");
        assert_eq!(open(&world), 0);
        check(&world);
    }
}

#[test]
fn a_lane_has_its_share_beside_a_long_chain_of_its_key() {
    let of = |lane: &'static str| move |_| NewJob { fairness_key: Some(lane.into()), ..keyed("a") };
    let mut world = world_with(rules::NEWEST, 8, of("first"));
    fill(&mut world, of("second"));
    let mut second = 0u64;
    for _ in 0..JOBS {
        let [seq] = take(&mut world, 1)[..] else { panic!("a job") };
        second += u64::from(seq > JOBS);
        world.at += 10;
        world.ack(seq).expect("acked");
    }
    assert!(second.abs_diff(JOBS / 2) <= 2, "{second}");
}

/// One random command. Those of two worlds are the same as long as these give the same jobs.
fn step(world: &mut World, held: &mut Vec<u64>, rng: &mut TestRng, job: &dyn Fn(u64) -> NewJob) -> Vec<u64> {
    let mut below = |end: u64| rng.next_u64() % end;
    match below(16) {
        0..=4 => {
            let max = [1, 1, 3, 40][below(4) as usize];
            let taken = take(world, max);
            held.extend(&taken);
            return taken;
        }
        5..=9 => held.drain(..held.len().min(1 + below(30) as usize)).for_each(|seq| _ = world.ack(seq)),
        10 => _ = held.pop().map(|seq| world.nack(seq, Some(below(2) * 50), false)),
        11 => world.quick(Command::Enqueue((0..below(200)).map(|_| job(below(JOBS))).collect())),
        12 | 13 => {
            let first = 1 + below(JOBS);
            (first..first + below(60)).for_each(|seq| world.quick(Command::Cancel(seq)));
        }
        14 => world.tick(below(60)),
        _ => set_slots(world, [1, 5, 60, 900][below(4) as usize]),
    }
    Vec::new()
}

fn rng(seed: u8) -> TestRng {
    TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32])
}

/// Few of the jobs before a chain are left, so that most commands meet one.
fn near_chains(rules: u32, job: &dyn Fn(u64) -> NewJob) -> World {
    let mut world = world_with(rules, 900, job);
    (1..JOBS / 2).filter(|seq| seq % 97 != 0).for_each(|seq| world.quick(Command::Cancel(seq)));
    world
}

#[test]
fn jobs_are_given_as_they_are_without_chains() {
    let job = |number: u64| match number % 50 {
        0 => new_job(),
        1 => NewJob { priority: 7, ..keyed("a") },
        2 => NewJob { deadline: Some(When::In(300)), ..keyed("a") },
        3 | 4 => NewJob { order_key: Some((number % 7).to_string()), ..keyed("b") },
        5 => NewJob { sticky_key: Some("s".into()), ..keyed("b") },
        number => keyed(["a", "b"][number as usize % 2]),
    };
    for seed in 0..6 {
        let [unchained, chained @ ..] = [UNCHAINED, rules::CHAINS, rules::NEWEST].map(|rules| {
            let (mut world, mut held, mut rng) = (near_chains(rules, &job), Vec::new(), rng(seed));
            assert_eq!(rows_of(&world, tag::CHAINED) > JOBS / 4, rules >= rules::CHAINS);
            let mut given: Vec<_> = (0..300).map(|_| step(&mut world, &mut held, &mut rng, &job)).collect();
            check(&world);
            held.into_iter().for_each(|seq| _ = world.ack(seq));
            world.tick(1_000);
            given.push(work_off(&mut world, 50));
            given
        });
        for chained in chained {
            assert_eq!(unchained.iter().zip(&chained).position(|(one, other)| one != other), None, "seed {seed}");
        }
    }
}

#[test]
fn the_invariants_hold_among_chains_of_several_lanes() {
    let job = |number: u64| match number % 20 {
        0 => NewJob { project: name("other"), ..new_job() },
        1 => NewJob { order_key: Some((number % 7).to_string()), ..keyed("a") },
        number if number % 2 == 0 => NewJob { fairness_key: Some("f".into()), ..keyed("a") },
        _ => keyed("a"),
    };
    for (seed, rules) in (0..).zip([rules::CHAINS, rules::NEWEST].repeat(2)) {
        let (mut world, mut held, mut rng) = (near_chains(rules, &job), Vec::new(), rng(seed));
        assert_eq!(rows_of(&world, tag::CHAIN), 2);
        for number in 0..300 {
            step(&mut world, &mut held, &mut rng, &job);
            if number % 30 == 0 {
                check(&world);
            }
        }
        held.into_iter().for_each(|seq| _ = world.ack(seq));
        world.tick(1_000);
        work_off(&mut world, 50);
    }
}

#[test]
fn a_job_that_keeps_an_older_place_goes_before_the_chain() {
    for (rules, is_parked) in
        [rules::CHAINS, rules::NEWEST].into_iter().flat_map(|rules| [(rules, false), (rules, true)])
    {
        let mut world = world_with(rules, 2, |_| NewJob { queue: name("other"), ..new_job() });
        let first = world.add(|job| job.order_key = Some("o".into()));
        let second = world.add(|job| *job = NewJob { order_key: Some("o".into()), ..keyed("a") });
        assert_eq!(world.lease(1), [first]);
        fill(&mut world, |_| keyed("a"));
        if is_parked {
            take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
            fill(&mut world, |_| keyed("a"));
        }
        world.check = true;
        world.ack(first).expect("acked");
        let is_chained = !is_parked || rules >= rules::REOPENED_CHAINS;
        assert_eq!(world.job(second).keeping.place, if is_chained { Place::Chained } else { Place::Open });
        assert_eq!(world.lease(1), [second]);
    }
}

#[test]
fn a_second_backlog_joins_the_parked_chain_and_by_later_rules_opens_it() {
    for (rules, is_open) in [(rules::CHAINS, false), (rules::REOPENED_CHAINS, true)] {
        let mut world = world_with(rules, 3, |_| keyed("a"));
        let mut given = take(&mut world, 9);
        given.iter().for_each(|seq| _ = world.ack(*seq));
        fill(&mut world, |_| keyed("a"));
        let counted = if is_open { JOBS..2 * JOBS } else { 1..2 * u64::from(limits::SWEEP_MAX) };
        assert!(counted.contains(&open(&world)), "{} are open by rules {rules}", open(&world));
        given.extend(work_off(&mut world, 2));
        assert!(given.into_iter().eq(1..=2 * JOBS));
    }
}

#[test]
fn jobs_of_a_chain_count_as_in_front_and_say_why_they_wait() {
    let mut world = world_with(rules::NEWEST, 2, |_| keyed("a"));
    let [behind, low, high] = [4, 0, 9].map(|priority| world.add(|job| job.priority = priority));
    (1..=JOBS - 10).for_each(|seq| world.quick(Command::Cancel(seq)));
    world.check = true;
    let detail = |world: &World, seq| view::why(&world.rows, seq, world.at).expect("it is there").detail;
    for (seq, in_front) in [(JOBS - 9, 1), (JOBS - 5, 5), (behind, 11), (low, 12)] {
        assert_eq!(detail(&world, seq), format!("{in_front} jobs are in front of it"));
    }
    assert_eq!(world.lease(4), [high, JOBS - 9, JOBS - 8, behind]);
    assert_eq!((world.why(JOBS), world.why(low)), ("concurrency_limited", "deliverable"));
    world.ack(JOBS - 9).expect("acked");
    assert_eq!(detail(&world, JOBS), "another job of its concurrency key comes first");
}

/// Why the job waited, as its span says when it is cancelled.
fn traced_reason(world: &mut World, seq: u64) -> Option<&'static str> {
    let tracing = Tracing::new(Sampler { cluster: 1, follows_parent: false, ratio: 1.0 }, Traced::default());
    let entry = Entry { at: world.at, commands: vec![Envelope::plain(Command::Cancel(seq)).encode()] };
    let (_, observed) = apply_observed(&mut world.rows, 1, &entry, false, Some(tracing));
    let waits = observed.traced.expect("it was asked for").spans.into_iter().filter_map(|span| match span.what {
        What::Job(_, Step::Wait(why)) => Some(why),
        _ => None,
    });
    let [why] = waits.collect::<Vec<_>>()[..] else { panic!("one wait") };
    why
}

#[test]
fn the_spans_of_a_parked_chain_say_why_its_jobs_waited_up_to_the_last_one() {
    let mut world = world_with(rules::NEWEST, 2, |_| keyed("a"));
    (1..=JOBS - 5).for_each(|seq| world.quick(Command::Cancel(seq)));
    assert_eq!(traced_reason(&mut world, JOBS - 4), None);
    assert_eq!(take(&mut world, 9), [JOBS - 3, JOBS - 2]);
    for (seq, chains_left) in [(JOBS - 1, 1), (JOBS, 0)] {
        assert_eq!(traced_reason(&mut world, seq), Some("concurrency_limited"));
        assert_eq!(rows_of(&world, tag::CHAIN), chains_left);
    }
}

#[test]
fn a_chain_that_no_worker_can_do_holds_up_no_other_job_of_its_key() {
    let mut world = world_with(rules::NEWEST, 1, |_| NewJob { requirements: gpu(), ..keyed("a") });
    for seq in [(); 3].map(|()| world.add(|job| *job = keyed("a"))) {
        assert_eq!(world.lease(9), [seq]);
        world.ack(seq).expect("acked");
    }
}

#[test]
fn jobs_of_a_parked_chain_that_are_cancelled_let_no_others_back() {
    let mut world = world_with(rules::NEWEST, 2, |_| keyed("a"));
    take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
    (JOBS / 2..JOBS).for_each(|seq| world.quick(Command::Cancel(seq)));
    assert_eq!((open(&world), world.state(JOBS)), (2, Some(JobState::Ready)));
    check(&world);
}

#[test]
fn a_backlog_from_earlier_rules_is_worked_off_with_one_that_came_after_it() {
    for (rules, slots) in [(UNCHAINED, 4), (rules::KEY_BACKLOGS, 1), (rules::KEY_BACKLOGS, 4), (rules::CHAINS, 4)] {
        let mut world = world_with(rules, slots, |_| keyed("a"));
        world.raise(rules::NEWEST);
        fill(&mut world, |_| keyed("a"));
        assert!(rows_of(&world, tag::CHAINED) > JOBS / 2);
        assert!(work_off(&mut world, 3).into_iter().eq(1..=2 * JOBS));
    }
}

#[test]
fn damage_at_the_front_of_a_chain_strands_no_job_behind_it() {
    let first = JOBS - 3;
    for (lost, given) in [(table::by_seq(tag::JOB, first), first + 1), (table::ready(1, 4, 0, 0, first), first)] {
        let mut world = world_with(rules::NEWEST, 9, |_| keyed("a"));
        (1..first).for_each(|seq| world.quick(Command::Cancel(seq)));
        world.rows.remove(&lost).expect("it was there");
        assert!(world.lease(9).into_iter().eq(given..=JOBS));
        assert_eq!([tag::CHAIN, tag::CHAINED].map(|tag| rows_of(&world, tag)), [0; 2]);
    }
}
