//! gRPC on the same port.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use bravo_api::problem::refusal_of;
use bravo_api::proto::jobs_client::JobsClient;
use bravo_api::proto::queues_client::QueuesClient;
use bravo_api::proto::work_request::Message as Ask;
use bravo_api::proto::work_response::Message as Said;
use bravo_api::proto::workflows_client::WorkflowsClient;
use bravo_api::proto::{self, enqueue_result::Outcome};
use bravo_model::Code;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::{HealthCheckRequest, health_check_response::ServingStatus};

use crate::harness::{call_at, nodes, own_node, restarted_node};

pub(crate) async fn channel(node: usize) -> Channel {
    channel_to(nodes()[node]).await
}

async fn channel_to(node: SocketAddr) -> Channel {
    Channel::from_shared(format!("http://{node}")).unwrap().connect().await.unwrap()
}

fn job(queue: &str) -> proto::NewJob {
    let payload = proto::Payload { data: "{\"n\":1}".into(), json: true };
    proto::NewJob { queue: queue.into(), payload: Some(payload), ..proto::NewJob::default() }
}

#[tokio::test]
async fn unary_calls_and_their_refusals() {
    let mut jobs = JobsClient::new(channel(0).await);
    let request = proto::EnqueueRequest { jobs: vec![job("unary"), job("unary")], idempotency_key: "g1".into() };
    let first = jobs.enqueue(request.clone()).await.unwrap().into_inner();
    assert_eq!(jobs.enqueue(request).await.unwrap().into_inner(), first);
    let lease = proto::LeaseRequest { queue: "unary".into(), max: Some(5), wait_ms: 2_000, ..Default::default() };
    let leased = jobs.lease(lease).await.unwrap().into_inner().jobs;
    assert_eq!(leased.len(), 2);
    let acks = leased.iter().map(|job| proto::Ack { id: job.id.clone(), lease_token: job.lease_token, result: None });
    let results = jobs.ack(proto::AckRequest { acks: acks.collect() }).await.unwrap().into_inner().results;
    assert!(results.iter().all(|result| result.code.is_empty()));
    let read = jobs.get(proto::GetJobRequest { id: leased[0].id.clone(), read: None }).await.unwrap().into_inner();
    assert_eq!(read.state(), proto::JobState::Succeeded);

    let status = jobs.get(proto::GetJobRequest { id: "j0-999999".into(), read: None }).await.unwrap_err();
    assert_eq!((status.code(), refusal_of(&status).unwrap().code), (tonic::Code::NotFound, Code::NotFound));
    let mut bad = job("unary");
    bad.priority = Some(12);
    let status = jobs.enqueue(proto::EnqueueRequest { jobs: vec![bad], ..Default::default() }).await.unwrap_err();
    assert!(refusal_of(&status).unwrap().detail.contains("jobs[0].priority"));
    let mut keyed = tonic::Request::new(proto::ListJobsRequest::default());
    keyed.metadata_mut().insert("authorization", "Bearer wrong".parse().unwrap());
    assert_eq!(jobs.list(keyed).await.unwrap_err().code(), tonic::Code::Unauthenticated);
}

#[tokio::test]
async fn a_lease_is_no_longer_than_what_clients_take_by_default_or_its_jobs_would_die_unseen() {
    let mut jobs = JobsClient::new(channel(0).await);
    for (queue, bytes, calls) in [("large", 64 << 10, 70), ("largest", 900_000, 12)] {
        let payload = proto::Payload { data: vec![0; bytes].into(), json: false };
        let large = proto::NewJob { payload: Some(payload), ..job(queue) };
        for _ in 0..calls {
            jobs.enqueue(proto::EnqueueRequest { jobs: vec![large.clone(); 2], ..Default::default() }).await.unwrap();
        }
        let mut attempts = Vec::new();
        while attempts.len() < 2 * calls {
            let lease =
                proto::LeaseRequest { queue: queue.into(), max: Some(100), wait_ms: 2_000, ..Default::default() };
            let leased = jobs.lease(lease).await.unwrap().into_inner().jobs;
            assert!(!leased.is_empty());
            attempts.extend(leased.into_iter().map(|job| job.attempt));
        }
        assert_eq!(attempts, vec![1; 2 * calls]);
    }
}

