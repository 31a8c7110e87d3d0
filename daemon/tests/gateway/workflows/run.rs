//! Tasks that run to their end.

use serde_json::{Value, json};

use super::{ack, kill, lease, read, start, take, task, until, until_status, until_task, work};
use crate::harness::{get, post, put};

#[tokio::test]
async fn two_tasks_run_one_after_the_other_and_hand_on_their_results() {
    let id = start(json!({
        "name": "two", "project_id": "p-two", "input": {"who": "ada", "list": [1, 2]},
        "tasks": [
            {"id": "second", "queue": "two-b", "depends_on": ["first"],
             "input": {"text": "{{ input.who }} has {{ tasks.first.result.n }}", "same": "{{ tasks.first.result }}"}},
            {"id": "first", "queue": "two-a", "priority": 7, "input": {"list": "{{ input.list }}", "plain": 1.5}},
        ],
    }))
    .await;
    let before = read(&id).await;
    assert_eq!(task(&before, "second")["state"], "waiting");
    assert!(task(&before, "second")["job_id"].is_null());
    assert_eq!((&before["status"], &before["phase"]), (&json!("running"), &json!("forward")));
    assert_eq!(before["input"], json!({"who": "ada", "list": [1, 2]}));

    let job = take("two-a").await;
    assert_eq!(job["payload"], json!({"list": [1, 2], "plain": 1.5}));
    assert_eq!((&job["workflow_id"], &job["project_id"]), (&json!(id), &json!("p-two")));
    let held = until_task(&id, "first", "running").await;
    assert_eq!((&task(&held, "first")["job_id"], &task(&held, "first")["attempt"]), (&job["id"], &json!(1)));
    assert_eq!(get(&format!("/api/v1/jobs/{}", job["id"].as_str().unwrap())).await.ok()["workflow_id"], json!(id));
    ack(&job, json!({"n": 2})).await;
    assert_eq!(work("two-b", json!(null)).await, json!({"text": "ada has 2", "same": {"n": 2}}));

    let done = until_status(&id, "succeeded").await;
    let first = task(&done, "first");
    assert_eq!((&first["state"], &first["result"]), (&json!("succeeded"), &json!({"n": 2})));
    assert!(first["started_at"].is_string() && first["finished_at"].is_string() && done["finished_at"].is_string());
    assert_eq!(task(&done, "second")["depends_on"], json!(["first"]));
    let stale = get(&format!("/api/v1/workflows/{id}?consistency=stale")).await.ok();
    assert_eq!(stale["id"], done["id"]);
}

#[tokio::test]
async fn items_of_a_list_run_side_by_side_as_many_as_may() {
    let id = start(json!({
        "name": "each", "input": ["a", "b", "c"],
        "tasks": [
            {"id": "each", "queue": "each", "foreach": "input", "max_parallel": 2,
             "input": {"item": "{{ item }}", "place": "{{ index }}"}},
            {"id": "sum", "queue": "each-sum", "depends_on": ["each"], "input": "{{ tasks.each.result }}"},
        ],
    }))
    .await;
    let mut jobs = lease("each", 10, 10_000).await;
    while jobs.len() < 2 {
        jobs.extend(lease("each", 10, 2_000).await);
    }
    assert_eq!(jobs.len(), 2);
    assert!(lease("each", 10, 0).await.is_empty(), "a third runs");
    let items = task(&read(&id).await, "each")["items"].clone();
    assert_eq!(items, json!({"total": 3, "done": 0, "running": 2}));
    let path = format!("/api/v1/workflows/{id}/tasks/each/items?consistency=linearizable");
    let listed = get(&path).await.ok();
    let shown: Vec<_> =
        listed["items"].as_array().unwrap().iter().map(|item| (&item["item"], &item["state"])).collect();
    let states = ["running", "running", "ready"].map(Value::from);
    assert_eq!(shown, [(&json!("a"), &states[0]), (&json!("b"), &states[1]), (&json!("c"), &states[2])]);
    assert_eq!(listed["items"][0]["job_id"], jobs.iter().find(|job| job["payload"]["place"] == 0).unwrap()["id"]);
    let first = get(&format!("{path}&state=running&limit=1")).await.ok();
    let second = get(&format!("{path}&state=running&cursor={}", first["next_cursor"].as_str().unwrap())).await.ok();
    assert_eq!((&first["items"][0]["index"], &second["items"][0]["index"]), (&json!(0), &json!(1)));
    assert_eq!((second["items"].as_array().unwrap().len(), &second["next_cursor"]), (1, &json!(null)));
    assert_eq!(get(&format!("/api/v1/workflows/{id}/tasks/none/items")).await.code(), "not_found");
    jobs.sort_by_key(|job| job["payload"]["place"].as_u64());
    for job in jobs.iter().rev() {
        ack(job, json!(job["payload"]["item"].as_str().unwrap().to_uppercase())).await;
    }
    assert_eq!(work("each", json!("C")).await, json!({"item": "c", "place": 2}));
    assert_eq!(work("each-sum", json!(3)).await, json!(["A", "B", "C"]));
    until_status(&id, "succeeded").await;
    let done = get(&path).await.ok();
    assert_eq!(
        done["items"].as_array().unwrap().iter().map(|item| &item["result"]).collect::<Vec<_>>(),
        ["A", "B", "C"]
    );
}

