//! Runs over REST and gRPC: journals, waits, children, questions.

use std::time::Duration;

use bravo_api::proto;
use bravo_api::proto::runs_client::RunsClient;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::access::key;
use crate::events::Stream;
use crate::grpc::channel;
use crate::harness::{call_at, get, nodes, post};

/// A run that a worker holds: its id, and its lease as calls name it.
pub(crate) async fn leased(queue: &str) -> (String, Value) {
    let body = json!({"queue": queue, "project_id": "runs"}).to_string();
    post("/api/v1/jobs", body).await.ok();
    next(queue).await
}

/// The next run of a queue.
pub(crate) async fn next(queue: &str) -> (String, Value) {
    let asked = json!({"worker_id": "w", "wait_ms": 10_000}).to_string();
    let job = post(&format!("/api/v1/queues/{queue}/lease"), asked).await.ok()["jobs"][0].take();
    (job["id"].as_str().expect("a job").to_owned(), job)
}

pub(crate) fn under(job: &Value, more: Value) -> Value {
    let mut item = json!({"id": job["id"], "lease_token": job["lease_token"]});
    item.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    item
}

async fn write(job: &Value, entries: Value) -> Value {
    let body = json!({"journals": [under(job, json!({"entries": entries}))]}).to_string();
    post("/api/v1/jobs/journal", body).await.ok()["results"][0].take()
}

pub(crate) async fn park(job: &Value, waits: Value) -> Value {
    let body = json!({"parks": [under(job, json!({"waits": waits}))]}).to_string();
    post("/api/v1/jobs/park", body).await.ok()["results"][0].take()
}

