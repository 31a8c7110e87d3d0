//! A rolling restart, under callers that repeat nothing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::ensure;
use bravo_tests::process::{Options, Procs, Rest};
use http::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const PATIENCE: Duration = Duration::from_secs(30);
/// Elections come so late that a busy machine starts none.
const CONFIG: &str =
    "[shutdown]\nnotice_ms = 3000\n[raft]\nelection_timeout_min_ms = 3000\nelection_timeout_max_ms = 3500\n";

/// What a load balancer knows, and how far its callers are.
#[derive(Default)]
struct Balancer {
    is_out: [AtomicBool; 3],
    jobs: AtomicUsize,
    is_over: AtomicBool,
}

/// Enqueues, leases and acks at one node while that is in the balancer.
async fn work(rest: Rest, (index, node): (usize, SocketAddr), balancer: Arc<Balancer>) -> anyhow::Result<()> {
    let call = async |path: &str, body: Value| {
        if balancer.is_out[index].load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(10)).await;
            return Ok(Value::Null);
        }
        let answer = rest.call(node, Method::POST, &format!("/api/v1/{path}"), Some(&body), None, PATIENCE).await?;
        ensure!(answer.is_ok(), "{path} at {node}: {answer:?}");
        Ok(answer.body)
    };
    while !balancer.is_over.load(Ordering::Relaxed) {
        call("jobs", json!({"queue": "q", "project_id": "p", "payload": 1})).await?;
        let leased = call("queues/q/lease", json!({"worker_id": "w", "max": 1})).await?;
        for job in leased["jobs"].as_array().into_iter().flatten() {
            let acked =
                call("jobs/ack", json!({"acks": [{"id": job["id"], "lease_token": job["lease_token"]}]})).await?;
            ensure!(acked.is_null() || acked["results"][0]["ok"] == true, "{acked}");
            balancer.jobs.fetch_add(1, Ordering::Relaxed);
        }
    }
    Ok(())
}

/// Asks on a connection that would be kept, and reads until the node closes it.
async fn last_answer(node: SocketAddr) -> String {
    let (mut stream, mut answer) = (TcpStream::connect(node).await.unwrap(), String::new());
    stream.write_all(b"GET /health HTTP/1.1\r\nhost: bravo\r\n\r\n").await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_each_node_is_restarted_and_the_others_stay_ready() {
    let mut procs = Procs::start(Options { partitions: 8, config: CONFIG.into(), ..Options::default() }).await.unwrap();
    let (rest, nodes, balancer) = (procs.rest.clone(), procs.addresses(), Arc::new(Balancer::default()));
    let callers = nodes.iter().copied().enumerate().cycle().take(6);
    let callers: Vec<_> = callers.map(|node| tokio::spawn(work(rest.clone(), node, balancer.clone()))).collect();
    for (index, &node) in nodes.iter().enumerate() {
        procs.nodes[index].terminate().unwrap();
        while rest.get(node, "/ready").await.unwrap().is_ok() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        balancer.is_out[index].store(true, Ordering::Relaxed);
        let answer = last_answer(node).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("connection: close"), "{answer}");
        let before = balancer.jobs.load(Ordering::Relaxed);
        while procs.nodes[index].ended(Duration::ZERO).await.unwrap().is_none() {
            for other in nodes.iter().filter(|other| **other != node) {
                let answer = rest.get(*other, "/ready").await.unwrap();
                assert!(answer.is_ok(), "{other} while {node} stops: {answer:?}");
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        let has_failed = callers.iter().any(|caller| caller.is_finished());
        assert!(
            has_failed || balancer.jobs.load(Ordering::Relaxed) > before,
            "inconclusive: no job was done meanwhile"
        );
        procs.nodes[index].start().unwrap();
        procs.node_ready(index, PATIENCE).await.unwrap();
        balancer.is_out[index].store(false, Ordering::Relaxed);
    }
    balancer.is_over.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await.unwrap().unwrap();
    }
}
