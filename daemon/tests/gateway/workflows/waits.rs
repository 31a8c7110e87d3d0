//! Why tasks wait, which wait for approvals, and a retry from a task.

use serde_json::{Value, json};

use super::{ask, kill, lease, start, take, task, until_status, work};
use crate::harness::{get, post};

async fn whys(id: &str) -> Value {
    get(&format!("/api/v1/workflows/{id}/why")).await.ok()
}

fn reasons(whys: &Value) -> Vec<String> {
    let text = |why: &Value| format!("{} {}", why["task_id"].as_str().unwrap(), why["reason"].as_str().unwrap());
    whys["tasks"].as_array().unwrap().iter().map(text).collect()
}

#[tokio::test]
async fn each_task_that_waits_has_a_reason_also_from_its_items_and_its_sub_workflow() {
    post("/api/v1/queues/why-paused/pause", "").await.ok();
    let id = start(json!({"tasks": [
        {"id": "job", "queue": "why-nobody"},
        {"id": "each", "queue": "why-paused", "foreach": [1, 2]},
        {"id": "part", "workflow": {"tasks": [{"id": "nap", "timer_ms": 600_000}, {"id": "inner", "approval": true}]}},
        {"id": "told", "wait_signal": "paid"},
        {"id": "nap", "timer_ms": 600_000},
        {"id": "later", "queue": "why-nobody", "depends_on": ["told"]},
    ]}))
    .await;
    let found = whys(&id).await;
    assert_eq!(
        reasons(&found),
        ["job no_workers", "each paused", "part approval", "told workflow_signal", "nap timer"]
    );
    let [_, each, part, told, nap] = &found["tasks"].as_array().unwrap()[..] else { panic!() };
    assert!(each["queue"] == "why-paused" && each["job_id"].is_string() && nap["until"].is_string(), "{found}");
    assert!(told["signal"] == "paid" && told["workflow_id"] == id && found["complete"] == true, "{found}");
    ask(part["workflow_id"].as_str().unwrap(), &format!("signals/{}", part["signal"].as_str().unwrap()), "true")
        .await
        .ok();

    ask(&id, "pause", "").await.ok();
    ask(&id, "signals/paid", "1").await.ok();
    assert_eq!(
        reasons(&whys(&id).await),
        ["job workflow_paused", "each workflow_paused", "part timer", "nap timer", "later workflow_paused"]
    );
    ask(&id, "cancel", "").await.ok();
    assert!(reasons(&whys(&id).await).is_empty());
    assert_eq!(get("/api/v1/workflows/w0-999999/why").await.code(), "not_found");
}

#[tokio::test]
async fn reasons_end_after_two_hundred_tasks() {
    let tasks: Vec<Value> = (0..201).map(|n| json!({"id": format!("t{n}"), "queue": "why-many"})).collect();
    let found = whys(&start(json!({"tasks": tasks})).await).await;
    assert_eq!((reasons(&found).len(), &found["complete"]), (200, &json!(false)));
}

/// The tasks of the project's approvals, read a page of one at a time.
async fn approvals() -> Vec<String> {
    let (mut tasks, mut cursor) = (Vec::new(), String::new());
    loop {
        let path = format!("/api/v1/approvals?project_id=approvals&consistency=linearizable&limit=1&cursor={cursor}");
        let page = get(&path).await.ok();
        tasks.extend(
            page["approvals"].as_array().unwrap().iter().map(|one| one["task_id"].as_str().unwrap().to_owned()),
        );
        let Some(next) = page["next_cursor"].as_str() else { break };
        cursor = next.to_owned();
    }
    tasks.sort();
    tasks
}

#[tokio::test]
async fn approvals_are_listed_while_they_wait() {
    let id = start(json!({"project_id": "approvals", "tasks": [
        {"id": "a", "approval": true},
        {"id": "b", "approval": true, "depends_on": ["a"]},
        {"id": "signal", "wait_signal": "s"},
        {"id": "part", "workflow": {"tasks": [{"id": "inner", "approval": true}]}},
    ]}))
    .await;
    assert_eq!(approvals().await, ["a", "inner"]);
    ask(&id, "signals/a", "true").await.ok();
    assert_eq!(approvals().await, ["b", "inner"]);
    ask(&id, "cancel", "").await.ok();
    assert!(approvals().await.is_empty());
    assert_eq!(get("/api/v1/approvals?cursor=x").await.code(), "invalid_argument");
}

#[tokio::test]
async fn a_retry_from_a_task_does_it_anew_with_what_depends_on_it_and_nothing_else() {
    let id = start(json!({"tasks": [
        {"id": "a", "queue": "from-a"},
        {"id": "b", "queue": "from-b", "depends_on": ["a"], "foreach": "tasks.a.result", "input": "{{ item }}"},
        {"id": "c", "queue": "from-c", "depends_on": ["b"], "input": "{{ tasks.b.result }}"},
    ]}))
    .await;
    let from = async |task: &str| ask(&id, "retry", &json!({"from": task}).to_string()).await;
    assert_eq!(from("a").await.code(), "conflict", "it runs");
    work("from-a", json!(["x"])).await;
    work("from-b", json!("wrong")).await;
    kill(&take("from-c").await, "no").await;
    until_status(&id, "failed").await;
    assert_eq!(from("none").await.code(), "invalid_argument");

    assert_eq!(from("b").await.ok()["status"], "running");
    assert_eq!(work("from-b", json!("right")).await, "x");
    assert_eq!(work("from-c", json!(1)).await, json!(["right"]));
    until_status(&id, "succeeded").await;
    assert!(lease("from-a", 1, 0).await.is_empty());

    assert_eq!(ask(&id, "retry", "").await.code(), "conflict", "nothing is left to do");
    from("c").await.ok();
    assert_eq!(work("from-c", json!(2)).await, json!(["right"]));
    assert_eq!(task(&until_status(&id, "succeeded").await, "c")["result"], 2);
}
