//! Which ready job a lease takes next.

use std::collections::BTreeMap;

use crate::command::{Command, Lease, NewJob, Sticky};
use crate::testing::{World, name, new_job, refusal};
use crate::{Code, QueueConfig, limits, sticky_slot, view};

fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned())).collect()
}

fn bit(key: &str) -> u64 {
    1 << sticky_slot(&name("p"), key)
}

#[test]
fn a_job_goes_to_a_worker_that_has_all_it_requires_and_holds_nobody_back() {
    let mut world = World::new();
    let both = world.add(|job| job.requirements = labels(&[("gpu", "yes"), ("zone", "a")]));
    let gpu = world.add(|job| job.requirements = labels(&[("gpu", "yes")]));
    let plain = world.add(|_| {});
    assert_eq!(world.lease(9), [plain]);
    assert!(!world.leases(9).more, "what is left is not for it");
    assert_eq!(world.lease_as(9, |lease| lease.labels = labels(&[("gpu", "yes"), ("zone", "b")])), [gpu]);
    assert_eq!(world.lease_as(9, |lease| lease.labels = labels(&[("gpu", "yes"), ("zone", "a"), ("x", "y")])), [both]);
}

#[test]
fn a_thousand_jobs_for_others_are_not_looked_at() {
    let mut world = World::new();
    world.check = false;
    for n in 0..2_000u32 {
        let requirements = labels(&[("host", &format!("h{n}"))]);
        world.quick(Command::Enqueue(vec![NewJob { requirements, ..new_job() }; 2]));
    }
    world.check = true;
    let plain = world.add(|_| {});
    assert_eq!(world.lease(1), [plain]);
    // More sets of requirements than one lease looks at: by and by each is met.
    let mut met = Vec::new();
    for _ in 0..100 {
        world.at += 1;
        met.extend(world.lease_as(9, |lease| lease.labels = labels(&[("host", "h1234")])));
    }
    assert_eq!(met.len(), 2);
}

#[test]
fn jobs_for_others_at_a_high_priority_do_not_hide_those_of_lower_ones() {
    let mut world = World::new();
    world.check = false;
    for n in 0..2_000u32 {
        let requirements = labels(&[("host", &format!("h{n}"))]);
        world.quick(Command::Enqueue(vec![NewJob { requirements, priority: 9, ..new_job() }]));
    }
    world.check = true;
    let low = world.add(|job| job.priority = 0);
    let lower = world.add(|job| (job.priority, job.requirements) = (0, labels(&[("zone", "a")])));
    assert_eq!(world.lease_as(9, |lease| lease.labels = labels(&[("zone", "a")])), [low, lower]);
}

#[test]
fn a_projects_jobs_for_others_do_not_hide_its_own_workers_jobs() {
    let mut world = World::new();
    world.check = false;
    for n in 0..3_000u32 {
        let requirements = labels(&[("host", &format!("h{n}"))]);
        world.quick(Command::Enqueue(vec![NewJob { requirements, ..new_job() }]));
    }
    world.check = true;
    let mine = [world.add(|job| job.requirements = labels(&[("zone", "a")])), world.add(|_| {})];
    let mut met = Vec::new();
    for _ in 0..200 {
        world.at += 1;
        met.extend(world.lease_as(9, |lease| {
            (lease.project, lease.labels) = (Some(name("p")), labels(&[("zone", "a")]));
        }));
    }
    met.sort_unstable();
    assert_eq!(met, mine);
}

#[test]
fn a_lease_of_many_jobs_goes_round_the_classes_of_others_once() {
    let mut world = World::new();
    world.check = false;
    for n in 0..400u32 {
        let requirements = labels(&[("host", &format!("h{n}"))]);
        world.quick(Command::Enqueue(vec![NewJob { requirements, ..new_job() }]));
    }
    for _ in 0..900 {
        world.quick(Command::Enqueue(vec![new_job()]));
    }
    assert_eq!(world.lease(900).len(), 900, "the looks of one lease suffice for all of them");
}

