//! What a snapshot costs beside the rows that changed, by how many pieces did not: with bundles and without.

use std::sync::Arc;

use bravo_model::{Key, Txn, Value};
use bravo_storage::snapshot::{Base, SnapshotName, SnapshotWriter};
use bravo_storage::state::{MemoryEngine, StateOptions, StateStore};
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};

/// A row that fills a piece.
static ROW: [u8; 128 << 10] = [0; 128 << 10];

struct Replica {
    folder: tempfile::TempDir,
    store: StateStore,
    base: Option<Base>,
    may_bundle: bool,
    index: u64,
}

impl Replica {
    fn with_backlog(pieces: u32, may_bundle: bool) -> Self {
        let options = StateOptions { memory_bytes_max: 1, ..StateOptions::default() };
        let mut store = StateStore::new(Arc::new(MemoryEngine::new()), options);
        for n in 0..pieces {
            store.put(Key::new(&[&[1][..], &n.to_be_bytes()].concat()), Value::from_static(&ROW));
        }
        let mut replica =
            Self { folder: tempfile::tempdir().expect("a folder"), store, base: None, may_bundle, index: 0 };
        (0..3).for_each(|_| replica.snapshot());
        replica
    }

    /// Changes one row, and does all that a node does for a snapshot.
    fn snapshot(&mut self) {
        self.index += 1;
        self.store.put(Key::new(&[2]), Value::copy_from_slice(&self.index.to_be_bytes()));
        let (view, name) = (self.store.freeze(), SnapshotName::new(self.index, 1));
        let begun = SnapshotWriter::begin(self.folder.path(), 1, name, b"", &view, self.base.as_ref()).expect("room");
        self.store.divide(begun.first_keys().into_iter(), &view);
        let (file, moment) = (begun.finish().expect("room"), view.moment());
        drop(view);
        self.store.saved(Arc::new(file.clone()), moment);
        self.base = Some(Base { file, moment, may_bundle: self.may_bundle });
        while self.store.maintain().more {}
    }
}

fn benches(c: &mut Criterion) {
    let mut group = c.benchmark_group("snapshot");
    group.sample_size(10);
    for pieces in [4, 40_000, 400_000] {
        for (name, may_bundle) in [("flat", false), ("bundled", true)] {
            let mut replica = None;
            group.bench_function(BenchmarkId::new(name, pieces), |b| {
                let replica = replica.get_or_insert_with(|| Replica::with_backlog(pieces, may_bundle));
                b.iter(|| replica.snapshot());
            });
        }
    }
    group.finish();
}

criterion_group!(all, benches);
criterion_main!(all);
