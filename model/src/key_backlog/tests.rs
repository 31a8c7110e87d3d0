//! What rules 16 do, which have no chains.

use std::collections::BTreeMap;

use crate::command::{Command, NewJob};
use crate::job::Place;
use crate::table::tag;
use crate::testing::{World, name, new_job};
use crate::{QueueConfig, invariant, rules, view};

const JOBS: u64 = 5_000;

fn keyed(key: &str) -> NewJob {
    NewJob { concurrency_key: Some(key.into()), ..new_job() }
}

fn world_with(rules: u32, slots: u32, job: impl Fn(u64) -> NewJob) -> World {
    let mut world = World::new();
    world.raise(rules);
    world.set(QueueConfig { concurrency_per_key: slots, ..QueueConfig::default() });
    world.check = false;
    fill(&mut world, job);
    world
}

fn fill(world: &mut World, job: impl Fn(u64) -> NewJob) {
    for first in (0..JOBS).step_by(500) {
        world.quick(Command::Enqueue((first..first + 500).map(&job).collect()));
    }
    assert_eq!(invariant::check(&world.rows), []);
}

fn open(world: &World) -> u64 {
    view::queue(&world.rows, &name("q")).expect("it is there").open
}

/// The jobs that each round of leases gives, after which all are acknowledged.
fn work_off(world: &mut World, max: u32) -> Vec<Vec<u64>> {
    let mut rounds = Vec::new();
    while open(world) > 0 {
        let mut round = Vec::new();
        loop {
            let leased = world.leases(max - round.len() as u32);
            round.extend(leased.jobs.iter().map(|job| job.seq));
            if !leased.more || round.len() as u32 == max {
                break;
            }
        }
        for seq in &round {
            world.ack(*seq).expect("acked");
        }
        if rounds.len() % 500 == 0 {
            assert_eq!(invariant::check(&world.rows), []);
        }
        rounds.push(round);
    }
    rounds
}

#[test]
fn a_job_behind_the_backlog_of_another_key_is_reached_at_once() {
    for (rules, leases) in [(rules::KEY_BACKLOGS - 1, 6), (rules::KEY_BACKLOGS, 2)] {
        let mut world = world_with(rules, 1, |_| keyed("a"));
        let other = world.add(|job| *job = keyed("b"));
        let needed = (1..10).find(|_| world.lease(9).contains(&other));
        assert!(needed.is_some_and(|needed| (leases - 1..=leases).contains(&needed)), "{needed:?} by rules {rules}");
    }
}

#[test]
fn jobs_are_given_as_they_are_without_early_parking() {
    let job = |number: u64| match number % 50 {
        0 => new_job(),
        1 => NewJob { priority: 7, ..keyed("a") },
        2 => NewJob { priority: 1, ..keyed("b") },
        number => keyed(["a", "b"][number as usize % 2]),
    };
    for max in [1, 2, 9] {
        let [mut late, mut early] = [0, 1].map(|new| world_with(rules::KEY_BACKLOGS - 1 + new, 1, job));
        assert!(open(&late) == JOBS && open(&early) < JOBS * 2 / 3, "{} are open", open(&early));
        let rounds = work_off(&mut early, max);
        assert_eq!(rounds.iter().map(Vec::len).sum::<usize>() as u64, JOBS);
        assert!(rounds == work_off(&mut late, max), "{max} jobs at a time");
        assert!(early.rows.keys().all(|key| key.tag() != tag::KEY_BACKLOG));
    }
}

#[test]
fn what_may_go_before_the_backlog_is_not_parked_behind_it() {
    let mut world = world_with(rules::KEY_BACKLOGS, 1, |_| keyed("a"));
    let mut place = |job: NewJob| {
        let seq = world.add(|new| *new = job);
        (world.job(seq).keeping.place, world.why(seq))
    };
    assert_eq!(place(keyed("a")), (Place::Parked, "behind"));
    assert_eq!(place(NewJob { fairness_key: Some("a".into()), ..keyed("a") }).0, Place::Open);
    assert_eq!(place(NewJob { sticky_key: Some("s".into()), ..keyed("a") }).0, Place::Open);
    assert_eq!(place(NewJob { priority: 9, ..keyed("a") }), (Place::Open, "deliverable"));
}

