mod projects;

use std::cell::Cell;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;
use crate::command::{Command, NewJob};
use crate::filter::Kind;
use crate::testing::{World, name, new_job, task};
use crate::txn::{Key, Value};
use crate::workflow::{NewWorkflow, Plan};
use crate::{Reply, invariant, rules};

fn world() -> World {
    let mut world = World::new();
    world.raise(rules::ATTRIBUTES);
    world.check = false;
    world
}

fn described(n: u64) -> Bytes {
    match n % 7 {
        0 => Bytes::new(),
        1 => format!(r#"{{"attributes":{{"c":{},"tags":{:?}}}}}"#, n % 3, Vec::from_iter(0..40)).into(),
        _ => format!(r#"{{"n":{},"attributes":{{"c":"{}","tags":[{},9]}}}}"#, n % 2, n % 3, n % 5).into(),
    }
}

fn workflow(project: &str) -> NewWorkflow {
    NewWorkflow {
        name: "w".into(),
        project: name(project),
        template: None,
        input: "null".into(),
        deadline: None,
        retention_ms: 1_000,
        plan: Plan { tasks: vec![task("a", &[])], on_failure: None },
    }
}

/// Jobs and workflows in several states, with gaps between their seqs.
fn used(steps: &[(u8, u64)]) -> World {
    let mut world = world();
    for (step, n) in steps.iter().copied() {
        world.at += n % 50;
        let (queue, project) = (name(["q", "r"][n as usize % 2]), ["p", "o", "p"][n as usize % 3]);
        let job = |n| NewJob { queue: queue.clone(), project: name(project), metadata: described(n), ..new_job() };
        world.quick(match step {
            0..=2 => Command::Enqueue((n..n + n % 40 + 1).map(job).collect()),
            3 | 4 => Command::StartWorkflowWith(Box::new(workflow(project)), described(n)),
            5 => Command::Cancel(n % 200),
            6 => Command::CancelWorkflow(n % 10),
            7 => Command::Purge(name("r")),
            8 if n % 4 == 0 => Command::Raise(rules::Rules::newest()),
            _ => Command::Tick,
        });
    }
    assert_eq!(invariant::check(&world.rows), []);
    world
}

fn pages(order: Order, limit: usize, page: impl Fn(Paging) -> (Vec<u64>, Option<u64>)) -> Vec<u64> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let (seqs, next) = page(Paging { order, after, limit });
        assert!(seqs.len() <= limit);
        all.extend(seqs);
        after = next;
        if after.is_none() {
            if order == Order::Newest {
                all.reverse();
            }
            return all;
        }
    }
}

const OF_BOTH: [&str; 11] = [
    "attributes.c = 1",
    "attributes.tags in (3, 9, 30)",
    "attributes.tags = 2 or project = o",
    "metadata.n = 0",
    "project = p",
    "state = cancelled",
    "state != cancelled",
    "BORN > -400ms",
    "BORN <= -150ms",
    "id in (ID1-2, ID1-3, ID2-4, ID1-2)",
    "not attributes.c = 2",
];

proptest! {
    #![proptest_config(Config { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn pages_have_what_a_look_at_every_row_finds(
        steps in prop::collection::vec((0..9_u8, 0..1_000_u64), 1..60),
        conditions in prop::sample::subsequence(OF_BOTH.to_vec(), 0..3),
        queue in prop::sample::select(vec!["", "queue = q", "queue in (r, nowhere)"]),
        limit in 1..12_usize,
    ) {
        let world = used(&steps);
        let text = |born, id| conditions.join(" and ").replace("BORN", born).replace("ID", id);
        let jobs = Filter::parse_all(Kind::Jobs, &[text("enqueued_at", "j"), queue.into()], world.at).unwrap();
        let all = (1..3_000).filter_map(|seq| row::job(&world.rows, seq));
        let of_jobs: Vec<u64> = all.filter(|job| jobs.matches(&Subject::Job(1, job))).map(|job| job.seq).collect();
        let workflows = Filter::parse(Kind::Workflows, &text("started_at", "w"), world.at).unwrap();
        let matches = |workflow: &Workflow| {
            let metadata = crate::view::workflow_metadata(&world.rows, workflow.seq);
            workflows.matches(&Subject::Workflow(1, workflow, &metadata))
        };
        let all = (1..60).filter_map(|seq| crate::view::workflow(&world.rows, seq));
        let of_workflows: Vec<u64> = all.filter(matches).map(|workflow| workflow.seq).collect();
        for order in [Order::Oldest, Order::Newest] {
            let found = pages(order, limit, |paging| {
                let (found, next) = search_jobs(&world.rows, &jobs, paging);
                (found.iter().map(|job| job.seq).collect(), next)
            });
            prop_assert_eq!(&found, &of_jobs, "{:?}", order);
            let found = pages(order, limit, |paging| {
                let (found, next) = search_workflows(&world.rows, &workflows, paging);
                (found.iter().map(|(workflow, _)| workflow.seq).collect(), next)
            });
            prop_assert_eq!(&found, &of_workflows, "{:?}", order);
        }
    }
}

