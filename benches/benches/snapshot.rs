//! What a snapshot costs beside the rows that changed, by how many did not: under the rules that made it cheaper, and before.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bravo_model::command::{Ack, Lease, NewJob};
use bravo_model::rules::{self, Rules};
use bravo_model::{Command, Entry, Envelope, Key, Read, Reply, Txn, Value, apply};
use bravo_storage::cache::PageBlocks;
use bravo_storage::snapshot::{Base, SnapshotName, SnapshotWriter};
use bravo_storage::state::{MemoryEngine, SpillTable, StateOptions, StateStore};
use criterion::{BatchSize, BenchmarkId, Criterion, SamplingMode, criterion_group, criterion_main};

/// A row that fills a piece.
static ROW: [u8; 128 << 10] = [0; 128 << 10];
/// About as many jobs come between two snapshots of a node with default settings.
const ADDED: u64 = 200_000;
/// Jobs with unique keys, or scattered rows, that end before a snapshot.
const ENDED: u64 = 20_000;
/// They take turns, so jobs are leased all over the ready order.
const PROJECTS: u64 = 10_000;
/// Rows of 256 bytes.
const PAYLOADS: u64 = 400_000;

struct Replica {
    folder: tempfile::TempDir,
    store: StateStore,
    base: Option<Base>,
    rules: u32,
    index: u64,
    /// Scattered rows that were added or released.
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

    fn with_payloads() -> Self {
        let mut replica = Self::new(1, rules::NEWEST);
        for number in 0..PAYLOADS {
            replica.store.put(payload_key(number), text(number));
        }
        replica.snapshot(0);
        replica
    }

    /// Their keys are beyond its memory. The first tenth has ended, so releases are being swept. Only the model goes by `rules`.
    fn with_unique_jobs(jobs: u64, rules: u32) -> Self {
        let mut replica = Self::new(16 << 20, rules::NEWEST);
        replica.ask([Command::Raise(Rules::of_number(rules))]);
        let job = |number: u64| NewJob { unique_key: Some(number.to_string()), ..bravo_benches::job(8) };
        for first in (0..jobs).step_by(ADDED as usize) {
            replica.ask((first..first + ADDED).map(|number| Command::Enqueue(vec![job(number)])));
            replica.snapshot(0);
        }
        (0..jobs / 10 / ENDED).for_each(|_| replica.end_jobs());
        replica
    }

    fn with_projects(jobs: u64) -> Self {
        let mut replica = Self::new(64 << 20, rules::NEWEST);
        replica.ask([Command::Raise(Rules::of_number(rules::NEWEST))]);
        let project = |number: u64| bravo_benches::name(&format!("p{}", number * 7_919 % PROJECTS));
        let job = |number: u64| NewJob { project: project(number), ..bravo_benches::job(8) };
        for first in (0..jobs).step_by(ADDED as usize) {
            replica.ask((first..first + ADDED).map(|number| Command::Enqueue(vec![job(number)])));
            replica.snapshot(0);
        }
        replica
    }

    fn restart(&mut self) {
        let (base, mut next) = (self.base.as_mut().expect("a snapshot"), self.store.successor());
        base.file.fill(&mut next).expect("a sound snapshot");
        self.store.replace(next);
        let view = self.store.freeze();
        self.store.divide(base.file.first_keys(), &view);
        base.moment = view.moment();
        drop(view);
        self.store.saved(Arc::new(base.file.clone()), base.moment);
        self.store.maintain();
    }

    /// Leases and acknowledges so many jobs.
    fn work(&mut self, jobs: u64) {
        for _ in 0..jobs / 100 {
            let lease = Lease::new(bravo_benches::name("bench"), bravo_benches::name("worker"), 100);
            let Some(Reply::Leased(leased)) = self.ask([Command::Lease(lease)]) else { panic!("no lease") };
            assert_eq!(leased.jobs.len(), 100);
            let acks = leased.jobs.iter().map(|job| Ack { seq: job.seq, token: job.token, result: None });
            self.ask([Command::Ack(acks.collect())]);
        }
    }

    /// Another store over its snapshot, with so much disk for blocks.
    fn opened(&self, disk_bytes: u64) -> StateStore {
        let create = || PageBlocks::create(&self.folder.path().join("blocks"), 12 << 20, disk_bytes, Box::new(drop));
        let blocks = (disk_bytes > 0).then(|| Arc::new(create().expect("a file")) as _);
        let options = StateOptions { memory_bytes_max: 1, blocks, ..StateOptions::default() };
        let mut store = StateStore::new(Arc::new(MemoryEngine::new()), options);
        self.base.as_ref().expect("a snapshot").file.fill(&mut store).expect("a sound snapshot");
        store
    }

