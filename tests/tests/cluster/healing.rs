//! Replicas whose rows differ, as after a bit that flipped in memory.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{AskRepair, GetSliceDigest, Request, Response};
use bravo_cluster::raft::replica::Replica;
use bravo_cluster::{Cluster, Repeat};
use bravo_common::ids::{GroupId, META_GROUP};
use bravo_model::command::NewJob;
use bravo_model::{Command, Envelope, Key, Name, Payload, Reply, Txn, table, view};
use bravo_tests::embedded::Embedded;

use super::nodes::{JOBS, are_equal, until};

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

pub(super) async fn start(nodes: u16, scrub_interval_ms: u64) -> Embedded {
    let mut embedded = Embedded::prepare(nodes).unwrap();
    for config in &mut embedded.configs {
        config.cluster.partitions = 1;
        // No leader is deposed because the machine stalls.
        (config.raft.election_timeout_min_ms, config.raft.election_timeout_max_ms) = (2_000, 2_500);
        (config.storage.scrub_interval_ms, config.storage.scrub_bytes_per_second) = (scrub_interval_ms, 256 << 20);
    }
    embedded.start_all().await.unwrap();
    embedded
}

fn replica(embedded: &Embedded, index: usize, group: GroupId) -> Arc<Replica> {
    embedded.cluster(index).group(group).unwrap().replica.clone()
}

async fn leader(embedded: &Embedded, group: GroupId) -> usize {
    let found = std::cell::Cell::new(None);
    until("a leader", || {
        found.set((0..embedded.nodes.len()).find(|index| replica(embedded, *index, group).is_leader()));
        found.get().is_some()
    })
    .await;
    found.get().unwrap()
}

/// The jobs that were acknowledged: none if the outcome is unknown.
async fn enqueue(cluster: &Cluster, jobs: usize) -> Vec<u64> {
    let name = Name::parse("name", "q").unwrap();
    let job = NewJob::new(name.clone(), name, Payload { json: false, bytes: vec![7; 1_000].into() });
    match cluster.propose(JOBS, &Envelope::plain(Command::Enqueue(vec![job; jobs])), Repeat::Safe, soon()).await {
        Ok(Reply::Enqueued(jobs)) => jobs.iter().map(|job| job.seq).collect(),
        _ => Vec::new(),
    }
}

/// A row of no table, behind all others.
pub(super) fn stray() -> Key {
    Key::new(&[0xff, 0xff])
}

/// Who said what of which kind, as the first node has the audit log.
fn audited(embedded: &Embedded) -> Vec<String> {
    let entries = view::audit(&*replica(embedded, 0, META_GROUP).state.read(), (0, 0), 100, |_| true).0;
    entries.iter().map(|entry| format!("{} {} {}", entry.of.actor, entry.of.action, entry.of.result)).collect()
}

async fn until_audited(embedded: &Embedded, entry: &str) {
    until(entry, || audited(embedded).iter().any(|said| said.ends_with(entry))).await;
}