/// Counts the rows that are read.
struct Counting<'a>(&'a World, Cell<usize>);

impl Read for Counting<'_> {
    fn get(&self, key: &Key) -> Option<Value> {
        self.1.update(|rows| rows + 1);
        Read::get(&self.0.rows, key)
    }

    fn scan(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(&Key, &Value) -> bool) {
        self.1.update(|rows| rows + 1);
        self.0.rows.scan(from, to, &mut |key, value| {
            self.1.update(|rows| rows + 1);
            visit(key, value)
        });
    }

    fn unreadable(&self, what: String) {
        panic!("{what}");
    }
}

#[test]
fn attributes_times_and_the_newest_are_found_without_reading_the_rest() {
    let mut world = world();
    for n in 0..50 {
        world.at += 1_000;
        let mut jobs = vec![NewJob { metadata: r#"{"attributes":{"all":1}}"#.into(), ..new_job() }; 1_000];
        jobs[500].metadata = format!(r#"{{"attributes":{{"all":1,"order":{n}}}}}"#).into();
        world.quick(Command::Enqueue(jobs));
    }
    let cases = [
        ("attributes.order = 25", Order::Oldest, 25_501, 20),
        ("attributes.all = 1 and queue = q and attributes.order = 25", Order::Newest, 25_501, 2_200),
        ("", Order::Newest, 50_000, 200),
        ("queue = q and state = ready", Order::Newest, 50_000, 200),
        ("enqueued_at >= -10s", Order::Oldest, 39_001, 200),
        ("enqueued_at < -10s", Order::Newest, 39_000, 300),
    ];
    for (text, order, first, rows_max) in cases {
        let (rows, filter) = (Counting(&world, Cell::new(0)), Filter::parse(Kind::Jobs, text, world.at).unwrap());
        let (found, _) = search_jobs(&rows, &filter, Paging { order, after: None, limit: 5 });
        assert_eq!(found[0].seq, first, "{text}");
        assert!(rows.1.get() <= rows_max, "{text}: {} rows", rows.1.get());
    }
}

#[test]
fn long_metadata_shortens_a_page() {
    let mut world = world();
    let metadata = Bytes::from(format!(r#"{{"a":"{}"}}"#, "x".repeat(16_000)));
    world.quick(Command::Enqueue(vec![NewJob { metadata, ..new_job() }; 1_000]));
    let paging = Paging { order: Order::Oldest, after: None, limit: 1_000 };
    for text in ["", "metadata.a = y"] {
        let (_, next) = search_jobs(&world.rows, &Filter::parse(Kind::Jobs, text, 0).unwrap(), paging);
        assert!(next.is_some_and(|next| next < 400), "{text}: {next:?}");
    }
}

#[test]
fn indexes_go_with_what_they_point_to_and_older_rules_have_none() {
    for mut world in World::by_all_rules() {
        let is_new = rules::of(&world.rows).number >= rules::ATTRIBUTES;
        let rows = |world: &World, tag| world.rows.keys().filter(|key| key.tag() == tag).count();
        world.add(|job| job.metadata = described(2));
        assert_eq!(rows(&world, tag::JOB_ATTRIBUTE), if is_new { 3 } else { 0 });
        world.ask(Command::Purge(name("q")));
        assert_eq!(rows(&world, tag::JOB_ATTRIBUTE), 0);
        if is_new {
            let started = world.ask(Command::StartWorkflowWith(Box::new(workflow("p")), described(2)));
            assert!(matches!(started, Reply::Workflow { seq: 1, .. }));
            assert_eq!(rows(&world, tag::WORKFLOW_ATTRIBUTE), 3);
            world.ask(Command::CancelWorkflow(1));
            assert_eq!(crate::view::workflow_metadata(&world.rows, 1), described(2));
            world.at += 10_000;
            world.ask(Command::Tick);
            assert_eq!((rows(&world, tag::WORKFLOW_ATTRIBUTE), rows(&world, tag::WORKFLOW_METADATA)), (0, 0));
        }
    }
}
