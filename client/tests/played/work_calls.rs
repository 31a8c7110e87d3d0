//! What a run says on its worker's stream, at a cluster in memory.

use bravo_api::proto::jobs_client::JobsClient;
use bravo_api::proto::run_call::Request;
use bravo_api::proto::run_call_result::Outcome;
use bravo_api::proto::work_request::Message as Ask;
use bravo_api::proto::work_response::Message as Said;
use bravo_client::testing::TestCluster;
use bravo_client::{NewJob, proto};
use futures_util::StreamExt;
use prost::Message;
use serde_json::json;

use crate::fake::within;

#[tokio::test]
async fn a_cluster_in_memory_takes_events_children_and_parks_on_the_stream() {
    let cluster = TestCluster::start().await.unwrap();
    let run = cluster.client().start("parent", &()).await.unwrap();
    let leased = cluster.client().lease("parent", "w", 1, std::time::Duration::ZERO, None).await.unwrap();
    let (id, lease_token) = (run.id().to_owned(), leased[0].lease_token);
    let events = vec![proto::Emitted { step: "s".into(), what: Some(proto::emitted::What::Data("1".into())) }];
    let emit = proto::EmitRequest { id: id.clone(), lease_token, events, ..Default::default() };
    let jobs = vec![proto::NewChild { key: "c".into(), detached: false, job: Some(NewJob::new("child").into()) }];
    let spawn = proto::SpawnRequest { id: id.clone(), lease_token, jobs }.encode_to_vec();
    let waits = vec![proto::Wait { key: "c".into(), on: Some(proto::wait::On::Child(true)), ..Default::default() }];
    let call = |request| Ask::Call(proto::RunCall { sequence: 1, request: Some(request) });
    let asks = [
        call(Request::Emit(emit.encode_to_vec().into())),
        call(Request::Spawn(spawn.clone().into())),
        Ask::Park(proto::ParkBatch {
            sequence: 2,
            parks: vec![proto::Park { id, lease_token, waits, ..Default::default() }],
        }),
        call(Request::Spawn(spawn.into())),
    ];
    let asks = futures_util::stream::iter(asks.map(|ask| proto::WorkRequest { message: Some(ask) }));
    let channel = tonic::transport::Channel::from_shared(cluster.url().to_owned()).unwrap().connect().await.unwrap();
    let answers = JobsClient::new(channel).work(asks).await.unwrap().into_inner();
    let answers = answers.map(|answer| match answer.unwrap().message.unwrap() {
        Said::CallResult(proto::RunCallResult { outcome: Some(Outcome::Problem(problem)), .. }) => problem.code,
        Said::CallResult(_) => "done".into(),
        Said::RunResults(said) if said.results[0].parked => "parked".into(),
        other => format!("{other:?}"),
    });
    assert_eq!(within(answers.collect::<Vec<_>>()).await, ["done", "done", "parked", "lease_lost"]);
    assert_eq!(cluster.told(&run)[0]["data"], json!(1));
}
