//! The histories of load and scaling, and the stream that tells of changes.

use std::time::{Duration, Instant};

use http::Method;
use serde_json::{Value, json};

use crate::events::Stream;
use crate::harness::{call_at, get, nodes, own_node, post};
use crate::workflows::{ack, kill, take};

/// Waits until a node's points of the queue are as they should be.
async fn until(node: usize, holds: impl Fn(&[Value]) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let load = call_at(nodes()[node], Method::GET, "/api/v1/load?queue=load", &[], "").await.ok();
        if holds(load["points"].as_array().unwrap()) {
            return;
        }
        assert!(Instant::now() < deadline, "{load:#}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn every_node_remembers_what_went_through_a_queue_and_a_run_that_waits_has_not_failed() {
    for node in 0..3 {
        until(node, |points| !points.is_empty()).await;
    }
    for _ in 0..4 {
        post("/api/v1/jobs", json!({"queue": "load"}).to_string()).await.ok();
    }
    ack(&take("load").await, json!(1)).await;
    kill(&take("load").await, "no").await;
    let run = take("load").await;
    let park = json!({"id": run["id"], "lease_token": run["lease_token"], "waits": [{"key": "w", "signal": "s"}]});
    let parked = post("/api/v1/jobs/park", json!({"parks": [park]}).to_string()).await.ok();
    assert_eq!(parked["results"][0]["parked"], true, "{parked}");
    for node in 0..3 {
        until(node, |points| {
            let sum = |field: &str| points.iter().map(|point| point[field].as_u64().unwrap()).sum::<u64>();
            let last = points.last().unwrap();
            [sum("arrived"), sum("succeeded"), sum("failed")] == [4, 1, 1]
                && [&last["ready"], &last["leased"], &last["dead"]] == [1, 0, 1]
                && last["wait_ms"].as_u64() > Some(0)
                && points.iter().any(|point| point["work_ms"].is_u64())
        })
        .await;
    }
    let day = get("/api/v1/load?span_ms=86400000").await.ok();
    assert_eq!(day["step_ms"], 480_000);
    assert!(day["points"].as_array().unwrap().iter().any(|point| point["failed"].as_u64() > Some(0)), "{day}");
    for span in ["0", "86400001"] {
        assert_eq!(get(&format!("/api/v1/load?span_ms={span}")).await.code(), "invalid_argument");
    }
}

#[tokio::test]
async fn changes_are_told_without_what_they_are_and_at_most_once_a_second() {
    let (node, _) = own_node(|_| {}).await;
    let began = Instant::now();
    let mut changes = Stream::at(node, "/api/v1/changes", None).await;
    for told in 0..3 {
        let event = changes.next().await;
        assert_eq!((event.name.as_str(), event.data.as_object().unwrap().len()), ("changed", 1));
        assert!(event.data["busy"].is_boolean() && began.elapsed() >= Duration::from_secs(told));
        call_at(node, Method::POST, "/api/v1/jobs", &[], json!({"queue": "changes"}).to_string()).await.ok();
    }
}

#[tokio::test]
async fn forecasts_are_remembered_as_they_were_made() {
    let (node, _) = own_node(|config| config.scaling.tick_ms = 1_000).await;
    let path = "/api/v1/scaling/foreseen";
    let read = async || call_at(node, Method::GET, &format!("{path}/forecasts"), &[], "").await.ok();
    assert_eq!(read().await, json!({"forecasts": []}));
    call_at(node, Method::PUT, path, &[], json!({"min": 1, "max": 20}).to_string()).await.ok();
    let history = json!({"arrivals": vec![40; 600], "tick_ms": 1_000, "service_ms": 300});
    let put = call_at(node, Method::PUT, &format!("{path}/history"), &[], history.to_string()).await;
    assert_eq!(put.status, 204, "{}", put.text);
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut first = None;
    loop {
        let list = read().await;
        let all = list["forecasts"].as_array().unwrap();
        first = first.or_else(|| all.iter().find(|one| one["p50"].as_f64() > Some(0.0)).cloned());
        if let Some(first) = first.as_ref().filter(|first| all[0] != **first) {
            assert!(all.contains(first) && all[0]["made_at"].as_str() > first["made_at"].as_str(), "{list}");
            assert!(first["at"].as_str() > first["made_at"].as_str(), "{first}");
            assert!(first["p90"].as_f64() >= first["p50"].as_f64(), "{first}");
            break;
        }
        assert!(Instant::now() < deadline, "{list}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn each_change_of_the_advice_for_a_pool_is_remembered_with_its_reason() {
    let (node, _) = own_node(|config| config.scaling.tick_ms = 1_000).await;
    let deadline = Instant::now() + Duration::from_secs(60);
    for (min, advised) in [(3, vec![3]), (5, vec![5, 3])] {
        call_at(node, Method::PUT, "/api/v1/scaling/decided", &[], json!({"min": min, "max": min}).to_string())
            .await
            .ok();
        loop {
            let list = call_at(node, Method::GET, "/api/v1/scaling/decided/decisions", &[], "").await.ok();
            let decisions = list["decisions"].as_array().unwrap();
            if decisions.iter().map(|one| one["recommended"].as_u64().unwrap()).collect::<Vec<_>>() == advised {
                assert!(decisions.iter().all(|one| one["current"] == 0 && one["why"] != ""), "{list}");
                break;
            }
            assert!(Instant::now() < deadline, "{list}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}