fn damaged(embedded: &Embedded, index: usize) -> PathBuf {
    embedded.configs[index].node.data_dir.join("damaged")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_lost_a_job_hands_over_and_is_repaired_while_jobs_come() {
    let embedded = start(3, 100).await;
    let mut jobs = Vec::new();
    for _ in 0..30 {
        jobs.extend(enqueue(&embedded.cluster(0), 100).await);
    }
    let victim = leader(&embedded, JOBS).await;
    let (stops, other) = (Arc::new(AtomicBool::new(false)), embedded.cluster((victim + 1) % 3));
    let stopped = stops.clone();
    let load = tokio::spawn(async move {
        let mut jobs = Vec::new();
        while !stopped.load(Ordering::Relaxed) {
            jobs.extend(enqueue(&other, 1).await);
        }
        jobs
    });
    replica(&embedded, victim, JOBS).state.write().delete(&table::by_seq(table::tag::JOB, jobs[2_900]));
    until_audited(&embedded, &format!("node:{} damage.repaired differs", victim + 1)).await;
    stops.store(true, Ordering::Relaxed);
    jobs.extend(load.await.unwrap());

    assert!(are_equal(&embedded, JOBS).await);
    for index in 0..3 {
        let replica = replica(&embedded, index, JOBS);
        assert!(jobs.iter().all(|seq| view::job(&*replica.state.read(), *seq).is_some()), "a job is lost");
        assert!(!replica.is_set_aside());
        assert_eq!(damaged(&embedded, index).exists(), index == victim, "only the one that differed is touched");
    }
    assert_ne!(damaged(&embedded, victim).join("000001-snapshot-1").read_dir().unwrap().count(), 0);
    assert!(!damaged(&embedded, victim).join("1.differs").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_of_meta_is_repaired_and_stays_so_after_a_restart() {
    let mut embedded = start(3, 100).await;
    let victim = (leader(&embedded, META_GROUP).await + 1) % 3;
    replica(&embedded, victim, META_GROUP).state.write().put(stray(), vec![1].into());
    // A group in which nothing happens is not compared again.
    embedded.cluster(0).mark(META_GROUP, soon()).await.unwrap();
    until_audited(&embedded, &format!("node:{} damage.repaired differs", victim + 1)).await;
    embedded.stop_node(victim).await;
    embedded.start_node(victim).await.unwrap();
    assert!(!replica(&embedded, victim, META_GROUP).is_set_aside());
    assert!(are_equal(&embedded, META_GROUP).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_that_agrees_it_is_said_and_nothing_is_repaired() {
    let mut embedded = start(3, 100).await;
    // The third node was set aside before it stopped, and now the other two differ.
    embedded.stop_node(2).await;
    std::fs::create_dir(damaged(&embedded, 2)).unwrap();
    std::fs::write(damaged(&embedded, 2).join("1.differs"), "").unwrap();
    replica(&embedded, 0, JOBS).state.write().put(stray(), vec![1].into());
    assert_eq!(enqueue(&embedded.cluster(0), 1).await.len(), 1);
    embedded.start_node(2).await.unwrap();
    until_audited(&embedded, "damage.found no_majority").await;
    until_audited(&embedded, "node:3 damage.found differs").await;

    let deadline = soon();
    loop {
        let leads = embedded.cluster(leader(&embedded, JOBS).await);
        match leads.respond(3, AskRepair { group: JOBS }.into()).await {
            Response::Refused(refusal) if refusal.detail.contains("no majority agrees") => break,
            Response::Repair(Some(offer)) => panic!("{offer:?}"),
            other => assert!(Instant::now() < deadline, "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!([0, 1, 2].map(|index| replica(&embedded, index, JOBS).is_set_aside()), [false, false, true]);
    assert_eq!(embedded.cluster(2).staleness_ms(JOBS), u64::MAX, "it answers no reads");
    assert_eq!(enqueue(&embedded.cluster(2), 1).await.len(), 1, "the group goes on");

    replica(&embedded, 0, JOBS).state.write().delete(&stray());
    until_audited(&embedded, "node:3 damage.repaired differs").await;
    assert!(are_equal(&embedded, JOBS).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_replica_at_a_time_is_given_a_snapshot_and_odd_slices_are_refused() {
    let embedded = start(3, 0).await;
    let leader = leader(&embedded, JOBS).await;
    let ask = async |from: usize, call: Request| embedded.cluster(leader).respond((from % 3 + 1) as u64, call).await;
    assert!(matches!(ask(leader + 1, AskRepair { group: JOBS }.into()).await, Response::Repair(None)));
    let second = ask(leader + 2, AskRepair { group: JOBS }.into()).await;
    assert!(matches!(&second, Response::Refused(refusal) if refusal.detail.contains("first")), "{second:?}");
    for (from, bytes) in [(vec![0; 32], 1), (Vec::new(), 0), (Vec::new(), u64::MAX)] {
        let answer = ask(leader + 1, GetSliceDigest { group: JOBS, index: 1, from, bytes }.into()).await;
        assert!(matches!(answer, Response::Refused(_)), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_writes_a_lost_snapshot_anew_while_it_runs_and_does_not_start_with_a_damaged_one() {
    let mut embedded = start(1, 100).await;
    assert_eq!(enqueue(&embedded.cluster(0), 1).await.len(), 1);
    embedded.cluster(0).group(JOBS).unwrap().raft.trigger().snapshot().await.unwrap();
    until("a snapshot", || embedded.cluster(0).group(JOBS).unwrap().log_status().snapshot > 0).await;
    let folder = embedded.configs[0].node.data_dir.join("snapshot/1");
    let file = || folder.read_dir().unwrap().next().unwrap().unwrap().path();
    std::fs::remove_file(file()).unwrap();
    until_audited(&embedded, "node:1 damage.repaired unreadable").await;
    embedded.stop_node(0).await;

    let sound = std::fs::read(file()).unwrap();
    std::fs::write(file(), &sound[..sound.len() - 1]).unwrap();
    let refused = format!("{:#}", embedded.start_node(0).await.unwrap_err());
    assert!(refused.contains(".snap is damaged") && refused.contains("majority"), "{refused}");
    assert_eq!(std::fs::read(file()).unwrap(), sound[..sound.len() - 1], "it stays as it is");
}
