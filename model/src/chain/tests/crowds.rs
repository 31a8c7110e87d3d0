//! Backlogs that are spread over many lanes, or that come to a parked chain.

use super::*;
use crate::fair;
use crate::run::Park;
use crate::testing::run::pause;

const LANES: u64 = 600;
const SLEEP_MS: u64 = 1_000;

fn spread(number: u64) -> NewJob {
    NewJob { fairness_key: Some((number % LANES).to_string()), ..keyed("a") }
}

/// How many leases it takes to get a job of the lowest priority.
fn leases_to_pass(world: &mut World) -> u64 {
    let other = world.add(|job| job.priority = 0);
    let needed = (1..99).find(|_| world.lease(99).contains(&other)).expect("it is reached");
    check(world);
    needed
}

/// Takes jobs, and makes them runs that sleep for so long as `ms` says of their seqs.
fn put_to_sleep(world: &mut World, max: u32, ms: impl Fn(u64) -> u64) -> Vec<u64> {
    let runs = take(world, max);
    for &seq in &runs {
        let (token, waits) = (world.job(seq).lease_token, vec![pause(&format!("at {}", world.at), ms(seq))]);
        world.quick(Command::Park(vec![Park { seq, token, waits, cleans_up: false, knows_of_cancel: false }]));
    }
    runs
}

/// The first [`JOBS`] of a key with eight slots are runs that sleep. Of as many behind them eight are done, and the chain is parked.
fn with_sleepers(rules: u32) -> World {
    let mut world = world_with(rules, 1_000, |_| keyed("a"));
    while !put_to_sleep(&mut world, 1_000, |seq| SLEEP_MS + seq * 7 % 50).is_empty() {}
    set_slots(&mut world, 8);
    fill(&mut world, |_| keyed("a"));
    take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
    assert_eq!(open(&world), 8);
    world
}

fn wake_all(world: &mut World) {
    world.tick(2 * SLEEP_MS);
    (0..4 * JOBS / u64::from(limits::SWEEP_MAX)).for_each(|_| world.tick(0));
    check(world);
}

#[test]
fn leases_to_get_past_a_backlog_grow_with_its_lanes_and_not_with_their_jobs() {
    for (rules, leases) in [(rules::CHAINS, 18..=24), (rules::CLASS_BACKLOGS, 1..=2)] {
        let mut world = world_with(rules, 8, spread);
        (0..2).for_each(|_| fill(&mut world, spread));
        assert_eq!(open(&world), 3 * JOBS);
        let needed = leases_to_pass(&mut world);
        assert!(leases.contains(&needed), "{needed} by rules {rules}");
    }
}

#[test]
fn a_second_backlog_of_many_lanes_is_passed_as_soon() {
    let mut world = world_with(rules::CLASS_BACKLOGS, 8, spread);
    take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
    (0..3).for_each(|_| fill(&mut world, spread));
    assert!(open(&world) >= 3 * JOBS, "estimates count {}", open(&world));
    assert!(leases_to_pass(&mut world) <= 2);
}

#[test]
fn a_lane_with_a_parked_chain_keeps_its_turn_beside_the_backlog_of_another() {
    let of = |lane: &'static str| move |_| NewJob { fairness_key: Some(lane.into()), ..keyed("a") };
    let mut world = world_with(rules::REOPENED_CHAINS, 2, of("large"));
    world.quick(Command::Enqueue((0..3).map(of("small")).collect()));
    take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
    fill(&mut world, of("large"));
    let late = world.add(|job| *job = of("small")(0));
    let is_given = |_| {
        let [seq] = take(&mut world, 1)[..] else { panic!("a job") };
        world.at += 10;
        world.ack(seq).expect("acked");
        seq == late
    };
    assert!((0..8).any(is_given));
}

#[test]
fn among_more_chains_than_are_looked_at_a_job_counts_those_of_its_own() {
    const KEYS: u64 = JOBS / 4;
    let job = |number: u64| NewJob { fairness_key: Some((number % KEYS).to_string()), ..keyed("a") };
    let world = world_with(rules::CLASS_BACKLOGS, 8, job);
    for seq in JOBS - 20..=JOBS {
        assert_eq!(
            view::why(&world.rows, seq, world.at).expect("it is there").detail,
            "at least 3 jobs are in front of it"
        );
    }
}

#[test]
fn many_lanes_take_their_turns_as_they_do_without_chains() {
    let [unchained, chained] = [UNCHAINED, rules::CLASS_BACKLOGS].map(|rules| {
        let mut world = world_with(rules, 900, |number| spread(number * number / 7));
        assert_eq!(rows_of(&world, tag::CHAINED) > JOBS / 2, rules != UNCHAINED);
        let mut given = Vec::new();
        while let taken @ [_, ..] = &take(&mut world, 40)[..] {
            for &seq in taken {
                world.at += seq % 3;
                world.ack(seq).expect("acked");
            }
            given.extend_from_slice(taken);
        }
        check(&world);
        given
    });
    assert_eq!(chained.len() as u64, JOBS);
    assert_eq!(unchained.iter().zip(&chained).position(|(one, other)| one != other), None);
}

