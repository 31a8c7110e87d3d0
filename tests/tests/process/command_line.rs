//! Commands of `bravo` that need real nodes.

use std::time::{Duration, Instant};

use bravo_tests::process::{Options, Procs, beside};
use http::Method;
use serde_json::{Value, json};

/// Runs the command line against a node.
pub(crate) async fn bravo(procs: &Procs, arguments: &[&str]) -> std::process::Output {
    let mut command = tokio::process::Command::new(beside("bravo").unwrap());
    command.args(["--server", &format!("http://{}", procs.nodes[2].public)]).args(arguments);
    tokio::time::timeout(Duration::from_secs(60), command.kill_on_drop(true).output()).await.expect("in time").unwrap()
}

async fn post(procs: &Procs, path: &str, body: Value) -> Value {
    let path = format!("/api/v1/{path}");
    let answer = procs.rest.insist(&procs.addresses(), Method::POST, &path, Some(&body)).await.unwrap();
    assert!(answer.is_ok(), "{path}: {answer:?}");
    answer.body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_of_runs_and_workflows_have_what_their_filter_takes() {
    let procs = Procs::start(Options::default()).await.unwrap();
    let (until, mut made) = (Instant::now() + Duration::from_secs(120), Vec::new());
    for customer in ["acme", "initech"] {
        let metadata = json!({"attributes": {"customer": customer}});
        let workflow = json!({"name": "order", "tasks": [{"id": "pay", "wait_signal": "paid"}], "metadata": metadata});
        made.push(("workflow", customer, post(&procs, "workflows", workflow).await["id"].take()));
        post(&procs, "jobs", json!({"queue": customer, "metadata": metadata})).await;
        let mut run = Value::Null;
        while run.is_null() {
            assert!(Instant::now() < until, "no job is leased");
            let lease = json!({"worker_id": "w", "wait_ms": 1_000, "lease_ms": 30_000});
            run = post(&procs, &format!("queues/{customer}/lease"), lease).await["jobs"][0].clone();
        }
        let park =
            json!({"id": run["id"], "lease_token": run["lease_token"], "waits": [{"key": "go", "signal": "go"}]});
        post(&procs, "jobs/park", json!({"parks": [park]})).await;
        made.push(("run", customer, run["id"].take()));
    }
    for (kind, customer, id) in made {
        let filter = format!("attributes.customer = {customer}");
        // Replicas answer lists, and may lag.
        let found = loop {
            let said = bravo(&procs, &[kind, "list", "--filter", &filter, "--output", "json"]).await;
            let page: Value = serde_json::from_slice(&said.stdout).unwrap_or_default();
            match page[format!("{kind}s")].as_array() {
                Some(found) if found.iter().any(|one| one["id"] == id) => break found.clone(),
                _ => assert!(Instant::now() < until, "{id} is not listed: {said:?}"),
            }
        };
        assert!(found.iter().all(|one| one["id"] == id), "{filter}: {found:?}");
    }
}
