use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::command::{Command, Lease, NewJob, When};
use crate::testing::{World, name, new_job};
use crate::{invariant, rules, view};

type Labels = BTreeMap<String, String>;

fn labels(numbers: impl IntoIterator<Item = usize>) -> Labels {
    numbers.into_iter().map(|number| (format!("l{number}"), "yes".to_owned())).collect()
}

fn host(number: usize) -> Labels {
    Labels::from([("host".to_owned(), number.to_string())])
}

fn world_with(rules: u32, jobs: usize, job: impl Fn(usize) -> NewJob) -> World {
    let mut world = World::new();
    world.raise(rules);
    world.check = false;
    for first in (0..jobs).step_by(100) {
        world.quick(Command::Enqueue((first..first + 100).map(&job).collect()));
    }
    world
}

/// Each job requires another host.
fn hosts(rules: u32, priority: impl Fn(usize) -> u8) -> World {
    world_with(rules, 20_000, |n| NewJob { requirements: host(n), priority: priority(n), ..new_job() })
}

fn asker(labels: &Labels, is_bound: bool, max: u32) -> Lease {
    Lease { labels: labels.clone(), project: is_bound.then(|| name("p")), ..Lease::new(name("q"), name("w"), max) }
}

fn give(world: &mut World, asker: Lease) -> Vec<u64> {
    let offered = view::offer(&world.rows, &asker, world.at).ready > 0;
    let given = world.lease_as(asker.max, |lease| *lease = asker);
    assert_eq!(offered, !given.is_empty());
    world.at += 1;
    given
}

#[test]
fn the_sets_of_few_labels_are_all_looked_up_and_of_many_the_smallest() {
    for (count, size_max) in [(1, 1), (3, 3), (9, 9), (10, 4), (14, 3), (LABELS_MAX, 2)] {
        let mut classes = classes_of(&labels(0..count));
        assert_eq!(classes.len(), set_count(count).unwrap_or(SETS_MAX));
        for size in 1..=size_max {
            for set in [labels(0..size), labels(count - size..count)] {
                assert!(classes.contains(&fair::class_of(set.iter())), "{size} of {count}");
            }
        }
        classes.sort_unstable();
        assert!(classes.windows(2).all(|pair| pair[0] != pair[1]));
    }
}

#[test]
fn a_worker_finds_its_jobs_at_once_among_those_of_very_many_hosts() {
    let mut world = hosts(rules::NEWEST, |n| (n % 10) as u8);
    for n in 0..40 {
        let mut own = labels(0..[0, 3, 8, LABELS_MAX - 1][n % 4]);
        own.extend(host(n));
        assert_eq!(give(&mut world, asker(&own, n % 8 < 4, 9)), [n as u64 + 1]);
        assert!(give(&mut world, asker(&own, n % 8 < 4, 9)).is_empty());
    }
    assert_eq!(invariant::check(&world.rows), []);
}

#[test]
fn by_earlier_rules_it_finds_them_by_chance() {
    let mut world = hosts(rules::CLASS_SEARCH - 1, |_| 4);
    let found = (0..40).filter(|n| !give(&mut world, asker(&host(*n), false, 9)).is_empty()).count();
    assert!(found < 10, "{found}");
}

#[test]
fn a_large_set_of_many_labels_is_met_by_and_by() {
    for is_bound in [false, true] {
        let mut world = world_with(rules::NEWEST, 2_000, |n| NewJob { requirements: host(n), ..new_job() });
        let seq = world.add(|job| job.requirements = labels(0..8));
        assert!((0..100).any(|_| give(&mut world, asker(&labels(0..20), is_bound, 1)) == [seq]));
    }
}

