//! Tables whose keys come in no order.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::os::unix::fs::FileExt;

use bravo_model::{Key, Read, Txn, Value, rules};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::super::*;
use super::node::*;

fn additions_of(file: &SnapshotFile) -> impl Iterator<Item = &piece::Piece> {
    file.pieces.iter().flat_map(piece::Piece::added)
}

fn rows_of(file: &SnapshotFile) -> Vec<(Key, Value)> {
    file.rows().map(Result::unwrap).collect()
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

/// What another node gets.
fn sent(file: &SnapshotFile) -> SnapshotFile {
    let (dir, mut bytes) = (tempfile::tempdir().unwrap(), Vec::new());
    file.whole().unwrap().read_to_end(&mut bytes).unwrap();
    let mut receiver = SnapshotReceiver::new(dir.path(), GROUP, file.name()).unwrap();
    receiver.write_chunk(&bytes).unwrap();
    receiver.finish().unwrap()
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

/// A store and a plain map that get the same writes.
struct Both {
    node: Node,
    plain: BTreeMap<Key, Value>,
    rng: StdRng,
    next: u32,
}

impl Both {
    fn put(&mut self, key: Key) {
        // Of so few values that some come again.
        let value = value(1, self.rng.random_range(0..3));
        self.node.store.put(key, value.clone());
        self.plain.insert(key, value);
    }

    /// Table 3 is in no order of spilling.
    fn key(n: u32) -> Key {
        key([1, 3][n as usize % 2], scattered(n))
    }

    fn add(&mut self, rows: u32) {
        self.next += rows;
        (self.next - rows..self.next).for_each(|n| self.put(Self::key(n)));
    }

    /// One of the newest, or any.
    fn pick(&mut self) -> Key {
        let among = if self.rng.random() { 300 } else { self.next };
        Self::key(self.next - self.rng.random_range(0..among))
    }

    fn go_on(&mut self) {
        for _ in 0..self.rng.random_range(0..6) {
            let (key, rows) = (self.pick(), self.rng.random_range(0..200));
            assert_eq!(self.node.store.get(&key), self.plain.get(&key).cloned());
            match self.rng.random_range(0..10) {
                0..4 => self.add(rows),
                4 => self.put(key),
                5 => {
                    self.node.store.delete(&key);
                    self.plain.remove(&key);
                }
                6 => drop(self.node.store.maintain()),
                _ => self.node.settle(),
            }
        }
    }
}

#[test]
fn a_store_that_is_written_everywhere_and_its_snapshots_answer_like_a_plain_map() {
    for seed in 0..std::env::var("BRAVO_STORE_SEEDS").map_or(4, |seeds| seeds.parse().unwrap()) {
        let node = Node::new([150_000, 1_000_000, 2_000_000, 3_000_000][seed as usize % 4]);
        let mut both = Both { node, plain: BTreeMap::new(), rng: StdRng::seed_from_u64(seed), next: 0 };
        both.add(30_000);
        let mut most = 0;
        for round in 0..40 {
            both.go_on();
            let other = both.rng.random_ratio(1, 3).then(|| both.node.store.freeze());
            both.go_on();
            let (view, then) = (both.node.store.freeze_for_snapshot(), all(&both.plain));
            drop(other);
            both.go_on();
            let detached = both.node.base.as_ref().filter(|_| round % 5 == 0).map(|base| base.detach(&view).unwrap());
            let begun = both.node.begin(view);
            both.go_on();
            // Now and then the disk is full at the end.
            if both.rng.random_ratio(7, 8) {
                let file = both.node.finish(begun);
                most = file.pieces.iter().map(|piece| piece.added().len()).fold(most, usize::max);
                assert!(rows_of(&sent(&file)) == then, "seed {seed}, round {round}");
            }
            assert!(detached.is_none_or(|view| all(&view) == then), "seed {seed}, round {round}");
            if both.rng.random_ratio(1, 12) {
                both.node.snapshot();
                both.node.restart();
            }
        }
        assert!(most > 1, "too little in seed {seed}");
        assert!(all(&both.node.store) == all(&both.plain), "seed {seed}");
        both.plain.keys().for_each(|key| both.node.store.delete(key));
        both.node.settle();
        assert_eq!((both.node.store.bytes(), both.node.store.health().is_ok()), (0, true), "seed {seed}");
    }
}
