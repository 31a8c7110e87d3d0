//! `/mcp`: templates as tools. `client/python` holds it to the protocol's own client too.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::access::{ask_with, key};
use crate::harness::{Answer, call_at, get, nodes, post, put};
use crate::runs::{next, under};

fn request(method: &str, params: Value) -> String {
    json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params}).to_string()
}

async fn rpc(key: &str, method: &str, params: Value) -> Answer {
    ask_with(key, Method::POST, "/mcp", &[], request(method, params)).await
}

async fn template(name: &str, parameters: Value) {
    let tasks = json!([{"id": "only", "queue": name, "input": "{{ input }}"}]);
    let document = json!({"description": "Says it again.", "parameters": parameters, "tasks": tasks});
    put(&format!("/api/v1/templates/{name}"), document.to_string()).await.ok();
}

/// Answers the next job of a queue with its payload, in a list that has a line end.
async fn echo(queue: &str) {
    let (_, job) = next(queue).await;
    let ack = json!({"acks": [under(&job, json!({"result": "RESULT"}))]}).to_string();
    post("/api/v1/jobs/ack", ack.replace("\"RESULT\"", &format!("[\r\n{}]", job["payload"]))).await.ok();
}

async fn tools(key: &str) -> Vec<Value> {
    let (mut tools, mut params) = (Vec::new(), json!({}));
    loop {
        let page = rpc(key, "tools/list", params).await.ok()["result"].take();
        tools.extend(page["tools"].as_array().unwrap().iter().cloned());
        let Some(cursor) = page.get("nextCursor") else { return tools };
        params = json!({"cursor": cursor});
    }
}

#[tokio::test]
async fn a_template_is_a_tool_that_starts_a_workflow_in_the_callers_project_and_gives_its_result() {
    let schema = json!({"type": "object", "properties": {"text": {"type": "string"}}, "required": ["text"]});
    template("mcp-echo", schema.clone()).await;
    let key = key(Some("models"), &["enqueue"]).await;
    let tool = tools(&key).await.into_iter().find(|tool| tool["name"] == "mcp-echo").unwrap();
    assert_eq!((&tool["inputSchema"], &tool["description"]), (&schema, &json!("Says it again.")));

    let wrong = rpc(&key, "tools/call", json!({"name": "mcp-echo", "arguments": {"text": 1}})).await.ok();
    assert!(wrong["result"]["isError"] == true && wrong.to_string().contains("input.text"), "{wrong}");
    let called = rpc(&key, "tools/call", json!({"name": "mcp-echo", "arguments": {"text": "tea"}}));
    let result = tokio::join!(called, echo("mcp-echo")).0.ok()["result"].take();
    let outcome = &result["structuredContent"];
    assert_eq!((&outcome["status"], &outcome["result"]), (&json!("succeeded"), &json!([{"text": "tea"}])));
    assert_eq!(&serde_json::from_str::<Value>(result["content"][0]["text"].as_str().unwrap()).unwrap(), outcome);
    let id = outcome["workflow_id"].as_str().unwrap();
    assert_eq!(get(&format!("/api/v1/workflows/{id}")).await.ok()["project_id"], "models");

    let again = json!({"name": "bravo_result", "arguments": {"workflow_id": id}});
    assert_eq!(rpc(&key, "tools/call", again.clone()).await.ok()["result"], result);
    let foreign = rpc(&crate::access::key(Some("elsewhere"), &["read"]).await, "tools/call", again).await.ok();
    assert!(foreign["result"]["isError"] == true && foreign.to_string().contains("not_found"), "{foreign}");
}

#[tokio::test]
async fn a_call_with_a_progress_token_hears_the_events_and_then_the_result() {
    template("mcp-text", json!({"type": "string"})).await;
    let params = json!({"name": "mcp-text", "arguments": {"input": "tea"}, "_meta": {"progressToken": "t"}});
    let (stream, ()) = tokio::join!(post("/mcp", request("tools/call", params)), echo("mcp-text"));
    let data = stream.text.lines().filter_map(|line| line.strip_prefix("data: "));
    let mut messages: Vec<Value> = data.map(|text| serde_json::from_str(text).unwrap()).collect();
    let last = messages.pop().unwrap();
    assert_eq!((&last["id"], &last["result"]["structuredContent"]["result"]), (&json!(7), &json!(["tea"])));
    assert!(messages.iter().all(|message| message["params"]["progressToken"] == "t"));
    assert!(messages.is_sorted_by_key(|message| message["params"]["progress"].as_u64()));
    assert!(messages.iter().any(|message| message["params"]["message"] == "task.succeeded only"), "{messages:?}");
}