#[test]
fn a_backlog_for_other_workers_sends_no_job_into_a_parked_chain() {
    let mut world = world_with(rules::CLASS_BACKLOGS, 2, |_| keyed("a"));
    take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
    fill(&mut world, |_| NewJob { requirements: gpu(), ..keyed("a") });
    let plain = world.add(|job| *job = keyed("a"));
    assert_eq!(world.job(plain).keeping.place, Place::Open);
}

#[test]
fn runs_that_wake_before_a_parked_chain_are_passed_with_it() {
    for (rules, leases) in [(rules::CHAINS, 6..=7), (rules::REOPENED_CHAINS, 1..=2)] {
        let mut world = with_sleepers(rules);
        wake_all(&mut world);
        let needed = leases_to_pass(&mut world);
        assert!(leases.contains(&needed), "{needed} by rules {rules}");
    }
}

#[test]
fn a_chain_opens_in_the_lane_that_its_jobs_have_by_then() {
    let job = |_| NewJob { fairness_key: Some("f".into()), ..keyed("a") };
    let mut world = world_with(rules::REOPENED_CHAINS, 1_000, job);
    while !put_to_sleep(&mut world, 1_000, |_| SLEEP_MS).is_empty() {}
    set_slots(&mut world, 1);
    // With no room for its own lane, the chain begins in that of its project.
    let other = |n: u64| NewJob { priority: 0, fairness_key: Some(n.to_string()), ..new_job() };
    let (others, last) = (JOBS + 1..=JOBS + limits::FAIRNESS_KEYS_MAX, 2 * JOBS + limits::FAIRNESS_KEYS_MAX);
    others.clone().for_each(|n| world.quick(Command::Enqueue(vec![other(n)])));
    fill(&mut world, job);
    others.for_each(|seq| world.quick(Command::Cancel(seq)));
    take(&mut world, 9).into_iter().for_each(|seq| _ = world.ack(seq));
    assert_eq!((open(&world), world.job(last).keeping.lane), (1, fair::plain_lane("p")));
    wake_all(&mut world);

    (1..last - 3).for_each(|seq| world.quick(Command::Cancel(seq)));
    world.check = true;
    assert_eq!(view::why(&world.rows, last, world.at).expect("it is there").detail, "3 jobs are in front of it");
    assert_eq!(take(&mut world, 1), [last - 3]);
    assert_eq!(world.job(last - 3).keeping.lane, fair::lane_number("p", Some("f"), &BTreeMap::new()));
}

#[test]
fn runs_that_sleep_again_and_again_are_given_as_they_are_without_chains() {
    let job = |_| keyed("a");
    for seed in 0..3 {
        let [unchained, chained] = [UNCHAINED, rules::REOPENED_CHAINS].map(|rules| {
            let (mut world, mut held, mut rng) = (with_sleepers(rules), Vec::new(), rng(seed));
            world.at += SLEEP_MS;
            let mut given = Vec::new();
            for round in 0..20 {
                world.tick(5);
                world.tick(0);
                given.push(put_to_sleep(&mut world, 1_000, |seq| 1 + seq % 200));
                given.extend((0..5).map(|_| step(&mut world, &mut held, &mut rng, &job)));
                if round % 5 == 0 {
                    check(&world);
                }
            }
            held.into_iter().for_each(|seq| _ = world.ack(seq));
            wake_all(&mut world);
            given.push(work_off(&mut world, 50));
            given
        });
        assert_eq!(unchained.iter().zip(&chained).position(|(one, other)| one != other), None, "seed {seed}");
    }
}

/// The hash is the one that commit 3e807bd gives.
#[test]
fn the_rows_of_rules_17_are_those_of_version_0_17() {
    let mut world = with_sleepers(rules::CHAINS);
    wake_all(&mut world);
    fill(&mut world, |number| match number % 3 {
        0 => spread(number),
        1 => NewJob { requirements: gpu(), ..keyed("a") },
        _ => NewJob { sticky_key: Some("s".into()), ..keyed("b") },
    });
    let mut hasher = blake3::Hasher::new();
    for max in [1, 9, 99, 9] {
        take(&mut world, max).into_iter().for_each(|seq| _ = world.ack(seq));
        world.rows.iter().for_each(|(key, value)| _ = hasher.update(key.as_slice()).update(value));
    }
    assert_eq!(&hasher.finalize().to_hex()[..16], "dc0bfa2a811cbf9b");
}
