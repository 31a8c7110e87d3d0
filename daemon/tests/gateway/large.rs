//! Answers and inputs that come as names of artifacts.

use serde_json::{Value, json};

use crate::harness::{get, post, put};
use crate::runs::{leased, park};

async fn kept(path: &str, value: &Value) -> Value {
    let version = put(&format!("/api/v1/artifacts/runs/{path}"), value.to_string()).await.ok()["version"].take();
    json!({"$artifact": {"path": path, "version": version}})
}

#[tokio::test]
async fn the_schema_of_a_question_checks_what_an_answer_names() {
    let (id, job) = leased("large-answers").await;
    let question = json!({"schema": {"type": "string"}});
    assert_eq!(park(&job, json!([{"key": "q", "signal": "text", "question": question}])).await["parked"], true);
    let answer = async |name: Value| post(&format!("/api/v1/jobs/{id}/signals/text"), name.to_string()).await;
    let (text, path) = (json!("x".repeat(300_000)), |name| format!("runs/{id}/signals/{name}"));
    assert_eq!(answer(kept(&path("list"), &json!([text])).await).await.code(), "invalid_argument");
    assert_eq!(answer(kept("elsewhere", &text).await).await.code(), "invalid_argument", "it is an object");
    let missing = answer(json!({"$artifact": {"path": path("missing"), "version": 1}})).await;
    assert!(missing.text.contains("not there"), "{}", missing.text);
    let name = kept(&path("text"), &text).await;
    answer(name.clone()).await.ok();
    assert_eq!(get(&format!("/api/v1/jobs/{id}/journal")).await.ok()["entries"][0]["value"], name);
}

#[tokio::test]
async fn the_schema_of_a_template_checks_what_an_input_names_and_fills_no_default_into_a_name() {
    let book = json!({"type": "object", "required": ["text"], "properties": {"pages": {"default": 1}}});
    let parameters =
        json!({"type": "object", "properties": {"book": book, "shelf": {"items": book}, "copies": {"default": 2}}});
    let tasks = json!([{"id": "print", "queue": "large-inputs", "input": "{{ input }}"}]);
    put("/api/v1/templates/large-inputs", json!({"parameters": parameters, "tasks": tasks}).to_string()).await.ok();
    let start = async |book: &Value| {
        let body = json!({"template": "large-inputs", "project_id": "runs", "input": {"book": book, "shelf": [book]}});
        post("/api/v1/workflows", body.to_string()).await
    };
    let refused = start(&kept("arguments/no-book", &json!({"title": "tea"})).await).await;
    assert!(refused.code() == "invalid_argument" && refused.text.contains("text"), "{}", refused.text);
    crate::harness::put("/api/v1/artifacts/runs/arguments/two", r#"{"text": "x"}, "copies": 1"#).await.ok();
    let refused = start(&json!({"$artifact": {"path": "arguments/two", "version": 1}})).await;
    assert!(refused.code() == "invalid_argument" && refused.text.contains("not JSON"), "{}", refused.text);
    let name = kept("arguments/book", &json!({"text": "x".repeat(1_100_000)})).await;
    let id = start(&name).await.ok()["id"].take();
    let workflow = get(&format!("/api/v1/workflows/{}", id.as_str().unwrap())).await.ok();
    assert_eq!(workflow["input"], json!({"book": name, "shelf": [name], "copies": 2}));
}
