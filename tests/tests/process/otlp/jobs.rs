//! The spans of jobs.

use std::collections::BTreeSet;
use std::time::Duration;

use bravo_api::Timestamp;
use bravo_client::{Client, NewJob, TraceContext};
use http::Method;
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use serde_json::{Value, json};

use super::{CALLER, Traced, error, hex, names, object, traceparent};

const TRACE: u128 = 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736;

fn nanos(time: &Value) -> u64 {
    serde_json::from_value::<Timestamp>(time.clone()).unwrap().0 * 1_000_000
}

#[tokio::test(flavor = "multi_thread")]
async fn each_field_of_a_jobs_spans_is_as_its_history_says_by_both_protocols() {
    for protocol in ["grpc", "http/protobuf"] {
        let traced = Traced::start(protocol, &[]).await;
        let metadata = json!({ "a": { "traceparent": 1 }, "traceparent": traceparent(TRACE, 1), "tracestate": "v=x" });
        let job = json!({ "queue": "q", "project_id": "p", "payload": "four", "delay_ms": 200, "metadata": metadata });
        let id = traced.enqueue(job).await;
        let problem = "ü".repeat(200);
        traced.settle(&traced.lease("q", 600_000).await, "nack", json!({ "error": problem, "retry_in_ms": 200 })).await;
        traced.work("q").await;
        let (spans, job) = (traced.spans_of(&id, 9).await, traced.get(&format!("jobs/{id}")).await);
        let failed = &job["failed_attempts"][0];
        let [enqueued, began, failed, began_again, ended] =
            [&job["enqueued_at"], &failed["started_at"], &failed["ended_at"], &job["started_at"], &job["finished_at"]]
                .map(nanos);
        let (ready, ready_again) = (spans[0].end_time_unix_nano, spans[5].end_time_unix_nano);
        assert!(ready >= enqueued + 200_000_000 && ready_again >= failed + 200_000_000);

        let wait = |why| json!({ "bravo.why": why });
        let sent = json!({ "bravo.project": "p", "messaging.message.body.size": 6 });
        let held =
            |attempt, how| json!({ "bravo.attempt": attempt, "bravo.outcome": how, "messaging.client.id": "ann" });
        let expected = [
            ("wait", Some(1), enqueued, ready, wait(json!("scheduled"))),
            ("enqueue", None, enqueued, enqueued, sent),
            ("wait", Some(1), ready, began, wait(ready_reason(&spans[2]))),
            ("process", Some(1), began, failed, held(1, "failed")),
            ("nack", Some(3), failed, failed, json!({})),
            ("wait", Some(1), failed, ready_again, wait(json!("backoff"))),
            ("wait", Some(1), ready_again, began_again, wait(ready_reason(&spans[6]))),
            ("process", Some(1), began_again, ended, held(2, "succeeded")),
            ("ack", Some(7), ended, ended, json!({})),
        ];
        for (span, (operation, parent, from, until, mut said)) in spans.iter().zip(expected) {
            let (kind, operation_type) = match operation {
                "enqueue" => (SpanKind::Producer, Some("send")),
                "wait" => (SpanKind::Internal, None),
                "process" => (SpanKind::Consumer, Some("process")),
                _ => (SpanKind::Client, Some("settle")),
            };
            said["messaging.system"] = json!("bravo");
            said["messaging.destination.name"] = json!("q");
            said["messaging.message.id"] = json!(id);
            if let Some(operation_type) = operation_type {
                said["messaging.operation.name"] = json!(operation);
                said["messaging.operation.type"] = json!(operation_type);
            }
            let has_failed = said["bravo.outcome"] == "failed";
            if has_failed {
                said["error.type"] = json!("failed");
            }
            assert_eq!(object(&span.attributes), said);
            assert_eq!(error(span), has_failed.then_some(problem.as_str()));
            let caller = u64::from_str_radix(CALLER, 16).unwrap().to_be_bytes().to_vec();
            let whole = Span {
                trace_id: TRACE.to_be_bytes().into(),
                span_id: span.span_id.clone(),
                trace_state: "v=x".into(),
                parent_span_id: parent.map_or(caller, |place: usize| spans[place].span_id.clone()),
                flags: if parent.is_some() { 0x101 } else { 0x301 },
                name: format!("{operation} q"),
                kind: kind.into(),
                start_time_unix_nano: from,
                end_time_unix_nano: until,
                attributes: span.attributes.clone(),
                status: span.status.clone(),
                ..Span::default()
            };
            assert_eq!(*span, whole);
        }
        let ids: BTreeSet<_> = spans.iter().map(|span| <[u8; 8]>::try_from(&span.span_id[..]).unwrap()).collect();
        assert_eq!(ids.len(), 9);
    }
}

