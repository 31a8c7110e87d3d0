use std::cell::Cell;

use bravo_model::Payload;
use bravo_model::command::NewJob;
use bravo_model::row::Flow;
use bravo_model::view::lane_number;

use super::*;
use crate::dispatch::Profile;

fn name(text: &str) -> Name {
    Name::parse("name", text).unwrap()
}

fn job(project: &str) -> NewJob {
    NewJob::new(name("q"), name(project), Payload { json: true, bytes: "1".into() })
}

fn for_host(host: usize) -> NewJob {
    NewJob { requirements: BTreeMap::from([("host".to_owned(), host.to_string())]), ..job("p") }
}

fn number(job: &NewJob) -> u64 {
    lane_number(job.project.as_str(), job.fairness_key.as_deref(), &job.requirements)
}

/// The lanes of a partition, and how many rows were read of them.
struct Shelf {
    lanes: BTreeMap<u64, LaneLoad>,
    load: QueueLoad,
    weights: BTreeMap<String, u32>,
    read: Cell<usize>,
}

impl Shelf {
    fn new() -> Self {
        let flow = Flow::default();
        let load = QueueLoad {
            open: [0; PRIORITIES],
            lanes: 0,
            leased: 0,
            paused: false,
            rate: None,
            in_flight_max: None,
            flow,
        };
        Self { lanes: BTreeMap::new(), load, weights: BTreeMap::new(), read: Cell::new(0) }
    }

    /// So many such jobs wait.
    fn set(&mut self, job: &NewJob, jobs: u64) {
        let (number, priority) = (number(job), usize::from(job.priority));
        let lane = self.lanes.entry(number).or_insert_with(|| LaneLoad {
            number,
            project: job.project.as_str().to_owned(),
            key: job.fairness_key.clone(),
            requirements: job.requirements.clone(),
            open: [0; PRIORITIES],
        });
        let before = std::mem::replace(&mut lane.open[priority], jobs);
        self.load.open[priority] = self.load.open[priority] + jobs - before;
        self.load.flow.arrived += jobs.saturating_sub(before);
        self.load.lanes = self.lanes.len() as u64;
    }

    fn found<'a>(&self, lanes: impl Iterator<Item = &'a LaneLoad>, looks: usize) -> QueueLanes {
        self.read.set(self.read.get() + looks);
        let lanes = lanes.filter(|lane| lane.open != [0; PRIORITIES]).cloned().collect();
        QueueLanes { lanes, open: self.load.open, weights: self.weights.clone(), looks }
    }
}

impl Partition for Shelf {
    fn load(&self) -> &QueueLoad {
        &self.load
    }

    fn lanes(&self, max: usize) -> Option<QueueLanes> {
        (self.lanes.len() <= max).then(|| self.found(self.lanes.values(), self.lanes.len()))
    }

    fn lanes_from(&self, from: u64, max: usize) -> (QueueLanes, Option<u64>) {
        let lanes = || self.lanes.range(from..).map(|(_, lane)| lane);
        (self.found(lanes().take(max), lanes().take(max).count()), lanes().nth(max).map(|lane| lane.number))
    }

    fn lanes_at(&self, numbers: &[u64]) -> QueueLanes {
        self.found(numbers.iter().filter_map(|number| self.lanes.get(number)), numbers.len())
    }
}

/// A queue whose workers have no labels, as a node sees it.
struct Seen {
    shelves: Vec<Shelf>,
    served: Served,
    surveys: Surveys,
    lanes: Lanes,
}

impl Seen {
    fn new(partitions: usize) -> Self {
        let mut served = Served::default();
        served.add(&Arc::new(Profile::default()));
        let shelves = (0..partitions).map(|_| Shelf::new()).collect();
        Self { shelves, served, surveys: Surveys::default(), lanes: Lanes::default() }
    }

    /// With so many projects of so many jobs.
    fn of(projects: usize, jobs: u64) -> Self {
        let mut seen = Self::new(1);
        (0..projects).for_each(|n| seen.shelves[0].set(&job(&format!("p-{n}")), jobs));
        seen
    }

