//! Calls that are repeated under an idempotency key.

use super::*;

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
async fn a_key_in_quotes_and_the_same_without_them_are_one() {
    let enqueue = async |key: &str| {
        let headers = [("idempotency-key", key)];
        let made = call_at(nodes()[0], Method::POST, "/api/v1/jobs", &headers, r#"{"queue":"quoted"}"#).await.ok();
        made["jobs"][0]["id"].clone()
    };
    assert_eq!(enqueue(r#""8e03978e-40d5""#).await, enqueue("8e03978e-40d5").await);
    assert_ne!(enqueue("other").await, enqueue("8e03978e-40d5").await);
}