fn keys(journal: &Value) -> Vec<&str> {
    journal["entries"].as_array().unwrap().iter().map(|entry| entry["key"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn a_run_goes_on_with_what_it_has_done_after_it_waited_for_a_person() {
    let (id, job) = leased("agents").await;
    assert_eq!(job.get("journal"), None, "a job that has written nothing is no run");
    let entries = json!([{"key": "plan", "value": {"b": [1, 2.50]}, "took_ms": 7}, {"key": "none"}]);
    assert_eq!(write(&job, entries).await["ok"], true);
    let there = write(&job, json!([{"key": "plan", "value": "other"}])).await;
    assert_eq!(there["entries"][0]["value"], json!({"b": [1, 2.50]}));

    let question = json!({"title": "Publish?", "data": {"page": 1}, "schema": {"type": "boolean"}});
    let parked =
        park(&job, json!([{"key": "ask:ok", "signal": "ok", "delay_ms": 600_000, "question": question}])).await;
    assert_eq!((&parked["parked"], &parked["lease_expires_at"]), (&json!(true), &Value::Null));
    assert_eq!(get(&format!("/api/v1/jobs/{id}")).await.ok()["state"], "blocked");
    let why = get(&format!("/api/v1/jobs/{id}/why")).await.ok();
    assert_eq!((&why["reason"], &why["detail"]), (&json!("answer"), &json!(r#"it waits for the answer to "ok""#)));
    let open = get("/api/v1/questions?project_id=runs").await.ok();
    let asked = open["questions"].as_array().unwrap().iter().find(|asked| asked["job_id"] == id.as_str()).unwrap();
    assert_eq!(
        (&asked["name"], &asked["data"], &asked["title"]),
        (&json!("ok"), &json!({"page": 1}), &json!("Publish?"))
    );

    let answer = async |text: &'static str| {
        call_at(nodes()[1], Method::POST, &format!("/api/v1/jobs/{id}/signals/ok"), &[], text).await
    };
    assert_eq!(answer("7").await.code(), "invalid_argument", "the schema says what an answer is");
    assert_eq!(answer("true").await.ok()["state"], "ready");
    assert_eq!(answer("false").await.code(), "conflict", "a question has one answer");

    let (again, job) = next("agents").await;
    assert_eq!((&again, &job["attempt"], keys(&job["journal"])), (&id, &json!(1), vec!["plan", "none", "ask:ok"]));
    let rest = get(&format!("/api/v1/jobs/{id}/journal?after=2")).await.ok();
    assert_eq!((&rest["entries"][0]["value"], &rest["next"]), (&json!(true), &Value::Null));
    let ack = json!({"acks": [under(&job, json!({"result": 7}))]}).to_string();
    post("/api/v1/jobs/ack", ack).await.ok();
    assert_eq!(write(&job, json!([{"key": "late"}])).await["code"], "lease_lost");
}

#[tokio::test]
async fn a_question_is_an_event_and_its_answer_is_in_the_audit_log() {
    let mut events = Stream::at(nodes()[0], "/api/v1/events?queue=noted-runs", None).await;
    let (id, job) = leased("noted-runs").await;
    park(&job, json!([{"key": "ask:ok", "signal": "ok", "question": {}}])).await;
    let mut told = Vec::new();
    for _ in 0..4 {
        let event = events.next().await;
        assert_eq!(event.data["job_id"], id.as_str());
        told.push((event.name, event.data["question"].as_str().map(str::to_owned)));
    }
    assert_eq!(told[2..], [("question.asked".into(), Some("ok".into())), ("job.parked".into(), None)]);

    let key = key(None, &["admin"]).await;
    let path = format!("/api/v1/jobs/{id}/signals/ok");
    call_at(nodes()[0], Method::POST, &path, &[("x-api-key", &key)], "true").await.ok();
    let log = format!("/api/v1/audit?actor=key:{}", key.split('_').nth(1).unwrap());
    let noted = tokio::time::timeout(Duration::from_secs(60), async {
        loop {
            match get(&log).await.ok()["entries"].get(0) {
                Some(entry) => break entry.clone(),
                None => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    });
    let noted = noted.await.expect("the answer is noted");
    assert_eq!((&noted["action"], &noted["target"]), (&json!("run.answer"), &json!(format!("{id} ok"))));
}

#[tokio::test]
async fn children_are_others_work_and_their_ends_are_their_parents_entries() {
    let (id, job) = leased("parents").await;
    let children = json!({"lease_token": job["lease_token"], "jobs": [
        {"key": "a", "job": {"queue": "children", "payload": 1}},
        {"key": "b", "job": {"queue": "children", "payload": 2}},
    ]});
    let path = format!("/api/v1/jobs/{id}/children");
    let made = post(&path, children.to_string()).await.ok()["jobs"].take();
    let again = post(&path, children.to_string()).await.ok()["jobs"].take();
    assert_eq!((&again[1]["id"], &again[1]["duplicate"]), (&made[1]["id"], &json!(true)));
    assert_eq!(park(&job, json!([{"key": "a", "child": true}, {"key": "b", "child": true}])).await["parked"], true);
    for _ in 0..2 {
        let (_, child) = next("children").await;
        assert_eq!(child["project_id"], "runs");
        let ack = json!({"acks": [under(&child, json!({"result": child["payload"]}))]}).to_string();
        post("/api/v1/jobs/ack", ack).await.ok();
    }
    let (_, mut job) = next("parents").await;
    while job["journal"]["entries"].as_array().unwrap().len() < 2 {
        assert_eq!(park(&job, json!([{"key": "a", "child": true}, {"key": "b", "child": true}])).await["ok"], true);
        (_, job) = next("parents").await;
    }
    let mut given: Vec<_> = job["journal"]["entries"].as_array().unwrap().iter().map(|entry| &entry["value"]).collect();
    given.sort_by_key(|value| value.as_u64());
    assert_eq!(given, [&json!(1), &json!(2)]);
    let ordered =
        json!({"lease_token": job["lease_token"], "jobs": [{"key": "c", "job": {"queue": "q", "order_key": "k"}}]});
    assert!(post(&path, ordered.to_string()).await.json()["detail"].as_str().unwrap().contains("order_key"));
}

#[tokio::test]
async fn a_dead_run_is_tried_again_from_a_step_on() {
    let (id, job) = leased("from").await;
    write(&job, json!([{"key": "a", "value": 1}, {"key": "b", "value": 2}, {"key": "c", "error": {"type": "E"}}]))
        .await;
    post("/api/v1/jobs/nack", json!({"nacks": [under(&job, json!({"dead": true}))]}).to_string()).await.ok();
    let retry = async |body: &'static str| post(&format!("/api/v1/jobs/{id}/retry"), body).await;
    assert_eq!(retry(r#"{"from":"nowhere"}"#).await.code(), "not_found");
    assert_eq!(retry(r#"{"form":"b"}"#).await.status, StatusCode::BAD_REQUEST);
    let path = format!("/api/v1/jobs/{id}/retry");
    assert_eq!(post(&format!("{path}?from=b"), "").await.code(), "invalid_argument", "it would not be heeded");
    let form = [("content-type", "application/x-www-form-urlencoded")];
    assert_eq!(
        call_at(nodes()[0], Method::POST, &path, &form, "").await.ok()["state"],
        "ready",
        "as `curl -d ''` sends"
    );
    let (_, job) = next("from").await;
    post("/api/v1/jobs/nack", json!({"nacks": [under(&job, json!({"dead": true}))]}).to_string()).await.ok();
    assert_eq!(retry(r#"{"from":"b"}"#).await.ok()["state"], "ready");
    assert_eq!(keys(&next("from").await.1["journal"]), ["a"]);
}

#[tokio::test]
async fn a_read_of_a_job_may_wait_for_its_end() {
    let (id, job) = leased("awaited").await;
    let path = format!("/api/v1/jobs/{id}?wait_ms=30000");
    let end = async {
        tokio::task::yield_now().await;
        post("/api/v1/jobs/ack", json!({"acks": [under(&job, json!({"result": 1}))]}).to_string()).await.ok()
    };
    let reads = futures_util::future::join_all(nodes().iter().map(|node| call_at(*node, Method::GET, &path, &[], "")));
    for read in tokio::join!(reads, end).0 {
        assert_eq!((&read.ok()["state"], &read.json()["result"]), (&json!("succeeded"), &json!(1)));
    }
    assert_eq!(get(&format!("/api/v1/jobs/{id}?wait_ms=9999999")).await.code(), "invalid_argument");
}

#[tokio::test]
async fn a_wait_for_an_end_is_over_before_the_time_of_its_call() {
    let (id, _) = leased("outwaited").await;
    let path = format!("/api/v1/jobs/{id}?wait_ms=600000");
    let read = call_at(nodes()[0], Method::GET, &path, &[("x-timeout-ms", "3000")], "").await;
    assert_eq!(read.ok()["state"], "leased");
}

#[tokio::test]
async fn a_workflow_is_the_child_of_a_run_and_a_run_is_its_task() {
    let (id, parent) = leased("outer").await;
    let workflow = json!({"tasks": [{"id": "inner", "queue": "inner", "input": "{{ input }}"}], "input": 5});
    let child = json!({"lease_token": parent["lease_token"], "key": "w", "workflow": workflow}).to_string();
    let path = format!("/api/v1/jobs/{id}/workflows");
    let started = post(&path, child.clone()).await.ok();
    assert_eq!(post(&path, child.clone()).await.ok()["id"], started["id"]);
    assert_eq!(park(&parent, json!([{"key": "w", "child": true}])).await["parked"], true);
    assert_eq!(post(&path, child).await.code(), "lease_lost");

    let (inner, task) = next("inner").await;
    assert_eq!(task["payload"], 5);
    write(&task, json!([{"key": "step", "value": 6}])).await;
    park(&task, json!([{"key": "go", "signal": "go"}])).await;
    post(&format!("/api/v1/jobs/{inner}/signals/go"), "").await.ok();
    let (_, task) = next("inner").await;
    assert_eq!(keys(&task["journal"]), ["step", "go"]);
    let awaited = format!("/api/v1/workflows/{}?wait_ms=25000", started["id"].as_str().unwrap());
    let ack = json!({"acks": [under(&task, json!({"result": 7}))]}).to_string();
    let (over, _) = tokio::join!(get(&awaited), post("/api/v1/jobs/ack", ack));
    assert_eq!((&over.ok()["status"], &over.ok()["project_id"]), (&json!("succeeded"), &json!("runs")));
    assert_eq!(next("outer").await.1["journal"]["entries"][0]["value"], json!({"inner": 7}));
    let metrics = get("/metrics").await.text;
    for operation in ["entry", "park", "child", "signal"] {
        let line = format!("bravo_run_operations_total{{operation=\"{operation}\"}} ");
        assert!(metrics.contains(&line) && !metrics.contains(&format!("{line}0\n")), "{operation}");
    }
}

#[tokio::test]
async fn a_run_key_stands_for_its_run_after_the_end_too() {
    let start = json!({"queue": "keyed-runs", "unique_key": "order-7", "unique_while_kept": true}).to_string();
    let first = post("/api/v1/jobs", start.clone()).await.ok()["jobs"][0].take();
    let (_, job) = next("keyed-runs").await;
    post("/api/v1/jobs/ack", json!({"acks": [under(&job, json!({}))]}).to_string()).await.ok();
    let again = post("/api/v1/jobs", start).await.ok()["jobs"][0].take();
    assert_eq!((&again["id"], &again["state"], &again["duplicate"]), (&first["id"], &json!("succeeded"), &json!(true)));
    let keyless = json!({"queue": "keyed-runs", "unique_while_kept": true}).to_string();
    assert_eq!(post("/api/v1/jobs", keyless).await.code(), "invalid_argument");
}

#[tokio::test]
async fn a_lease_call_takes_jobs_of_several_queues_and_waits_for_any() {
    let add = async |queue: &str| post("/api/v1/jobs", json!({"queue": queue}).to_string()).await.ok();
    let lease = async |max: u32| {
        let asked = json!({"max": max, "wait_ms": 20_000, "other_queues": ["several-b", "several-c", "several-a"]});
        let jobs = post("/api/v1/queues/several-a/lease", asked.to_string()).await.ok()["jobs"].take();
        jobs.as_array().unwrap().iter().map(|job| job["queue"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let (woken, _) = tokio::join!(lease(5), add("several-c"));
    assert_eq!(woken, ["several-c"]);
    for queue in ["several-c", "several-b", "several-a"] {
        add(queue).await;
    }
    let mut taken = Vec::new();
    while taken.len() < 3 {
        let more = lease(2).await;
        assert!((1..=2).contains(&more.len()), "{more:?} after {taken:?}");
        taken.extend(more);
    }
    taken.sort();
    assert_eq!(taken, ["several-a", "several-b", "several-c"]);
    let wrong = post("/api/v1/queues/several-a/lease", r#"{"other_queues": ["no good"]}"#).await;
    assert!(wrong.text.contains("other_queues[0]"), "{}", wrong.text);
}

#[tokio::test]
async fn what_is_wrong_with_entries_and_waits_is_told() {
    let (_, job) = leased("wrong").await;
    for (entries, code) in [
        (json!([{"key": ""}]), "invalid_argument"),
        (json!([{"key": "k".repeat(501)}]), "payload_too_large"),
        (json!([{"key": "k", "value": "x".repeat(256 << 10)}]), "payload_too_large"),
    ] {
        assert_eq!(write(&job, entries).await["code"], code);
    }
    let both = json!({"journals": [under(&job, json!({"entries": [{"key": "k", "value": 1, "began": true}]}))]});
    assert_eq!(post("/api/v1/jobs/journal", both.to_string()).await.code(), "invalid_argument");
    for waits in [json!([]), json!([{"key": "w"}]), json!([{"key": "w", "child": true}])] {
        assert_eq!(park(&job, waits).await["code"], "invalid_argument");
    }
}

#[tokio::test]
async fn runs_are_there_over_grpc() {
    let (id, job) = leased("grpc-runs").await;
    let mut client = RunsClient::new(channel(0).await);
    let lease_token = job["lease_token"].as_u64().unwrap();
    let entry = proto::JournalEntry { key: "a".into(), ..proto::JournalEntry::default() };
    let journal = proto::Journal { id: id.clone(), lease_token, lease_ms: None, entries: vec![entry] };
    let wrote = client.journal(proto::JournalRequest { journals: vec![journal] }).await.unwrap().into_inner();
    assert_eq!(wrote.results[0].code, "");
    let wait = proto::Wait { key: "w".into(), on: Some(proto::wait::On::Signal("s".into())), ..proto::Wait::default() };
    let park = proto::Park { id: id.clone(), lease_token, waits: vec![wait], ..proto::Park::default() };
    let parked = client.park(proto::ParkRequest { parks: vec![park] }).await.unwrap().into_inner();
    assert!(parked.results[0].parked);
    let told = proto::SignalRunRequest { id: id.clone(), name: "s".into(), ..proto::SignalRunRequest::default() };
    client.signal(told).await.unwrap();
    let read = client.read_journal(proto::ReadJournalRequest { id: id.clone(), after: 0 }).await.unwrap().into_inner();
    let keys: Vec<_> = read.journal.unwrap().entries.into_iter().map(|entry| entry.key).collect();
    assert_eq!(keys, ["a", "w"]);

    let lease_token = next("grpc-runs").await.1["lease_token"].as_u64().unwrap();
    let workflow = Some(proto::StartWorkflowRequest {
        tasks: r#"[{"id": "a", "queue": "grpc-parts"}]"#.into(),
        ..Default::default()
    });
    let spawn = proto::SpawnWorkflowRequest { id: id.clone(), lease_token, key: "c".into(), detached: false, workflow };
    assert_eq!(client.spawn_workflow(spawn).await.unwrap().into_inner().status(), proto::WorkflowStatus::Running);
    let link = client.make_stream_link(proto::MakeStreamLinkRequest { id: id.clone(), ttl_ms: None }).await.unwrap();
    assert!(link.into_inner().url.starts_with("/stream?token="));
    let unasked = client.make_answer_link(proto::MakeAnswerLinkRequest { id, name: "s".into(), ttl_ms: None }).await;
    assert_eq!(unasked.unwrap_err().code(), tonic::Code::NotFound);
}

#[tokio::test]
async fn questions_of_one_partition_are_listed_page_by_page_and_an_answer_can_be_repeated() {
    post("/api/v1/jobs", json!({"queue": "asks-twice", "project_id": "asks-twice"}).to_string()).await.ok();
    let (id, job) = next("asks-twice").await;
    let ask = |kind| json!({"key": kind, "signal": "ok", "question": {"title": kind, "schema": {"type": kind}}});
    assert_eq!(park(&job, json!([ask("boolean"), ask("string")])).await["parked"], true);
    let list = "/api/v1/questions?project_id=asks-twice&limit=1";
    let first = get(list).await.ok();
    let cursor = first["next_cursor"].as_str().unwrap();
    assert_eq!(cursor.len() * 3 / 4, 29 + 2, "a place and a partition");
    let second = get(&format!("{list}&cursor={cursor}")).await.ok();
    assert_eq!([&first["questions"][0]["title"], &second["questions"][0]["title"]], ["boolean", "string"]);
    assert_eq!(second["next_cursor"], Value::Null);

    let path = format!("/api/v1/jobs/{id}/signals/ok");
    let answer = async |key| call_at(nodes()[1], Method::POST, &path, &[("idempotency-key", key)], "true").await;
    assert_eq!(answer("first").await.ok(), answer("first").await.ok());
    assert_eq!(answer("second").await.code(), "invalid_argument");
}
