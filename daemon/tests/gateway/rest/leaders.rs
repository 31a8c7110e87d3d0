//! Answers say where their calls would have cost less.

use std::time::Duration;

use http::Method;

use crate::harness::{call_at, nodes};

/// Whether two nodes name the third one, which names nobody. Under one key all answer with the same job.
async fn name_one_of_them(path: &str, body: &'static str) -> bool {
    let (mut named, mut silent) = (Vec::new(), Vec::new());
    for node in nodes() {
        let answer = call_at(*node, Method::POST, path, &[("idempotency-key", "led")], body).await;
        match answer.headers.get("x-leader") {
            Some(leader) => named.push(leader.to_str().unwrap().to_owned()),
            None => silent.push(node.to_string()),
        }
    }
    silent.len() == 1 && named.iter().all(|leader| *leader == silent[0])
}

#[tokio::test]
async fn nodes_that_pass_a_job_on_name_its_leader() {
    for (path, body) in [("/api/v1/jobs", r#"{"queue": "led"}"#), ("/api/v1/queues/led/lease", "{}")] {
        // The leader may change between the calls.
        let agreed = async {
            while !name_one_of_them(path, body).await {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), agreed).await.expect(path);
    }
    for node in nodes() {
        let answer = call_at(*node, Method::POST, "/api/v1/queues/led-nowhere/lease", &[], "{}").await;
        assert!(!answer.headers.contains_key("x-leader"), "{}", answer.text);
    }
}
