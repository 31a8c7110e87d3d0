//! A caller is told who it is, and sees of waits and schedules what is its project's.

use http::Method;
use serde_json::{Value, json};

use super::{ask, key};
use crate::harness::{get, put};
use crate::workflows::start;

#[tokio::test]
async fn a_caller_is_told_its_roles_its_project_and_what_it_may_do() {
    let may = |caller: &Value, action: &str| caller["actions"].as_array().unwrap().contains(&json!(action));
    let anybody = get("/api/v1/caller").await.ok();
    assert_eq!((&anybody["actor"], &anybody["roles"]), (&json!("anonymous"), &json!(["admin"])));
    assert!(anybody["project_id"].is_null() && may(&anybody, "queue.purge"));

    let reader = ask(&key(None, &["read", "work"]).await, Method::GET, "/api/v1/caller", "").await.ok();
    assert!(reader["actor"].as_str().unwrap().starts_with("key:"));
    assert_eq!(reader["roles"], json!(["work", "read"]));
    assert!(may(&reader, "cluster.read") && !may(&reader, "job.cancel"));

    let own = ask(&key(Some("caller"), &["admin"]).await, Method::GET, "/api/v1/caller", "").await.ok();
    assert_eq!(own["project_id"], "caller");
    assert!(may(&own, "schedule.run") && !may(&own, "queue.purge") && !may(&own, "cluster.read"));
}

#[tokio::test]
async fn approvals_reasons_and_runs_of_schedules_are_not_there_for_another_project() {
    let id = start(json!({"project_id": "waits-own", "tasks": [{"id": "ok", "approval": true}]})).await;
    let schedule = json!({"cron": "@yearly", "job": {"queue": "waits-own", "project_id": "waits-own"}});
    put("/api/v1/schedules/waits-own", schedule.to_string()).await.ok();
    for (project, sees) in [("waits-own", true), ("waits-other", false)] {
        let key = key(Some(project), &["admin"]).await;
        for query in ["", "&project_id=waits-own"] {
            let path = format!("/api/v1/approvals?consistency=linearizable{query}");
            let page = ask(&key, Method::GET, &path, "").await.ok();
            assert_eq!(page["approvals"].as_array().unwrap().len(), usize::from(sees));
        }
        for (method, path, body) in [
            (Method::GET, format!("workflows/{id}/why"), ""),
            (Method::GET, "schedules/waits-own/runs".into(), ""),
            (Method::POST, "schedules/waits-own/runs".into(), ""),
            (Method::POST, "schedules/waits-own/backfill".into(), r#"{"from": "2020-01-01T00:00:00Z"}"#),
        ] {
            let answer = ask(&key, method, &format!("/api/v1/{path}"), body).await;
            assert!(if sees { answer.status.is_success() } else { answer.status == 404 }, "{path}: {}", answer.text);
        }
    }
}