    /// Answers the last reply.
    fn ask(&mut self, commands: impl IntoIterator<Item = Command>) -> Option<Reply> {
        let commands = commands.into_iter().map(|command| Envelope::plain(command).encode()).collect();
        let mut outcomes = apply(&mut self.store, 0, &Entry { at: 1_000, commands });
        assert!(!outcomes.iter().any(|outcome| matches!(outcome.reply, Reply::Refused(_))));
        outcomes.pop().map(|outcome| outcome.reply)
    }

    fn end_jobs(&mut self) {
        self.ask((self.scattered + 1..=self.scattered + ENDED).map(Command::Cancel));
        self.scattered += ENDED;
        self.snapshot(0);
    }

    /// Removes the oldest of the `rows` that it has, and adds as many.
    fn turn_over(&mut self, rows: u64) {
        for key in (self.scattered - rows..).take(ENDED as usize).map(scattered_key) {
            self.store.get(&key).expect("a row that was added");
            self.store.delete(&key);
        }
        self.snapshot(ENDED);
    }

    /// Adds rows whose keys are hashes.
    fn scatter(&mut self, rows: u64) {
        for number in self.scattered..self.scattered + rows {
            self.store.put(scattered_key(number), Value::copy_from_slice(&number.to_be_bytes()));
        }
        self.scattered += rows;
    }

