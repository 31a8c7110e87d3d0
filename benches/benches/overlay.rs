//! The state overlay: rows in memory, and rows that were spilled to the engine.

use std::hint::black_box;

use bravo_model::{Key, Read, Txn, Value};
use bravo_storage::state::{Engines, SpillTable, StateOptions, StateStore};
use criterion::{Criterion, Throughput, criterion_group, criterion_main};

const ROWS: u64 = 20_000;
const TAG: u8 = 1;
/// More than the processor's nearer caches hold.
const MANY_ROWS: u64 = 200_000;

fn key(n: u64) -> Key {
    let mut bytes = [TAG; 9];
    bytes[1..].copy_from_slice(&n.to_be_bytes());
    Key::new(&bytes)
}

fn fill(store: &mut StateStore) {
    for n in 0..ROWS {
        store.put(key(n), Value::from(vec![b'v'; 256]));
    }
}

fn benches(c: &mut Criterion) {
    let folder = tempfile::tempdir().expect("a folder");
    let engines = Engines::open(folder.path()).expect("an engine");
    let engine = |group| engines.engine(group).expect("a tree");
    let mut group = c.benchmark_group("overlay");
    group.throughput(Throughput::Elements(ROWS));
    group.sample_size(20);
    group.bench_function("put 20,000 rows", |b| {
        b.iter(|| {
            let mut store = StateStore::new(engine(1), StateOptions::default());
            fill(&mut store);
            black_box(store.bytes())
        });
    });
    let mut hot = StateStore::new(engine(2), StateOptions::default());
    fill(&mut hot);
    group.bench_function("get 20,000 rows in memory", |b| {
        b.iter(|| (0..ROWS).filter(|n| hot.get(&key(*n)).is_some()).count());
    });
    group.bench_function("put and spill 20,000 rows", |b| {
        b.iter(|| {
            let options = StateOptions {
                memory_bytes_max: 1,
                spill_order: vec![SpillTable::last(TAG)],
                ..StateOptions::default()
            };
            let mut store = StateStore::new(engine(3), options);
            fill(&mut store);
            while store.maintain().more {}
            black_box(store.spilled_rows())
        });
    });
    group.bench_function("digest 20,000 rows", |b| b.iter(|| hot.freeze().digest()));
    let options = StateOptions { memory_bytes_max: 1, spill_order: vec![SpillTable::last(TAG)], ..Default::default() };
    let mut cold = StateStore::new(engine(4), options);
    (0..ROWS).for_each(|n| cold.put(key(n << 32), Value::new()));
    while cold.maintain().more {}
    group.bench_function("put and delete 20,000 rows between spilled ones", |b| {
        b.iter(|| {
            for key in (0..ROWS).map(|n| key((n << 32) + 1)) {
                cold.put(key, Value::new());
                cold.delete(&key);
            }
        });
    });
    let (mut many, mut oldest) = (StateStore::new(engine(5), StateOptions::default()), 0);
    let scattered = |n: u64| key(n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    (0..MANY_ROWS).for_each(|n| many.put(scattered(n), Value::new()));
    group.bench_function("get, put and delete 20,000 rows in no order", |b| {
        b.iter(|| {
            for n in oldest..oldest + ROWS {
                assert!(many.contains(&scattered(n + MANY_ROWS / 2)));
                many.put(scattered(n + MANY_ROWS), Value::new());
                many.delete(&scattered(n));
            }
            oldest += ROWS;
        });
    });
    group.finish();
}

/// A writer that adds rows in entries of 100 to a store that is full, and spills for them.
fn full_store(c: &mut Criterion) {
    let folder = tempfile::tempdir().expect("a folder");
    let engines = Engines::open(folder.path()).expect("an engine");
    let mut group = c.benchmark_group("put 20,000 rows into a full store");
    group.throughput(Throughput::Elements(ROWS)).sample_size(20);
    let ways = [
        ("from a quarter beyond the budget", StateStore::give_back as fn(&mut StateStore, u64)),
        ("from a sixteenth", StateStore::give_back_early),
    ];
    for (number, (way, give_back)) in (1..).zip(ways) {
        let options =
            StateOptions { memory_bytes_max: 8 << 20, spill_order: vec![SpillTable::last(TAG)], ..Default::default() };
        let (mut store, mut next) = (StateStore::new(engines.engine(number).expect("a tree"), options), 0);
        group.bench_function(way, |b| {
            b.iter(|| {
                for _ in 0..ROWS / 100 {
                    let before = store.bytes();
                    (next..next + 100).for_each(|n| store.put(key(n), Value::from(vec![b'v'; 256])));
                    next += 100;
                    give_back(&mut store, before);
                }
            });
        });
    }
    group.finish();
}

criterion_group!(all, benches, full_store);
criterion_main!(all);