    /// How many rows it read.
    fn tick(&mut self) -> usize {
        self.surveys.tick();
        self.lanes = self.surveys.lanes(&name("q"), &self.shelves, &self.served, &self.lanes.busiest()).unwrap();
        let read = self.shelves.iter().map(|shelf| shelf.read.take()).sum();
        assert!(read <= 2 * LOOKS, "{read}");
        read
    }

    /// Until a census has the queue as it is.
    fn settle(&mut self) {
        let is_settled = (0..100).any(|_| {
            self.tick();
            self.surveys.current.values().all(|survey| survey.round.is_none()) && self.tick() <= LOOKS / 4
        });
        assert!(is_settled);
    }

    /// Jobs that are taken to be before this one.
    fn before(&mut self, job: &NewJob) -> f64 {
        let priority = usize::from(job.priority);
        let since: f64 = self.lanes.open()[priority..].iter().sum();
        (self.lanes.share(job, priority, 0.0) * since).round()
    }
}

#[test]
fn a_census_of_many_lanes_in_several_partitions_says_what_a_walk_over_all_would() {
    let mut seen = Seen::new(3);
    let jobs = |n: u64, partition: u64| {
        if (n + partition).is_multiple_of(partition + 1) { n * n % 97 + n / 1_000 * 50 } else { 0 }
    };
    let weight = |n: u64| if n.is_multiple_of(500) { 7 } else { 1 };
    for (partition, shelf) in (0..).zip(&mut seen.shelves) {
        for n in (0..6_000).filter(|n| jobs(*n, partition) > 0) {
            shelf.set(&job(&format!("p-{n}")), jobs(n, partition));
        }
        shelf.weights = (0..6_000).step_by(500).map(|n| (format!("p-{n}"), weight(n))).collect();
        shelf.set(&NewJob { priority: 9, ..job("p-5") }, 10);
    }
    seen.settle();
    let waits = |n: u64| (0..3).filter(|_| n < 6_000).map(|partition| jobs(n, partition)).sum::<u64>() as f64;
    for own in [0, 1, 5, 500, 2_345, 5_500, 5_999, 6_001] {
        let turns = (waits(own) + 1.0) / f64::from(weight(own));
        let served: f64 = (0..6_000).map(|n| waits(n).min(turns * f64::from(weight(n)))).sum();
        assert_eq!(seen.before(&job(&format!("p-{own}"))), (30.0 + served).round(), "{own}");
    }
}

#[test]
fn jobs_for_thousands_of_hosts_that_are_gone_are_before_nobody_once_they_are_counted() {
    let mut seen = Seen::new(1);
    (0..20_000).for_each(|host| seen.shelves[0].set(&for_host(host), 200));
    seen.shelves[0].set(&job("p"), 3);
    seen.tick();
    assert_eq!(seen.before(&job("p")), 4_000_003.0, "before the first census nothing is told apart");
    seen.settle();
    assert_eq!((seen.before(&job("p")), seen.lanes.unmet().round()), (3.0, 4_000_000.0));
    (0..20_000).for_each(|host| seen.shelves[0].set(&for_host(host), 210));
    seen.settle();
    assert_eq!(seen.before(&job("p")), 3.0);
    seen.shelves[0].set(&job("elsewhere"), 100_000);
    seen.tick();
    assert_eq!(seen.before(&job("new")), 100_001.0, "new jobs are not taken for those of the hosts");
    seen.shelves[0].set(&job("elsewhere"), 0);

    seen.served.add(&Arc::new(Profile { project: None, labels: for_host(7).requirements }));
    seen.settle();
    assert_eq!(seen.before(&for_host(7)), 213.0);
}