#[test]
fn a_backlog_that_workers_may_never_park_stays_in_the_ready_order() {
    let with_fairness = |key: &str| NewJob { fairness_key: Some(key.into()), ..keyed("a") };
    let stays = |slots, job: &dyn Fn(u64) -> NewJob| {
        let mut world = world_with(rules::KEY_BACKLOGS, slots, job);
        fill(&mut world, job);
        fill(&mut world, job);
        open(&world) == 3 * JOBS
    };
    assert!(stays(2, &|_| keyed("a")));
    assert!(stays(1, &|number| keyed(&(number % 8).to_string())));
    assert!(stays(1, &|number| with_fairness(["f", "g"][number as usize % 2])));
    assert!(!stays(1, &|_| with_fairness("a")));
}

#[test]
fn a_job_that_gets_its_turn_goes_to_its_old_place() {
    let mut world = world_with(rules::KEY_BACKLOGS, 1, |_| NewJob { queue: name("other"), ..new_job() });
    let first = world.add(|job| job.order_key = Some("o".into()));
    let second = world.add(|job| *job = NewJob { order_key: Some("o".into()), ..keyed("a") });
    assert_eq!(world.lease(1), [first]);
    fill(&mut world, |_| keyed("a"));
    world.ack(first).expect("acked");
    assert_eq!(world.lease(1), [second]);
}

#[test]
fn a_backlog_that_no_worker_can_do_holds_up_no_other_job_of_its_key() {
    let requirements = BTreeMap::from([("gpu".to_owned(), "yes".to_owned())]);
    let mut world = world_with(rules::KEY_BACKLOGS, 1, |_| NewJob { requirements: requirements.clone(), ..keyed("a") });
    for seq in [(); 3].map(|()| world.add(|job| *job = keyed("a"))) {
        assert_eq!(world.lease(9), [seq]);
        world.ack(seq).expect("acked");
    }
}

#[test]
fn parked_jobs_come_back_when_all_before_them_are_cancelled() {
    let mut world = world_with(rules::KEY_BACKLOGS, 1, |_| keyed("a"));
    let before = open(&world);
    (1..=before).for_each(|seq| world.quick(Command::Cancel(seq)));
    world.check = true;
    assert_eq!(world.lease(9), [before + 1]);
}

#[test]
fn parked_jobs_come_back_for_more_slots() {
    let mut world = world_with(rules::KEY_BACKLOGS, 1, |_| keyed("a"));
    world.set(QueueConfig { concurrency_per_key: 1_000, ..QueueConfig::default() });
    assert!(work_off(&mut world, 1_000).concat().into_iter().eq(1..=JOBS));
}

#[test]
fn a_backlog_from_earlier_rules_is_worked_off_with_one_that_came_after_it() {
    let mut world = world_with(rules::KEY_BACKLOGS - 1, 1, |_| keyed("a"));
    world.raise(rules::KEY_BACKLOGS);
    fill(&mut world, |_| keyed("a"));
    assert!(open(&world) < 2 * JOBS);
    assert!(work_off(&mut world, 1).concat().into_iter().eq(1..=2 * JOBS));
    assert_eq!(invariant::check(&world.rows), []);
}

#[test]
fn the_rows_are_those_of_version_0_16() {
    let job = |number: u64| match number % 10 {
        0 => NewJob { sticky_key: Some("s".into()), ..keyed("a") },
        1 => NewJob { fairness_key: Some("f".into()), ..keyed("a") },
        2 => keyed("b"),
        _ => keyed("a"),
    };
    let mut world = world_with(rules::KEY_BACKLOGS, 1, job);
    let mut hasher = blake3::Hasher::new();
    for max in [1, 1, 9, 9, 1] {
        world.lease(max).into_iter().for_each(|seq| _ = world.ack(seq));
        world.rows.iter().for_each(|(key, value)| _ = hasher.update(key.as_slice()).update(value));
    }
    assert_eq!(&hasher.finalize().to_hex()[..16], "61837282edcea019");
}
