//! What the whole life of a job costs one replica: enqueue, lease and ack, over the state store as a node has it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_benches::{enqueue, name};
use bravo_model::command::{Ack, Lease};
use bravo_model::{Command, Entry, Envelope, Reply, apply};
use bravo_storage::state::{MemoryEngine, StateOptions, StateStore};
use bytes::Bytes;
use criterion::{Criterion, SamplingMode, Throughput, criterion_group, criterion_main};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BATCH: u32 = 64;
/// Batches that wait all the time.
const WAITING: u64 = 100;
/// Batches that go through. Their jobs stay when they are done.
const BATCHES: u64 = 2_000;

fn lives() -> Duration {
    let mut store = StateStore::new(Arc::new(MemoryEngine::new()), StateOptions::default());
    let mut one = |at, command: Bytes| apply(&mut store, 0, &Entry { at, commands: vec![command] }).remove(0).reply;
    let (enqueue, now) = (enqueue(BATCH as usize), 1_700_000_000_000);
    let lease = Envelope::plain(Command::Lease(Lease::new(name("bench"), name("worker"), BATCH))).encode();
    (0..WAITING).for_each(|_| drop(one(now, enqueue.clone())));
    let began = Instant::now();
    for at in now..now + BATCHES {
        one(at, enqueue.clone());
        let Reply::Leased(leased) = one(at, lease.clone()) else { panic!("a lease is answered with jobs") };
        assert_eq!(leased.jobs.len(), BATCH as usize);
        let acks = leased.jobs.iter().map(|job| Ack { seq: job.seq, token: job.token, result: None }).collect();
        one(at, Envelope::plain(Command::Ack(acks)).encode());
    }
    began.elapsed()
}

fn benches(c: &mut Criterion) {
    let mut group = c.benchmark_group("life");
    group.throughput(Throughput::Elements(BATCHES * u64::from(BATCH)));
    group.sample_size(10).sampling_mode(SamplingMode::Flat);
    group.bench_function("128,000 jobs", |b| b.iter_custom(|times| (0..times).map(|_| lives()).sum()));
    group.finish();
}

criterion_group!(all, benches);
criterion_main!(all);
