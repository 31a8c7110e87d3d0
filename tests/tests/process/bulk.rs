//! The node that carries out a bulk action dies.

use std::time::{Duration, Instant};

use bravo_tests::process::{Options, Procs};
use http::Method;
use serde_json::{Value, json};

const JOBS: u64 = 10_000;

async fn ask(procs: &Procs, method: Method, path: &str, body: Option<&Value>) -> Value {
    let nodes: Vec<_> = procs.nodes.iter().map(|node| node.public).collect();
    let answer = procs.rest.insist(&nodes, method, path, body).await.unwrap();
    assert!(answer.is_ok(), "{path}: {answer:?}");
    answer.body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_node_finishes_a_bulk_action() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    let job = |n: u64| json!({"queue": "q", "metadata": {"attributes": {"goes": n > 0}}});
    let batch = json!({"jobs": (0..1_000).map(job).collect::<Vec<_>>()});
    for _ in 0..JOBS / 1_000 {
        ask(&procs, Method::POST, "/api/v1/jobs", Some(&batch)).await;
    }
    let bulk = json!({"action": "cancel", "kind": "jobs", "filter": "attributes.goes = true"});
    let started = ask(&procs, Method::POST, "/api/v1/bulk", Some(&bulk)).await;
    let path = format!("/api/v1/jobs/{}", started["id"].as_str().unwrap());
    let (deadline, mut is_killed) = (Instant::now() + Duration::from_secs(180), false);
    loop {
        let job = ask(&procs, Method::GET, &path, None).await;
        if job["state"] == "succeeded" {
            break;
        }
        assert!(job["finished_at"].is_null() && Instant::now() < deadline, "{job}\n{}", procs.story());
        if !is_killed && job["progress"]["changed"].as_u64().is_some_and(|changed| changed > 0) {
            let node: usize = job["worker_id"].as_str().unwrap().split('-').nth(1).unwrap().parse().unwrap();
            procs.nodes[node - 1].kill().unwrap();
            is_killed = true;
        }
        tokio::time::sleep(Duration::from_millis(if is_killed { 200 } else { 2 })).await;
    }
    assert!(is_killed, "inconclusive: none of its forty steps was seen");
    let left = ask(&procs, Method::GET, "/api/v1/jobs?state=ready&consistency=linearizable", None).await;
    let left = left["jobs"].as_array().unwrap();
    assert!(left.iter().all(|job| job["metadata"]["attributes"]["goes"] == false), "{left:?}");
    assert!(left.len() as u64 >= JOBS / 1_000, "it took what the filter does not: {left:?}");
}
