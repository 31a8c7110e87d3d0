//! The shared log on a real disk, beside the crate raft-log: entries of 256 bytes, so many per fsync. And its start.

use std::cell::LazyCell;
use std::io;
use std::sync::{Arc, mpsc};

use bravo_storage::log::{GroupLog, LogOptions, Record, SharedLog};
use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::{Config, RaftLog, Types};
use tempfile::TempDir;

const ENTRY_BYTES: usize = 256;
const ENTRIES: [u64; 3] = [1, 32, 256];

fn benches(c: &mut Criterion) {
    ours(c);
    yardstick(c);
    start(c);
}

fn ours(c: &mut Criterion) {
    let folder = tempfile::tempdir().expect("a folder");
    let log = SharedLog::open(folder.path(), LogOptions::default()).expect("a log");
    let group = log.group(1);
    let data = Bytes::from(vec![b'7'; ENTRY_BYTES]);
    let mut bench = c.benchmark_group("shared log, append and fsync");
    for entries in ENTRIES {
        bench.throughput(Throughput::Elements(entries));
        bench.bench_function(BenchmarkId::from_parameter(entries), |b| {
            b.iter(|| {
                append(&group, entries, &data);
                if let Some(last) = group.last() {
                    group.purge(last);
                }
            });
        });
    }
    bench.finish();
    log.close();
}

/// A log of 1 GiB, whose files are in the page cache.
fn start(c: &mut Criterion) {
    let mut bench = c.benchmark_group("shared log, open 1 GiB");
    bench.sample_size(10);
    for entry_bytes in [ENTRY_BYTES, 16 << 10] {
        let folder = LazyCell::new(|| long_log(entry_bytes));
        let open = || SharedLog::open(folder.path(), LogOptions::default()).expect("a log");
        bench.bench_function(BenchmarkId::new("read", entry_bytes), |b| {
            LazyCell::force(&folder);
            b.iter(open);
        });
        bench.bench_function(BenchmarkId::new("outlined", entry_bytes), |b| {
            let log = open();
            while log.outline_next(0).expect("an outline") {}
            drop(log);
            b.iter(open);
        });
    }
    bench.finish();
}

fn long_log(entry_bytes: usize) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let group = SharedLog::open(folder.path(), LogOptions::default()).expect("a log").group(1);
    let (data, entries) = (Bytes::from(vec![b'7'; entry_bytes]), (1 << 20) / entry_bytes as u64);
    while group.bytes() < 1 << 30 {
        append(&group, entries, &data);
    }
    folder
}

/// Returns when they are durable.
fn append(group: &GroupLog, entries: u64, data: &Bytes) {
    let next = group.last().map_or(1, |last| last.index + 1);
    let records = (next..next + entries).map(|index| Record { term: 1, index, data: data.clone() }).collect();
    let (sender, done) = mpsc::channel();
    group.append(records, Box::new(move |result| sender.send(result).expect("waited for"))).expect("taken");
    done.recv().expect("answered").expect("durable");
}

/// What raft-log is told about its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Plain;

impl Types for Plain {
    type LogId = (u64, u64);
    type LogPayload = String;
    type Vote = (u64, u64);
    type Callback = mpsc::SyncSender<io::Result<()>>;
    type UserData = String;

    fn log_index(log_id: &Self::LogId) -> u64 {
        log_id.1
    }

    fn payload_size(payload: &Self::LogPayload) -> u64 {
        payload.len() as u64
    }
}

fn yardstick(c: &mut Criterion) {
    let folder = tempfile::tempdir().expect("a folder");
    let config = Arc::new(Config::new(folder.path().display()));
    let mut log = RaftLog::<Plain>::open(config).expect("a log");
    let data = "7".repeat(ENTRY_BYTES);
    let mut next = 1;
    let mut bench = c.benchmark_group("raft-log, append and fsync");
    for entries in ENTRIES {
        bench.throughput(Throughput::Elements(entries));
        bench.bench_function(BenchmarkId::from_parameter(entries), |b| {
            b.iter(|| {
                let batch: Vec<_> = (next..next + entries).map(|index| ((1, index), data.clone())).collect();
                next += entries;
                log.append(batch).expect("taken");
                let (sender, done) = mpsc::sync_channel(1);
                log.flush(true, Some(sender)).expect("asked for");
                done.recv().expect("answered").expect("durable");
                log.purge((1, next - 1)).expect("purged");
            });
        });
    }
    bench.finish();
}

criterion_group!(all, benches);
criterion_main!(all);
