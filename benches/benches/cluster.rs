//! Through real nodes in this process, with real files, QUIC and fsync: a round trip between two nodes,
//! and a job's way from enqueue over dispatch to ack.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_benches::{job, name};
use bravo_cluster::protocol::{Delivery, ListWorkers};
use bravo_cluster::{Cluster, Repeat};
use bravo_common::ids::partition_group;
use bravo_daemon::dev;
use bravo_daemon::node::Node;
use bravo_model::command::Ack;
use bravo_model::{Command, Envelope, Reply};
use bravo_services::dispatch::Card;
use bravo_services::dispatch::Sink;
use bravo_services::dispatch::{Credit, Dispatch, Waiter};
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

/// Ports of the nodes, below the ephemeral ones.
const PORT: u16 = 19_800;
/// The partition that the jobs go to.
const PARTITION: u16 = 0;
/// So many share their entries.
const CALLERS: u64 = 64;

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(10)
}

async fn start(folder: &std::path::Path, nodes: u16) -> Vec<Node> {
    let mut running = Vec::new();
    for config in dev::configs(folder, nodes, PORT + nodes * 100).expect("configurations") {
        running.push(Node::start(&config).await.expect("a node"));
    }
    let led = |node: &Node| node.cluster.groups().iter().all(|group| group.replica.leader().is_some());
    while !running.iter().all(led) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    running
}

async fn enqueue(cluster: &Arc<Cluster>, count: usize) {
    let envelope = Envelope::plain(Command::Enqueue(vec![job(256); count]));
    let reply = cluster.propose(partition_group(PARTITION), &envelope, Repeat::Never, soon()).await;
    assert!(matches!(reply, Ok(Reply::Enqueued(_))), "{reply:?}");
}

async fn lease(dispatch: &Arc<Dispatch>, max: u32) -> Delivery {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let waiter = Waiter::plain(Card::new(name("w")), Credit::new(max), Sink::Once(sender));
    dispatch.wait(&name("bench"), waiter);
    receiver.await.expect("a delivery")
}

async fn ack(cluster: &Arc<Cluster>, delivery: &Delivery) {
    let acks = delivery.jobs.iter().map(|(job, _)| Ack { seq: job.seq, token: job.token, result: None }).collect();
    let envelope = Envelope::plain(Command::Ack(acks));
    let reply = cluster.propose(partition_group(delivery.partition), &envelope, Repeat::Safe, soon()).await;
    assert!(matches!(reply, Ok(Reply::Items(_))), "{reply:?}");
}

async fn work_off(cluster: &Arc<Cluster>, dispatch: &Arc<Dispatch>, jobs: u32) {
    enqueue(cluster, jobs as usize).await;
    let mut left = jobs;
    while left > 0 {
        let delivery = lease(dispatch, left).await;
        left -= u32::try_from(delivery.jobs.len()).expect("a few");
        ack(cluster, &delivery).await;
    }
}

fn benches(c: &mut Criterion) {
    let runtime = Runtime::new().expect("a runtime");
    let folder = tempfile::tempdir().expect("a folder");
    let pair = runtime.block_on(start(folder.path(), 2));
    let (here, there) = (pair[0].cluster.clone(), pair[1].cluster.node);
    c.bench_function("QUIC round trip of a small call", |b| {
        b.to_async(&runtime).iter(|| async {
            let answer = here.call(there, ListWorkers).await;
            assert!(answer.is_ok(), "{answer:?}");
        });
    });
    for node in pair {
        runtime.block_on(node.stop(Duration::from_secs(1)));
    }

    let folder = tempfile::tempdir().expect("a folder");
    let one = runtime.block_on(start(folder.path(), 1));
    let (cluster, dispatch) = (one[0].cluster.clone(), one[0].services.dispatch.clone());
    let mut group = c.benchmark_group("enqueue, dispatch, ack on one node");
    for jobs in [1_u32, 64] {
        group.throughput(Throughput::Elements(jobs.into()));
        group.bench_function(BenchmarkId::from_parameter(jobs), |b| {
            b.to_async(&runtime).iter(|| work_off(&cluster, &dispatch, jobs));
        });
    }
    group.throughput(Throughput::Elements(CALLERS));
    group.bench_function(format!("1 by each of {CALLERS} callers"), |b| {
        let caller = |_| {
            let (cluster, dispatch) = (cluster.clone(), dispatch.clone());
            async move { work_off(&cluster, &dispatch, 1).await }
        };
        b.to_async(&runtime).iter(|| (0..CALLERS).map(caller).collect::<JoinSet<()>>().join_all());
    });
    group.finish();
    for node in one {
        runtime.block_on(node.stop(Duration::from_secs(1)));
    }
}

criterion_group! {
    name = all;
    config = Criterion::default().sample_size(50);
    targets = benches
}
criterion_main!(all);