#[test]
fn a_projects_worker_passes_its_lanes_for_others_however_many_they_are() {
    let shelf = |labels: &Labels| table::shelf_of(fair::class_of(labels.iter()));
    let own = host(0);
    let beside = (1..).map(host).find(|other| shelf(other) == shelf(&own)).expect("shelves are few");
    for others in [labels([1]), beside] {
        let job = |n: usize| NewJob { requirements: others.clone(), fairness_key: Some(n.to_string()), ..new_job() };
        let mut world = world_with(rules::NEWEST, 5_000, job);
        let elsewhere = NewJob { project: name("other"), requirements: own.clone(), ..new_job() };
        world.quick(Command::Enqueue(vec![elsewhere; 10]));
        for requirements in [own.clone(), Labels::new()] {
            world.quick(Command::Enqueue(vec![NewJob { requirements, ..new_job() }; 100]));
        }
        let mut given = give(&mut world, asker(&own, true, 1_000));
        given.sort_unstable();
        assert_eq!(given, (5_011..=5_210).collect::<Vec<u64>>());
    }
}

#[test]
fn a_projects_worker_with_many_labels_finds_a_large_set_that_many_lanes_require() {
    let job = |n| NewJob { project: name("other"), requirements: host(n), ..new_job() };
    let mut world = world_with(rules::NEWEST, 5_000, job);
    let own = |n: usize| NewJob { requirements: labels(0..6), fairness_key: Some(n.to_string()), ..new_job() };
    world.quick(Command::Enqueue((0..600).map(own).collect()));
    for _ in 0..20 {
        assert_eq!(give(&mut world, asker(&labels(0..12), true, 1)).len(), 1);
    }
}

#[test]
fn a_worker_that_fits_more_classes_than_a_lease_compares_serves_all_of_them() {
    let set = |n: usize| labels((0..9).filter(|label| (n % 500 + 1) >> label & 1 == 1));
    let mut world = world_with(rules::NEWEST, 10_000, |n| NewJob { requirements: set(n), ..new_job() });
    let given = (0..1_000).flat_map(|_| give(&mut world, asker(&labels(0..9), false, 1)));
    let served: BTreeSet<u64> = given.map(|seq| seq % 500).collect();
    assert_eq!(served.len(), 500);
}

#[test]
fn among_few_classes_jobs_are_given_as_by_earlier_rules() {
    let job = |n: usize| NewJob {
        requirements: labels((0..5).filter(|label| (n * 7 % 32) >> label & 1 == 1)),
        project: name(["p", "p", "r"][n % 3]),
        priority: 3 + (n % 7 / 4) as u8,
        deadline: n.is_multiple_of(13).then_some(When::In(5)),
        ..new_job()
    };
    let [mut earlier, mut searched] = [0, 1].map(|new| world_with(rules::CLASS_SEARCH - 1 + new, 600, job));
    let mut given = 0;
    for turn in 0..200_usize {
        let own = labels((0..12).filter(|label| (turn * 1_237) >> label & 1 == 1));
        let [before, now] = [&mut earlier, &mut searched].map(|world| {
            world.at += 1;
            world.lease_as(2, |lease| *lease = asker(&own, turn % 3 == 0, 2))
        });
        assert_eq!(before, now, "turn {turn}");
        given += now.len();
    }
    assert!(given > 200, "{given}");
}

#[test]
fn the_counts_for_an_asker_are_of_priorities_that_have_a_job_for_it() {
    for mut world in World::by_all_rules() {
        for (priority, project, requirements) in [(9, "p", host(1)), (7, "r", Labels::new()), (2, "p", Labels::new())] {
            world.add(|job| (job.priority, job.project, job.requirements) = (priority, name(project), requirements));
        }
        let priorities = |labels: Labels, is_bound| -> Vec<u8> {
            let asker = asker(&labels, is_bound, 1);
            let ready = view::ready_by_priority(&world.rows, &asker, world.at);
            let found: Vec<u8> = (0..).zip(ready).filter(|(_, jobs)| *jobs > 0).map(|(of, _)| of).collect();
            assert_eq!(view::next_priority(&world.rows, &asker, world.at), found.last().copied());
            found
        };
        assert_eq!(priorities(host(1), false), [2, 7, 9]);
        assert_eq!(priorities(host(2), false), [2, 7]);
        assert_eq!(priorities(host(1), true), [2, 9]);
        assert_eq!(priorities(Labels::new(), true), [2]);
    }
}
