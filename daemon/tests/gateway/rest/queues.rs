//! Queues: their settings, switches and ends.

use super::*;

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