#[tokio::test]
async fn a_page_of_items_is_no_larger_than_clients_take() {
    let mut workflows = WorkflowsClient::new(channel(0).await);
    let tasks = r#"[{"id":"each","queue":"item-results","foreach":[1,2,3,4,5,6]}]"#;
    let start = proto::StartWorkflowRequest { tasks: tasks.into(), ..Default::default() };
    let id = workflows.start(start).await.unwrap().into_inner().id;
    let mut jobs = JobsClient::new(channel(0).await);
    for done in 0..6 {
        let lease = proto::LeaseRequest { queue: "item-results".into(), wait_ms: 10_000, ..Default::default() };
        let leased = jobs.lease(lease).await.unwrap().into_inner().jobs;
        let [job] = &leased[..] else { panic!("{} jobs after {done}", leased.len()) };
        let result = Some(proto::Payload { data: format!("\"{}\"", "x".repeat(1_000_000)).into(), json: true });
        let acks = vec![proto::Ack { id: job.id.clone(), lease_token: job.lease_token, result }];
        jobs.ack(proto::AckRequest { acks }).await.unwrap();
    }
    let read = Some(proto::Read::default());
    let mut asked = proto::ListItemsRequest { id: id.clone(), task_id: "each".into(), read, ..Default::default() };
    let mut indices = Vec::new();
    loop {
        let page = workflows.list_items(asked.clone()).await.unwrap().into_inner();
        indices.extend(page.items.iter().map(|item| item.index));
        if page.next_cursor.is_empty() {
            break;
        }
        asked.cursor = page.next_cursor;
    }
    assert_eq!(indices, [0, 1, 2, 3, 4, 5]);
    let whole = workflows.get(proto::GetWorkflowRequest { id, read }).await.unwrap().into_inner();
    assert!(whole.tasks[0].result_left_out);
}

#[tokio::test]
async fn a_stream_of_work_says_at_once_that_it_is_open() {
    let (asks, receiver) = mpsc::channel(1);
    let mut client = JobsClient::new(channel(0).await);
    // Nothing was said yet, and nobody waits for a job: it is the headers that come.
    let open = tokio::time::timeout(Duration::from_secs(9), client.work(ReceiverStream::new(receiver)));
    open.await.expect("before the hello").unwrap();
    drop(asks);
}

#[tokio::test]
async fn batches_stream_in_and_each_is_answered() {
    let mut jobs = JobsClient::new(channel(1).await);
    let batches = (0..200).map(|id| proto::EnqueueBatch { id, jobs: vec![job("stream"); 5], ..Default::default() });
    let answers = jobs.enqueue_stream(tokio_stream::iter(batches)).await.unwrap().into_inner();
    let answers: Vec<_> = tokio_stream::StreamExt::collect::<Vec<_>>(answers).await;
    let mut ids = BTreeSet::new();
    for answer in answers {
        let answer = answer.unwrap();
        assert!(matches!(answer.outcome, Some(Outcome::Enqueued(response)) if response.jobs.len() == 5));
        ids.insert(answer.id);
    }
    assert_eq!(ids.len(), 200);
    let mut queues = QueuesClient::new(channel(0).await);
    let queue = queues.get(proto::GetQueueRequest { name: "stream".into(), read: None }).await.unwrap().into_inner();
    assert_eq!(queue.counts.unwrap().ready, 1_000);
}

pub(crate) struct Worker {
    asks: mpsc::Sender<proto::WorkRequest>,
    answers: Streaming<proto::WorkResponse>,
}

impl Worker {
    async fn open(node: usize, queues: &[&str]) -> Self {
        Self::open_as("streamer", node, queues).await
    }

    pub(crate) async fn open_as(worker_id: &str, node: usize, queues: &[&str]) -> Self {
        Self::on(channel(node).await, worker_id, queues).await
    }