#[tokio::test]
async fn a_call_whose_time_is_over_names_the_workflow_that_goes_on() {
    template("mcp-slow", json!({})).await;
    let body = request("tools/call", json!({"name": "mcp-slow"}));
    let result =
        call_at(nodes()[0], Method::POST, "/mcp", &[("x-timeout-ms", "4000")], body).await.ok()["result"].take();
    assert_eq!((&result["isError"], &result["structuredContent"]["status"]), (&json!(false), &json!("running")));
    post(&format!("/api/v1/workflows/{}/cancel", result["structuredContent"]["workflow_id"].as_str().unwrap()), "")
        .await
        .ok();
    let params = json!({"name": "bravo_result", "arguments": result["structuredContent"]});
    assert_eq!(post("/mcp", request("tools/call", params)).await.ok()["result"]["isError"], true);
}

#[tokio::test]
async fn who_may_not_start_workflows_is_offered_no_template_and_starts_none() {
    template("mcp-denied", json!({})).await;
    let reader = key(None, &["read"]).await;
    assert_eq!(tools(&reader).await.iter().map(|tool| &tool["name"]).collect::<Vec<_>>(), ["bravo_result"]);
    let denied = rpc(&reader, "tools/call", json!({"name": "mcp-denied"})).await.ok();
    assert!(denied["result"]["isError"] == true && denied.to_string().contains("permission_denied"), "{denied}");
}

#[tokio::test]
async fn what_is_no_message_of_the_protocol_is_refused_by_its_codes() {
    let code = |answer: Answer| (answer.status.as_u16(), answer.json()["error"]["code"].as_i64().unwrap());
    assert_eq!(code(post("/mcp", "{").await), (400, -32_700));
    let token = json!({"_meta": {"progressToken": "t".repeat(300)}});
    assert_eq!(code(post("/mcp", request("ping", token)).await), (200, -32_602));
    let mistyped = post("/mcp", request("tools/call", json!({"name": 3}))).await;
    assert_eq!((mistyped.json()["id"].take(), code(mistyped)), (json!(7), (200, -32_602)));
    assert_eq!(code(post("/mcp", "[]").await), (400, -32_600));
    assert_eq!(code(post("/mcp", request("resources/list", json!({}))).await), (200, -32_601));
    assert_eq!(code(post("/mcp", request("tools/call", json!({"name": "mcp-none"}))).await), (200, -32_602));
    let with = async |header| call_at(nodes()[0], Method::POST, "/mcp", &[header], request("ping", json!({}))).await;
    assert_eq!(code(with(("mcp-protocol-version", "1999-01-01")).await), (400, -32_022));
    assert_eq!(code(with(("mcp-method", "tools/list")).await), (400, -32_020));
    assert_eq!(with(("origin", "https://other.example")).await.status, StatusCode::FORBIDDEN);
    let agreed = post("/mcp", request("initialize", json!({"protocolVersion": "2025-06-18"}))).await.ok();
    assert_eq!(agreed["result"]["protocolVersion"], "2025-06-18");
    let notice = json!({"jsonrpc": "2.0", "method": "notifications/initialized"}).to_string();
    assert_eq!(post("/mcp", notice).await.status, StatusCode::ACCEPTED);
    assert_eq!(get("/mcp").await.status, StatusCode::METHOD_NOT_ALLOWED);
}

#[tokio::test]
async fn a_tool_that_takes_one_of_some_words_gets_the_callers_or_the_templates() {
    let tasks = json!([{"id": "only", "queue": "mcp-word", "input": "{{ input }}"}]);
    let document = json!({"parameters": {"enum": ["a", "b"]}, "input": "a", "tasks": tasks});
    put("/api/v1/templates/mcp-word", document.to_string()).await.ok();
    for (arguments, word) in [(json!({"input": "b"}), "b"), (json!("b"), "b"), (json!({}), "a")] {
        let called = post("/mcp", request("tools/call", json!({"name": "mcp-word", "arguments": arguments})));
        let answer = tokio::join!(called, echo("mcp-word")).0.ok();
        assert_eq!(answer["result"]["structuredContent"]["result"], json!([word]), "{answer}");
    }
}
