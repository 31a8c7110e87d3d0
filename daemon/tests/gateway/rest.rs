//! REST, as the contract tells it.

use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::harness::{call_at, get, lone_node, nodes, post, put};

#[tokio::test]
async fn a_job_goes_in_out_and_is_acknowledged_once() {
    let body = r#"{"queue":"life","payload":{"a": [1, 2.50]},"metadata":{ "k":"v" }}"#;
    let enqueued = post("/api/v1/jobs", body).await;
    assert_eq!(enqueued.status, StatusCode::CREATED);
    let id = enqueued.json()["jobs"][0]["id"].as_str().unwrap().to_owned();

    let leased = post("/api/v1/queues/life/lease", r#"{"worker_id":"w","max":10,"wait_ms":2000}"#).await;
    assert!(leased.text.contains(r#""payload":{"a": [1, 2.50]}"#), "{}", leased.text);
    assert!(leased.text.contains(r#""metadata":{ "k":"v" }"#), "{}", leased.text);
    let job = &leased.ok()["jobs"][0];
    assert_eq!((job["id"].as_str(), job["attempt"].as_u64()), (Some(id.as_str()), Some(1)));

    let token = job["lease_token"].as_u64().unwrap();
    let ack = json!({"acks": [
        {"id": "nonsense", "lease_token": 1},
        {"id": id, "lease_token": token + 1},
        {"id": id, "lease_token": token, "result": {"done": true}},
        {"id": "j900-1", "lease_token": 1},
    ]});
    let results = post("/api/v1/jobs/ack", ack.to_string()).await.ok()["results"].clone();
    let codes: Vec<_> = results.as_array().unwrap().iter().map(|result| result["code"].as_str()).collect();
    assert_eq!(codes, [Some("not_found"), Some("lease_lost"), None, Some("not_found")]);

    let job = get(&format!("/api/v1/jobs/{id}")).await.ok();
    assert_eq!((job["state"].as_str(), &job["result"]), (Some("succeeded"), &json!({"done": true})));
    assert_eq!(get(&format!("/api/v1/jobs/{id}?consistency=stale")).await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_worker_returns_its_result_with_its_ask_for_the_next_job() {
    put("/api/v1/queues/chain", r#"{"max_in_flight":1}"#).await.ok();
    post("/api/v1/jobs", json!({"jobs": vec![json!({"queue": "chain"}); 4]}).to_string()).await.ok();
    let lease = async |key: &str, ask: Value| {
        let key = [("idempotency-key", key)];
        call_at(nodes()[0], Method::POST, "/api/v1/queues/chain/lease", &key, ask.to_string()).await.ok()
    };
    let mut before = lease("first", json!({"wait_ms": 2_000})).await["jobs"][0].take();
    // The next one comes free with the ack, for a call that waits and for one that does not.
    for (key, wait) in [("second", 0), ("third", 3_000)] {
        let ack = json!({"id": before["id"], "lease_token": before["lease_token"], "result": key});
        let ask = json!({"wait_ms": wait, "acks": [ack, {"id": before["id"], "lease_token": 9_999}]});
        let mut given = lease(key, ask.clone()).await;
        assert_eq!(given["results"][0], json!({"id": before["id"], "ok": true, "code": null}));
        assert_eq!(given["results"][1]["code"], "lease_lost");
        assert_eq!(lease(key, ask).await, given, "it is the same when repeated");
        let done = get(&format!("/api/v1/jobs/{}", before["id"].as_str().unwrap())).await.ok();
        assert_eq!((&done["state"], &done["result"]), (&json!("succeeded"), &json!(key)));
        before = given["jobs"][0].take();
        assert!(before["lease_token"].is_u64(), "{given}");
    }
    assert_eq!(get("/api/v1/queues/chain").await.ok()["ready"], 1);
}

#[tokio::test]
async fn a_key_makes_a_write_once_wherever_its_jobs_go() {
    let keyed = |key: &'static str, body: serde_json::Value, node: usize| async move {
        call_at(nodes()[node], Method::POST, "/api/v1/jobs", &[("idempotency-key", key)], body.to_string()).await
    };
    let plain = json!({"queue": "once", "payload": 1});
    let spread =
        json!({"jobs": (0..20).map(|n| json!({"queue": "once", "order_key": format!("k{n}")})).collect::<Vec<_>>()});
    let narrow = json!({"queue": "once", "order_key": "k7"});
    for (key, body) in [("plain", plain), ("spread", spread), ("narrow", narrow)] {
        let first = keyed(key, body.clone(), 0).await;
        assert_eq!(first.status, StatusCode::CREATED, "{}", first.text);
        assert_eq!(keyed(key, body, 1).await.text, first.text);
        for other in [json!({"queue": "once", "payload": 2}), json!({"queue": "once", "order_key": "other"})] {
            let refused = keyed(key, other, 2).await;
            assert_eq!((refused.status.as_u16(), refused.code().as_str()), (422, "idempotency_key_reuse"), "{key}");
        }
    }
    assert_eq!(get("/api/v1/queues/once").await.ok()["ready"], 22);
}

#[tokio::test]
async fn a_request_that_says_the_same_in_other_words_is_the_same_under_its_key() {
    let keyed = async |body: &str| {
        call_at(nodes()[0], Method::POST, "/api/v1/jobs", &[("idempotency-key", "words")], body.to_owned()).await
    };
    let first = keyed(r#"{"queue":"words","payload":{"a":1,"b":[2,3]}}"#).await;
    assert_eq!(first.status, StatusCode::CREATED, "{}", first.text);
    assert_eq!(keyed(r#"{ "payload": {"b": [2, 3], "a": 1}, "queue": "words" }"#).await.text, first.text);
    assert_eq!(keyed(r#"{"queue":"words","payload":{"a":1,"b":[3,2]}}"#).await.code(), "idempotency_key_reuse");
}

#[tokio::test]
async fn a_retry_that_is_repeated_gets_its_first_answer_though_what_was_retried_is_gone() {
    put("/api/v1/queues/brief", "{}").await.ok();
    let job = post("/api/v1/jobs", json!({"queue": "brief"}).to_string()).await.ok()["jobs"][0]["id"].take();
    let workflow = json!({"retention_ms": 4_000, "tasks": [{"id": "a", "wait_signal": "never"}]}).to_string();
    let workflow = post("/api/v1/workflows", workflow).await.ok()["id"].take();
    for (what, id) in [("jobs", job), ("workflows", workflow)] {
        let path = format!("/api/v1/{what}/{}", id.as_str().unwrap());
        let retry = async || {
            let key = [("idempotency-key", "again")];
            call_at(nodes()[1], Method::POST, &format!("{path}/retry"), &key, "").await
        };
        post(&format!("{path}/cancel"), "").await.ok();
        let first = retry().await.ok();
        put("/api/v1/queues/brief", json!({"retention_ms": 1}).to_string()).await.ok();
        post(&format!("{path}/cancel"), "").await.ok();
        let until = Instant::now() + Duration::from_secs(20);
        while get(&path).await.status != StatusCode::NOT_FOUND {
            assert!(Instant::now() < until, "{path} is kept");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(retry().await.ok(), first);
        assert_eq!(post(&format!("{path}/retry"), "").await.code(), "not_found", "without a key it is looked for");
    }
}

#[tokio::test]
async fn what_is_wrong_is_named() {
    let cases = [
        ("{", "body"),
        ("[]", "body"),
        (r#"{"queue":"q","prio":1}"#, "prio"),
        (r#"{"queue":"q","priority":10}"#, "priority"),
        (r#"{"jobs":[{"queue":"q"},{"queue":"q","priority":"x"}]}"#, "jobs[1].priority"),
        (r#"{"payload":1}"#, "queue"),
        (r#"{"queue":"no good"}"#, "queue"),
        (r#"{"jobs":[]}"#, "jobs"),
    ];
    for (body, named) in cases {
        let refused = post("/api/v1/jobs", body).await;
        assert_eq!((refused.status.as_u16(), refused.code().as_str()), (400, "invalid_argument"), "{body}");
        assert!(refused.json()["detail"].as_str().unwrap().contains(named), "{body}: {}", refused.text);
    }
    for max in [0, 1001] {
        let refused = post("/api/v1/queues/q/lease", json!({"worker_id": "w", "max": max}).to_string()).await;
        assert_eq!(refused.code(), "invalid_argument");
    }
    assert_eq!(get("/api/v1/jobs?limit=0").await.code(), "invalid_argument");
    assert_eq!(get("/api/v1/jobs?colour=red").await.code(), "invalid_argument");
    assert_eq!(get("/api/v1/jobs?cursor=xyz").await.code(), "invalid_argument");
}

#[tokio::test]
async fn unknown_paths_methods_and_ids_are_problems_too() {
    for path in ["/nope", "/api/v1/jobs/17", "/api/v1/jobs/j1-999999", "/api/v1/jobs/j99-1", "/api/v1/queues/never"] {
        assert_eq!(get(path).await.code(), "not_found", "{path}");
    }
    let refused = call_at(nodes()[0], Method::DELETE, "/api/v1/jobs", &[], "").await;
    assert_eq!(refused.code(), "method_not_allowed");
    let allow = refused.headers["allow"].to_str().unwrap();
    assert!(allow.contains("GET") && allow.contains("POST"), "{allow}");
    let echoed = call_at(nodes()[0], Method::GET, "/nope", &[("x-request-id", "mine-1")], "").await;
    assert_eq!(echoed.headers["x-request-id"], "mine-1");
}

#[tokio::test]
async fn a_lease_waits_for_the_first_job_and_no_longer_than_it_may() {
    let lease = |wait: u64| post("/api/v1/queues/slow/lease", json!({"worker_id": "w", "wait_ms": wait}).to_string());
    let began = Instant::now();
    assert_eq!(lease(200).await.ok()["jobs"], json!([]));
    assert!((Duration::from_millis(200)..Duration::from_millis(1_500)).contains(&began.elapsed()));

    let headers = [("x-timeout-ms", "200")];
    let began = Instant::now();
    let early = call_at(nodes()[0], Method::POST, "/api/v1/queues/slow/lease", &headers, r#"{"wait_ms":20000}"#).await;
    assert_eq!(early.ok()["jobs"], json!([]));
    assert!(began.elapsed() < Duration::from_secs(2));

    let waiting = tokio::spawn(lease(20_000));
    tokio::time::sleep(Duration::from_millis(300)).await;
    let began = Instant::now();
    post("/api/v1/jobs", r#"{"queue":"slow"}"#).await.ok();
    assert_eq!(waiting.await.unwrap().ok()["jobs"].as_array().unwrap().len(), 1);
    assert!(began.elapsed() < Duration::from_secs(2), "the waiting worker was not woken");
}

#[tokio::test]
async fn who_repeats_a_lease_under_its_key_gets_the_same_jobs() {
    let lease = async |node: usize, body: &str| {
        let key = [("idempotency-key", "lost")];
        call_at(nodes()[node], Method::POST, "/api/v1/queues/relet/lease", &key, body.to_owned()).await
    };
    let body = r#"{"worker_id":"w","max":3,"wait_ms":100}"#;
    assert_eq!(lease(0, body).await.ok()["jobs"], json!([]), "nothing was leased, so nothing is kept");
    let jobs: Vec<_> = (0..6).map(|n| json!({"queue": "relet", "payload": n, "order_key": format!("k{n}")})).collect();
    post("/api/v1/jobs", json!({"jobs": jobs}).to_string()).await.ok();
    let first = lease(0, body).await;
    let leased = first.ok()["jobs"].clone();
    assert!(!leased.as_array().unwrap().is_empty(), "{}", first.text);
    assert_eq!(lease(1, body).await.text, first.text);
    assert_eq!(lease(2, r#"{"worker_id":"w","max":2}"#).await.code(), "idempotency_key_reuse");
    let ack = json!({"acks": [{"id": leased[0]["id"], "lease_token": leased[0]["lease_token"]}]});
    assert_eq!(post("/api/v1/jobs/ack", ack.to_string()).await.ok()["results"][0]["ok"], true);
    assert_eq!(lease(1, body).await.text, first.text, "the first answer as it was");
}

#[tokio::test]
async fn jobs_of_all_partitions_come_in_one_lease_even_without_a_wait() {
    let jobs: Vec<_> = (0..30).map(|n| json!({"queue": "wide", "order_key": format!("k{n}")})).collect();
    post("/api/v1/jobs", json!({"jobs": jobs}).to_string()).await.ok();
    let leased = post("/api/v1/queues/wide/lease", r#"{"max":20}"#).await.ok();
    assert_eq!(leased["jobs"].as_array().unwrap().len(), 20);
    let leased = post("/api/v1/queues/wide/lease", r#"{"max":20,"wait_ms":5000}"#).await.ok();
    assert_eq!(leased["jobs"].as_array().unwrap().len(), 10);
}

#[tokio::test]
async fn a_queue_is_configured_switched_swept_and_deleted() {
    let config = put("/api/v1/queues/shop", r#"{"max_attempts":1,"lease_ms":60000,"agent_type":"clerk"}"#).await.ok();
    assert_eq!((config["max_attempts"].as_u64(), config["ready"].as_u64()), (Some(1), Some(0)));
    assert_eq!(put("/api/v1/queues/shop", r#"{"colour":1}"#).await.code(), "invalid_argument");
    assert_eq!(put("/api/v1/queues/shop", "").await.ok()["max_attempts"], 5);
    for (key, attempts, there) in [("one", 3, 3), ("two", 1, 1), ("one", 3, 1)] {
        let (body, key) = (json!({"max_attempts": attempts}).to_string(), [("idempotency-key", key)]);
        let told = call_at(nodes()[2], Method::PUT, "/api/v1/queues/shop", &key, body).await.ok();
        assert_eq!(told["max_attempts"], attempts, "a repetition gets the first answer");
        assert_eq!(get("/api/v1/queues/shop").await.ok()["max_attempts"], there, "and changes nothing");
    }

    let id = post("/api/v1/jobs", r#"{"queue":"shop"}"#).await.ok()["jobs"][0]["id"].as_str().unwrap().to_owned();
    assert_eq!(post("/api/v1/queues/shop/pause", "").await.ok()["paused"], true);
    assert_eq!(post("/api/v1/queues/shop/lease", r#"{"wait_ms":100}"#).await.ok()["jobs"], json!([]));
    assert_eq!(get(&format!("/api/v1/jobs/{id}/why")).await.ok()["reason"], "paused");
    assert_eq!(post("/api/v1/queues/shop/drain", "").await.ok()["draining"], true);
    assert_eq!(post("/api/v1/jobs", r#"{"queue":"shop"}"#).await.code(), "conflict");
    assert_eq!(
        post("/api/v1/queues/shop/resume", "").await.ok(),
        json!({"name":"shop","paused":false,"draining":false})
    );

    let leased = post("/api/v1/queues/shop/lease", r#"{"wait_ms":2000}"#).await.ok();
    let token = &leased["jobs"][0]["lease_token"];
    let nack = json!({"nacks": [{"id": id, "lease_token": token, "error": {"why": "broken"}}]});
    assert_eq!(post("/api/v1/jobs/nack", nack.to_string()).await.ok()["results"][0]["ok"], true);
    let job = get(&format!("/api/v1/jobs/{id}")).await.ok();
    assert_eq!(job["error"], r#"{"why":"broken"}"#);
    let failed = &job["failed_attempts"][0];
    assert_eq!(
        (&failed["attempt"], &failed["error"], &failed["ended_at"]),
        (&json!(1), &job["error"], &job["finished_at"])
    );
    assert_eq!(get("/api/v1/queues/shop").await.ok()["dead"], 1);
    assert_eq!(call_at(nodes()[0], Method::DELETE, "/api/v1/queues/shop", &[], "").await.code(), "conflict");
    assert_eq!(post("/api/v1/queues/shop/redrive", "").await.ok(), json!({"redriven": 1}));
    assert_eq!(post("/api/v1/queues/shop/purge", "").await.ok(), json!({"purged": 1}));
    assert_eq!(get(&format!("/api/v1/jobs/{id}")).await.code(), "not_found");
    assert_eq!(call_at(nodes()[0], Method::DELETE, "/api/v1/queues/shop", &[], "").await.status.as_u16(), 204);
    assert_eq!(get("/api/v1/queues/shop").await.code(), "not_found");
}

/// Has a job of the queue done; its id.
async fn finished_job(queue: &str) -> String {
    let job = json!({"queue": queue}).to_string();
    let id = post("/api/v1/jobs", job).await.ok()["jobs"][0]["id"].as_str().unwrap().to_owned();
    let leased = post(&format!("/api/v1/queues/{queue}/lease"), r#"{"wait_ms":5000}"#).await.ok();
    let ack = json!({"acks": [{"id": id, "lease_token": leased["jobs"][0]["lease_token"]}]});
    assert_eq!(post("/api/v1/jobs/ack", ack.to_string()).await.ok()["results"][0]["ok"], true);
    id
}

#[tokio::test]
async fn a_deleted_queue_is_gone_though_its_finished_jobs_are_kept_and_is_there_again_by_its_use() {
    for (queue, configured) in [("over", true), ("over-by-use", false)] {
        let path = format!("/api/v1/queues/{queue}");
        if configured {
            put(&path, r#"{"lease_ms":9000}"#).await.ok();
        }
        let id = finished_job(queue).await;
        assert_eq!(get(&path).await.status, StatusCode::OK, "{queue}");
        let delete = async |key| call_at(nodes()[0], Method::DELETE, &path, &[("idempotency-key", key)], "").await;
        assert_eq!(delete("first").await.status, StatusCode::NO_CONTENT, "{queue}");
        assert_eq!(get(&path).await.code(), "not_found", "{queue}");
        let listed = get("/api/v1/queues?limit=1000&consistency=linearizable").await.text;
        assert!(!listed.contains(&format!("\"{queue}\"")), "{listed}");
        assert_eq!(get(&format!("/api/v1/jobs/{id}")).await.ok()["state"], "succeeded");
        assert_eq!(delete("first").await.status, StatusCode::NO_CONTENT, "{queue}: the first answer comes again");
        assert_eq!(delete("second").await.code(), "not_found", "{queue}");

        finished_job(queue).await;
        let again = get(&path).await.ok();
        assert_eq!(again["lease_ms"], 30_000, "{queue}: it is as one that nobody configured");
        assert_eq!(delete("first").await.status, StatusCode::NO_CONTENT, "{queue}");
        assert_eq!(get(&path).await.status, StatusCode::OK, "{queue}: what is repeated does nothing more");
        assert_eq!(delete("third").await.status, StatusCode::NO_CONTENT, "{queue}");
        assert_eq!(get(&path).await.code(), "not_found", "{queue}");
    }
}

#[tokio::test]
async fn a_full_queue_refuses_and_why_tells_of_missing_workers() {
    put("/api/v1/queues/small", r#"{"max_ready":2}"#).await.ok();
    let id = post("/api/v1/jobs", r#"{"queue":"small"}"#).await.ok()["jobs"][0]["id"].as_str().unwrap().to_owned();
    let behind = post("/api/v1/jobs", r#"{"queue":"small"}"#).await.ok()["jobs"][0]["id"].as_str().unwrap().to_owned();
    let refused = post("/api/v1/jobs", r#"{"queue":"small"}"#).await;
    assert_eq!((refused.status.as_u16(), refused.code().as_str()), (429, "queue_full"));
    for id in [&id, &behind] {
        assert_eq!(get(&format!("/api/v1/jobs/{id}/why")).await.ok()["reason"], "no_workers");
    }
    let cancelled = post(&format!("/api/v1/jobs/{id}/cancel"), "").await.ok();
    assert_eq!(cancelled, json!({"id": id, "state": "cancelled"}));
    assert_eq!(post(&format!("/api/v1/jobs/{id}/retry"), "").await.ok()["state"], "ready");
}

#[tokio::test]
async fn a_batch_that_one_partition_refuses_leaves_nothing_and_its_key_is_good_for_another_try() {
    // The keys have different homes, and so the calls span different partitions.
    for key in ["a", "b", "c", "d"] {
        let (open, full) = (format!("open-{key}"), format!("full-{key}"));
        put(&format!("/api/v1/queues/{full}"), r#"{"max_ready":1}"#).await.ok();
        let first = post("/api/v1/jobs", json!({"queue": full}).to_string()).await.ok()["jobs"][0]["id"].clone();
        let batch = |payload| json!({"jobs": [{"queue": open, "payload": payload}, {"queue": full}, {"queue": open}]});
        let enqueue = async |payload: u8| {
            let headers = [("idempotency-key", key)];
            call_at(nodes()[0], Method::POST, "/api/v1/jobs", &headers, batch(payload).to_string()).await
        };
        assert_eq!(enqueue(1).await.code(), "queue_full");
        assert_eq!(post("/api/v1/jobs", batch(1).to_string()).await.code(), "queue_full");
        let left = get(&format!("/api/v1/jobs?queue={open}&consistency=linearizable")).await.ok()["jobs"].clone();
        assert_eq!(left, json!([]), "{key}");

        post(&format!("/api/v1/jobs/{}/cancel", first.as_str().unwrap()), "").await.ok();
        let made = enqueue(2).await.ok();
        for job in made["jobs"].as_array().unwrap() {
            let id = job["id"].as_str().unwrap();
            assert_eq!(
                get(&format!("/api/v1/jobs/{id}?consistency=linearizable")).await.ok()["state"],
                "ready",
                "{key}"
            );
        }
        assert_eq!(enqueue(2).await.ok(), made, "{key}");
        assert_eq!(enqueue(1).await.code(), "idempotency_key_reuse");
    }
}

#[tokio::test]
async fn one_key_stands_for_one_ack_whatever_partitions_its_jobs_are_in() {
    let jobs: Vec<Value> = (0..12).map(|n| json!({"queue": "acked", "order_key": n.to_string()})).collect();
    post("/api/v1/jobs", json!({"jobs": jobs}).to_string()).await.ok();
    let ack = async |job: &Value| {
        let acks = json!({"acks": [{"id": job["id"], "lease_token": job["lease_token"]}]}).to_string();
        call_at(nodes()[0], Method::POST, "/api/v1/jobs/ack", &[("idempotency-key", "acks")], acks).await
    };
    let leased = post("/api/v1/queues/acked/lease", r#"{"max":12}"#).await.ok()["jobs"].clone();
    let (first, others) = leased.as_array().unwrap().split_first().unwrap();
    let answer = ack(first).await.ok();
    assert_eq!(answer["results"][0]["ok"], true);
    assert!(others.len() > 5);
    for job in others {
        assert_eq!(ack(job).await.code(), "idempotency_key_reuse");
    }
    assert_eq!(ack(first).await.ok(), answer);
}

#[tokio::test]
async fn a_leased_job_is_cancelled_by_its_worker() {
    let id = post("/api/v1/jobs", r#"{"queue":"stop"}"#).await.ok()["jobs"][0]["id"].as_str().unwrap().to_owned();
    let leased = post("/api/v1/queues/stop/lease", r#"{"wait_ms":2000}"#).await.ok();
    let token = &leased["jobs"][0]["lease_token"];
    let extend = json!({"leases": [{"id": id, "lease_token": token, "lease_ms": 5000, "progress": {"at": 1}}]});
    let first = post("/api/v1/jobs/extend", extend.to_string()).await.ok()["results"][0].clone();
    assert_eq!((first["ok"].as_bool(), first["cancel_requested"].as_bool()), (Some(true), Some(false)));
    assert_eq!(post(&format!("/api/v1/jobs/{id}/cancel"), "").await.ok()["state"], "leased");
    let second = post("/api/v1/jobs/extend", extend.to_string()).await.ok()["results"][0].clone();
    assert_eq!(second["cancel_requested"], true);
    assert_eq!(get(&format!("/api/v1/jobs/{id}")).await.ok()["progress"], json!({"at": 1}));
}

#[tokio::test]
async fn a_list_goes_over_all_partitions_page_by_page() {
    let jobs: Vec<_> = (0..25).map(|n| json!({"queue": "pages", "order_key": format!("k{n}")})).collect();
    post("/api/v1/jobs", json!({"jobs": jobs}).to_string()).await.ok();
    let (mut seen, mut cursor) = (std::collections::BTreeSet::new(), String::new());
    for _ in 0..10 {
        let path = format!("/api/v1/jobs?queue=pages&limit=10&consistency=linearizable&cursor={cursor}");
        let page = get(&path).await.ok();
        assert!(page["as_of"].is_string());
        for job in page["jobs"].as_array().unwrap() {
            assert!(seen.insert(job["id"].as_str().unwrap().to_owned()), "twice");
        }
        match page["next_cursor"].as_str() {
            Some(next) => cursor = next.to_owned(),
            None => break,
        }
    }
    assert_eq!(seen.len(), 25);
    let queues = get("/api/v1/queues?limit=1000&consistency=linearizable").await.ok();
    let pages = queues["queues"].as_array().unwrap().iter().find(|queue| queue["name"] == "pages").unwrap();
    assert_eq!((pages["ready"].as_u64(), pages["max_attempts"].as_u64()), (Some(25), Some(5)));
}

#[tokio::test]
async fn the_cluster_tells_of_itself() {
    let cluster = get("/api/v1/cluster").await.ok();
    let states: Vec<_> = cluster["nodes"].as_array().unwrap().iter().map(|node| node["state"].as_str()).collect();
    assert_eq!(states, [Some("up"); 3]);
    assert_eq!(cluster["partitions"].as_array().unwrap().len(), 8);
    assert_eq!(cluster["partitions"][0]["members"].as_array().unwrap().len(), 3);

    let digests = get("/api/v1/cluster/digest").await.ok();
    for partition in digests["partitions"].as_array().unwrap() {
        let replicas = partition["replicas"].as_array().unwrap();
        assert_eq!(replicas.len(), 3, "{partition}");
        assert!(replicas.iter().all(|replica| replica["digest"] == replicas[0]["digest"]), "{partition}");
    }
    assert_eq!(post("/api/v1/cluster/transfer", r#"{"partition":99,"to":1}"#).await.code(), "not_found");
    assert_eq!(post("/api/v1/cluster/transfer", r#"{"partition":0,"to":9}"#).await.code(), "not_found");
    let leader = cluster["partitions"][3]["leader"].as_u64().unwrap();
    let moved = post("/api/v1/cluster/transfer", json!({"partition": 3, "to": leader % 3 + 1}).to_string()).await;
    assert_eq!(moved.status, StatusCode::OK, "{}", moved.text);

    let mut member = json!({"id": 1, "peer": cluster["nodes"][0]["peer"], "public": cluster["nodes"][0]["public"]});
    post("/api/v1/cluster/members", member.to_string()).await.ok();
    member["peer"] = "elsewhere:7701".into();
    assert_eq!(post("/api/v1/cluster/members", member.to_string()).await.code(), "conflict");
    member["id"] = 9.into();
    assert_eq!(post("/api/v1/cluster/members", member.to_string()).await.code(), "conflict", "node 1 is there");

    post("/api/v1/queues/seen/lease", r#"{"worker_id":"agent-7","max":3}"#).await.ok();
    let workers = get("/api/v1/workers").await.ok();
    let agent = workers["workers"].as_array().unwrap().iter().find(|worker| worker["worker_id"] == "agent-7").unwrap();
    assert_eq!((&agent["queues"], agent["node"].as_u64()), (&json!(["seen"]), Some(2)));
    assert!(workers["as_of"].is_string() && workers["next_cursor"].is_null(), "a list like any other");
}

#[tokio::test]
async fn operators_are_answered() {
    assert_eq!(get("/health").await.ok()["status"], "alive");
    assert_eq!(get("/ready").await.ok()["status"], "ready");
    post("/api/v1/jobs", r#"{"queue":"measured"}"#).await.ok();
    let mut text = String::new();
    for node in nodes() {
        text += &call_at(*node, Method::GET, "/metrics", &[], "").await.text;
    }
    assert!(text.contains("agent_task_queue_size{"), "{text}");
    assert!(text.contains(r#"endpoint="/api/v1/jobs",status="201""#), "{text}");
    assert!(text.contains("bravo_raft_term{"), "{text}");
    let page = get("/").await;
    assert!(page.text.starts_with("<!doctype html>") && page.headers.contains_key("content-security-policy"));
}

#[tokio::test]
async fn everything_documented_is_there() {
    let page = get("/api/openapi.json").await.ok();
    // Streams without an end have tests of their own.
    let paths = page["paths"]
        .as_object()
        .unwrap()
        .iter()
        .filter(|(path, _)| !["/api/v1/events", "/api/v1/changes"].contains(&path.as_str()));
    for (path, methods) in paths {
        for method in methods.as_object().unwrap().keys() {
            let id = if path.contains("/workflows/") { "w0-999999" } else { "j0-999999" };
            let path = path.replace("{queue}", "documented").replace("{id}", id).replace("{name}", "documented");
            let method = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
            let answer = call_at(nodes()[0], method.clone(), &path, &[], "").await;
            assert_ne!(answer.status, StatusCode::METHOD_NOT_ALLOWED, "{method} {path}");
            assert!(!answer.text.contains("there is nothing at"), "{method} {path}");
            // One of them moves a leader, and a node without one is not ready for a moment.
            let failed = answer.status.as_u16() >= 500 && path != "/ready";
            assert!(!failed, "{method} {path}: {}", answer.text);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_node_stays_ready_though_nobody_answers_its_heartbeats() {
    let node = lone_node().await;
    // Longer than a leader may go without a majority.
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;
    let ready = call_at(node, Method::GET, "/ready", &[], "").await;
    assert_eq!(ready.status, StatusCode::OK, "{}", ready.text);
}

#[tokio::test]
async fn all_lists_take_a_limit_and_a_cursor_and_nothing_that_they_do_not_know() {
    put("/api/v1/quotas/listed-a", "{}").await.ok();
    put("/api/v1/quotas/listed-b", "{}").await.ok();
    let lists = [
        "jobs",
        "queues",
        "workflows",
        "templates",
        "schedules",
        "webhooks",
        "artifacts/p",
        "workers",
        "scaling",
        "keys",
        "quotas",
        "audit",
    ];
    for list in lists {
        let ask = async |query: &str| get(&format!("/api/v1/{list}?{query}")).await;
        assert!(ask("limit=1&cursor=").await.ok().get("next_cursor").is_some(), "{list}");
        for wrong in ["limit=0", "limit=1001", "colour=red"] {
            assert_eq!(ask(wrong).await.code(), "invalid_argument", "{list}?{wrong}");
        }
    }
    assert_eq!(get("/api/v1/cluster?colour=red").await.code(), "invalid_argument");
    let first = get("/api/v1/quotas?limit=1").await.ok();
    let next = get(&format!("/api/v1/quotas?limit=1&cursor={}", first["next_cursor"].as_str().unwrap())).await.ok();
    assert!(first["quotas"][0]["project_id"].as_str() < next["quotas"][0]["project_id"].as_str(), "{first} {next}");
}

#[tokio::test]
async fn a_call_that_takes_nothing_refuses_what_it_is_told_and_does_nothing() {
    post("/api/v1/jobs", r#"{"queue":"bare"}"#).await.ok();
    let purge = "/api/v1/queues/bare/purge";
    for (path, body, field) in
        [(purge.to_owned(), r#"{"dry_run":true}"#, "dry_run"), (format!("{purge}?state=dead"), "", "state")]
    {
        let refused = post(&path, body).await;
        assert_eq!(refused.code(), "invalid_argument");
        assert!(refused.json()["detail"].as_str().unwrap().starts_with(&format!("{field}: ")), "{}", refused.text);
    }
    assert_eq!(post(purge, "{}").await.ok()["purged"], 1);
    for nothing in ["null", "", " "] {
        assert_eq!(post(purge, nothing).await.ok()["purged"], 0);
    }
}

#[tokio::test]
async fn a_filter_without_a_value_is_none() {
    post("/api/v1/jobs", r#"{"queue":"unfiltered"}"#).await.ok();
    let list = get("/api/v1/jobs?queue=unfiltered&state=&project_id=&limit=&cursor=&consistency=linearizable").await;
    assert_eq!(list.ok()["jobs"].as_array().unwrap().len(), 1);
    let other = get("/api/v1/jobs?project_id=x=").await;
    assert_eq!(other.code(), "invalid_argument", "a sign at the end of a value belongs to it: no project has it");
}

#[tokio::test]
async fn a_lease_under_a_key_that_stands_for_another_one_acknowledges_nothing() {
    let job = r#"{"queue":"reused"}"#;
    post("/api/v1/jobs", format!(r#"{{"jobs":[{job},{job},{job}]}}"#)).await.ok();
    let path = "/api/v1/queues/reused/lease";
    let lease = async |acks: Value| {
        let body = json!({"worker_id": "w", "max": 1, "wait_ms": 2_000, "acks": acks}).to_string();
        call_at(nodes()[0], Method::POST, path, &[("idempotency-key", "one-lease")], body).await
    };
    let held = post(path, r#"{"worker_id":"w","max":2,"wait_ms":2000}"#).await.ok()["jobs"].clone();
    let ack = |place: usize| json!([{"id": held[place]["id"], "lease_token": held[place]["lease_token"]}]);
    assert_eq!(lease(ack(0)).await.ok()["jobs"].as_array().unwrap().len(), 1);
    assert_eq!(lease(ack(1)).await.code(), "idempotency_key_reuse");
    let id = held[1]["id"].as_str().unwrap();
    assert_eq!(get(&format!("/api/v1/jobs/{id}")).await.ok()["state"], "leased");
}

#[tokio::test]
async fn a_worker_that_only_prolongs_its_lease_is_there_and_known_to_work_at_whatever_node() {
    post("/api/v1/jobs", r#"{"queue":"long-work"}"#).await.ok();
    let lease = r#"{"worker_id":"long-worker","max":1,"wait_ms":2000}"#;
    let job = post("/api/v1/queues/long-work/lease", lease).await.ok()["jobs"][0].clone();
    let extend = json!({"leases": [{"id": job["id"], "lease_token": job["lease_token"]}]}).to_string();
    let heard = async || {
        let workers = get("/api/v1/workers").await.ok()["workers"].clone();
        let own = workers.as_array().unwrap().iter().find(|worker| worker["worker_id"] == "long-worker").cloned();
        let own = own.expect("it is there");
        assert_eq!(own["in_flight"], 1, "{own}");
        own["last_heartbeat"].as_str().unwrap().to_owned()
    };
    let before = heard().await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    call_at(nodes()[1], Method::POST, "/api/v1/jobs/extend", &[], extend).await.ok();
    assert!(heard().await > before);
}

#[tokio::test]
async fn a_digest_may_be_asked_for_again_by_its_index() {
    let first = get("/api/v1/cluster/digest").await.ok()["partitions"][0].clone();
    let again = get(&format!("/api/v1/cluster/digest?at={}", first["index"])).await.ok()["partitions"][0].clone();
    assert_eq!(again["replicas"].as_array().map(Vec::len), Some(3), "{again}");
    assert_eq!(again, first);
    assert_eq!(get("/api/v1/cluster/digest?at=1").await.code(), "not_found", "nobody asked for that one");
}

#[tokio::test]
async fn what_a_get_gives_can_be_put_again() {
    let day = 86_400_000;
    for (path, body) in [
        ("queues/again", json!({"max_in_flight": 3, "rate_limit": {"per_second": 5.0, "burst": 5}})),
        ("schedules/again", json!({"cron": "0 5 * * *", "job": {"queue": "again", "payload": {"n": 1.5}}})),
        ("lifecycle/again", json!({"rules": [{"cold_after_ms": 3 * day}]})),
        ("scaling/again", json!({"min": 1, "max": 3})),
        ("webhooks/again", json!({"url": "http://127.0.0.1:9/x", "events": ["job.dead"]})),
        ("quotas/again", json!({"jobs_max": 1_000})),
        ("templates/again", json!({"description": "x", "tasks": [{"id": "a", "queue": "again"}]})),
    ] {
        let path = format!("/api/v1/{path}");
        put(&path, body.to_string()).await.ok();
        let mut told = get(&path).await.ok();
        put(&path, told.to_string()).await.ok();
        told["nonsense"] = json!(1);
        let refused = put(&path, told.to_string()).await;
        assert!(refused.code() == "invalid_argument" && refused.text.contains("nonsense"), "{path}: {}", refused.text);
    }
}

#[tokio::test]
async fn the_next_attempt_is_given_how_far_the_last_one_came_and_why_it_failed() {
    post("/api/v1/jobs", r#"{"queue":"far","max_attempts":2}"#).await;
    let lease = async || {
        let leased = post("/api/v1/queues/far/lease", r#"{"worker_id":"w","wait_ms":5000}"#).await.ok();
        leased["jobs"][0].clone()
    };
    let first = lease().await;
    assert_eq!((&first["max_attempts"], first.get("progress"), first.get("error")), (&json!(2), None, None));
    let held = json!({"id": first["id"], "lease_token": first["lease_token"]});
    let told = |member: &str, value: Value| {
        let mut held = held.clone();
        held[member] = value;
        held
    };
    let extend = json!({"leases": [told("progress", json!({"page": 7}))]});
    post("/api/v1/jobs/extend", extend.to_string()).await.ok();
    let mut nack = told("error", json!("out of paper"));
    nack["retry_in_ms"] = json!(0);
    post("/api/v1/jobs/nack", json!({"nacks": [nack]}).to_string()).await.ok();
    let second = lease().await;
    assert_eq!((&second["progress"], &second["error"]), (&json!({"page": 7}), &json!("out of paper")));
}

#[tokio::test]
async fn a_key_in_quotes_and_the_same_without_them_are_one() {
    let enqueue = async |key: &str| {
        let headers = [("idempotency-key", key)];
        let made = call_at(nodes()[0], Method::POST, "/api/v1/jobs", &headers, r#"{"queue":"quoted"}"#).await.ok();
        made["jobs"][0]["id"].clone()
    };
    assert_eq!(enqueue(r#""8e03978e-40d5""#).await, enqueue("8e03978e-40d5").await);
    assert_ne!(enqueue("other").await, enqueue("8e03978e-40d5").await);
}