    async fn on(channel: Channel, worker_id: &str, queues: &[&str]) -> Self {
        let (asks, receiver) = mpsc::channel(64);
        let hello = proto::Hello {
            worker_id: worker_id.into(),
            queues: queues.iter().map(ToString::to_string).collect(),
            capacity: 100,
            ..Default::default()
        };
        asks.send(proto::WorkRequest { message: Some(Ask::Hello(hello)) }).await.unwrap();
        let mut client = JobsClient::new(channel);
        let answers = client.work(ReceiverStream::new(receiver)).await.unwrap().into_inner();
        Self { asks, answers }
    }

    pub(crate) async fn ask(&self, message: Ask) {
        self.asks.send(proto::WorkRequest { message: Some(message) }).await.unwrap();
    }

    pub(crate) async fn next(&mut self, patience: u64) -> Option<Said> {
        let next = tokio::time::timeout(Duration::from_millis(patience), self.answers.message()).await;
        next.ok()?.unwrap()?.message
    }

    async fn jobs(&mut self, wanted: usize) -> Vec<proto::LeasedJob> {
        let mut jobs = Vec::new();
        while jobs.len() < wanted {
            match self.next(10_000).await {
                Some(Said::Jobs(delivery)) => jobs.extend(delivery.jobs),
                other => panic!("{other:?} after {} jobs", jobs.len()),
            }
        }
        jobs
    }
}

#[tokio::test]
async fn a_worker_gets_as_many_jobs_as_it_granted_from_whatever_queue_has_them() {
    let mut jobs = JobsClient::new(channel(2).await);
    let mut worker = Worker::open(0, &["left", "right", "empty"]).await;
    worker.ask(Ask::Credit(proto::Credit { n: 30 })).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    let many = vec![job("right"); 50];
    jobs.enqueue(proto::EnqueueRequest { jobs: many, ..Default::default() }).await.unwrap();
    let got = worker.jobs(30).await;
    assert_eq!(got.len(), 30);
    assert!(worker.next(300).await.is_none(), "more than was granted");

    let acks: Vec<_> =
        got.iter().map(|job| proto::Ack { id: job.id.clone(), lease_token: job.lease_token, result: None }).collect();
    worker.ask(Ask::Ack(proto::AckBatch { sequence: 7, acks })).await;
    match worker.next(5_000).await {
        Some(Said::Results(results)) => {
            assert_eq!((results.sequence, results.results.len()), (7, 30));
            assert!(results.results.iter().all(|result| result.code.is_empty()));
        }
        other => panic!("{other:?}"),
    }
    jobs.enqueue(proto::EnqueueRequest { jobs: vec![job("left"); 10], ..Default::default() }).await.unwrap();
    worker.ask(Ask::Credit(proto::Credit { n: 100 })).await;
    let queues: BTreeSet<String> = worker.jobs(30).await.into_iter().map(|job| job.queue).collect();
    assert_eq!(queues.len(), 2);

    worker.ask(Ask::Stop(proto::Stop::default())).await;
    let said = worker.next(5_000).await;
    assert!(matches!(said, Some(Said::Stopped(_))), "{said:?}");
    jobs.enqueue(proto::EnqueueRequest { jobs: vec![job("left")], ..Default::default() }).await.unwrap();
    assert!(worker.next(300).await.is_none(), "a job after stop");
    drop(worker.asks);
    assert!(worker.answers.message().await.unwrap().is_none());
}

#[tokio::test]
async fn the_queues_of_a_worker_take_turns_while_each_has_a_backlog() {
    // Its node has one thread, this one, as on a small machine.
    let (node, _) = own_node(|_| {}).await;
    let mut jobs = JobsClient::new(channel_to(node).await);
    let backlogs = [vec![job("a"); 200], vec![job("b"); 200]].concat();
    jobs.enqueue(proto::EnqueueRequest { jobs: backlogs, ..Default::default() }).await.unwrap();
    let mut worker = Worker::on(channel_to(node).await, "w", &["a", "b"]).await;
    let mut of_a = 0;
    for _ in 0..60 {
        worker.ask(Ask::Credit(proto::Credit { n: 1 })).await;
        of_a += worker.jobs(1).await.iter().filter(|job| job.queue == "a").count();
    }
    assert!((10..=50).contains(&of_a), "{of_a}");
}