#[tokio::test]
async fn a_skipped_task_holds_nobody_up() {
    let id = start(json!({
        "name": "skip", "input": {"deploy": false},
        "tasks": [
            {"id": "deploy", "queue": "skip-deploy", "when": "input.deploy"},
            {"id": "after", "queue": "skip-after", "depends_on": ["deploy"], "input": "{{ tasks.deploy.result }}"},
        ],
    }))
    .await;
    assert_eq!(work("skip-after", json!(1)).await, json!(null));
    let done = until_status(&id, "succeeded").await;
    assert_eq!((&task(&done, "deploy")["state"], &done["tasks_open"]), (&json!("skipped"), &json!(0)));
}

#[tokio::test]
async fn a_part_has_its_own_tasks_and_gives_their_results() {
    let part = json!({"tasks": [{"id": "inner", "queue": "part-inner", "input": "{{ input.n }}"}]});
    put("/api/v1/templates/part", part.to_string()).await.ok();
    let id = start(json!({
        "name": "whole",
        "tasks": [
            {"id": "part", "workflow": {"template": "part", "input": {"n": 4}}},
            {"id": "own", "workflow": {"tasks": [{"id": "rest", "timer_ms": 1}]}},
            {"id": "after", "queue": "part-after", "depends_on": ["part", "own"], "input": "{{ tasks.part.result }}"},
        ],
    }))
    .await;
    let child = task(&read(&id).await, "part")["workflow_id"].as_str().unwrap().to_owned();
    let below = read(&child).await;
    assert_eq!((&below["parent_id"], &below["template"]), (&json!(id), &json!("part")));
    assert_eq!(work("part-inner", json!(16)).await, json!(4));
    assert_eq!(work("part-after", json!(1)).await, json!({"inner": 16}));
    until_status(&id, "succeeded").await;
    assert_eq!(read(&child).await["status"], "succeeded");
}

#[tokio::test]
async fn results_beyond_what_an_answer_holds_are_read_one_by_one() {
    // More than a frame between two nodes may have.
    let tasks: Vec<Value> = (0..70).map(|n| json!({"id": format!("t{n}"), "queue": "large-results"})).collect();
    let id = start(json!({"name": "large", "tasks": tasks})).await;
    let large = "x".repeat(1_000_000);
    for _ in 0..70 {
        work("large-results", json!(large)).await;
    }
    let whole = until_status(&id, "succeeded").await;
    let left_out: Vec<&Value> =
        whole["tasks"].as_array().unwrap().iter().filter(|task| task["result_left_out"] == true).collect();
    assert_eq!((left_out.len(), &left_out[0]["result"]), (54, &Value::Null));
    for node in crate::harness::nodes() {
        let path = format!("/api/v1/workflows/{id}");
        let read = crate::harness::call_at(*node, http::Method::GET, &path, &[], "").await.ok();
        assert_eq!(read["tasks"].as_array().unwrap().len(), 70);
    }
    let path = format!("/api/v1/workflows/{id}/tasks/{}", left_out[0]["id"].as_str().unwrap());
    assert_eq!(get(&path).await.ok()["result"], json!(large));
    assert_eq!(get(&format!("/api/v1/workflows/{id}/tasks/none")).await.code(), "not_found");
}

