//! Tables whose keys come in no order.

use std::os::unix::fs::FileExt;

use bravo_model::{Key, Read, Txn, rules};

use super::super::*;
use super::node::*;

fn additions_of(file: &SnapshotFile) -> impl Iterator<Item = &piece::Piece> {
    file.pieces.iter().flat_map(piece::Piece::added)
}

/// A node with so many rows of table 1 in pieces, and a snapshot after some more came among them.
fn grown(rules: u32, rows: u32) -> (Node, SnapshotFile) {
    let mut node = Node::new(1 << 20);
    node.rules = rules;
    node.put(1, (0..rows).map(scattered));
    node.snapshot();
    node.settle();
    node.put(1, (rows..rows + 1_000).map(scattered));
    let file = node.snapshot();
    node.settle();
    (node, file)
}

#[test]
fn snapshots_and_memory_do_not_grow_with_a_table_that_never_rests() {
    const BUDGET: u64 = 2 << 20;
    let (mut node, mut numbers, mut weights) = (Node::new(BUDGET), (0..).map(scattered), Vec::new());
    for round in 0..100 {
        node.put(1, numbers.by_ref().take(2_000));
        let view = node.store.freeze_for_snapshot();
        node.put(1, numbers.by_ref().take(1_000));
        let begun = node.begin(view);
        weights.push(begun.0.weight());
        node.finish(begun);
        node.settle();
        assert!(node.store.bytes() <= BUDGET && node.engine.is_empty(), "in round {round}");
    }
    let (early, late): (u64, u64) = (weights[10..30].iter().sum(), weights[80..].iter().sum());
    assert!(late < early * 3 / 2, "{weights:?}");
    node.snapshot();
    node.restart();
    assert_eq!(all(&node.store).len(), 300_000);
}

#[test]
fn of_tables_that_are_written_everywhere_only_large_ones_that_gain_rows_leave_memory_before_a_backlog() {
    for (rows, is_altered, stays) in [(40_000, false, false), (40_000, true, true), (20_000, false, true)] {
        let mut node = Node::new(8 << 20);
        node.snapshot();
        node.settle();
        node.put(1, (0..rows).map(scattered));
        node.put(LARGE, 0..8_000);
        if is_altered {
            node.put(1, (0..500).map(scattered));
        }
        node.snapshot();
        node.put(1, (rows..rows + 500).map(scattered));
        node.settle();
        let left = (0..rows).filter(|n| node.store.resident(&key(1, scattered(*n))).is_some()).count() as u32;
        assert!(if stays { left == rows } else { left < rows / 10 }, "{left} of {rows}, altered: {is_altered}");
    }
}

#[test]
fn new_keys_push_no_page_out_of_the_cache() {
    let (mut node, _) = grown(rules::NEWEST, 100_000);
    node.restart();
    let (old, reads) = (key(1, scattered(1)), node.cache.reads());
    assert_eq!((node.store.get(&old), node.cache.reads()), (Some(value(1, scattered(1))), reads + 1));
    assert!((200_000..200_300).all(|n| !node.store.contains(&key(1, scattered(n)))));
    let reads = node.cache.reads();
    assert_eq!((node.store.get(&old), node.cache.reads()), (Some(value(1, scattered(1))), reads));
}

#[test]
fn the_keys_of_a_table_that_loses_rows_everywhere_do_not_outgrow_memory() {
    let (mut node, _) = grown(rules::NEWEST, 400_000);
    let mut keys = (0..).map(|n| key(1, scattered(n)));
    for _ in 0..3 {
        let view = node.store.freeze_for_snapshot();
        keys.by_ref().take(500).for_each(|key| node.store.delete(&key));
        let begun = node.begin(view);
        node.finish(begun);
        node.settle();
        assert!(node.store.bytes() <= 1 << 20, "{} bytes", node.store.bytes());
    }
    assert_eq!(all(&node.store).len(), 399_500);
}

#[test]
fn pieces_go_to_the_engine_if_their_rows_are_taken_in_no_order() {
    for is_in_order in [true, false] {
        let (mut node, _) = grown(rules::NEWEST, 60_000);
        let mut numbers: Vec<_> = (0..2_000).map(scattered).collect();
        if is_in_order {
            numbers.sort_unstable();
        }
        for n in numbers {
            assert_eq!(node.store.get(&key(1, n)), Some(value(1, n)));
            node.store.delete(&key(1, n));
        }
        assert_eq!((node.engine.is_empty(), all(&node.store).len()), (is_in_order, 59_000));
    }
}

