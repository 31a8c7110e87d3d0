//! What a snapshot costs beside the rows that changed, by how many did not: with bundles and additions, and without.

use std::sync::Arc;
use std::time::Duration;

use bravo_model::{Key, Txn, Value, rules};
use bravo_storage::snapshot::{Base, SnapshotName, SnapshotWriter};
use bravo_storage::state::{MemoryEngine, SpillTable, StateOptions, StateStore};
use criterion::{BenchmarkId, Criterion, SamplingMode, criterion_group, criterion_main};

/// A row that fills a piece.
static ROW: [u8; 128 << 10] = [0; 128 << 10];
/// About as many jobs come between two snapshots of a node with default settings.
const ADDED: u64 = 200_000;

struct Replica {
    folder: tempfile::TempDir,
    store: StateStore,
    base: Option<Base>,
    rules: u32,
    index: u64,
    scattered: u64,
}

impl Replica {
    fn new(memory_bytes_max: u64, rules: u32) -> Self {
        let options =
            StateOptions { memory_bytes_max, spill_order: vec![SpillTable::oldest(0)], ..StateOptions::default() };
        let store = StateStore::new(Arc::new(MemoryEngine::new()), options);
        Self { folder: tempfile::tempdir().expect("a folder"), store, base: None, rules, index: 0, scattered: 0 }
    }

    fn with_backlog(pieces: u32, rules: u32) -> Self {
        let mut replica = Self::new(1, rules);
        for n in 0..pieces {
            replica.store.put(Key::new(&[&[1][..], &n.to_be_bytes()].concat()), Value::from_static(&ROW));
        }
        (0..3).for_each(|_| replica.snapshot(0));
        replica
    }

    fn with_scattered(rows: u64, rules: u32) -> Self {
        let mut replica = Self::new(128 << 20, rules);
        (0..rows / ADDED).for_each(|_| replica.snapshot(ADDED));
        replica
    }

    /// Adds rows whose keys are hashes.
    fn scatter(&mut self, rows: u64) {
        for number in (self.scattered..self.scattered + rows).map(u64::to_be_bytes) {
            let key = Key::new(&[&[0], &blake3::hash(&number).as_bytes()[..16]].concat());
            self.store.put(key, Value::copy_from_slice(&number));
        }
        self.scattered += rows;
    }

    /// Changes one row, and does all that a node does for a snapshot. So many scattered rows come meanwhile.
    fn snapshot(&mut self, added: u64) {
        self.index += 1;
        self.store.put(Key::new(&[2]), Value::copy_from_slice(&self.index.to_be_bytes()));
        let (view, name) = (self.store.freeze(), SnapshotName::new(self.index, 1));
        self.scatter(added);
        let begun = SnapshotWriter::begin(self.folder.path(), 1, name, b"", &view, self.base.as_ref()).expect("room");
        self.store.divide(begun.first_keys().into_iter(), &view);
        let (file, moment) = (begun.finish().expect("room"), view.moment());
        drop(view);
        self.store.saved(Arc::new(file.clone()), moment);
        self.base = Some(Base { file, moment, rules: self.rules });
        while self.store.maintain().more {}
    }
}

fn benches(c: &mut Criterion) {
    let mut group = c.benchmark_group("snapshot");
    group.sample_size(10);
    for pieces in [4, 40_000, 400_000] {
        for (name, rules) in [("flat", rules::OLDEST), ("bundled", rules::BUNDLES)] {
            let mut replica = None;
            group.bench_function(BenchmarkId::new(name, pieces), |b| {
                let replica = replica.get_or_insert_with(|| Replica::with_backlog(pieces, rules));
                b.iter(|| replica.snapshot(0));
            });
        }
    }
    // The table grows while it is measured, so each sample is one snapshot.
    group
        .sampling_mode(SamplingMode::Flat)
        .warm_up_time(Duration::from_millis(1))
        .measurement_time(Duration::from_millis(1));
    for rows in [1_000_000, 10_000_000] {
        for (name, rules) in [("scattered, whole", rules::BUNDLES), ("scattered, added", rules::ADDITIONS)] {
            let mut replica = None;
            group.bench_function(BenchmarkId::new(name, rows), |b| {
                let replica = replica.get_or_insert_with(|| Replica::with_scattered(rows, rules));
                b.iter(|| replica.snapshot(ADDED));
            });
        }
    }
    group.finish();
}

criterion_group!(all, benches);
criterion_main!(all);
