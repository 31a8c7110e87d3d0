//! The spans of workflows, and contexts that come as headers.

use bravo_api::proto;
use bravo_client::{Client, NewWorkflow, TraceContext};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioExecutor;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::{CALLER, Traced, error, hex, names, object, text, traceparent, until};

/// A POST under an idempotency key, from within a span.
async fn post(traced: &Traced, path: &str, (key, parent): (&str, &str), body: &Value) -> Value {
    let request = http::Request::post(format!("http://{}/api/v1/{path}", traced.running()[0]))
        .header("content-type", "application/json")
        .header("idempotency-key", key)
        .header("traceparent", parent)
        .header("tracestate", "a=\"1")
        .header("tracestate", "b=2");
    let client = hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build_http();
    let answer = client.request(request.body(Full::new(Bytes::from(body.to_string()))).unwrap()).await.unwrap();
    assert!(answer.status().is_success(), "{answer:?}");
    serde_json::from_slice(&answer.into_body().collect().await.unwrap().to_bytes()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_header_goes_into_metadata_that_names_no_span_while_traces_are_on() {
    let traced = Traced::start("grpc", &[]).await;
    let (first, second) = (traceparent(1, 1), traceparent(2, 1));
    let sent = [json!({}), json!({ "x": 1 }), json!({ "traceparent": "own" }), json!({ "full": "x".repeat(16_350) })];
    let jobs = json!({ "jobs": sent.clone().map(|metadata| json!({ "queue": "q", "metadata": metadata })) });
    let answer = post(&traced, "jobs", ("k", &first), &jobs).await;
    let again = post(&traced, "jobs", ("k", &second), &jobs).await;
    let [_, _, own, full] = sent;
    let added = json!({ "traceparent": first, "tracestate": "a=\"1,b=2" });
    let joined = json!({ "x": 1, "traceparent": first, "tracestate": "a=\"1,b=2" });
    for (place, expected) in [added.clone(), joined, own, full].into_iter().enumerate() {
        let id = text(&answer["jobs"][place]["id"]);
        assert_eq!(again["jobs"][place]["id"], id, "a repetition may come from another span");
        assert_eq!(traced.get(&format!("jobs/{id}")).await["metadata"], expected);
    }
    let workflow = json!({ "name": "w", "tasks": [{ "id": "a", "timer_ms": 1 }] });
    // A new cluster takes a moment to come to the rules by which workflows have metadata.
    let takes_headers = async || {
        let id = post(&traced, "workflows", (&rand::random::<u64>().to_string(), &first), &workflow).await["id"].take();
        traced.get(&format!("workflows/{}", text(&id))).await["metadata"].get("traceparent").map(drop)
    };
    until("the newest rules", takes_headers).await;
    let id = text(&post(&traced, "workflows", ("k", &first), &workflow).await["id"]);
    assert_eq!(post(&traced, "workflows", ("k", &second), &workflow).await["id"], id);
    assert_eq!(traced.get(&format!("workflows/{id}")).await["metadata"], added);
    assert_eq!(traced.spans_of(&id, 2).await[1].trace_id, 1_u128.to_be_bytes());

    let mut grpc = proto::jobs_client::JobsClient::connect(format!("http://{}", traced.running()[0])).await.unwrap();
    let jobs = vec![proto::NewJob { queue: "grpc".into(), ..Default::default() }];
    let mut request = tonic::Request::new(proto::EnqueueRequest { jobs, ..Default::default() });
    request.metadata_mut().insert("traceparent", second.parse().unwrap());
    let id = grpc.enqueue(request).await.unwrap().into_inner().jobs.remove(0).id;
    assert_eq!(traced.lease("grpc", 600_000).await["metadata"], json!({ "traceparent": second }));
    assert_eq!(traced.spans_of(&id, 2).await[0].trace_id, 2_u128.to_be_bytes());
    drop(traced);

    let untraced = Traced::with(Receiver::default(), &[]).await;
    post(&untraced, "jobs", ("k", &first), &json!({ "queue": "q", "metadata": { "x": 1 } })).await;
    assert_eq!(untraced.lease("q", 600_000).await["metadata"], json!({ "x": 1 }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_has_one_trace_with_its_jobs_waits_and_parts() {
    let traced = Traced::start("http/protobuf", &[]).await;
    let client = Client::builder().server(format!("http://{}", traced.running()[0])).build().unwrap();
    let tasks = json!([
        { "id": "pause", "timer_ms": 100 },
        { "id": "part", "depends_on": ["pause"], "workflow": { "tasks": [{ "id": "inner", "queue": "q" }] } },
        { "id": "paid", "depends_on": ["part"], "wait_signal": "paid" },
    ]);
    let plain = NewWorkflow::tasks("order", &tasks).unwrap();
    let given = plain.clone().trace_context(&TraceContext::new(traceparent(9, 1)));
    for (workflow, caller) in [(given, CALLER), (plain, "")] {
        let id = client.start_workflow(workflow.into()).await.unwrap().id;
        let job = traced.lease("q", 600_000).await;
        traced.settle(&job, "ack", json!({})).await;
        traced.post(&format!("workflows/{id}/signals/paid"), json!(1)).await;
        let spans = traced.spans_of(&id, 3).await;
        assert_eq!(names(&spans), ["wait pause: timer", "wait paid: signal", "workflow-execution: succeeded"]);
        let [pause, paid, whole] = &spans[..] else { unreachable!() };
        let said = json!({
            "workflow.id": id, "workflow.name": "order", "workflow.type": "custom", "workflow.status": "succeeded",
            "workflow.duration": (whole.end_time_unix_nano - whole.start_time_unix_nano) / 1_000_000,
            "workflow.tasks_completed": 3, "bravo.project": "default",
        });
        assert_eq!((object(&whole.attributes), whole.kind(), error(whole)), (said, SpanKind::Internal, None));
        assert_eq!(
            (whole.start_time_unix_nano, whole.end_time_unix_nano),
            (pause.start_time_unix_nano, paid.end_time_unix_nano)
        );
        assert_eq!(
            object(&pause.attributes),
            json!({ "workflow.id": id, "workflow.task.id": "pause", "bravo.why": "timer" })
        );
        assert!(pause.end_time_unix_nano >= pause.start_time_unix_nano + 100_000_000);
        assert_eq!(hex(&whole.parent_span_id), caller);
        assert_eq!(whole.trace_id == 9_u128.to_be_bytes(), !caller.is_empty());

        let enqueue = &traced.spans_of(&text(&job["id"]), 4).await[0];
        let said = object(&enqueue.attributes);
        assert_eq!(said["workflow.task.id"], "inner");
        let part = &traced.spans_of(&text(&said["workflow.id"]), 1).await[0];
        for (span, above) in [(pause, whole), (paid, whole), (part, whole), (enqueue, part)] {
            assert_eq!((&span.trace_id, &span.parent_span_id), (&above.trace_id, &above.span_id));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_that_fails_says_why_and_its_retry_is_a_span_under_it() {
    let traced = Traced::start("grpc", &[]).await;
    let template = json!({ "tasks": [{ "id": "a", "queue": "q" }, { "id": "b", "queue": "q", "depends_on": ["a"] }] });
    traced.call(http::Method::PUT, "templates/two", Some(&template)).await;
    let id = text(&traced.post("workflows", json!({ "name": "w", "template": "two" })).await["id"]);
    traced.work("q").await;
    traced.settle(&traced.lease("q", 600_000).await, "nack", json!({ "error": "broken", "dead": true })).await;
    let path = format!("workflows/{id}");
    let failed = until("its end", async || Some(traced.get(&path).await).filter(|it| it["status"] == "failed")).await;
    traced.post(&format!("{path}/retry"), Value::Null).await;
    traced.work("q").await;
    let spans = traced.spans_of(&id, 2).await;
    assert_eq!(names(&spans), ["workflow-execution: failed", "workflow-execution: succeeded"]);
    assert_eq!((error(&spans[0]), error(&spans[1])), (Some(text(&failed["error"]).as_str()), None));
    for (span, completed) in spans.iter().zip([1, 2]) {
        let said = object(&span.attributes);
        assert_eq!((&said["workflow.type"], &said["workflow.tasks_completed"]), (&json!("two"), &json!(completed)));
    }
    assert_eq!(spans[1].parent_span_id, spans[0].span_id);
    assert!(spans[1].span_id != spans[0].span_id && spans[1].start_time_unix_nano >= spans[0].end_time_unix_nano);
}
