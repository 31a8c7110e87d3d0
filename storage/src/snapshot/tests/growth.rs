//! Snapshots that a store asks for.

use bravo_model::{Txn, rules};

use super::node::*;

const BUDGET: u64 = 4 << 20;

/// Applies so many entries, with a snapshot whenever one is wanted. Answers what the rows weigh that each one wrote.
fn apply(node: &mut Node, entries: u32, mut entry: impl FnMut(&mut Node, u32)) -> Vec<u64> {
    let mut weights = Vec::new();
    for number in 0..entries {
        let before = node.store.bytes();
        entry(node, number);
        node.store.give_back(before);
        node.settle();
        if node.store.wants_snapshot() {
            let view = node.store.freeze_for_snapshot();
            let begun = node.begin(view);
            weights.push(begun.0.weight());
            node.finish(begun);
        }
    }
    weights
}

#[test]
fn a_backlog_goes_to_disk_once_and_not_through_the_engine() {
    let written = apply(&mut Node::new(BUDGET), 1_000, |node, entry| {
        assert!(node.engine.is_empty() && node.store.bytes() <= BUDGET, "at entry {entry}");
        node.put(LARGE, entry * 20..(entry + 1) * 20);
    });
    assert!((20_000_000..26_000_000).contains(&written.iter().sum::<u64>()), "{written:?}");
}

#[test]
fn rows_that_come_and_go_ask_for_no_snapshot() {
    let mut node = Node::new(BUDGET);
    node.put(LARGE, 0..2_500);
    let written = apply(&mut node, 1_000, |node, entry| match entry % 2 {
        0 => node.put(LARGE, 5_000..5_020),
        _ => (5_000..5_020).for_each(|n| node.store.delete(&key(LARGE, n))),
    });
    assert!(written.is_empty(), "{written:?}");
}

#[test]
fn a_table_that_changes_everywhere_is_written_less_often_as_it_grows() {
    for (rules, removed) in [(rules::BUNDLES, 0), (rules::NEWEST, 10)] {
        let mut node = Node::new(BUDGET / 4);
        node.rules = rules;
        let written = apply(&mut node, 500, |node, entry| {
            node.put(1, (entry * 200..(entry + 1) * 200).map(scattered));
            (entry * removed..(entry + 1) * removed).for_each(|n| node.store.delete(&key(1, scattered(n))));
        });
        assert!(written.len() > 4 && written.iter().sum::<u64>() < 3 * written.last().unwrap(), "{written:?}");
    }
}

#[test]
fn each_piece_that_lost_rows_counts_once_until_the_next_snapshot_begins() {
    let mut node = Node::new(1 << 20);
    node.put(1, (0..40_000).map(|n| n * 2));
    node.snapshot();
    node.put(1, (0..40).map(|n| n * 2_000 + 1));
    assert_eq!(node.store.pieces_altered(), 0, "new rows are added without a read");
    [0, 2, 40_000].iter().for_each(|n| node.store.delete(&key(1, *n)));
    assert_eq!(node.store.pieces_altered(), 2);
    let view = node.store.freeze_for_snapshot();
    node.store.delete(&key(1, 4));
    let begun = node.begin(view);
    node.finish(begun);
    node.store.delete(&key(1, 6));
    assert_eq!(node.store.pieces_altered(), 1);
}
