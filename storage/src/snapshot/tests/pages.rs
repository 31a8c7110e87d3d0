//! Stores whose pages are pieces of their snapshots.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;

use bravo_model::{Key, Read, Txn, Value, rules};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::*;
use super::node::*;
use crate::state::{Place, Saved};

/// Does one thing to both, and compares what they answer.
fn change_or_read(node: &mut Node, plain: &mut BTreeMap<Key, Value>, rng: &mut StdRng) {
    let tag = rng.random_range(1..=3);
    let (span, most) = if tag == LARGE { (3_000, 300) } else { (40_000, 4_000) };
    let (from, count) = (rng.random_range(0..span), if rng.random() { 1 } else { rng.random_range(1..most) });
    let keys = (from..from + count).step_by(rng.random_range(1..4)).map(|n| key(tag, n));
    match rng.random_range(0..10) {
        0..4 => keys.for_each(|key| {
            let value = value(tag, rng.random());
            node.store.put(key, value.clone());
            plain.insert(key, value);
        }),
        4..6 => keys.for_each(|key| {
            node.store.delete(&key);
            plain.remove(&key);
        }),
        6..8 => keys.take(40).for_each(|key| {
            let placed = match node.store.place(&key) {
                Place::Memory(value) => Some(value),
                Place::Engine(row) => Some(row.read().unwrap()),
                Place::Nowhere => None,
            };
            let expected = plain.get(&key).cloned();
            assert_eq!((&node.store.get(&key), &placed), (&expected, &expected), "{key:?}");
            assert_eq!(node.store.contains(&key), expected.is_some());
        }),
        _ => {
            let (from, to) = (key(tag, from), key(rng.random_range(tag..=3), rng.random_range(0..span)));
            assert_eq!(scanned(&node.store, &from, &to, 3_000), scanned(plain, &from, &to, 3_000));
        }
    }
}

#[test]
fn a_store_whose_rows_are_in_memory_engine_and_snapshots_answers_like_a_plain_map() {
    for seed in 0..std::env::var("BRAVO_STORE_SEEDS").map_or(12, |seeds| seeds.parse().unwrap()) {
        let (mut rng, mut plain) = (StdRng::seed_from_u64(seed), BTreeMap::new());
        let mut node = Node::with_blocks(200_000 + seed % 8 * 150_000, seed % 5 * 500_000);
        node.rules = *[rules::OLDEST, rules::BUNDLES].get(seed as usize % 6).unwrap_or(&rules::NEWEST);
        // Where less is written, more is bundled.
        let busy = if seed % 3 == 2 { 25 } else { 70 };
        let (mut held, mut in_pieces, mut in_engine, mut bundles) = (None, 0, 0, 0);
        let mut detached = Vec::new();
        for step in 0..600 {
            match rng.random_range(if step < 200 { 0 } else { 70 - busy }..100) {
                0..70 => {
                    let before = node.store.bytes();
                    change_or_read(&mut node, &mut plain, &mut rng);
                    if rng.random_ratio(1, 8) {
                        node.store.give_back(before);
                    }
                }
                70..80 => drop(node.store.maintain()),
                80..88 => node.settle(),
                88..91 => held = Some((node.store.freeze(), plain.clone())),
                91..99 => {
                    // Now and then the store has gone on while the snapshot was written.
                    let (view, then) = held.take().unwrap_or_else(|| (node.store.freeze(), plain.clone()));
                    assert_eq!(all(&view), all(&then), "seed {seed}");
                    if let Some(base) = node.base.as_ref().filter(|_| step % 8 == 0) {
                        detached.push((base.detach(&view).unwrap(), view.digest().unwrap()));
                    }
                    assert!(step % 4 != 1 || node.sums_up(&view), "seed {seed}");
                    let begun = node.begin(view);
                    for _ in 0..rng.random_range(0..3) {
                        change_or_read(&mut node, &mut plain, &mut rng);
                        node.settle();
                    }
                    // And now and then the disk was full at its end.
                    if rng.random_ratio(1, 6) {
                        continue;
                    }
                    let file = node.finish(begun);
                    bundles += bundles_of(&file).count();
                    assert_eq!(file.rows().map(Result::unwrap).collect::<Vec<_>>(), all(&then), "seed {seed}");
                }
                _ => {
                    held = None;
                    node.snapshot();
                    node.restart();
                }
            }
            in_engine = in_engine.max(node.engine.len());
            in_pieces = in_pieces.max(node.store.spilled_pages().saturating_sub(node.engine.len()));
        }
        assert!(in_pieces > 5 && in_engine > 5, "too little in seed {seed}: {in_pieces} and {in_engine} pages");
        assert_eq!(bundles > 0, node.rules >= rules::BUNDLES, "seed {seed}");
        assert_eq!(all(&node.store), all(&plain), "seed {seed}");
        drop(held);
        plain.keys().for_each(|key| node.store.delete(key));
        node.settle();
        node.store.health().unwrap();
        assert_eq!((node.store.bytes(), node.engine.len()), (0, 0), "seed {seed}");
        assert!(detached.iter().all(|(view, digest)| view.digest().unwrap() == *digest), "seed {seed}");
    }
}

