use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

fn key(n: u32) -> Key {
    Key::new(&n.to_be_bytes())
}

/// The sizes of the leaves, after a check of their links, their ranges and the bound on wasted room.
fn sizes(rows: &Rows<u32>) -> Vec<usize> {
    let ids: Vec<LeafId> = successors(Some(FIRST), |id| Some(rows.leaves[*id].next?.1)).collect();
    assert!(rows.index.iter().eq(ids[1..].iter().map(|id| (&rows.leaves[*id].from, id))));
    assert_eq!(ids.len() + rows.unused.len(), rows.leaves.len());
    for pair in ids.windows(2) {
        let (lower, upper) = (&rows.leaves[pair[0]], &rows.leaves[pair[1]]);
        assert_eq!((lower.next, upper.previous), (Some((upper.from, pair[1])), Some(pair[0])));
        assert!(!lower.rows.is_empty() && !upper.rows.is_empty() && lower.rows.len() + upper.rows.len() > JOINED_MAX);
    }
    for leaf in &rows.leaves {
        assert!(leaf.rows.capacity() <= ROWS_MAX && leaf.rows.iter().all(|(key, _)| leaf.covers(key)));
    }
    ids.iter().map(|id| rows.leaves[*id].rows.len()).collect()
}

#[test]
fn rows_answer_as_an_ordered_map_does() {
    for seed in 0..40 {
        let (mut dice, mut rows, mut map) = (StdRng::seed_from_u64(seed), Rows::default(), BTreeMap::new());
        let keys: u32 = [100, 1_000, 5_000][seed as usize % 3];
        for round in 0..300 {
            // A run of keys: ascending, descending, with gaps, or far apart.
            let step = [1, 1, keys - 1, 3, dice.random_range(1..keys)][dice.random_range(0..5)];
            let (first, count) = (dice.random_range(0..keys), dice.random_range(1..200));
            let run = (0..count).map(|n| key((first + n * step) % keys));
            let (from, to) = (key(first), key((first + 2 * count).saturating_sub(20)));
            match dice.random_range(0..10) {
                0..4 => run.for_each(|key| assert_eq!(rows.insert(key, round), map.insert(key, round))),
                4..7 => run.for_each(|key| assert_eq!(rows.remove(&key), map.remove(&key))),
                7 => run.for_each(|key| assert_eq!(rows.get(&key), map.get(&key))),
                8 => run.for_each(|_| assert_eq!(rows.pop_first(), map.pop_first())),
                _ => {
                    let mut removed = Vec::new();
                    rows.remove_range(&from, &to, |value| removed.push(value));
                    assert!(map.extract_if(from..to.max(from), |_, _| true).map(|(_, value)| value).eq(removed));
                }
            }
            assert_eq!(sizes(&rows).iter().sum::<usize>(), map.len(), "seed {seed}");
            assert!(rows.upwards(&from).map(|(key, value)| (key, value)).eq(map.range(from..)));
            assert!(rows.downwards(Some(&to)).map(|(key, value)| (key, value)).eq(map.range(..to).rev()));
            assert!(rows.downwards(None).map(|(key, _)| key).eq(map.keys().rev()));
        }
    }
}

#[test]
fn keys_that_ascend_in_several_places_fill_their_leaves() {
    let mut rows = Rows::default();
    for n in 0..6_400 {
        for place in 0..3 {
            rows.insert(key(place << 16 | n), n);
        }
    }
    assert!(sizes(&rows).len() <= 306, "{:?}", sizes(&rows));
}

#[test]
fn a_queue_that_is_worked_off_uses_its_leaves_again() {
    let mut rows = Rows::default();
    for n in 1_000..50_000 {
        rows.insert(key(n), n);
        rows.remove(&key(n - 640));
    }
    assert!(rows.leaves.len() <= 12, "{}", rows.leaves.len());
}
