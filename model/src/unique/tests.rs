//! Nobody can tell a release that is noted from one that is carried out.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::command::{Ack, Command, Idempotency, Lease, NewJob, UNIQUE_WHILE_KEPT};
use crate::rules::NOTED_RELEASES;
use crate::table::{self, tag};
use crate::testing::{World, name, new_job};
use crate::{Key, QueueConfig, invariant, view};

const KEYS: u64 = 12;

fn world(rules: u32) -> World {
    let mut world = World::new();
    world.raise(rules);
    world.set(QueueConfig { retention_ms: 60, ..QueueConfig::default() });
    world.check = false;
    world
}

fn backlog(keys: Range<u64>) -> Command {
    let job = |key: u64| NewJob { queue: name("backlog"), unique_key: Some(key.to_string()), ..new_job() };
    Command::Enqueue(keys.map(job).collect())
}

fn keys_in(world: &World, tag: u8) -> BTreeSet<Key> {
    world.rows.keys().filter(|key| key.tag() == tag).copied().collect()
}

/// Does one of the things that claim or free a key; answers with all that callers see of it.
fn act(world: &mut World, seed: u32, step: u64) -> String {
    let draw = |what: &str, below: u64| table::half(&[&format!("{seed} {step}"), what]) % below;
    let last = world.rows.range(..Key::new(&[tag::JOB + 1])).next_back().filter(|(key, _)| key.tag() == tag::JOB);
    let seq = last.map_or(0, |(key, _)| table::last_u64(key)).saturating_sub(draw("job", 8));
    let reply = match draw("what", 24) {
        0..8 => {
            let windows = [None, None, None, Some(0), Some(20), Some(200), Some(UNIQUE_WHILE_KEPT)];
            let (unique_key, unique_for_ms) = (Some(draw("key", KEYS).to_string()), windows[draw("for", 7) as usize]);
            let job = NewJob { unique_key, unique_for_ms, ..new_job() };
            world.keyed(step as u8, 1, Command::Enqueue(vec![job]))
        }
        8..12 => world.ask(Command::Cancel(seq)),
        12..16 => world.ask(Command::Retry(seq)),
        16 => world.ask(Command::Lease(Lease::new(name("q"), name("w"), 2))),
        17..20 => {
            let token = view::job(&world.rows, seq).map_or(0, |job| job.lease_token);
            world.ask(Command::Ack(vec![Ack { seq, token, result: None }]))
        }
        20 => world.ask(Command::Purge(name("q"))),
        _ => {
            let key = [step.saturating_sub(draw("call", 10)) as u8; 16];
            let idempotency = Idempotency { key, body: [1; 16], kept_ms: 10_000 };
            world.ask(Command::Withdraw { idempotency, undo: true })
        }
    };
    world.at += draw("time", 8);
    if draw("tick", 3) == 0 {
        world.tick(0);
    }
    let is_claimed = |key: &u64| view::is_claimed(&world.rows, &name("q"), &name("p"), &key.to_string());
    format!("{reply:?} {:?}", (0..KEYS).filter(is_claimed).collect::<Vec<_>>())
}

#[test]
fn callers_get_the_answers_of_older_rules_and_no_row_is_left_in_the_end() {
    for seed in 0..40 {
        let (mut old, mut new) = (world(NOTED_RELEASES - 1), world(NOTED_RELEASES - 1));
        let mut has_noted = false;
        for step in 0..250 {
            if step == 30 {
                new.raise(NOTED_RELEASES);
                let keys = 0..20 + 6 * u64::from(seed);
                assert_eq!(old.ask(backlog(keys.clone())), new.ask(backlog(keys)));
            }
            assert_eq!(act(&mut old, seed, step), act(&mut new, seed, step), "seed {seed}, step {step}");
            if step % 10 == 0 {
                assert_eq!(invariant::check(&new.rows), [], "seed {seed}, step {step}");
                has_noted |= !keys_in(&new, tag::RELEASED).is_empty();
            }
        }
        assert!(has_noted, "seed {seed}");
        assert!(keys_in(&old, tag::UNIQUES).is_empty());
        for queue in ["q", "backlog"] {
            new.tick(86_400_000);
            new.ask(Command::Purge(name(queue)));
        }
        assert_eq!([tag::UNIQUE, tag::RELEASED].map(|tag| keys_in(&new, tag).len()), [0; 2], "seed {seed}");
        assert_eq!(invariant::check(&new.rows), [], "seed {seed}");
    }
}

#[test]
fn jobs_that_end_one_after_the_other_remove_rows_that_are_near_each_other() {
    let parts_changed = |rules| {
        let mut world = world(rules);
        (0..32).for_each(|batch| world.quick(backlog(batch * 500..(batch + 1) * 500)));
        (1..4_000).for_each(|seq| world.quick(Command::Cancel(seq)));
        let before = Vec::from_iter(keys_in(&world, tag::UNIQUE));
        (4_000..4_200).for_each(|seq| world.quick(Command::Cancel(seq)));
        before.chunks(before.len() / 50).filter(|part| part.iter().any(|key| !world.rows.contains_key(key))).count()
    };
    let (at_once, noted) = (parts_changed(NOTED_RELEASES - 1), parts_changed(NOTED_RELEASES));
    assert!(at_once > 45 && (1..12).contains(&noted), "{at_once} and {noted} of 50");
}

#[test]
fn the_window_of_a_purged_job_keeps_no_name_of_a_queue() {
    let mut world = world(NOTED_RELEASES);
    world.ask(backlog(0..100));
    world.add(|job| (job.queue, job.unique_key, job.unique_for_ms) = (name("other"), Some("k".into()), Some(9_000)));
    world.ask(Command::Purge(name("other")));
    assert_eq!(keys_in(&world, tag::RELEASED).len(), 1);
    world.ask(Command::ForgetQueue { name: name("other"), version: 0 });
    assert!(view::queue(&world.rows, &name("other")).is_none());
}