#[tokio::test]
async fn a_worker_that_does_not_read_is_leased_a_bounded_number_of_bytes_and_the_rest_when_it_reads() {
    let (node, _) = own_node(|_| {}).await;
    let mut jobs = JobsClient::new(channel_to(node).await);
    let payload = Some(proto::Payload { data: vec![0; 1_000_000].into(), json: false });
    let large = proto::NewJob { payload, ..job("q") };
    for _ in 0..40 {
        jobs.enqueue(proto::EnqueueRequest { jobs: vec![large.clone(); 2], ..Default::default() }).await.unwrap();
    }
    let mut worker = Worker::on(channel_to(node).await, "w", &["q"]).await;
    worker.ask(Ask::Credit(proto::Credit { n: 1_000 })).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let queue = call_at(node, http::Method::GET, "/api/v1/queues/q", &[], "").await.ok();
    assert!(queue["leased"].as_u64().unwrap() < 60, "{queue}");
    assert_eq!(worker.jobs(80).await.len(), 80);
}

#[tokio::test]
async fn what_came_before_a_message_that_ends_the_stream_is_answered() {
    let mut jobs = JobsClient::new(channel(1).await);
    jobs.enqueue(proto::EnqueueRequest { jobs: vec![job("before")], ..Default::default() }).await.unwrap();
    let mut worker = Worker::open(0, &["before"]).await;
    worker.ask(Ask::Credit(proto::Credit { n: 1 })).await;
    let leased = worker.jobs(1).await.remove(0);
    let ack = proto::Ack { id: leased.id, lease_token: leased.lease_token, result: None };
    worker.ask(Ask::Ack(proto::AckBatch { sequence: 1, acks: vec![ack.clone()] })).await;
    worker.ask(Ask::Ack(proto::AckBatch { sequence: 2, acks: vec![ack; 1_001] })).await;
    match worker.next(5_000).await {
        Some(Said::Results(results)) => assert_eq!((results.sequence, results.results[0].code.as_str()), (1, "")),
        other => panic!("{other:?}"),
    }
    assert_eq!(worker.answers.message().await.unwrap_err().code(), tonic::Code::InvalidArgument);
}

#[tokio::test]
async fn a_run_writes_and_waits_on_its_workers_stream_and_comes_back_there_with_its_journal() {
    let mut jobs = JobsClient::new(channel(1).await);
    jobs.enqueue(proto::EnqueueRequest { jobs: vec![job("streamed-run")], ..Default::default() }).await.unwrap();
    let mut worker = Worker::open_as("runner", 0, &["streamed-run"]).await;
    worker.ask(Ask::Credit(proto::Credit { n: 1 })).await;
    let proto::LeasedJob { id, lease_token, .. } = worker.jobs(1).await.remove(0);
    let entries = vec![proto::JournalEntry { key: "step".into(), ..Default::default() }];
    let journals = vec![proto::Journal { id: id.clone(), lease_token, lease_ms: None, entries }];
    let wait = proto::Wait { key: "pause".into(), end: Some(proto::wait::End::DelayMs(1)), ..Default::default() };
    let parks = vec![proto::Park { id, lease_token, waits: vec![wait], ..Default::default() }];
    let journal = Ask::Journal(proto::JournalBatch { sequence: 1, journals });
    for (sequence, ask) in [(1, journal), (2, Ask::Park(proto::ParkBatch { sequence: 2, parks }))] {
        worker.ask(ask).await;
        let Some(Said::RunResults(said)) = worker.next(20_000).await else { panic!("no results") };
        assert_eq!((said.sequence, &*said.results[0].code, said.results[0].parked), (sequence, "", sequence == 2));
    }
    worker.ask(Ask::Credit(proto::Credit { n: 1 })).await;
    let journal = worker.jobs(1).await.remove(0).journal.unwrap();
    assert_eq!(journal.entries.iter().map(|entry| &entry.key).collect::<Vec<_>>(), ["step", "pause"]);
}

