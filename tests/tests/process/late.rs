//! A node is called before it has heard what happened without it.

use bravo_tests::process::{Options, Procs};
use http::Method;
use serde_json::json;
use tokio::task::JoinSet;

const READY_MAX: usize = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_just_started_keeps_the_limit_of_a_queue_that_was_defined_without_it() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    let (nodes, rest) = (procs.addresses(), procs.rest.clone());
    let late = [nodes[2]];
    procs.nodes[2].kill().unwrap();
    let limit = json!({ "max_ready": READY_MAX });
    let defined = rest.insist(&nodes[..2], Method::PUT, "/api/v1/queues/narrow", Some(&limit)).await.unwrap();
    assert!(defined.is_ok(), "{defined:?}");

    // The calls arrive while nobody can tell it of the queue.
    procs.nodes[..2].iter_mut().for_each(|node| node.kill().unwrap());
    procs.nodes[2].start().unwrap();
    assert!(rest.insist(&late, Method::GET, "/health", None).await.unwrap().is_ok());
    let enqueue = |number: u32| {
        let (rest, body) = (rest.clone(), json!({ "jobs": [{ "queue": "narrow", "payload": number }] }));
        async move { rest.insist(&late, Method::POST, "/api/v1/jobs", Some(&body)).await.unwrap() }
    };
    let calls: JoinSet<_> = (0..24).map(enqueue).collect();
    procs.start_all().unwrap();

    let (taken, refused): (Vec<_>, Vec<_>) = calls.join_all().await.into_iter().partition(|answer| answer.is_ok());
    assert_eq!(taken.len(), READY_MAX, "{taken:?}");
    assert!(refused.iter().all(|answer| answer.code() == "queue_full"), "{refused:?}");
}
