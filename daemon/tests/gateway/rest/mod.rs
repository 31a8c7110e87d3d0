//! REST, as the contract tells it.

mod leaders;
mod queues;
mod repeats;

use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::harness::{call_at, enqueue_spread, get, lone_node, nodes, post, put};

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
async fn jobs_of_all_partitions_come_in_one_lease_even_without_a_wait() {
    enqueue_spread("wide", 30).await;
    let leased = post("/api/v1/queues/wide/lease", r#"{"max":20}"#).await.ok();
    assert_eq!(leased["jobs"].as_array().unwrap().len(), 20);
    let leased = post("/api/v1/queues/wide/lease", r#"{"max":20,"wait_ms":5000}"#).await.ok();
    assert_eq!(leased["jobs"].as_array().unwrap().len(), 10);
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
    enqueue_spread("pages", 25).await;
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
    let both = format!("/api/v1/cluster/digest?full=true&at={}", first["index"]);
    assert_eq!(get(&both).await.code(), "invalid_argument", "that one may not have read all rows");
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