#[test]
fn a_flood_at_this_node_is_laid_at_its_projects_door_by_the_next_tick() {
    let mut seen = Seen::of(20_000, 1);
    seen.settle();
    seen.lanes.add(&job("flood"), 4);
    seen.shelves[0].set(&job("flood"), 1_000_000);
    for _ in 0..20 {
        seen.tick();
        assert_eq!((seen.before(&job("new")), seen.before(&job("flood"))), (20_001.0, 1_020_000.0));
    }
    seen.shelves[0].set(&job("flood"), 0);
    seen.tick();
    assert_eq!(seen.before(&job("flood")), 20_000.0, "the largest lanes are read at each tick");
}

#[test]
fn jobs_that_came_elsewhere_are_before_everybody_until_a_census_knows_whose_they_are() {
    let mut seen = Seen::of(20_000, 2);
    seen.settle();
    seen.shelves[0].set(&job("flood"), 1_000_000);
    seen.tick();
    assert_eq!(seen.before(&job("new")), 1_020_000.0);
    seen.settle();
    assert_eq!(seen.before(&job("new")), 20_001.0);
}

#[test]
fn jobs_that_were_let_in_since_the_look_count_however_many_projects_they_have() {
    let mut seen = Seen::of(1_000, 9);
    seen.settle();
    (0..3_000).for_each(|n| seen.lanes.add(&job(&format!("new-{n}")), 4));
    assert_eq!(seen.lanes.share(&job("last"), 4, 1.0), 4_000.0 / 12_000.0);
}

#[test]
fn a_fairness_key_for_which_there_is_no_room_waits_in_its_projects_lane() {
    let keyed = NewJob { fairness_key: Some("new".into()), ..job("big") };
    for (projects, before) in [(1_000, 1_001.0), (FAIRNESS_KEYS_MAX as usize, 10_500.0)] {
        let mut seen = Seen::of(projects, 1);
        seen.shelves[0].set(&job("big"), 500);
        seen.settle();
        assert_eq!(seen.before(&keyed), before);
    }
}

#[test]
fn lanes_without_jobs_leave_room_for_a_fairness_key() {
    let mut seen = Seen::of(FAIRNESS_KEYS_MAX as usize, 0);
    seen.shelves[0].set(&job("big"), 500);
    seen.settle();
    assert_eq!(seen.before(&NewJob { fairness_key: Some("new".into()), ..job("big") }), 1.0);
}

#[test]
fn a_large_queue_gets_its_census_beside_hundreds_of_small_ones() {
    let (small, large) = (Seen::of(40, 1), Seen::of(5_000, 100));
    let mut surveys = Surveys::default();
    let mut tick = || {
        surveys.tick();
        (0..200).for_each(|n| drop(surveys.lanes(&name(&format!("q-{n}")), &small.shelves, &small.served, &[])));
        surveys.lanes(&name("large"), &large.shelves, &large.served, &[]).unwrap()
    };
    let mut lanes = (0..10).map(|_| tick()).last().unwrap();
    assert_eq!([lanes.share(&job("p-7"), 4, 1.0), lanes.share(&job("new"), 4, 1.0)], [1.0, 0.01]);
}

#[test]
fn queues_share_the_rows_of_a_tick_and_each_gets_its_census() {
    let queues: Vec<(Name, Seen)> = (0..20).map(|n| (name(&format!("q-{n}")), Seen::of(400 + 30 * n, 5))).collect();
    let mut surveys = Surveys::default();
    for tick in 0..20 {
        surveys.tick();
        for (name, seen) in &queues {
            let mut lanes = surveys.lanes(name, &seen.shelves, &seen.served, &[]).unwrap();
            assert!(tick < 19 || (lanes.share(&job("new"), 4, 1.0) - 0.2).abs() < 1e-9, "{name}");
        }
        let read: usize = queues.iter().map(|(_, seen)| seen.shelves[0].read.take()).sum();
        assert!(tick == 0 || read <= 2 * LOOKS, "{read}");
    }
    surveys.tick();
    surveys.tick();
    assert!(surveys.earlier.is_empty(), "queues that are not looked at are forgotten");
}
