//! The hashes of keys that frames have before them.

use std::os::unix::fs::FileExt;

use bravo_model::{Key, Read, rules};

use super::super::*;
use super::node::*;
use crate::state::KeyHash;

const ROWS: u32 = 100_000;

/// A node whose table 1 grew over many snapshots, by the keys that `order` makes of the numbers up to [`ROWS`].
fn grown(rules: u32, order: fn(u32) -> u32) -> (Node, SnapshotFile) {
    let mut node = Node::new(1 << 20);
    node.rules = rules;
    for first in (0..ROWS).step_by(2_000) {
        node.snapshot();
        node.settle();
        node.put(1, (first..first + 2_000).map(order));
    }
    let file = node.snapshot();
    (node, file)
}

fn overwrite(frame: &piece::Piece, at: u64) {
    let file = std::fs::File::options().write(true).open(&frame.body.source.path).unwrap();
    file.write_all_at(b"damage", frame.body.offset + at).unwrap();
}

#[test]
fn the_hash_of_a_key_is_the_one_that_snapshots_have() {
    assert_eq!(
        [&b""[..], b"key", &[7; 21], &[7; 31]].map(|key| KeyHash::of(key).0),
        [3_805_203_886, 2_770_704_082, 3_933_342_482, 1_297_178_476]
    );
}

#[test]
fn no_rows_are_read_for_new_keys_after_a_start_with_or_without_room_for_filters() {
    for memory_bytes_max in [1 << 20, 0] {
        let (mut node, file) = grown(rules::NEWEST, scattered);
        node.store.limit_memory(memory_bytes_max);
        node.restart();
        file.pieces.iter().flat_map(piece::Piece::frames).for_each(|frame| overwrite(frame, frame.body.bytes - 6));
        node.put(1, (ROWS..ROWS + 1_000).map(scattered));
        assert!((2 * ROWS..2 * ROWS + 1_000).all(|n| !node.store.contains(&key(1, scattered(n)))));
        node.store.health().unwrap();
        assert!(node.store.get(&file.pieces[1].first).is_none() && node.store.health().is_err());
    }
}

#[test]
fn filters_that_were_made_of_hashes_let_all_keys_through() {
    let (mut node, _) = grown(rules::NEWEST, scattered);
    node.restart();
    let bytes = node.store.bytes();
    assert!((ROWS..ROWS + 1_000).all(|n| !node.store.contains(&key(1, scattered(n)))));
    assert!(node.store.bytes() > bytes + 100_000, "there are filters");
    let mut numbers: Vec<_> = (0..ROWS).map(scattered).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().all(|n| node.store.contains(&key(1, n))));
}

#[test]
fn damaged_hashes_hide_no_key() {
    let (mut node, file) = grown(rules::NEWEST, scattered);
    node.restart();
    let piece = &file.pieces[1];
    assert!(piece.key_hashes().is_some());
    overwrite(piece, 8);
    assert!(node.store.get(&piece.first).is_none() && node.store.health().is_err());
    assert!(file.scrub(&Key::LOWEST, u64::MAX).is_err());
}

#[test]
fn a_table_whose_rows_come_in_order_has_no_hashes() {
    assert_eq!(hashed_of(&sent(&grown(rules::NEWEST, |n| n).1)), 0);
}

#[test]
fn there_are_no_hashes_until_all_nodes_can_read_them() {
    let [older, newer] = [rules::KEY_HASHES - 1, rules::KEY_HASHES].map(|rules| sent(&grown(rules, scattered).1));
    assert_eq!((older.version, newer.version), (5, 6));
    let frames = older.pieces.iter().flat_map(piece::Piece::frames);
    assert!(
        frames.map(|frame| piece::Piece { additions: None, ..frame.clone() }).all(|one| one.key_hashes().is_none())
    );
    assert_eq!((hashed_of(&newer), rows_of(&newer)), (newer.pieces.len(), rows_of(&older)));
}
