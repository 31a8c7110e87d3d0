//! Tables whose rows are replaced and removed in no order.

use bravo_model::{Read, Txn, Value, rules};

use super::super::*;
use super::node::*;

/// A node whose snapshot has so many rows of table 1.
fn filled(memory: u64, rules: u32, rows: u32) -> (Node, SnapshotFile) {
    let mut node = Node::new(memory);
    node.rules = rules;
    node.put(1, (0..rows).map(scattered));
    let file = node.snapshot();
    node.settle();
    (node, file)
}

fn take(node: &mut Node, numbers: impl Iterator<Item = u32>) {
    for n in numbers.map(scattered) {
        assert_eq!(node.store.get(&key(1, n)), Some(value(1, n)));
        node.store.delete(&key(1, n));
    }
}

#[test]
fn a_snapshot_writes_about_as_much_for_a_table_of_ten_times_the_size() {
    for memory in [3 << 20, u64::MAX] {
        let [small, large] = [20_000, 200_000].map(|rows| {
            let (mut node, mut weight) = (filled(memory, rules::NEWEST, rows).0, 0);
            for first in (0..3_000).step_by(500) {
                take(&mut node, first..first + 400);
                node.put(1, (rows + first..rows + first + 500).map(scattered));
                let view = node.store.freeze_for_snapshot();
                take(&mut node, first + 400..first + 500);
                let begun = node.begin(view);
                weight += begun.0.weight();
                assert_eq!(node.finish(begun).row_count(), u64::from(rows) + 100);
                node.settle();
            }
            weight
        });
        assert!(large < small * 3 / 2, "{small} and {large} with {memory} bytes");
    }
}

#[test]
fn no_piece_is_revised_until_all_nodes_can_read_that() {
    let [older, newer] = [rules::REVISIONS - 1, rules::REVISIONS].map(|rules| {
        let (mut node, _) = filled(1 << 20, rules, 30_000);
        take(&mut node, 0..300);
        sent(&node.snapshot())
    });
    assert_eq!((revised_of(&older), older.version, newer.version), (0, 4, 5));
    assert!(revised_of(&newer) > 10);
    assert_eq!((newer.row_count(), rows_of(&newer)), (29_700, rows_of(&older)));
}

#[test]
fn the_first_row_of_a_piece_goes_and_comes_back_across_starts() {
    let (mut node, file) = filled(100_000, rules::NEWEST, 20_000);
    let first = file.pieces[5].first;
    for row in [None, Some("back"), Some(""), None, Some("")].map(|row| row.map(Value::from)) {
        match &row {
            Some(value) => node.store.put(first, value.clone()),
            None => node.store.delete(&first),
        }
        assert_eq!(revised_of(&node.snapshot()), 1);
        node.restart();
        assert_eq!(node.store.get(&first), row);
        assert_eq!(all(&node.store).len(), 19_999 + usize::from(row.is_some()));
        node.settle();
    }
}

#[test]
fn removed_rows_give_their_room_back() {
    let (mut node, mut file) = filled(u64::MAX, rules::NEWEST, 20_000);
    let full = file.row_bytes();
    for first in (0..19_000).step_by(500) {
        take(&mut node, first..first + 500);
        file = node.snapshot();
        node.settle();
    }
    assert!(file.row_bytes() < full / 4, "{} of {full} bytes", file.row_bytes());
}

#[test]
fn long_rows_revise_no_piece_and_are_not_revised() {
    let (mut node, file) = filled(u64::MAX, rules::NEWEST, 20_000);
    node.put(LARGE, 0..1_000);
    node.snapshot();
    node.store.delete(&key(LARGE, 500));
    node.store.put(file.pieces[5].first, value(LARGE, 0));
    assert_eq!(revised_of(&node.snapshot()), 0);
}

#[test]
fn a_snapshot_that_leans_on_one_before_the_newest_misses_no_change() {
    let (mut node, _) = filled(u64::MAX, rules::NEWEST, 20_000);
    let older = node.base.clone().unwrap();
    take(&mut node, 0..100);
    node.snapshot();
    take(&mut node, 100..200);
    assert!(all(&older.detach(&node.store.freeze()).unwrap()) == all(&node.store));
}

#[test]
fn a_row_that_cannot_be_read_is_not_written_as_gone() {
    let (mut node, file) = filled(100_000, rules::NEWEST, 20_000);
    let first = file.pieces[5].first;
    for (key, _) in scanned(&node.store, &first, &file.pieces[6].first, 100) {
        node.store.put(key, Value::from("other"));
    }
    node.store.limit_memory(0);
    node.settle();
    assert!(node.store.resident(&first).is_none());
    crate::state::Engine::clear(&*node.engine).unwrap();
    let view = node.store.freeze();
    let mut revised = crate::state::Revised::new(&view, node.base.unwrap().moment);
    assert!(revised.within(&first, &file.pieces[6].first, 100).is_err());
}