#[tokio::test]
async fn a_worker_is_told_of_a_cancel_at_once_whichever_nodes_it_goes_through() {
    let mut jobs = JobsClient::new(channel(2).await);
    let mut worker = Worker::open_as("canceller", 0, &["unwanted"]).await;
    worker.ask(Ask::Credit(proto::Credit { n: 100 })).await;
    // Spread over the partitions, so that each node leads some of them.
    let keyed = |n: usize| proto::NewJob { order_key: Some(format!("k{n}")), ..job("unwanted") };
    let many = (0..24).map(keyed).collect();
    jobs.enqueue(proto::EnqueueRequest { jobs: many, ..Default::default() }).await.unwrap();
    let mut leases: BTreeSet<(String, u64)> =
        worker.jobs(24).await.into_iter().map(|job| (job.id, job.lease_token)).collect();
    let mut clients = [jobs, JobsClient::new(channel(0).await), JobsClient::new(channel(1).await)];
    for (n, (id, _)) in leases.iter().enumerate() {
        for _ in 0..2 {
            let answer = clients[n % 3].cancel(proto::CancelJobRequest { id: id.clone() }).await.unwrap().into_inner();
            assert_eq!(answer.state(), proto::JobState::Leased);
        }
    }
    while !leases.is_empty() {
        // The leases last 30 s and nothing was extended.
        match worker.next(3_000).await {
            Some(Said::CancelRequested(cancel)) => {
                for lease in cancel.leases {
                    assert!(leases.remove(&(lease.id.clone(), lease.lease_token)), "told twice: {lease:?}");
                }
            }
            other => panic!("{other:?}, and nothing of {leases:?}"),
        }
    }
    assert!(worker.next(200).await.is_none(), "told twice");
}

#[tokio::test]
async fn a_stream_that_does_not_greet_is_refused() {
    let credit = proto::WorkRequest { message: Some(Ask::Credit(proto::Credit { n: 1 })) };
    let mut client = JobsClient::new(channel(0).await);
    let mut answers = client.work(tokio_stream::iter([credit])).await.unwrap().into_inner();
    let status = answers.message().await.unwrap_err();
    assert_eq!(refusal_of(&status).unwrap().code, Code::InvalidArgument);
}

