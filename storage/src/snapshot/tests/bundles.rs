//! Snapshots whose cold pieces are bundled. Here a bundle has two to eight members.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::FileExt;

use bravo_model::{Key, Read, Txn};

use super::super::*;
use super::node::*;
use crate::state::Saved;

const ROWS: u32 = 10_000;

/// A node that keeps next to nothing in memory, and its second snapshot of some 77 pieces.
fn backlog(may_bundle: bool) -> (Node, SnapshotFile) {
    let mut node = Node::new(1_000);
    node.rules = if may_bundle { bravo_model::rules::BUNDLES } else { bravo_model::rules::OLDEST };
    node.put(LARGE, 0..ROWS);
    settled_snapshot(&mut node);
    let file = settled_snapshot(&mut node);
    (node, file)
}

fn settled_snapshot(node: &mut Node) -> SnapshotFile {
    let file = node.snapshot();
    node.settle();
    file
}

fn sent(file: &SnapshotFile) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.whole().unwrap().read_to_end(&mut bytes).map(|_| bytes)
}

#[test]
fn index_and_memory_have_a_line_for_a_bundle_also_after_reads_and_a_start() {
    let ((mut node, file), (flat_node, flat)) = (backlog(true), backlog(false));
    assert!(file.pieces() * 6 < flat.pieces());
    assert_eq!((file.row_count(), file.row_bytes()), (flat.row_count(), flat.row_bytes()));
    for _ in 0..2 {
        assert_eq!(all(&node.store), all(&flat_node.store));
        assert!((0..ROWS).all(|n| node.store.get(&key(LARGE, n)) == Some(value(LARGE, n))));
        assert!(node.store.spilled_pages() * 5 < flat_node.store.spilled_pages());
        node.restart();
    }
}

#[test]
fn earlier_versions_can_read_what_is_sent_and_what_is_written_before_an_upgrade() {
    let ((_node, file), (_other, flat)) = (backlog(true), backlog(false));
    let bytes = sent(&file).unwrap();
    assert!(bytes == sent(&flat).unwrap());
    assert_eq!([bytes[8], fs::read(flat.path()).unwrap()[8], fs::read(file.path()).unwrap()[8]], [2, 2, 3]);
}

#[test]
fn a_node_that_is_sent_bundles_has_as_few_lines_as_the_sender_and_writes_on() {
    let (mut node, _) = backlog(true);
    node.rules = bravo_model::rules::NEWEST;
    // Members in several files.
    for n in [1_500, 5_000, 8_000] {
        node.store.delete(&key(LARGE, n));
        settled_snapshot(&mut node);
    }
    let (file, mut other) = (settled_snapshot(&mut node), Node::new(1_000));
    assert!(file.files().len() > 1 && bundles_of(&file).count() > 5);
    other.receive(&file);
    assert!(other.base.as_ref().unwrap().file.first_keys().eq(file.first_keys()));
    assert!(other.store.spilled_pages() <= file.pieces());
    for _ in 0..2 {
        assert!(all(&other.store) == all(&node.store));
        for node in [&mut node, &mut other] {
            node.store.delete(&key(LARGE, 3_000));
            assert!(settled_snapshot(node).bytes_written() < 1_000_000);
            node.restart();
        }
    }
}

#[test]
fn what_is_sent_from_an_offset_is_the_rest_of_the_whole() {
    for rules in [None, Some(bravo_model::rules::NEWEST)] {
        let (mut node, _) = backlog(true);
        node.rules = rules.unwrap_or(node.rules);
        node.store.delete(&key(LARGE, 5_000));
        let file = settled_snapshot(&mut node);
        let (whole, mut rest) = (sent(&file).unwrap(), Vec::new());
        let (header, end) = (format::header(file.version, file.meta()).len(), whole.len());
        let first_line = header + file.pieces[0].row_bytes() as usize;
        let edges = [1, header, first_line, end - format::TRAILER_BYTES, end];
        for offset in edges.into_iter().flat_map(|at| at - 1..=at + 1).chain((0..end).step_by(end / 11)) {
            rest.clear();
            file.whole_from(offset as u64).unwrap().read_to_end(&mut rest).unwrap();
            assert!(rest == whole[offset.min(end)..], "from {offset} of {end}");
        }
    }
}