#[test]
fn a_lease_for_one_project_never_gives_anothers_job() {
    let mut world = World::new();
    let of = |world: &mut World, project: &str, key: Option<&str>| {
        world.add(|job| (job.project, job.fairness_key) = (name(project), key.map(str::to_owned)))
    };
    for n in 0..300 {
        of(&mut world, &format!("other-{n}"), None);
    }
    let mine = [of(&mut world, "mine", None), of(&mut world, "mine", Some("k")), of(&mut world, "mine", Some("l"))];
    of(&mut world, "other", Some("k"));
    let mut given = world.lease_as(9, |lease| lease.project = Some(name("mine")));
    given.sort_unstable();
    assert_eq!(given, mine);
    assert!(world.lease_as(9, |lease| lease.project = Some(name("nobody"))).is_empty());
    let mut alone = World::new();
    alone.add(|_| {});
    assert!(alone.lease_as(9, |lease| lease.project = Some(name("mine"))).is_empty());
    assert_eq!(alone.lease_as(9, |lease| lease.project = Some(name("p"))).len(), 1);
}

#[test]
fn an_offer_tells_whether_other_slots_would_change_it_also_while_a_limit_holds_jobs_back() {
    for max_in_flight in [None, Some(1)] {
        for key in [None, Some("k")] {
            let mut world = World::new();
            world.set(QueueConfig { max_in_flight, ..QueueConfig::default() });
            let first = world.add(|_| {});
            assert_eq!(world.lease(1), [first]);
            world.add(|job| job.sticky_key = key.map(Into::into));
            let [own, other] = [bit("k"), !bit("k")].map(|slots| {
                let sticky = Some(Sticky { slots, alike: !0, wait_ms: 1_000 });
                view::offer(&world.rows, &Lease { sticky, ..Lease::new(name("q"), name("w"), 1) }, world.at)
            });
            assert_eq!(own.is_held_back, max_in_flight.is_some());
            assert_eq!([own.depends_on_slots, other.depends_on_slots, own != other], [key.is_some(); 3]);
        }
    }
}

#[test]
fn a_sticky_job_waits_for_its_worker_and_then_for_nobody() {
    let mut world = World::new();
    let sticky = world.add(|job| job.sticky_key = Some("k".into()));
    let other = |lease: &mut Lease| lease.sticky = Some(Sticky { slots: !bit("k"), alike: !0, wait_ms: 1_000 });
    let answer = world.leases_as(1, other);
    assert_eq!((answer.jobs.len(), answer.more, answer.next_at), (0, false, Some(world.at + 1_000)));
    let mut lease = Lease::new(name("q"), name("w"), 1);
    other(&mut lease);
    let offer = view::offer(&world.rows, &lease, world.at);
    assert_eq!((offer.ready, offer.slots, offer.alike), (0, bit("k"), 0));
    let plain = world.add(|_| {});
    assert_eq!(world.lease_as(9, other), [plain], "what looks for nobody goes on");
    world.at += 999;
    assert!(world.lease_as(1, other).is_empty());
    world.at += 1;
    assert_eq!(world.lease_as(1, other), [sticky]);
    let again = world.add(|job| job.sticky_key = Some("k".into()));
    let own = |lease: &mut Lease| lease.sticky = Some(Sticky { slots: bit("k"), alike: 0, wait_ms: 1_000 });
    assert_eq!(world.lease_as(1, own), [again]);
}

#[test]
fn a_sticky_job_is_not_given_to_others_along_with_an_older_one_that_waited_long_enough() {
    let mut world = World::new();
    let other = |lease: &mut Lease| lease.sticky = Some(Sticky { slots: !bit("k"), alike: !0, wait_ms: 1_000 });
    let old = world.add(|job| job.sticky_key = Some("k".into()));
    world.at += 1_000;
    let young = world.add(|job| job.sticky_key = Some("k".into()));
    assert_eq!(world.lease_as(9, other), [old]);
    world.at += 1_000;
    assert_eq!(world.lease_as(9, other), [young]);
}

#[test]
fn jobs_leave_in_order_across_sticky_keys() {
    let mut world = World::new();
    let keys = ["a", "b", "c", "a", "d", "b"];
    let seqs: Vec<u64> = keys.map(|key| world.add(|job| job.sticky_key = Some(key.into()))).to_vec();
    assert_eq!(world.lease(4), seqs[..4]);
    assert_eq!(world.lease(9), seqs[4..]);
}

