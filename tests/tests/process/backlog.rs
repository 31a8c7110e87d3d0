//! Far more jobs wait than memory has room for.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use bravo_client::{Client, Error, NewJob, proto};
use bravo_tests::process::fault::MemoryLimit;
use bravo_tests::process::{Options, Procs, settled_digests, short_or_long};

/// What each node may take. The payloads that wait are three times as much.
const LIMIT_BYTES: u64 = 448 << 20;
const PAYLOAD_BYTES: usize = 2_000;
const BATCH: usize = 500;
const CONFIG: &str = "memory_bytes_max = 33_554_432\ncache_memory_bytes = 8_388_608\nlog_cache_bytes = 4_194_304\n\
                      log_queue_bytes_max = 16_777_216\n[raft]\nsnapshot_log_bytes_max = 16_777_216\n";
const PATIENCE: Duration = Duration::from_secs(120);
/// The most that a call may take.
const DIGEST_PATIENCE: Duration = Duration::from_secs(600);

fn payload(number: usize) -> Vec<u8> {
    number.to_be_bytes().repeat(PAYLOAD_BYTES / size_of::<usize>())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_little_memory_take_a_large_backlog_start_again_with_it_and_work_it_off() {
    let limit = |node| MemoryLimit::new("the test of a backlog", node, LIMIT_BYTES);
    let Some(limits) = ["1", "2", "3"].map(limit).into_iter().collect::<Option<Vec<_>>>() else { return };
    let mut procs = Procs::prepare(Options { config: CONFIG.to_owned(), ..Options::default() }).await.unwrap();
    let start = async |procs: &mut Procs| {
        procs.start_all().unwrap();
        limits.iter().zip(&procs.nodes).for_each(|(limit, node)| limit.hold(node.pid().unwrap()).unwrap());
        procs.ready(PATIENCE).await.unwrap();
    };
    start(&mut procs).await;
    let client = client_of(&procs, PATIENCE);

    let jobs = short_or_long(700_000, 4_000_000);
    let enqueue = async |numbers: Range<usize>| {
        for first in numbers.step_by(BATCH) {
            let batch = (first..first + BATCH).map(|number| NewJob::new("backlog").bytes(payload(number)));
            client.enqueue(batch.collect(), None).await.unwrap();
        }
    };
    enqueue(0..jobs / 2).await;
    // Rows must leave memory while digests are made, one after the other.
    let is_full = Cell::new(false);
    let fill = async {
        enqueue(jobs / 2..jobs).await;
        is_full.set(true);
    };
    let compare = async {
        while !is_full.get() {
            assert_equal_replicas(&procs, async |client| client.full_digest().await).await;
            assert_equal_replicas(&procs, async |client| client.digest(None).await).await;
        }
    };
    tokio::join!(fill, compare);
    assert_all_run(&mut procs).await;
    procs.kill_all().unwrap();
    start(&mut procs).await;

    let (mut is_done, mut left, mut worked) = (vec![false; jobs], jobs, Instant::now());
    while left > 0 {
        assert!(worked.elapsed() < PATIENCE, "{left} jobs do not come\n{}", procs.story());
        let (wait, lease) = (Duration::from_secs(1), Some(PATIENCE / 4));
        let leased = client.lease("backlog", "w", BATCH as u32, wait, lease).await.unwrap_or_default();
        if leased.is_empty() {
            continue;
        }
        let ack =
            |job: &proto::LeasedJob| proto::Ack { id: job.id.clone(), lease_token: job.lease_token, result: None };
        let results = client.ack(leased.iter().map(ack).collect()).await.unwrap();
        for (job, _) in leased.iter().zip(results).filter(|(_, result)| result.code.is_empty()) {
            let data = &job.payload.as_ref().unwrap().data;
            let number = usize::from_be_bytes(*data.first_chunk().unwrap());
            assert_eq!(*data, payload(number));
            assert!(!std::mem::replace(&mut is_done[number], true), "job {number} was done twice");
            (left, worked) = (left - 1, Instant::now());
        }
    }
    assert_all_run(&mut procs).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unique_keys_beyond_memory_reach_a_node_that_was_away_and_hold_after_a_kill() {
    const JOBS: usize = 160_000;
    const FREED: usize = 20;
    let config = "memory_bytes_max = 16_777_216\n[raft]\nsnapshot_log_bytes_max = 1_048_576\n".to_owned();
    let mut procs = Procs::start(Options { config, ..Options::default() }).await.unwrap();
    let client = client_of(&procs, PATIENCE);
    let job = |number: usize| NewJob::new("backlog").bytes(vec![0; 200]).unique_key(number.to_string());
    let mut firsts = Vec::new();
    for first in (0..JOBS).step_by(BATCH) {
        let answers = client.enqueue((first..first + BATCH).map(job).collect(), None).await.unwrap();
        firsts.push(answers[0].id.clone());
        if first == JOBS / 4 {
            procs.nodes[2].kill().unwrap();
        }
    }
    for id in &firsts[..FREED] {
        client.cancel_job(&id.to_string()).await.unwrap();
    }
    procs.kill_all().unwrap();
    procs.start_all().unwrap();
    procs.ready(PATIENCE).await.unwrap();
    let again = client.enqueue((0..JOBS).step_by(BATCH).map(job).collect(), None).await.unwrap();
    let again: Vec<_> = again.into_iter().map(|answer| answer.id).collect();
    assert!(again[..FREED].iter().all(|id| !firsts.contains(id)), "the keys of cancelled jobs are free");
    assert_eq!(again[FREED..], firsts[FREED..]);
    // The node that was away may still be catching up.
    let began = Instant::now();
    while let Err(error) = settled_digests(&procs).await {
        assert!(began.elapsed() < PATIENCE && !error.to_string().contains("differ"), "{error}");
    }
    assert_all_run(&mut procs).await;
}

fn client_of(procs: &Procs, deadline: Duration) -> Client {
    let urls = procs.addresses().into_iter().map(|node| format!("http://{node}"));
    urls.fold(Client::builder(), |builder, url| builder.server(url)).deadline(deadline).build().unwrap()
}

/// Asks again while a replica lags.
async fn assert_equal_replicas(procs: &Procs, ask: impl AsyncFn(&Client) -> Result<proto::DigestResponse, Error>) {
    let (client, began) = (client_of(procs, DIGEST_PATIENCE), Instant::now());
    loop {
        let answer = ask(&client).await;
        let groups = || answer.iter().flat_map(|answer| answer.partitions.iter().chain(&answer.meta));
        let mut pairs = groups().flat_map(|group| group.replicas.windows(2));
        assert!(pairs.all(|pair| pair[0].digest == pair[1].digest), "{answer:?}");
        if answer.is_ok() && groups().all(|group| group.replicas.len() == 3) {
            return;
        }
        assert!(began.elapsed() < DIGEST_PATIENCE, "{answer:?}");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

async fn assert_all_run(procs: &mut Procs) {
    for node in &mut procs.nodes {
        assert_eq!(node.ended(Duration::ZERO).await.unwrap(), None, "{}", node.said());
    }
}
