//! Children and events of runs on their worker's stream.

use std::collections::BTreeMap;

use bravo_api::proto::run_call::Request;
use bravo_api::proto::run_call_result::Outcome;
use bravo_api::proto::streams_client::StreamsClient;
use bravo_api::proto::work_request::Message as Ask;
use bravo_api::proto::work_response::Message as Said;
use bravo_api::proto::{self, emitted::What, follow_response::Event};
use bytes::Bytes;
use prost::Message;

use crate::grpc::{Worker, channel};
use crate::harness::get;
use crate::runs::leased;

/// A run's id and lease, and a stream to say something of it on.
async fn held(queue: &str) -> (String, u64, Worker) {
    let (id, job) = leased(queue).await;
    (id, job["lease_token"].as_u64().unwrap(), Worker::open_as(queue, 0, &[queue]).await)
}

fn call(sequence: u64, kind: fn(Bytes) -> Request, request: &impl Message) -> Ask {
    Ask::Call(proto::RunCall { sequence, request: Some(kind(request.encode_to_vec().into())) })
}

fn emit(id: &str, lease_token: u64, number: u64) -> proto::EmitRequest {
    let events = vec![proto::Emitted { step: "s".into(), what: Some(What::Data(number.to_string().into())) }];
    proto::EmitRequest { id: id.into(), lease_token, events, idempotency_key: format!("{id}/{number}") }
}

/// The next answer, which is to a call: its sequence, and its response or the code of its refusal.
async fn answer(worker: &mut Worker) -> (u64, Result<Bytes, String>) {
    match worker.next(60_000).await {
        Some(Said::CallResult(proto::RunCallResult { sequence, outcome: Some(outcome) })) => match outcome {
            Outcome::Response(response) => (sequence, Ok(response)),
            Outcome::Problem(problem) => (sequence, Err(problem.code)),
        },
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn events_that_wait_for_no_answer_keep_their_order_and_come_before_the_end() {
    let (id, lease_token, mut worker) = held("calls-told").await;
    // More than are under way at once, and the last one twice under its key.
    for (sequence, number) in (0..).zip((0..50).chain([49])) {
        worker.ask(call(sequence, Request::Emit, &emit(&id, lease_token, number))).await;
    }
    let acks = vec![proto::Ack { id: id.clone(), lease_token, result: None }];
    worker.ask(Ask::Ack(proto::AckBatch { sequence: 51, acks })).await;
    for sequence in 0..51 {
        assert_eq!(answer(&mut worker).await, (sequence, Ok(Bytes::new())));
    }
    let Some(Said::Results(acked)) = worker.next(60_000).await else { panic!("no results") };
    assert_eq!(acked.results[0].code, "");
    let follow = proto::FollowRequest { id, cursor: String::new() };
    let mut stream = StreamsClient::new(channel(2).await).follow(follow).await.unwrap().into_inner();
    let mut heard = Vec::new();
    while let Some(proto::FollowResponse { event, .. }) = stream.message().await.unwrap() {
        if let Some(Event::Emitted(proto::Emitted { what: Some(What::Data(text)), .. })) = event {
            heard.push(serde_json::from_slice::<u64>(&text).unwrap());
        }
    }
    assert_eq!(heard, Vec::from_iter(0..50));
}

#[tokio::test]
async fn a_run_starts_children_and_waits_for_them_without_waiting_for_answers() {
    let (id, lease_token, mut worker) = held("calls-parent").await;
    let job = Some(proto::NewJob { queue: "calls-child".into(), ..Default::default() });
    let jobs = vec![proto::NewChild { key: "job".into(), detached: false, job }];
    let spawn = proto::SpawnRequest { id: id.clone(), lease_token, jobs };
    let tasks = r#"[{"id": "a", "queue": "calls-task"}]"#.into();
    let workflow = Some(proto::StartWorkflowRequest { tasks, ..Default::default() });
    let start =
        proto::SpawnWorkflowRequest { id: id.clone(), lease_token, key: "flow".into(), detached: false, workflow };
    let wait =
        |key: &str| proto::Wait { key: key.into(), on: Some(proto::wait::On::Child(true)), ..Default::default() };
    let parks = vec![proto::Park { id, lease_token, waits: vec![wait("job"), wait("flow")], ..Default::default() }];
    worker.ask(call(1, Request::Spawn, &spawn)).await;
    worker.ask(call(2, Request::Spawn, &spawn)).await;
    worker.ask(call(3, Request::SpawnWorkflow, &start)).await;
    worker.ask(Ask::Park(proto::ParkBatch { sequence: 4, parks })).await;
    let first = proto::SpawnResponse::decode(answer(&mut worker).await.1.unwrap()).unwrap().jobs.remove(0);
    let again = proto::SpawnResponse::decode(answer(&mut worker).await.1.unwrap()).unwrap().jobs.remove(0);
    assert_eq!((first.duplicate, again.duplicate, &again.id), (false, true, &first.id));
    let flow = proto::WorkflowStatusResponse::decode(answer(&mut worker).await.1.unwrap()).unwrap();
    assert_eq!(get(&format!("/api/v1/workflows/{}", flow.id)).await.ok()["project_id"], "runs");
    let Some(Said::RunResults(parked)) = worker.next(60_000).await else { panic!("no results") };
    assert!(parked.results[0].parked, "{parked:?}");
}

#[tokio::test]
async fn a_call_is_refused_as_it_is_by_itself_and_the_stream_goes_on() {
    let (id, lease_token, mut worker) = held("calls-refused").await;
    let raw = |sequence, request| Ask::Call(proto::RunCall { sequence, request });
    let large = vec![proto::Emitted { step: "s".into(), what: Some(What::Data(vec![b'1'; 300_000].into())) }];
    let parts = proto::SpawnRequest { id: id.clone(), lease_token, jobs: vec![Default::default(); 60_000] };
    let asks = [
        (call(0, Request::Emit, &emit(&id, lease_token + 1, 0)), Err("lease_lost")),
        (call(1, Request::Emit, &emit("j0-999999999", 1, 0)), Err("not_found")),
        (
            call(2, Request::Emit, &proto::EmitRequest { events: large, ..emit(&id, lease_token, 0) }),
            Err("payload_too_large"),
        ),
        (call(3, Request::Spawn, &parts), Err("payload_too_large")),
        (raw(4, Some(Request::Spawn(vec![0xff; 9].into()))), Err("invalid_argument")),
        (raw(5, None), Err("invalid_argument")),
        (call(6, Request::Emit, &emit(&id, lease_token, 1)), Ok(())),
    ];
    let (mut expected, mut answers) = (BTreeMap::new(), BTreeMap::new());
    for (sequence, (ask, outcome)) in (0..).zip(asks) {
        worker.ask(ask).await;
        expected.insert(sequence, outcome.map_err(str::to_owned));
    }
    while answers.len() < expected.len() {
        let (sequence, outcome) = answer(&mut worker).await;
        answers.insert(sequence, outcome.map(drop));
    }
    assert_eq!(answers, expected);
}