    /// Changes one row, and does all that a node does for a snapshot. So many scattered rows come meanwhile.
    fn snapshot(&mut self, added: u64) {
        self.index += 1;
        self.store.put(Key::new(&[2]), Value::copy_from_slice(&self.index.to_be_bytes()));
        let (view, name) = (self.store.freeze_for_snapshot(), SnapshotName::new(self.index, 1));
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

fn text(number: u64) -> Value {
    blake3::hash(&number.to_be_bytes()).to_hex().repeat(4).into()
}

fn payload_key(number: u64) -> Key {
    Key::new(&[&[1][..], &number.to_be_bytes()].concat())
}

fn scattered_key(number: u64) -> Key {
    Key::new(&[&[0], &blake3::hash(&number.to_be_bytes()).as_bytes()[..16]].concat())
}

/// A store of five million rows is opened, and asked for 10,000 keys that it has, or has not.
fn reads_after_a_start(c: &mut Criterion) {
    const NEW: u64 = 1 << 40;
    let mut group = c.benchmark_group("after a start");
    group.sample_size(10).sampling_mode(SamplingMode::Flat);
    for (kind, rules) in [("no hashes", rules::REVISIONS), ("hashes", rules::KEY_HASHES)] {
        let mut replica = None;
        for (name, first, memory_bytes_max) in
            [("old keys", 0, 32 << 20), ("new keys", NEW, 32 << 20), ("new keys, no filters", NEW, 0)]
        {
            group.bench_function(BenchmarkId::new(name, kind), |b| {
                let replica = replica.get_or_insert_with(|| Replica::with_scattered(5_000_000, rules));
                b.iter(|| {
                    let mut store = replica.store.successor();
                    store.limit_memory(memory_bytes_max);
                    replica.base.as_ref().expect("a snapshot").file.fill(&mut store).expect("a sound snapshot");
                    (first..first + 10_000).filter_map(|number| store.get(&scattered_key(number))).count()
                });
            });
        }
    }
    group.finish();
}

/// Of a million jobs: a start whose log ends 20,000 of them, and as many with ten snapshots. Each sample is one of those.
fn many_projects(c: &mut Criterion) {
    let (mut group, mut replica) = (c.benchmark_group("many projects"), None);
    let once = Duration::from_millis(1);
    group.sample_size(20).sampling_mode(SamplingMode::Flat).warm_up_time(once).measurement_time(once);
    group.bench_function("a start", |b| {
        let replica = replica.get_or_insert_with(|| Replica::with_projects(1_000_000));
        b.iter(|| {
            replica.restart();
            replica.work(ENDED);
        });
    });
    group.bench_function("work", |b| {
        let replica = replica.get_or_insert_with(|| Replica::with_projects(1_000_000));
        b.iter(|| {
            for _ in 0..10 {
                replica.work(ENDED / 10);
                replica.snapshot(0);
            }
        });
    });
    group.finish();
}

/// A payload is read from its piece: without blocks, with room for a tenth of them, and for all.
fn reads_in_no_order(c: &mut Criterion) {
    let (mut group, mut replica) = (c.benchmark_group("in no order"), None);
    for (name, disk_bytes) in [("no blocks", 0), ("few blocks", 10 << 20), ("blocks", 512 << 20)] {
        let (mut store, mut number) = (None, 1_u64);
        group.bench_function(name, |b| {
            let store =
                store.get_or_insert_with(|| replica.get_or_insert_with(Replica::with_payloads).opened(disk_bytes));
            b.iter(|| {
                number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                store.get(&payload_key((number >> 32) % PAYLOADS)).expect("a row")
            });
        });
    }
    group.finish();
}

/// What a leader reads after a link broke with nine tenths of a snapshot sent.
fn transfers(c: &mut Criterion) {
    let (mut group, mut replica) = (c.benchmark_group("a broken transfer"), None);
    group.sample_size(20);
    for (name, tenths) in [("begins anew", 0), ("goes on", 9)] {
        group.bench_function(name, |b| {
            let file = &replica.get_or_insert_with(Replica::with_payloads).base.as_ref().expect("a snapshot").file;
            let send = |offset| io::copy(&mut file.whole_from(offset).expect("a sound snapshot"), &mut io::sink());
            let offset = send(0).expect("its bytes") / 10 * tenths;
            b.iter(|| send(offset).expect("the rest"));
        });
    }
    group.finish();
}

/// A snapshot of 50,000 new payloads of 256 bytes that do not get smaller, and of as many that do.
fn payloads(c: &mut Criterion) {
    let mut group = c.benchmark_group("payloads");
    group.sample_size(20);
    let noise = |number: u64| {
        let mut bytes = vec![0; 256];
        blake3::Hasher::new().update(&number.to_be_bytes()).finalize_xof().fill(&mut bytes);
        Value::from(bytes)
    };
    for (name, payload) in [("noise", noise as fn(u64) -> Value), ("text", text)] {
        let filled = || {
            let mut replica = Replica::new(1 << 30, rules::NEWEST);
            (0..50_000).for_each(|number| replica.store.put(payload_key(number), payload(number)));
            replica
        };
        group.bench_function(name, |b| {
            b.iter_batched_ref(filled, |replica| replica.snapshot(0), BatchSize::PerIteration)
        });
    }
    group.finish();
}

/// The digest of a backlog after one row has changed: by reading all rows, as under rules before 19, and from stored sums.
fn digests(c: &mut Criterion) {
    let mut group = c.benchmark_group("digest");
    group.sample_size(10).sampling_mode(SamplingMode::Flat);
    for pieces in [400, 4_000, 40_000] {
        let mut replica = None;
        for name in ["all rows", "sums"] {
            group.bench_function(BenchmarkId::new(name, pieces), |b| {
                let Replica { store, base, .. } =
                    replica.get_or_insert_with(|| Replica::with_backlog(pieces, rules::ROW_SUMS));
                store.put(Key::new(&[2]), Value::new());
                let (base, view) = (base.as_ref().expect("a snapshot"), store.freeze());
                if name == "sums" {
                    b.iter(|| base.summands(&view).expect("room").sum_unless(|| false).expect("a sum"));
                } else {
                    b.iter(|| base.detach(&view).expect("room").digest().expect("a digest"));
                }
            });
        }
    }
    group.finish();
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
        for (name, rules) in [
            ("scattered, whole", rules::BUNDLES),
            ("scattered, added", rules::ADDITIONS),
            ("scattered, hashed", rules::KEY_HASHES),
        ] {
            let mut replica = None;
            group.bench_function(BenchmarkId::new(name, rows), |b| {
                let replica = replica.get_or_insert_with(|| Replica::with_scattered(rows, rules));
                b.iter(|| replica.snapshot(ADDED));
            });
        }
    }
    for rows in [400_000, 2_000_000] {
        for (name, rules) in [("turned over, whole", rules::ADDITIONS), ("turned over, revised", rules::REVISIONS)] {
            let mut replica = None;
            group.bench_function(BenchmarkId::new(name, rows), |b| {
                let replica = replica.get_or_insert_with(|| Replica::with_scattered(rows, rules));
                b.iter(|| replica.turn_over(rows));
            });
        }
    }
    for (name, rules) in [("released at once", rules::NOTED_RELEASES - 1), ("released in order", rules::NOTED_RELEASES)]
    {
        let mut replica = None;
        group.bench_function(name, |b| {
            let replica = replica.get_or_insert_with(|| Replica::with_unique_jobs(1_000_000, rules));
            b.iter(|| replica.end_jobs());
        });
    }
    group.finish();
}

criterion_group!(all, benches, reads_after_a_start, many_projects, reads_in_no_order, transfers, payloads, digests);
criterion_main!(all);
