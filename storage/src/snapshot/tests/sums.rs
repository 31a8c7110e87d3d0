//! The sums of rows that snapshots store.

use std::os::unix::fs::FileExt;

use bravo_model::rules::{self, Rules};
use bravo_model::{Command, Entry, Envelope, Txn, apply};

use super::super::*;
use super::node::*;
use crate::state::RowSum;

/// A node whose table of large rows is in bundles.
fn backlog(rules: u32) -> (Node, SnapshotFile) {
    let mut node = Node::new(1_000);
    node.rules = rules;
    node.put(LARGE, 0..10_000);
    let file = settled(&mut node);
    assert!(bundles_of(&file).count() > 5);
    (node, file)
}

/// After a start, so that it knows only what its files say.
fn settled(node: &mut Node) -> SnapshotFile {
    for _ in 0..3 {
        node.snapshot();
        node.settle();
    }
    node.restart();
    node.base.as_ref().unwrap().file.clone()
}

fn members(file: &SnapshotFile) -> Vec<piece::Piece> {
    file.pieces.iter().flat_map(|line| line.unfolded().unwrap()).collect()
}

fn damage(frame: &piece::Piece) {
    let file = std::fs::File::options().write(true).open(&frame.body.source.path).unwrap();
    file.write_all_at(b"damage", frame.body.offset + frame.body.bytes - 6).unwrap();
}

fn summed(node: &mut Node) -> Result<Option<RowSum>, SnapshotError> {
    node.base.as_ref().unwrap().summands(&node.store.freeze())?.sum_unless(|| false)
}

fn read(node: &mut Node) -> Option<RowSum> {
    node.store.freeze().sum_unless(|| false).unwrap()
}

#[test]
fn only_what_changed_in_a_backlog_is_read_also_by_a_node_that_was_sent_it() {
    let ((node, file), mut other) = (backlog(rules::NEWEST), Node::new(1_000));
    other.receive(&file);
    let sums = [node, other].map(|mut node| {
        let before = read(&mut node);
        node.store.delete(&key(LARGE, 0));
        node.put(LARGE, 10_000..10_500);
        let after = read(&mut node);
        let members = members(&node.base.as_ref().unwrap().file);
        members[1..members.len() - 1].iter().for_each(damage);
        assert!(summed(&mut node).unwrap() == after && after != before);
        after
    });
    assert_eq!(sums[0], sums[1]);
}

#[test]
fn a_table_that_gains_rows_everywhere_is_not_read() {
    let mut node = Node::new(1 << 20);
    for first in (0..100_000).step_by(2_000) {
        node.snapshot();
        node.settle();
        node.put(1, (first..first + 2_000).map(scattered));
    }
    let (expected, base) = (read(&mut node), node.base.clone().unwrap());
    assert!(base.file.pieces.iter().filter(|piece| piece.additions.is_some()).count() > 20);
    let summands = base.summands(&node.store.freeze()).unwrap();
    base.file.pieces.iter().flat_map(piece::Piece::frames).for_each(damage);
    assert_eq!(summands.sum_unless(|| false).unwrap(), expected);
}

#[test]
fn revised_pieces_are_read_until_they_have_rested() {
    let mut node = Node::new(1 << 20);
    node.put(1, (0..30_000).map(scattered));
    settled(&mut node);
    (0..300).for_each(|n| node.store.delete(&key(1, scattered(n))));
    let revised = node.snapshot();
    assert!(revised_of(&revised) > 10);
    assert!(revised.pieces.iter().all(|piece| piece.sum.is_some() == piece.rows_left().is_none()));
    assert_eq!(summed(&mut node).unwrap(), read(&mut node));
    node.store.limit_memory(1_000);
    assert!(settled(&mut node).pieces.iter().all(|piece| piece.sum.is_some()));
}

#[test]
fn there_are_no_sums_until_all_nodes_can_read_them() {
    let [older, newer] = [rules::ROW_SUMS - 1, rules::ROW_SUMS].map(|rules| sent(&backlog(rules).1));
    assert_eq!((older.version, newer.version), (6, 7));
    assert!(older.pieces.iter().chain(&members(&older)).all(|piece| piece.sum.is_none()));
    assert!(newer.pieces.iter().chain(&members(&newer)).all(|piece| piece.sum.is_some()));
}

/// That of a recovered cluster has its whole backlog.
#[test]
fn a_first_snapshot_has_sums_if_the_rules_in_it_allow_them() {
    for (number, has_sums) in [(rules::ROW_SUMS - 1, false), (rules::ROW_SUMS, true)] {
        let mut node = Node::new(1 << 20);
        let commands = vec![Envelope::plain(Command::Raise(Rules::of_number(number))).encode()];
        apply(&mut node.store, 0, &Entry { at: 1, commands });
        node.put(0xf0, 0..10_000);
        assert!(sent(&node.snapshot()).pieces.iter().all(|piece| piece.sum.is_some() == has_sums));
    }
}

#[test]
fn pieces_from_before_sums_are_read_and_their_damage_is_an_error() {
    let (mut node, _) = backlog(rules::ROW_SUMS - 1);
    node.rules = rules::ROW_SUMS;
    node.store.delete(&key(LARGE, 5_000));
    let members = members(&settled(&mut node));
    assert!(members.iter().any(|piece| piece.sum.is_some()));
    assert_eq!(summed(&mut node).unwrap(), read(&mut node));

    let view = node.store.freeze();
    let summands = node.base.as_ref().unwrap().summands(&view).unwrap();
    assert_eq!((summands.sum_unless(|| true).unwrap(), view.sum_unless(|| true).unwrap()), (None, None));
    damage(&members[20]);
    assert!(summands.sum_unless(|| false).unwrap_err().damage().is_some());
}
