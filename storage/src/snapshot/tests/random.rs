//! Writes, snapshots and starts in random order.

use std::collections::BTreeMap;

use bravo_model::{Key, Read, Txn, Value, rules};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::node::*;

/// A store and a plain map that get the same writes.
struct Both {
    node: Node,
    plain: BTreeMap<Key, Value>,
    rng: StdRng,
    next: u32,
    /// Rows that one step replaces or removes, at most.
    altered_max: usize,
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

    /// The rows from this one on, or any.
    fn alter(&mut self, from: Key) {
        let rows = self.rng.random_range(1..=self.altered_max);
        let keys: Vec<_> = if self.rng.random() {
            self.plain.range(from..).take(rows).map(|(key, _)| *key).collect()
        } else {
            (0..rows).map(|_| self.pick()).collect()
        };
        for key in keys {
            if self.rng.random() {
                self.put(key);
            } else {
                self.node.store.delete(&key);
                self.plain.remove(&key);
            }
        }
    }

    fn go_on(&mut self) {
        for _ in 0..self.rng.random_range(0..6) {
            let (key, rows) = (self.pick(), self.rng.random_range(0..200));
            assert_eq!(self.node.store.get(&key), self.plain.get(&key).cloned());
            match self.rng.random_range(0..10) {
                0..4 => self.add(rows),
                4..6 => self.alter(key),
                6 => drop(self.node.store.maintain()),
                _ => self.node.settle(),
            }
        }
    }
}

#[test]
fn a_store_that_is_written_everywhere_and_its_snapshots_answer_like_a_plain_map() {
    for seed in 0..std::env::var("BRAVO_STORE_SEEDS").map_or(6, |seeds| seeds.parse().unwrap()) {
        let node = Node::with_blocks([150_000, 1_000_000, 2_000_000, 3_000_000][seed as usize % 4], seed % 5 * 200_000);
        let mut both = Both {
            node,
            plain: BTreeMap::new(),
            rng: StdRng::seed_from_u64(seed),
            next: 0,
            altered_max: [1, 20, 300][seed as usize % 3],
        };
        both.add(30_000);
        let (mut most, mut revised, mut hashed, raised_at) = (0, 0, 0, both.rng.random_range(0..20));
        for round in 0..40 {
            both.node.rules = if round < raised_at { rules::ADDITIONS } else { rules::NEWEST };
            both.go_on();
            let other = both.rng.random_ratio(1, 3).then(|| both.node.store.freeze());
            both.go_on();
            let (view, then) = (both.node.store.freeze_for_snapshot(), all(&both.plain));
            drop(other);
            both.go_on();
            let detached = both.node.base.as_ref().filter(|_| round % 5 == 0).map(|base| base.detach(&view).unwrap());
            assert!(round % 2 == 0 || both.node.sums_up(&view), "seed {seed}, round {round}");
            let begun = both.node.begin(view);
            both.go_on();
            // Now and then the disk is full at the end.
            if both.rng.random_ratio(7, 8) {
                let file = both.node.finish(begun);
                most = file.pieces.iter().map(|piece| piece.added().len()).fold(most, usize::max);
                (revised, hashed) = (revised + revised_of(&file), hashed + hashed_of(&file));
                assert!(rows_of(&sent(&file)) == then, "seed {seed}, round {round}");
            }
            assert!(detached.is_none_or(|view| all(&view) == then), "seed {seed}, round {round}");
            if both.rng.random_ratio(1, 12) {
                both.node.snapshot();
                both.node.restart();
            }
        }
        assert!(most > 1 && revised > 0 && hashed > 0, "too little in seed {seed}");
        assert!(all(&both.node.store) == all(&both.plain), "seed {seed}");
        both.plain.keys().for_each(|key| both.node.store.delete(key));
        both.node.settle();
        assert_eq!((both.node.store.bytes(), both.node.store.health().is_ok()), (0, true), "seed {seed}");
    }
}