#[test]
fn a_lease_that_has_used_up_its_looks_ends_in_order_and_gives_nothing_of_a_lower_priority() {
    let mut world = World::new();
    let job = |priority, sticky_key| NewJob { priority, sticky_key, ..new_job() };
    world.quick(Command::Enqueue((0..200).map(|n| job(9, Some(format!("k{n}")))).collect()));
    world.quick(Command::Enqueue(vec![job(4, None); 100]));
    let mut given = Vec::new();
    while given.len() < 300 {
        let leased = world.leases(100);
        assert!(leased.jobs.len() >= 30.min(300 - given.len()), "{} jobs of 100", leased.jobs.len());
        given.extend(leased.jobs.iter().map(|job| job.seq));
        assert_eq!(leased.more, given.len() < 300);
    }
    assert_eq!(given, (1..=300).collect::<Vec<u64>>());
}

#[test]
fn more_kept_jobs_than_one_lease_sees_hold_back_none_of_a_lower_priority() {
    let mut world = World::new();
    world.check = false;
    for lane in 0..100u32 {
        let job = |n| NewJob {
            priority: 9,
            fairness_key: Some(lane.to_string()),
            sticky_key: Some(format!("k{n}")),
            ..new_job()
        };
        world.quick(Command::Enqueue((0..200).map(job).collect()));
    }
    world.quick(Command::Enqueue(vec![new_job(); 20]));
    let others = |lease: &mut Lease| lease.sticky = Some(Sticky { slots: 0, alike: 0, wait_ms: 1_000 });
    assert_eq!(world.lease_as(20, others), (20_001..=20_020).collect::<Vec<u64>>());
}

#[test]
fn a_job_that_asks_too_much_is_refused() {
    let mut world = World::new();
    let many: BTreeMap<String, String> =
        (0..=limits::REQUIREMENTS_MAX).map(|n| (n.to_string(), "x".to_owned())).collect();
    for requirements in [many, labels(&[("", "x")]), labels(&[("x", "")]), labels(&[("x", &"y".repeat(64))])] {
        let reply = world.ask(Command::Enqueue(vec![NewJob { requirements, ..new_job() }]));
        assert_eq!(refusal(&reply), Some(Code::InvalidArgument));
    }
}

/// Jain's index of shares: 1 where all are equal, 1/n where one has all.
fn jain(shares: &[f64]) -> f64 {
    let sum: f64 = shares.iter().sum();
    sum * sum / (shares.len() as f64 * shares.iter().map(|share| share * share).sum::<f64>())
}

#[test]
fn one_project_that_offers_a_hundred_times_the_others_gets_no_more_than_they() {
    let mut world = World::new();
    world.check = false;
    let mut left: BTreeMap<String, u32> = BTreeMap::new();
    let mut served: BTreeMap<String, f64> = BTreeMap::new();
    let projects: Vec<String> = (0..10).map(|n| format!("tenant-{n}")).collect();
    // All the while, each offers as much as one worker of ten does, and the first a hundred times that.
    for round in 0..400 {
        for (n, project) in projects.iter().enumerate() {
            let jobs = if n == 0 { 100 } else { 1 };
            let job = NewJob { project: name(project), ..new_job() };
            world.quick(Command::Enqueue(vec![job; jobs]));
            *left.entry(project.clone()).or_default() += jobs as u32;
        }
        let leased = world.leases(if round < 20 { 1 } else { 10 }).jobs;
        world.at += 10;
        for job in leased {
            *served.entry(job.project.to_string()).or_default() += 1.0;
            world.ack(job.seq).expect("acked");
        }
    }
    let shares: Vec<f64> = projects.iter().map(|project| served.get(project).copied().unwrap_or(0.0)).collect();
    let index = jain(&shares);
    println!("Jain's index {index:.4} of {shares:?}");
    assert!(index >= 0.95, "{index} of {shares:?}");
}

#[test]
fn projects_without_keys_have_the_weight_of_their_name() {
    let mut world = World::new();
    world.set(QueueConfig { fairness_weights: [("heavy".to_owned(), 3)].into(), ..QueueConfig::default() });
    for _ in 0..100 {
        for project in ["light", "heavy"] {
            world.add(|job| job.project = name(project));
        }
    }
    let mut heavy = 0;
    for _ in 0..80 {
        let [seq] = world.lease(1)[..] else { panic!("a job") };
        heavy += u32::from(world.job(seq).project == name("heavy"));
        world.at += 10;
        world.ack(seq).expect("acked");
    }
    assert!(heavy.abs_diff(60) <= 2, "{heavy} of 80");
}