#[test]
fn a_change_writes_one_member_again_and_what_it_split_is_bundled_again() {
    let (mut node, _) = backlog(true);
    node.store.delete(&key(LARGE, 5_000));
    assert!(settled_snapshot(&mut node).bytes_written() < 200_000);
    for n in (150..9_000).step_by(410) {
        node.store.delete(&key(LARGE, n));
        settled_snapshot(&mut node);
    }
    let file = settled_snapshot(&mut node);
    assert!(file.pieces() - bundles_of(&file).count() <= 2);
    assert_eq!(all(&node.store).len(), ROWS as usize - 23);
}

#[test]
fn a_bundle_that_has_become_the_end_of_its_table_is_read_at_a_start() {
    let (mut node, file) = backlog(true);
    let rows: u64 = file.pieces[..3].iter().map(|bundle| bundle.rows).sum();
    (rows as u32..ROWS).for_each(|n| node.store.delete(&key(LARGE, n)));
    assert!(settled_snapshot(&mut node).pieces.last().unwrap().bundle.is_some());
    node.restart();
    node.put(LARGE, ROWS..ROWS + 5);
    assert_eq!(settled_snapshot(&mut node).rows().map(Result::unwrap).count(), rows as usize + 5);
}

#[test]
fn members_follow_their_copies_when_a_file_goes_while_their_bundle_is_written_to() {
    let (mut node, file) = backlog(true);
    let open =
        |(source, _): (&std::sync::Arc<source::Source>, _)| fs::OpenOptions::new().write(true).open(&source.path);
    let old: Vec<_> = file.pieces[0].uses().map(open).map(Result::unwrap).collect();
    node.store.limit_memory(u64::MAX);
    node.put(LARGE, ROWS..3 * ROWS);
    let (view, in_engine) = (node.store.freeze(), node.engine.len());
    node.store.delete(&key(LARGE, 1_500));
    let begun = node.begin(view);
    assert_eq!(node.finish(begun).files(), [3].into());
    node.settle();
    old.iter().for_each(|file| file.set_len(0).unwrap());
    assert_eq!((all(&node.store).len(), node.engine.len()), (3 * ROWS as usize - 1, in_engine));
    node.store.health().unwrap();
}

#[test]
fn a_scrub_comes_to_each_member_once() {
    let ((_node, file), (_other, flat)) = (backlog(true), backlog(false));
    let steps = std::iter::successors(Some(key(LARGE, 0)), |from| file.scrub(from, 1).unwrap());
    assert!(steps.eq(flat.first_keys()));
}

#[test]
fn a_damaged_list_is_found_by_all_who_read_it() {
    let uses: [fn(&mut Node, &Key); 3] =
        [|node, key| drop(node.store.get(key)), |node, key| node.store.delete(key), |node, _| drop(all(&node.store))];
    for use_it in uses {
        let (mut node, file) = backlog(true);
        let bundle = bundles_of(&file).nth(2).unwrap();
        fs::OpenOptions::new()
            .write(true)
            .open(file.path())
            .unwrap()
            .write_all_at(b"damage", bundle.body.offset + 20)
            .unwrap();
        use_it(&mut node, &bundle.first);
        let errors = [
            node.store.health().unwrap_err().to_string(),
            file.scrub(&Key::LOWEST, u64::MAX).unwrap_err().to_string(),
            file.rows().find_map(Result::err).unwrap().to_string(),
            sent(&file).unwrap_err().to_string(),
            SnapshotFile::look(node.dir.path(), GROUP).unwrap_err().to_string(),
        ];
        assert!(errors.iter().all(|error| error.contains("2-1.snap is damaged: checksum mismatch")), "{errors:?}");
    }
}