#[test]
fn a_piece_is_read_once_for_new_keys_even_while_a_view_is_held() {
    let (mut node, _) = grown(rules::NEWEST, 100_000);
    node.restart();
    let (_view, pages, reads) = (node.store.freeze(), node.store.spilled_pages(), node.cache.reads());
    let bytes = node.store.bytes();
    assert!((200_000..202_000).all(|n| node.store.get(&key(1, scattered(n))).is_none()));
    let reads = node.cache.reads() - reads;
    assert!((pages / 2..pages + 10).contains(&reads), "{reads} reads of {pages} pages");
    assert!(node.store.bytes() > bytes + 100_000, "the filters count as memory");
    assert!((0..101_000).step_by(200).all(|n| node.store.contains(&key(1, scattered(n)))));
}

#[test]
fn a_piece_that_was_read_to_stand_in_is_not_read_again_for_new_keys() {
    let mut node = Node::new(2 << 20);
    node.snapshot();
    node.put(1, (0..100_000).map(scattered));
    node.snapshot();
    node.put(1, (100_000..101_000).map(scattered));
    node.settle();
    let (pages, reads) = (node.store.spilled_pages(), node.cache.reads());
    assert!((200_000..202_000).all(|n| !node.store.contains(&key(1, scattered(n)))));
    let reads = node.cache.reads() - reads;
    assert!(pages > 30 && reads < 5 && node.engine.is_empty(), "{reads} reads of {pages} pages");
    assert!((0..101_000).step_by(200).all(|n| node.store.contains(&key(1, scattered(n)))));
}

#[test]
fn no_piece_is_read_to_stand_in_for_rows_that_are_being_replaced() {
    let mut node = Node::new(16 << 20);
    node.snapshot();
    node.put(1, 0..100_000);
    let file = node.snapshot();
    node.put(1, (0..100_000).step_by(500));
    std::fs::File::create(file.path()).unwrap();
    assert!(node.store.bytes() > 12 << 20, "memory is short");
    node.settle();
    node.store.health().unwrap();
}

#[test]
fn reads_make_no_more_filters_than_memory_has_room_for() {
    let (mut node, _) = grown(rules::NEWEST, 100_000);
    node.store.limit_memory(150_000);
    node.restart();
    let bytes = node.store.bytes();
    assert!((200_000..200_300).all(|n| !node.store.contains(&key(1, scattered(n)))));
    assert!((1..100_000).contains(&(node.store.bytes() - bytes)));
}

#[test]
fn the_size_of_a_group_counts_the_files_that_its_snapshot_leans_on() {
    let (node, file) = grown(rules::NEWEST, 40_000);
    assert!(SnapshotFile::folder_bytes(node.dir.path(), GROUP) > file.row_bytes());
    assert_eq!(SnapshotFile::folder_bytes(node.dir.path(), GROUP + 1), 0);
}

#[test]
fn there_are_no_additions_until_all_nodes_can_read_them() {
    let (_node, file) = grown(rules::ADDITIONS - 1, 40_000);
    assert_eq!((additions_of(&file).count(), file.version, sent(&file).version), (0, 3, 2));
    let (_node, newer) = grown(rules::ADDITIONS, 40_000);
    assert!(additions_of(&newer).count() > 10);
    assert_eq!((newer.row_count(), rows_of(&newer)), (41_000, rows_of(&file)));
}

#[test]
fn a_table_at_rest_loses_its_additions_and_is_bundled() {
    let (mut node, mut file) = grown(rules::NEWEST, 80_000);
    for _ in 0..4 {
        file = node.snapshot();
        node.settle();
    }
    assert!(additions_of(&file).count() == 0 && bundles_of(&file).count() > 3);
}

#[test]
fn a_damaged_addition_is_noticed_by_all_who_read_it() {
    let (node, file) = grown(rules::NEWEST, 40_000);
    let addition = additions_of(&file).next().unwrap();
    let written = std::fs::File::options().write(true).open(&addition.body.source.path).unwrap();
    written.write_all_at(b"damage", addition.body.offset + 20).unwrap();
    assert!(SnapshotFile::open(node.dir.path(), GROUP).is_err());
    assert!(file.scrub(&Key::LOWEST, u64::MAX).is_err());
    assert!(file.rows().any(|row| row.is_err()));
    assert!(node.store.get(&addition.first).is_none() && node.store.health().is_err());
}