#[tokio::test]
async fn what_follows_a_failure_is_shown_behind_a_hundred_tasks() {
    let mut tasks: Vec<Value> = (1..100).map(|n| json!({"id": format!("t{n}"), "timer_ms": 3_600_000})).collect();
    tasks.push(json!({"id": "late", "approval": true, "timeout_ms": 1_000}));
    let id = start(json!({"name": "hundred", "tasks": tasks, "on_failure": {"id": "tell", "queue": "hundred"}})).await;
    work("hundred", json!(1)).await;
    assert_eq!(until_status(&id, "failed").await["tasks"][100]["id"], "tell");
}

#[tokio::test]
async fn an_approval_in_the_part_of_an_item_is_found_from_the_whole() {
    let id = start(json!({
        "name": "found", "input": ["eu", "us"],
        "tasks": [{"id": "regions", "foreach": "input", "workflow": {
            "input": "{{ item }}", "tasks": [{"id": "go", "approval": true}],
        }}],
    }))
    .await;
    let path = format!("/api/v1/workflows/{id}/tasks/regions/items?consistency=linearizable");
    let items = get(&path).await.ok()["items"].clone();
    for (item, region) in items.as_array().unwrap().iter().zip(["eu", "us"]) {
        let part = item["workflow_id"].as_str().unwrap();
        assert_eq!((&item["item"], &item["blocked_on"]), (&json!(region), &json!([format!("workflow {part}")])));
        assert_eq!(task(&read(part).await, "go")["blocked_on"], json!(["approval"]));
        post(&format!("/api/v1/workflows/{part}/signals/go"), "true").await.ok();
    }
    until_status(&id, "succeeded").await;
}

#[tokio::test]
async fn a_failure_undoes_what_was_done_and_says_so_to_the_last_task() {
    let id = start(json!({
        "name": "undone",
        "tasks": [
            {"id": "book", "queue": "undo-book",
             "compensate": {"queue": "undo-cancel", "input": {"booking": "{{ tasks.book.result.id }}"}}},
            {"id": "pay", "queue": "undo-pay", "depends_on": ["book"], "max_attempts": 1},
        ],
        "on_failure": {"id": "tell", "queue": "undo-tell", "input": {"why": "{{ error.message }}", "task": "{{ error.task }}"}},
    })).await;
    work("undo-book", json!({"id": 42})).await;
    kill(&take("undo-pay").await, "no money").await;
    let undo = take("undo-cancel").await;
    assert_eq!((&undo["payload"], &task(&read(&id).await, "book")["job_id"]), (&json!({"booking": 42}), &undo["id"]));
    ack(&undo, json!(null)).await;
    let told = work("undo-tell", json!("sent")).await;
    assert_eq!(told["task"], "pay");
    assert!(told["why"].as_str().unwrap().contains("no money"), "{told}");
    let failed = until_status(&id, "failed").await;
    assert_eq!(
        (&task(&failed, "book")["state"], &task(&failed, "pay")["state"]),
        (&json!("compensated"), &json!("failed"))
    );
    assert!(failed["error"].as_str().unwrap().contains("no money"), "{failed:#}");
    assert_eq!(get(&format!("/api/v1/workflows/{id}/tasks/tell")).await.ok()["result"], "sent");
}

#[tokio::test]
async fn what_takes_too_long_fails() {
    let id = start(json!({"name": "late", "deadline_ms": 150, "tasks": [{"id": "a", "queue": "late-whole"}]})).await;
    let task_id = start(json!({"name": "late", "tasks": [{"id": "a", "queue": "late-task", "timeout_ms": 150}]})).await;
    for id in [id, task_id] {
        let failed = until(&id, "failed", |workflow| workflow["status"] == "failed").await;
        assert!(failed["error"].is_string(), "{failed:#}");
    }
}
