//! Views that are read from disk.

use std::fs;
use std::os::unix::fs::FileExt;

use bravo_model::Txn;

use super::node::*;
use crate::state::Frozen;

const BUDGET: u64 = 1 << 20;

/// Rows 1 to 5,999, of which the last thousand are in no snapshot.
fn detached() -> (Node, Frozen) {
    let mut node = Node::new(BUDGET);
    node.put(LARGE, 0..5_000);
    node.snapshot();
    node.settle();
    node.put(LARGE, 5_000..6_000);
    node.store.delete(&key(LARGE, 0));
    let view = node.base.as_ref().unwrap().detach(&node.store.freeze()).unwrap();
    (node, view)
}

#[test]
fn the_store_keeps_its_budget_and_the_view_its_rows_when_their_files_are_gone() {
    let (mut node, view) = detached();
    let first = node.base.take().unwrap().file.path().to_owned();
    assert_eq!(fs::read_dir(first.parent().unwrap()).unwrap().count(), 1, "the view's own file has no name");
    (0..6_000).for_each(|n| node.store.delete(&key(LARGE, n)));
    node.put(LARGE, 6_000..12_000);
    node.snapshot();
    node.settle();
    assert!(node.store.bytes() <= BUDGET && !first.exists());
    assert!(all(&view).into_iter().eq((1..6_000).map(|n| (key(LARGE, n), value(LARGE, n)))));
}

#[test]
fn damage_in_the_snapshot_is_an_error_for_who_reads_the_view() {
    let (node, view) = detached();
    let file = fs::OpenOptions::new().write(true).open(node.base.unwrap().file.path()).unwrap();
    file.write_all_at(b"damage", 2_000_000).unwrap();
    let error = view.for_each(&mut |_, _| true).unwrap_err().to_string();
    assert!(error.contains("1-1.snap is damaged: checksum mismatch"), "{error}");
}
