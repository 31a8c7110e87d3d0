//! A schedule's history, a run now, and runs for past ticks.

use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::harness::{Answer, call_at, get, nodes, post, put};
use crate::workflows::{ack, read, take};

async fn make(name: &str, body: Value) {
    put(&format!("/api/v1/schedules/{name}"), body.to_string()).await.ok();
}

async fn history(name: &str) -> Vec<Value> {
    get(&format!("/api/v1/schedules/{name}/runs?limit=1000")).await.ok()["runs"].as_array().unwrap().clone()
}

async fn backfill(name: &str, from: &str, to: &str) -> Answer {
    post(&format!("/api/v1/schedules/{name}/backfill"), json!({"from": from, "to": to}).to_string()).await
}

fn ticks(runs: &Value) -> Vec<&str> {
    runs.as_array().unwrap().iter().map(|run| &run["scheduled_at"].as_str().unwrap()[..13]).collect()
}

#[tokio::test]
async fn a_paused_schedule_runs_now_once_under_a_key_and_its_history_says_how_that_went() {
    make("by-hand", json!({"cron": "@yearly", "paused": true, "job": {"queue": "by-hand"}})).await;
    let path = "/api/v1/schedules/by-hand/runs";
    let run = async |node: usize| call_at(nodes()[node], Method::POST, path, &[("idempotency-key", "k")], "").await;
    let first = run(0).await;
    assert_eq!((first.status, run(1).await.ok()), (StatusCode::CREATED, first.json()));
    let job = take("by-hand").await;
    assert_eq!((&job["id"], &job["metadata"]["schedule"]), (&first.json()["id"], &json!("by-hand")));
    ack(&job, json!(1)).await;
    let runs = history("by-hand").await;
    assert_eq!((runs.len(), &runs[0]["cause"], &runs[0]["state"]), (1, &json!("manual"), &json!("succeeded")));
    assert_eq!(get("/api/v1/schedules/by-hand").await.ok()["last_run_id"], job["id"]);

    post("/api/v1/queues/by-hand/drain", "").await.ok();
    assert_eq!(post(path, "").await.code(), "conflict");
    call_at(nodes()[1], Method::DELETE, "/api/v1/schedules/by-hand", &[], "").await;
    assert_eq!(get(path).await.code(), "not_found");
    make("by-hand", json!({"cron": "@yearly", "workflow": {"tasks": [{"id": "a", "queue": "by-hand-task"}]}})).await;
    assert!(history("by-hand").await.is_empty(), "a history ends with its schedule");
    assert_eq!(read(post(path, "").await.ok()["id"].as_str().unwrap()).await["status"], "running");
}

#[tokio::test]
async fn a_backfill_starts_each_tick_once_in_the_schedules_time_zone() {
    make("filled", json!({"cron": "0 3 * * *", "timezone": "Europe/Berlin", "job": {"queue": "filled"}})).await;
    let first = backfill("filled", "2024-03-30T02:00:00Z", "2024-03-31T01:00:00Z").await.ok();
    assert_eq!(ticks(&first["started"]), ["2024-03-30T02", "2024-03-31T01"]);
    let wider = backfill("filled", "2024-03-30T00:00:00Z", "2024-04-02T00:00:00Z").await.ok();
    assert_eq!((ticks(&wider["started"]), &wider["existing"]), (vec!["2024-04-01T01"], &first["started"]));
    assert_eq!(take("filled").await["metadata"]["scheduled_at_ms"], 1_711_764_000_000_u64);

    let page = get("/api/v1/schedules/filled/runs?limit=2").await.ok();
    let rest =
        get(&format!("/api/v1/schedules/filled/runs?cursor={}", page["next_cursor"].as_str().unwrap())).await.ok();
    assert_eq!(
        [ticks(&page["runs"]), ticks(&rest["runs"])].concat(),
        ["2024-04-01T01", "2024-03-31T01", "2024-03-30T02"]
    );

    let too_many = backfill("filled", "2023-01-01T00:00:00Z", "2024-01-01T00:00:00Z").await;
    assert!(too_many.code() == "invalid_argument" && too_many.text.contains("up to 2023-04-10"), "{}", too_many.text);
    assert_eq!(backfill("filled", "2999-01-01T00:00:00Z", "2999-02-01T00:00:00Z").await.code(), "invalid_argument");
    assert_eq!(history("filled").await.len(), 3);
}

#[tokio::test]
async fn a_tick_that_ran_by_itself_is_not_filled_and_the_history_has_a_bound() {
    make("ticking", json!({"cron": "* * * * * *", "overlap": "allow", "job": {"queue": "ticking"}})).await;
    let deadline = Instant::now() + Duration::from_secs(30);
    while history("ticking").await.is_empty() {
        assert!(Instant::now() < deadline, "it never ticks");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    post("/api/v1/schedules/ticking/pause", "").await.ok();
    let ran = history("ticking").await.remove(0);
    let tick = ran["scheduled_at"].as_str().unwrap();
    let filled = backfill("ticking", tick, tick).await.ok();
    assert_eq!((&filled["started"], &filled["existing"][0]["id"]), (&json!([]), &ran["id"]));
    assert_eq!(ran["cause"], "tick");

    for hour in 0..5 {
        let (from, to) = (format!("2024-01-01T0{hour}:00:00Z"), format!("2024-01-01T0{hour}:01:39Z"));
        assert_eq!(ticks(&backfill("ticking", &from, &to).await.ok()["started"]).len(), 100);
    }
    let runs = history("ticking").await;
    assert!(runs.len() == 500 && runs.iter().all(|run| run["cause"] == "backfill"));
}

#[tokio::test]
async fn a_backfill_into_a_full_history_repeats_no_tick_that_it_pushes_out() {
    make("full", json!({"cron": "* * * * *", "paused": true, "job": {"queue": "full-history"}})).await;
    let at = |minute: u32| format!("2024-01-01T{:02}:{:02}:00Z", minute / 60, minute % 60);
    for first in (1..=500).step_by(20) {
        backfill("full", &at(first), &at(first + 19)).await.ok();
    }
    let keyed = async |to| {
        let body = json!({"from": at(0), "to": at(to)}).to_string();
        call_at(nodes()[0], Method::POST, "/api/v1/schedules/full/backfill", &[("idempotency-key", "k")], body).await
    };
    let first = keyed(5).await.ok();
    assert_eq!((ticks(&first["started"]).len(), ticks(&first["existing"]).len()), (1, 5));
    assert_eq!(keyed(5).await.ok()["started"], first["started"]);
    assert_eq!(keyed(6).await.code(), "idempotency_key_reuse");

    let answer = backfill("full", &at(1), &at(6)).await.ok();
    assert_eq!((ticks(&answer["started"]).len(), ticks(&answer["existing"]).len()), (1, 5));
}
