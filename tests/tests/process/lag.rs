//! What operators are told of a follower that falls behind.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bravo_tests::process::{Options, Procs};
use http::Method;
use serde_json::{Value, json};

const ENTRIES: u64 = 10;

/// Meta, as one node tells of it.
async fn meta(procs: &Procs, at: SocketAddr) -> Value {
    procs.rest.insist(&[at], Method::GET, "/api/v1/cluster", None).await.unwrap().body["meta"].take()
}

/// Waits until no member of meta lags, and gives its leader's place among the nodes.
async fn caught_up(procs: &Procs) -> usize {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let meta = meta(procs, procs.nodes[0].public).await;
        if let Some(leader) = meta["leader"].as_u64().filter(|_| (0..3).all(|n| meta["members"][n]["lag"] == 0)) {
            return leader as usize - 1;
        }
        assert!(Instant::now() < deadline, "{meta}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_lags_by_the_entries_that_it_missed_until_it_is_back() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    for round in 0..5 {
        let leader = caught_up(&procs).await;
        let (at, follower) = (procs.nodes[leader].public, (leader + 1) % 3);
        procs.nodes[follower].kill().unwrap();
        for entry in 0..ENTRIES {
            let path = format!("/api/v1/queues/q-{round}-{entry}");
            let answer = procs.rest.insist(&[at], Method::PUT, &path, Some(&json!({}))).await.unwrap();
            assert!(answer.is_ok(), "{answer:?}");
        }
        let told = meta(&procs, at).await;
        procs.nodes[follower].start().unwrap();
        // A leader that was elected meanwhile has never heard from that follower, and names no lag.
        if let Some(lag) = told["members"][follower]["lag"].as_u64() {
            assert!(lag >= ENTRIES, "{told}");
            caught_up(&procs).await;
            return;
        }
    }
    panic!("no leader named the lag\n{}", procs.story());
}