/// On a slow machine a leader may look before the worker has asked.
fn ready_reason(span: &Span) -> Value {
    let why = object(&span.attributes)["bravo.why"].clone();
    assert!(why == "behind" || why == "no_workers", "{why}");
    why
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_goes_on_under_the_same_spans_when_its_leader_is_killed() {
    let mut traced = Traced::start("grpc", &[]).await;
    let metadata = json!({ "traceparent": traceparent(TRACE, 1) });
    let given = traced.enqueue(json!({ "queue": "given", "metadata": metadata })).await;
    let own = traced.enqueue(json!({ "queue": "own" })).await;
    let waiting = traced.enqueue(json!({ "queue": "waiting", "metadata": metadata })).await;
    let leased = [traced.lease("given", 600_000).await, traced.lease("own", 600_000).await];
    traced.spans_of(&own, 2).await;
    let leader = traced.procs.leader(0).await.unwrap();
    traced.procs.nodes[leader].kill().unwrap();
    for job in &leased {
        traced.settle(job, "ack", json!({})).await;
    }
    traced.work("waiting").await;
    traced.spans_of(&waiting, 4).await;
    // It applies its whole log again, and must not send anything for that.
    traced.procs.start_all().unwrap();
    traced.procs.ready(super::PATIENCE).await.unwrap();
    let last = traced.enqueue(json!({ "queue": "last" })).await;
    traced.work("last").await;
    traced.spans_of(&last, 4).await;

    for (id, caller) in [(&given, CALLER), (&own, ""), (&waiting, CALLER)] {
        let [enqueue, wait, process, ack] = &traced.spans_of(id, 4).await[..] else { unreachable!() };
        let job = traced.get(&format!("jobs/{id}")).await;
        assert_eq!(hex(&enqueue.parent_span_id), caller);
        assert_eq!(enqueue.trace_id == TRACE.to_be_bytes(), !caller.is_empty());
        for (span, above) in [(wait, enqueue), (process, enqueue), (ack, process)] {
            assert_eq!((&span.trace_id, &span.parent_span_id), (&above.trace_id, &above.span_id));
        }
        let times = [wait.start_time_unix_nano, process.start_time_unix_nano, process.end_time_unix_nano];
        assert_eq!(times, ["enqueued_at", "started_at", "finished_at"].map(|time| nanos(&job[time])));
    }
    let node = |of: &opentelemetry_proto::tonic::trace::v1::ResourceSpans| {
        object(&of.resource.as_ref().unwrap().attributes)["bravo.node"].to_string()
    };
    assert!(traced.receiver.0.lock().traces.iter().map(node).collect::<BTreeSet<_>>().len() > 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_says_what_held_the_job_and_a_lease_how_it_ended() {
    let traced = Traced::start("http/protobuf", &[]).await;
    let limits =
        [("one", json!({ "max_in_flight": 1 })), ("slow", json!({ "rate_limit": { "per_second": 0.1, "burst": 1 } }))];
    for (queue, config) in limits.into_iter().chain([("paused", json!({}))]) {
        traced.call(Method::PUT, &format!("queues/{queue}"), Some(&config)).await;
    }
    traced.post("queues/paused/pause", Value::Null).await;
    let mut held = Vec::new();
    for (job, why) in [
        (json!({ "queue": "one" }), "concurrency_limited"),
        (json!({ "queue": "ordered", "order_key": "k" }), "behind_order_key"),
        (json!({ "queue": "keyed", "concurrency_key": "k" }), "concurrency_limited"),
        (json!({ "queue": "slow" }), "rate_limited"),
    ] {
        let queue = super::text(&job["queue"]);
        traced.enqueue(job.clone()).await;
        let first = traced.lease(&queue, 600_000).await;
        held.push((traced.enqueue(job).await, queue, why, Some(first)));
    }
    for (queue, why) in [("paused", "paused"), ("lonely", "no_workers")] {
        held.push((traced.enqueue(json!({ "queue": queue })).await, queue.to_owned(), why, None));
    }
    // A reason is one that the leader saw, and it looks once a second.
    tokio::time::sleep(Duration::from_secs(5)).await;
    traced.post("queues/paused/resume", Value::Null).await;
    for (id, queue, why, first) in held.into_iter().rev() {
        if let Some(first) = first {
            traced.settle(&first, "ack", json!({})).await;
        }
        traced.work(&queue).await;
        assert_eq!(names(&traced.spans_of(&id, 4).await)[1], format!("wait {queue}: {why}"));
    }

    let run = traced.enqueue(json!({ "queue": "run", "max_attempts": 1 })).await;
    traced.settle(&traced.lease("run", 600_000).await, "nack", json!({ "release": true })).await;
    let waits = json!({ "waits": [{ "key": "t", "delay_ms": 200 }] });
    traced.settle(&traced.lease("run", 600_000).await, "park", waits).await;
    traced.lease("run", 1_000).await;
    let mut spans = traced.spans_of(&run, 9).await;
    assert_eq!(spans.iter().map(|span| &span.span_id).collect::<BTreeSet<_>>().len(), 9);
    spans.retain(|span| !["behind", "no_workers"].iter().any(|why| object(&span.attributes)["bravo.why"] == *why));
    let expected =
        ["process run: released", "nack run", "process run: parked", "wait run: timer", "process run: expired"];
    assert_eq!(names(&spans[1..]), expected);
    assert_eq!(spans.iter().filter_map(error).collect::<Vec<_>>(), ["lease_expired"]);

    let late = traced.enqueue(json!({ "queue": "late", "ttl_ms": 100 })).await;
    let spans = traced.spans_of(&late, 2).await;
    assert_eq!(
        (error(&spans[1]), &object(&spans[1].attributes)["error.type"]),
        (Some("deadline_exceeded"), &json!("dead"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sampler_goes_by_the_callers_flag_or_else_by_a_share_of_the_ids() {
    for (sampler, expected) in [("parentbased_traceidratio", [1, u128::MAX]), ("traceidratio", [1, 2])] {
        let traced =
            Traced::start("grpc", &[("OTEL_TRACES_SAMPLER", sampler), ("OTEL_TRACES_SAMPLER_ARG", "0.25")]).await;
        let job = |metadata| json!({ "queue": "q", "metadata": metadata });
        // What is no context counts as none.
        let unsound = [json!({}), json!({ "traceparent": 7 }), json!({ "traceparent": traceparent(0, 1) })];
        let mut jobs: Vec<_> = unsound.into_iter().cycle().take(900).map(job).collect();
        let given = [(u128::MAX, 1), (u128::MAX - 1, 0), (2, 0), (1, 1)];
        jobs.extend(given.map(|(trace, flags)| job(json!({ "traceparent": traceparent(trace, flags) }))));
        let last = super::text(&traced.post("jobs", json!({ "jobs": jobs })).await["jobs"][903]["id"]);
        let asked = json!({ "worker_id": "ann", "max": 1_000, "lease_ms": 600_000 });
        assert_eq!(traced.post("queues/q/lease", asked).await["jobs"].as_array().unwrap().len(), 904);
        traced.spans_of(&last, 2).await;
        let enqueues = traced.receiver.spans().into_iter().filter(|span| span.name == "enqueue q");
        let (own, given): (Vec<_>, Vec<_>) = enqueues.partition(|span| span.parent_span_id.is_empty());
        let traces = |spans: Vec<Span>| -> BTreeSet<u128> {
            spans.into_iter().map(|span| u128::from_be_bytes(span.trace_id.try_into().unwrap())).collect()
        };
        assert_eq!(traces(given), expected.into());
        assert!((150..300).contains(&traces(own).len()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn neighbours_keep_their_own_queue_project_and_trace_over_many_requests() {
    let traced = Traced::start("http/protobuf", &[("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "7")]).await;
    let whose = |n: usize| (["a", "a", "longer"][n % 3], ["p", "p", "q", "q"][n % 4], n as u128 + 1);
    let job = |(queue, project, trace)| json!({ "queue": queue, "project_id": project, "metadata": { "traceparent": traceparent(trace, 1) } });
    let enqueued = traced.post("jobs", json!({ "jobs": Vec::from_iter((0..60).map(whose).map(job)) })).await;
    for queue in ["a", "longer"] {
        let asked = json!({ "worker_id": "ann", "max": 60, "lease_ms": 600_000 });
        traced.post(&format!("queues/{queue}/lease"), asked).await;
    }
    for (n, (queue, project, trace)) in (0..60).map(whose).enumerate() {
        let spans = traced.spans_of(&super::text(&enqueued["jobs"][n]["id"]), 2).await;
        assert_eq!(object(&spans[0].attributes)["bravo.project"], project);
        for (span, operation) in spans.iter().zip(["enqueue", "wait"]) {
            assert_eq!((&span.name, &span.trace_id[..]), (&format!("{operation} {queue}"), &trace.to_be_bytes()[..]));
            assert_eq!(object(&span.attributes)["messaging.destination.name"], queue);
        }
    }
    assert!(traced.receiver.0.lock().tries >= 120_usize.div_ceil(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rust_library_puts_a_context_beside_other_metadata() {
    let traced = Traced::start("grpc", &[]).await;
    let client = Client::builder().server(format!("http://{}", traced.running()[0])).build().unwrap();
    let context = TraceContext { traceparent: traceparent(TRACE, 1), tracestate: Some("v=x".into()) };
    let job = NewJob::new("q").metadata_text(r#"{"a":1.0,"traceparent":"old"}"#).trace_context(&context);
    let id = client.producer().enqueue(job).await.unwrap().id;
    let leased = traced.lease("q", 600_000).await;
    assert_eq!(leased["metadata"], json!({ "a": 1.0, "traceparent": context.traceparent, "tracestate": "v=x" }));
    assert_eq!(TraceContext::of(leased["metadata"].to_string().as_bytes()), Some(context));
    assert_eq!(traced.spans_of(id.as_str(), 2).await[0].trace_id, TRACE.to_be_bytes());
}
