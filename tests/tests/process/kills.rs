//! `kill -9`.

use std::time::{Duration, Instant};

use bravo_tests::process::{Load, LoadOptions, Options, Procs, Recorder, judge, short_or_long};
use http::Method;
use serde_json::json;

/// A restart serves within this time.
const RESTART_MAX: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_are_killed_again_and_again_and_nothing_acknowledged_is_lost() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    let recorder = Recorder::new(&procs.rest, "kills");
    recorder.configure(procs.nodes[0].public).await.unwrap();
    let load = Load::start(&recorder, &procs.addresses(), &LoadOptions::default());

    let end = Instant::now() + short_or_long(Duration::ZERO, Duration::from_secs(120));
    let mut rounds = 0;
    let mut slowest = Duration::ZERO;
    while rounds < 3 || Instant::now() < end {
        tokio::time::sleep(Duration::from_secs(2)).await;
        procs.kill_all().unwrap();
        procs.start_all().unwrap();
        let took = procs.ready(Duration::from_secs(30)).await.unwrap();
        slowest = slowest.max(took);
        rounds += 1;
    }
    load.stop().await;

    judge(&mut procs, &recorder, 50).await.unwrap();
    assert!(recorder.history.unknown() > 0, "inconclusive: no call was in flight when the nodes were killed");
    eprintln!("{rounds} rounds, slowest restart {slowest:?}");
    assert!(slowest < RESTART_MAX, "a restart served after {slowest:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_minority_is_killed_in_turn_and_the_others_go_on() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    let recorder = Recorder::new(&procs.rest, "minority");
    recorder.configure(procs.nodes[0].public).await.unwrap();
    let load = Load::start(&recorder, &procs.addresses(), &LoadOptions::default());
    for round in 0..short_or_long(3, 30) {
        tokio::time::sleep(Duration::from_secs(1)).await;
        procs.nodes[round % 3].kill().unwrap();
        // Failover takes some 1.2 s; after that the two must take jobs.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let before = recorder.history.enqueued();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let after = recorder.history.enqueued();
        assert!(after > before, "two nodes of three took no job in a second");
        procs.nodes[round % 3].start().unwrap();
        procs.ready(Duration::from_secs(30)).await.unwrap();
    }
    load.stop().await;
    judge(&mut procs, &recorder, 50).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_left_alone_sends_workers_to_another_one() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    let alone = procs.nodes[0].public;
    for other in &mut procs.nodes[1..] {
        other.kill().unwrap();
    }
    for ask in [json!({"max": 1, "wait_ms": 500}), json!({"min": 5, "wait_ms": 500}), json!({"wait_ms": 0})] {
        let until = Instant::now() + Duration::from_secs(20);
        loop {
            let path = "/api/v1/queues/q/lease";
            let patience = Duration::from_secs(5);
            let answer = procs.rest.call(alone, Method::POST, path, Some(&ask), None, patience).await.unwrap();
            if answer.code() == "no_leader" {
                break;
            }
            assert!(Instant::now() < until, "{ask} is still told that there is no work: {answer:?}");
        }
    }
    // What may be old it still tells, and it keeps nobody for longer than they wait.
    let patience = Duration::from_millis(500);
    for path in ["/api/v1/queues?max_staleness_ms=600000", "/api/v1/jobs?queue=q&max_staleness_ms=600000"] {
        for _ in 0..5 {
            let answer = procs.rest.call(alone, Method::GET, path, None, None, patience).await;
            assert!(answer.as_ref().is_ok_and(|answer| answer.is_ok()), "{path}: {answer:?}");
        }
    }
    let answer = procs.rest.call(alone, Method::PUT, "/api/v1/queues/q", Some(&json!({})), None, patience).await;
    assert!(answer.as_ref().is_ok_and(|answer| answer.status >= 503), "{answer:?}");
}