#[tokio::test]
async fn health_and_reflection() {
    let mut health = HealthClient::new(channel(0).await);
    for service in ["", "bravo.v1.Jobs"] {
        let mut serving = false;
        for _ in 0..40 {
            let answer = health.check(HealthCheckRequest { service: service.into() }).await.unwrap().into_inner();
            serving = answer.status() == ServingStatus::Serving;
            if serving {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert!(serving, "{service:?}");
    }
    use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1::{
        ServerReflectionRequest, server_reflection_request::MessageRequest, server_reflection_response::MessageResponse,
    };
    let mut reflection = ServerReflectionClient::new(channel(0).await);
    let ask = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut answers = reflection.server_reflection_info(tokio_stream::iter([ask])).await.unwrap().into_inner();
    let Some(MessageResponse::ListServicesResponse(list)) = answers.message().await.unwrap().unwrap().message_response
    else {
        panic!("no list")
    };
    let names: BTreeSet<String> = list.service.into_iter().map(|service| service.name).collect();
    for name in ["bravo.v1.Jobs", "bravo.v1.Queues", "bravo.v1.Cluster", "bravo.v1.Templates", "grpc.health.v1.Health"]
    {
        assert!(names.contains(name), "{name} is not in {names:?}");
    }
    // Clients of the older version ask and are answered in the same words.
    use tonic_reflection::pb::v1alpha::{self, server_reflection_client::ServerReflectionClient as OlderClient};
    let symbol = v1alpha::server_reflection_request::MessageRequest::FileContainingSymbol("bravo.v1.Jobs".into());
    let ask = v1alpha::ServerReflectionRequest { host: String::new(), message_request: Some(symbol) };
    let mut older = OlderClient::new(channel(0).await);
    let mut answers = older.server_reflection_info(tokio_stream::iter([ask])).await.unwrap().into_inner();
    let answer = answers.message().await.unwrap().unwrap().message_response;
    assert!(matches!(answer, Some(v1alpha::server_reflection_response::MessageResponse::FileDescriptorResponse(_))));
}

#[tokio::test]
async fn a_page_of_jobs_is_no_larger_than_clients_take_unless_told_otherwise() {
    let metadata = format!(r#"{{"notes":"{}"}}"#, "x".repeat(15_000)).into();
    let jobs = vec![proto::NewJob { metadata, ..job("wordy") }; 100];
    let mut client = JobsClient::new(channel(0).await);
    for _ in 0..4 {
        client.enqueue(proto::EnqueueRequest { jobs: jobs.clone(), ..Default::default() }).await.unwrap();
    }
    let (mut seen, mut cursor, mut pages) = (BTreeSet::new(), String::new(), 0);
    loop {
        let page = proto::ListJobsRequest { queue: "wordy".into(), limit: Some(1_000), cursor, ..Default::default() };
        let page = client.list(page).await.unwrap().into_inner();
        seen.extend(page.jobs.into_iter().map(|job| job.id));
        (cursor, pages) = (page.next_cursor, pages + 1);
        if cursor.is_empty() {
            break;
        }
    }
    assert_eq!(seen.len(), 400);
    assert!(pages > 1);
}

#[tokio::test]
async fn what_the_library_refuses_by_itself_has_a_code() {
    let mut jobs = JobsClient::new(channel(0).await).max_encoding_message_size(usize::MAX);
    let payload = proto::Payload { data: vec![0; 20 << 20].into(), json: false };
    let large = proto::NewJob { payload: Some(payload), ..job("coded") };
    let status = jobs.enqueue(proto::EnqueueRequest { jobs: vec![large], ..Default::default() }).await.unwrap_err();
    assert_eq!(refusal_of(&status).map(|refusal| refusal.code), Some(Code::PayloadTooLarge), "{status:?}");
    let mut grpc = tonic::client::Grpc::new(channel(0).await);
    grpc.ready().await.unwrap();
    let path = http::uri::PathAndQuery::from_static("/bravo.v1.Jobs/Nothing");
    let codec = tonic_prost::ProstCodec::<proto::GetJobRequest, proto::Job>::default();
    let asked = tonic::Request::new(proto::GetJobRequest::default());
    let status = grpc.unary(asked, path, codec).await.unwrap_err();
    assert_eq!(refusal_of(&status).map(|refusal| refusal.code), Some(Code::MethodNotAllowed), "{status:?}");
}

#[tokio::test]
async fn a_stream_of_batches_has_no_key_of_its_own() {
    let mut jobs = JobsClient::new(channel(0).await);
    let mut request = tonic::Request::new(tokio_stream::iter([proto::EnqueueBatch::default()]));
    request.metadata_mut().insert("idempotency-key", "all".parse().unwrap());
    let refusal = refusal_of(&jobs.enqueue_stream(request).await.unwrap_err()).unwrap();
    assert!(refusal.code == Code::InvalidArgument && refusal.detail.contains("idempotency_key"), "{refusal:?}");
}

#[tokio::test]
async fn a_node_that_stops_says_so_to_those_who_did_not_end_their_streams() {
    let mut ends = None;
    restarted_node(async |address| {
        let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
        let (batches, receiver) = mpsc::channel(4);
        batches.send(proto::EnqueueBatch { id: 1, jobs: vec![job("left")], ..Default::default() }).await.unwrap();
        let mut jobs = JobsClient::new(channel.clone());
        let mut answers = jobs.enqueue_stream(ReceiverStream::new(receiver)).await.unwrap().into_inner();
        assert_eq!(answers.message().await.unwrap().unwrap().id, 1);
        let mut events = proto::events_client::EventsClient::new(channel);
        let mut events = events.watch(proto::WatchRequest::default()).await.unwrap().into_inner();
        ends = Some(tokio::spawn(async move {
            let enqueued = answers.message().await.map(drop);
            drop(batches);
            let watched = loop {
                match events.message().await {
                    Ok(told) => assert!(told.is_some(), "it ended as if all had been told"),
                    Err(status) => break status,
                }
            };
            (enqueued.unwrap_err(), watched)
        }));
    })
    .await;
    let (enqueued, watched) = ends.unwrap().await.unwrap();
    for status in [enqueued, watched] {
        assert_eq!(refusal_of(&status).map(|refusal| refusal.code), Some(Code::Shed), "{status:?}");
    }
}