#[test]
fn a_backlog_far_beyond_memory_needs_no_engine_and_large_files_are_not_copied() {
    const BUDGET: u64 = 6 << 20;
    let mut node = Node::new(BUDGET);
    for round in 0..40 {
        // Table 3 is in no order of spilling.
        for tag in [LARGE, 3] {
            let rows = if tag == LARGE { 1_000 } else { 10_000 };
            node.put(tag, round * rows..(round + 1) * rows);
        }
        node.snapshot();
        node.settle();
        assert!(node.store.bytes() <= BUDGET, "{} bytes in round {round}", node.store.bytes());
    }
    assert!(node.store.spilled_rows() > 400_000 && node.engine.is_empty());
    assert_eq!(node.store.get(&key(LARGE, 17)), Some(value(LARGE, 17)));

    node.put(LARGE, 40_000..130_000);
    node.snapshot();
    for round in 13..20 {
        node.put(LARGE, round * 10_000..(round + 1) * 10_000);
        let written = node.snapshot().bytes_written();
        assert!(written < 100 << 20, "{written} bytes: a large file was copied");
    }
}

#[test]
fn a_start_leaves_a_large_snapshot_unread_and_its_damage_is_found_by_who_reads_it() {
    let mut node = Node::new(1 << 20);
    node.put(LARGE, 0..40_000);
    let file = node.snapshot();
    assert!(file.is_large());
    assert_eq!(file.scrub(&Key::LOWEST, u64::MAX).unwrap(), None);
    fs::OpenOptions::new().write(true).open(file.path()).unwrap().write_all_at(b"damage", 20_000_000).unwrap();

    node.restart();
    assert!(node.store.bytes() <= 1 << 20);
    assert_eq!(node.store.get(&key(LARGE, 30_000)), Some(value(LARGE, 30_000)));
    node.store.health().unwrap();

    let is_told = |error: String| error.contains("1-1.snap is damaged: checksum mismatch");
    let next = file.scrub(&Key::LOWEST, 10_000_000).unwrap().expect("there is more");
    assert!(is_told(file.scrub(&next, 15_000_000).unwrap_err().to_string()));
    assert!(is_told(SnapshotFile::look(node.dir.path(), GROUP).unwrap_err().to_string()));
    assert!(all(&node.store).len() < 40_000);
    assert!(is_told(node.store.health().unwrap_err().to_string()));
    let (view, name) = (node.store.freeze(), SnapshotName::new(2, 1));
    let written = SnapshotWriter::write(node.dir.path(), GROUP, name, b"", &view, node.base.as_ref());
    assert!(is_told(written.unwrap_err().to_string()), "what such a store has is not kept");
}

#[test]
fn a_start_reads_the_tables_that_fit_the_smallest_first_and_no_part_of_a_large_one() {
    let mut node = Node::new(4 << 20);
    let tables = [(1, 100_000), (3, 12_000), (4, 7_000), (5, 7_000)];
    tables.iter().for_each(|(tag, rows)| node.put(*tag, 0..*rows));
    node.snapshot();
    node.restart();
    let is_read = |(tag, rows): (u8, u32)| node.store.resident(&key(tag, rows / 2)).is_some();
    assert_eq!(tables.map(is_read), [false, false, true, true]);
    assert!(node.store.resident(&key(1, 0)).is_none());
    assert_eq!(all(&node.store).len(), 126_000);
}

#[test]
fn a_file_that_snapshots_gave_up_is_not_read_any_more() {
    let mut node = Node::new(1 << 20);
    node.put(LARGE, 0..3_000);
    let first = fs::OpenOptions::new().write(true).open(node.snapshot().path()).unwrap();
    node.settle();
    node.store.delete(&key(LARGE, 700));
    node.put(LARGE, 3_000..7_000);
    let view = node.store.freeze();
    // This page has changed again, so that no piece can take its place.
    node.store.delete(&key(LARGE, 1_500));
    let begun = node.begin(view);
    assert_eq!(node.finish(begun).files(), [2].into());
    node.settle();
    first.set_len(0).unwrap();
    assert_eq!(all(&node.store).len(), 6_998);
    node.store.health().unwrap();
}

#[test]
fn rows_that_come_up_in_full_pieces_do_not_leave_small_ones_behind() {
    let mut node = Node::new(64 << 20);
    node.put(LARGE, (0..1_000).map(|n| n * 100));
    let pieces = node.snapshot().pieces();
    for round in 1..20 {
        node.put(LARGE, [round, 50_000 + round].into_iter());
        assert_eq!(node.snapshot().pieces(), pieces, "round {round}");
    }
}

#[test]
fn a_writer_whom_no_maintenance_helps_stays_within_the_budget_while_snapshots_are_written() {
    const BUDGET: u64 = 4 << 20;
    let (mut node, mut view) = (Node::new(BUDGET), None);
    for entry in 0..1_000 {
        let before = node.store.bytes();
        node.put(LARGE, entry * 20..(entry + 1) * 20);
        node.store.give_back(before);
        assert!(node.store.bytes() <= BUDGET, "{} bytes after {entry} entries", node.store.bytes());
        if entry % 100 == 50 {
            view = Some(node.store.freeze());
        } else if let Some(view) = view.take_if(|_| entry % 100 == 75) {
            let begun = node.begin(view);
            node.finish(begun);
        }
    }
    assert!(node.engine.is_empty());
}
