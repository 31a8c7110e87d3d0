//! Searches for projects, among enough jobs to fill many stretches.

use super::*;
use crate::stretch::{self, SEQS};

fn enqueue(world: &mut World, queue: &str, count: u64, project: impl Fn(u64) -> String) {
    let job = |n| NewJob { queue: name(queue), project: name(&project(n)), ..new_job() };
    for first in (0..count).step_by(1_000) {
        world.quick(Command::Enqueue((first..count.min(first + 1_000)).map(job).collect()));
    }
}

fn purge(world: &mut World, queue: &str) {
    while matches!(world.ask(Command::Purge(name(queue))), Reply::Swept { more: true, .. }) {}
}

fn found(rows: &impl Read, text: &str, order: Order, limit: usize) -> Vec<u64> {
    let filter = Filter::parse(Kind::Jobs, text, 0).unwrap();
    pages(order, limit, |paging| {
        let (found, next) = search_jobs(rows, &filter, paging);
        (found.iter().map(|job| job.seq).collect(), next)
    })
}

proptest! {
    #![proptest_config(Config { cases: 40, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn all_are_found_across_stretches_gaps_and_an_upgrade(
        steps in prop::collection::vec((0..9_u8, 1..1_500_u64), 1..14),
        raised_at in 0..4_usize,
        limit in prop::sample::select(vec![1, 7, 100]),
    ) {
        let mut world = world();
        for (index, (step, n)) in steps.into_iter().enumerate() {
            if index == raised_at {
                world.raise(rules::PROJECT_MARKS);
            }
            let queue = ["q", "r"][n as usize % 2];
            match step {
                0 | 1 => enqueue(&mut world, queue, n, |_| "big".into()),
                2 | 3 => enqueue(&mut world, queue, n, |job| format!("p{}", (job + n) % 97)),
                4 | 5 => enqueue(&mut world, queue, n % 3 + 1, |_| "rare".into()),
                6 => purge(&mut world, queue),
                7 => world.skip_seqs(n * n),
                _ => world.quick(Command::Cancel(n)),
            }
        }
        prop_assert_eq!(invariant::check(&world.rows), []);
        let seqs = world.rows.keys().filter(|key| key.tag() == tag::JOB).map(table::last_u64);
        let jobs: Vec<Job> = seqs.map(|seq| world.job(seq)).collect();
        for text in ["project = rare", "project in (p1, rare, p96)", "project = p2 and queue = r", "project = big"] {
            let filter = Filter::parse(Kind::Jobs, text, 0).unwrap();
            let all: Vec<u64> = jobs.iter().filter(|job| filter.matches(&Subject::Job(1, job))).map(|job| job.seq).collect();
            for order in [Order::Oldest, Order::Newest] {
                prop_assert_eq!(&found(&world.rows, text, order, limit.max(all.len() / 30)), &all, "{} {:?}", text, order);
            }
        }
    }
}

#[test]
fn the_few_jobs_of_a_project_are_found_without_reading_the_others() {
    let mut world = world();
    world.raise(rules::PROJECT_MARKS);
    enqueue(&mut world, "q", 30_000, |n| if n == 20_000 { "rare".into() } else { "big".into() });
    enqueue(&mut world, "q", 30_000, |n| if n == 5_000 { "rare".into() } else { format!("p{}", n % 1_000) });
    for text in ["project = rare", "project = rare and queue = q and state = ready", "project in (rare, nobody)"] {
        for order in [Order::Oldest, Order::Newest] {
            let rows = Counting(&world, Cell::new(0));
            assert_eq!(found(&rows, text, order, 10), [20_001, 35_001], "{text}");
            assert!(rows.1.get() < 700, "{text}, {order:?}: {} rows", rows.1.get());
        }
    }
}

#[test]
fn a_shorter_index_is_still_used_for_a_project_with_many_jobs() {
    let mut world = world();
    world.raise(rules::PROJECT_MARKS);
    for _ in 0..30 {
        enqueue(&mut world, "q", 1_000, |_| "big".into());
        enqueue(&mut world, "r", 1, |_| "big".into());
    }
    let rows = Counting(&world, Cell::new(0));
    assert_eq!(found(&rows, "project = big and queue = r", Order::Oldest, 10).len(), 30);
    assert!(rows.1.get() < 300, "{} rows", rows.1.get());
}

#[test]
fn a_page_reads_so_many_marks_and_goes_on_by_rows_only_where_few_are_left() {
    for jobs_at_ends in [0, 30] {
        let mut world = world();
        world.raise(rules::PROJECT_MARKS);
        let mut rare = vec![world.add(|job| job.project = name("rare"))];
        enqueue(&mut world, "q", jobs_at_ends, |_| "p".into());
        for _ in 0..5_000 {
            // The last job of a stretch, so that its row has full length.
            let seqs = (2 * SEQS - 2 - meta(&world.rows).last_seq % SEQS) % SEQS;
            world.skip_seqs(seqs);
            world.add(|_| {});
        }
        enqueue(&mut world, "q", jobs_at_ends, |_| "p".into());
        rare.push(world.add(|job| job.project = name("rare")));
        let filter = Filter::parse(Kind::Jobs, "project = rare", 0).unwrap();
        for order in [Order::Oldest, Order::Newest] {
            let (jobs, next) = search_jobs(&world.rows, &filter, Paging { order, after: None, limit: 10 });
            if jobs_at_ends == 0 {
                assert_eq!((jobs.len(), next), (2, None));
            } else {
                let stretches = next.map_or(0, |next| next.abs_diff(jobs[0].seq) / SEQS);
                assert!(jobs.len() == 1 && (4_096..4_120).contains(&stretches), "{stretches}");
            }
            assert_eq!(found(&world.rows, "project = rare", order, 10), rare);
        }
    }
}

#[test]
fn projects_with_the_same_mark_are_told_apart() {
    let twin = (0..).map(|n| format!("p{n}")).find(|twin| stretch::mark_of(twin) == stretch::mark_of("p")).unwrap();
    let mut world = world();
    world.raise(rules::PROJECT_MARKS);
    enqueue(&mut world, "q", 3_000, |n| match n % 1_000 {
        300 => "p".into(),
        200 | 301 => twin.clone(),
        _ => "big".into(),
    });
    assert_eq!(found(&world.rows, "project = p", Order::Oldest, 1), [301, 1_301, 2_301]);
}

#[test]
fn one_project_takes_one_mark_for_a_stretch_which_goes_with_its_last_job() {
    for mut world in World::by_all_rules() {
        let marks = |world: &World| -> Vec<usize> {
            world.rows.iter().filter(|(key, _)| key.tag() == tag::MARKS).map(|(_, marks)| marks.len()).collect()
        };
        world.check = false;
        enqueue(&mut world, "q", 2 * SEQS, |_| "p".into());
        enqueue(&mut world, "r", 1, |_| "p".into());
        let is_new = rules::of(&world.rows).number >= rules::PROJECT_MARKS;
        // No job has the seq 0.
        assert_eq!(marks(&world), if is_new { vec![4, 2, 2] } else { vec![] });
        purge(&mut world, "q");
        assert_eq!(marks(&world).len(), usize::from(is_new));
        purge(&mut world, "r");
        assert_eq!((marks(&world), invariant::check(&world.rows)), (vec![], vec![]));
    }
}
