//! Stores whose rows are read in no order, with blocks behind a cache of few pages.

use std::fs;

use bravo_model::{Read, Txn};

use super::node::*;
use crate::state::{Place, Saved};

/// Some fifty pieces.
const ROWS: u32 = 6_000;
const AMPLE: u64 = 32 << 20;

fn with_backlog(disk_bytes: u64) -> Node {
    let mut node = Node::with_blocks(200_000, disk_bytes);
    node.put(LARGE, 0..ROWS);
    node.snapshot();
    node.restart();
    node
}

/// Answers how many pages were decoded for that.
fn read_anywhere(node: &Node) -> usize {
    let before = node.cache.decoded();
    for n in (0..1_000).map(|n| n * 2_657 % ROWS) {
        assert_eq!(node.store.get(&key(LARGE, n)), Some(value(LARGE, n)));
    }
    node.store.health().unwrap();
    node.cache.decoded() - before
}

#[test]
fn pieces_and_pages_of_the_engine_that_are_read_in_no_order_are_decoded_twice() {
    assert!(read_anywhere(&with_backlog(0)) > 500);
    let mut spilled = Node::with_blocks(200_000, AMPLE);
    spilled.put(LARGE, 0..ROWS);
    spilled.settle();
    for mut node in [with_backlog(AMPLE), spilled] {
        let decoded = read_anywhere(&node);
        assert!(decoded <= 2 * node.store.spilled_pages(), "{decoded}");
        for n in (1_000..5_000).step_by(97) {
            let Place::Engine(row) = node.store.place(&key(LARGE, n)) else { panic!("row {n} is not on disk") };
            assert_eq!(row.decoded(), Some(value(LARGE, n)));
            node.store.delete(&key(LARGE, n));
            let next = node.store.first(&key(LARGE, n), &key(LARGE, ROWS));
            assert_eq!(next, Some((key(LARGE, n + 1), value(LARGE, n + 1))));
        }
        assert_eq!(node.cache.decoded(), decoded);
    }
}

#[test]
fn a_backlog_that_is_worked_off_in_order_writes_no_blocks() {
    let mut node = with_backlog(AMPLE);
    while let Some((key, _)) = node.store.first(&key(LARGE, 0), &key(LARGE, ROWS)) {
        node.store.get(&key).unwrap();
        node.store.delete(&key);
        node.settle();
    }
    assert_eq!(fs::read(node.blocks.path()).unwrap().len(), 0);
}

#[test]
fn after_a_block_was_read_some_pages_are_decoded_only_once() {
    let node = with_backlog(AMPLE);
    // One row from each of so many pieces.
    let decoded = |pieces: std::ops::Range<u32>| {
        let before = node.cache.decoded();
        for n in pieces.map(|piece| 300 + piece * 135) {
            assert_eq!(node.store.get(&key(LARGE, n)), Some(value(LARGE, n)));
        }
        node.cache.decoded() - before
    };
    assert_eq!([0..20, 0..20, 0..20].map(decoded), [20, 20, 0]);
    assert_eq!([20..40, 20..40].map(decoded), [20, 0]);
}

#[test]
fn blocks_that_are_damaged_moved_or_gone_are_made_anew() {
    /// Two rows with their lengths, and the checksum.
    const BLOCK_BYTES: usize = 2_012;
    let harms: [fn(&mut Vec<u8>); 4] = [
        |bytes| bytes.iter_mut().step_by(700).for_each(|byte| *byte ^= 1),
        |bytes| bytes.rotate_left(BLOCK_BYTES),
        |bytes| bytes.fill(0),
        Vec::clear,
    ];
    for harm in harms {
        let node = with_backlog(AMPLE);
        read_anywhere(&node);
        let mut bytes = fs::read(node.blocks.path()).unwrap();
        harm(&mut bytes);
        fs::write(node.blocks.path(), bytes).unwrap();
        assert!(read_anywhere(&node) > 0);
        assert_eq!(read_anywhere(&node), 0);
    }
}

/// How many of 320 reads in no order write to a file of this size, once it is full.
fn writes_to(disk_bytes: u64) -> usize {
    let node = with_backlog(disk_bytes);
    read_anywhere(&node);
    let (mut writes, mut before) = (0, fs::read(node.blocks.path()).unwrap());
    for n in (0..320).map(|n| n * 2_657 % ROWS) {
        assert_eq!(node.store.get(&key(LARGE, n)), Some(value(LARGE, n)));
        let now = fs::read(node.blocks.path()).unwrap();
        (writes, before) = (writes + usize::from(now != before), now);
    }
    assert!(before.len() as u64 <= disk_bytes);
    writes
}

#[test]
fn a_file_with_room_for_few_of_the_pages_is_seldom_written() {
    let writes = writes_to(400_000);
    assert!((1..=12).contains(&writes), "{writes} writes");
}

#[test]
fn one_with_room_for_most_takes_new_pages_more_often() {
    let writes = writes_to(5_000_000);
    assert!((13..=32).contains(&writes), "{writes} writes");
}

#[test]
fn pages_that_keep_losing_rows_are_not_given_up_for_newer_pieces_until_they_rest() {
    let mut node = Node::with_blocks(200_000, AMPLE);
    node.put(1, 0..40_000);
    node.snapshot();
    node.restart();
    node.settle();
    // Tables of one row stay in memory, and keep it short.
    (10..30).for_each(|tag| node.store.put(key(tag, 0), vec![0; 40_000].into()));
    let take = |node: &mut Node, turn: u32| {
        let before = node.cache.decoded();
        (10_000 + turn..30_000).step_by(500).for_each(|n| node.store.delete(&key(1, n)));
        node.store.limit_memory(node.store.bytes());
        node.snapshot();
        node.settle();
        node.cache.decoded() - before
    };
    node.store.limit_memory(2 << 20);
    assert!(take(&mut node, 0) > 0);
    assert_eq!([1, 2, 3].map(|turn| take(&mut node, turn)), [0; 3]);
    let rest = |node: &mut Node, snapshots: u32| {
        for _ in 0..snapshots {
            node.snapshot();
            node.settle();
        }
    };
    rest(&mut node, 3);
    assert_eq!(take(&mut node, 4), 0, "a range misses some snapshots by chance");
    rest(&mut node, 16);
    assert!(take(&mut node, 5) > 0, "their keys stayed in memory");
}

#[test]
fn pages_that_keep_losing_rows_keep_their_keys_when_their_file_goes() {
    let mut node = Node::with_blocks(2 << 20, AMPLE);
    node.put(1, 0..40_000);
    node.snapshot();
    node.restart();
    node.settle();
    let take =
        |node: &mut Node, turn: u32| (10_000 + turn..30_000).step_by(500).for_each(|n| node.store.delete(&key(1, n)));
    take(&mut node, 0);
    // So much that the next snapshot takes the first file over.
    node.put(LARGE, 0..1_000);
    assert_eq!(node.snapshot().files(), [2].into());
    node.settle();
    let before = node.cache.decoded();
    take(&mut node, 1);
    assert_eq!(node.cache.decoded(), before);
}
