//! A node that a test plays: it answers the streams as the test's script says.

mod events;
mod workflows;

use std::sync::Arc;
use std::time::Duration;

use bravo_api::proto::cluster_server::{Cluster, ClusterServer};
use bravo_api::proto::events_server::EventsServer;
use bravo_api::proto::jobs_server::{Jobs, JobsServer};
use bravo_api::proto::templates_server::{Templates, TemplatesServer};
use bravo_api::proto::work_request::Message as Request_;
use bravo_api::proto::work_response::Message as Response_;
use bravo_api::proto::workflows_server::WorkflowsServer;
use bravo_api::{MESSAGE_BYTES_MAX, proto};
use bravo_client::Client;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio_stream::wrappers::{TcpListenerStream, UnboundedReceiverStream};
use tonic::{Request, Response, Status, Streaming};

/// How long a test waits for what must come.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);

type Outgoing<T> = mpsc::UnboundedSender<Result<T, Status>>;
type Stream<T> = UnboundedReceiverStream<Result<T, Status>>;

/// An enqueue stream, from the node's side.
pub(crate) struct EnqueueEnd {
    pub(crate) batches: Streaming<proto::EnqueueBatch>,
    pub(crate) answers: Outgoing<proto::EnqueueResult>,
    key_prefix: String,
    /// The node that is said to have had to be asked.
    pub(crate) leader: String,
}

/// A worker's stream, from the node's side.
pub(crate) struct WorkEnd {
    pub(crate) requests: Streaming<proto::WorkRequest>,
    pub(crate) responses: Outgoing<proto::WorkResponse>,
    /// The node that jobs are said to come from.
    pub(crate) leader: String,
}

/// A node that a test plays.
pub(crate) struct Node {
    pub(crate) url: String,
    pub(crate) enqueues: mpsc::UnboundedReceiver<EnqueueEnd>,
    pub(crate) works: mpsc::UnboundedReceiver<WorkEnd>,
    pub(crate) shared: Arc<Shared>,
    task: AbortHandle,
}

#[derive(Default)]
pub(crate) struct Shared {
    /// Public addresses that `Cluster.Get` tells.
    pub(crate) members: Mutex<Vec<String>>,
    /// What `Cluster.Digest` tells.
    pub(crate) digests: Mutex<Vec<proto::PartitionDigest>>,
    /// What the next unary reads answer, in order; then ok.
    pub(crate) refusals: Mutex<Vec<Status>>,
    /// States of the job that is read, in order; then it has succeeded.
    pub(crate) states: Mutex<Vec<proto::JobState>>,
    /// Idempotency keys of unary enqueues.
    pub(crate) keys: Mutex<Vec<String>>,
    /// Jobs of unary enqueues.
    pub(crate) jobs: Mutex<Vec<proto::NewJob>>,
    /// Names of the templates that were put.
    pub(crate) templates: Mutex<Vec<String>>,
    /// Their documents.
    pub(crate) documents: Mutex<Vec<bytes::Bytes>>,
    /// Workflows that were started.
    pub(crate) started: Mutex<Vec<proto::StartWorkflowRequest>>,
    /// Signals that were sent: names and payloads.
    pub(crate) signals: Mutex<Vec<(String, Vec<u8>)>>,
    /// Tasks that were added.
    pub(crate) added: Mutex<Vec<proto::AddTasksRequest>>,
    /// The authorization header of the last unary call.
    pub(crate) authorization: Mutex<Option<String>>,
}

struct Service {
    enqueues: mpsc::UnboundedSender<EnqueueEnd>,
    works: mpsc::UnboundedSender<WorkEnd>,
    shared: Arc<Shared>,
}

impl Node {
    pub(crate) async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (enqueues, enqueue_ends) = mpsc::unbounded_channel();
        let (works, work_ends) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared::default());
        let service = Arc::new(Service { enqueues, works, shared: shared.clone() });
        // The handle aborts the server and with it every connection, as a crash does.
        let task = tokio::spawn(async move {
            let jobs = JobsServer::from_arc(service.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let server = tonic::transport::Server::builder();
            let mut server = server.initial_stream_window_size(1 << 20);
            let router = server.add_service(jobs).add_service(ClusterServer::from_arc(service.clone()));
            let router = router.add_service(TemplatesServer::from_arc(service.clone()));
            let router = router.add_service(EventsServer::from_arc(service.clone()));
            let router = router.add_service(WorkflowsServer::from_arc(service));
            router.serve_with_incoming(TcpListenerStream::new(listener)).await.unwrap();
        });
        Self { url, enqueues: enqueue_ends, works: work_ends, shared, task: task.abort_handle() }
    }

    /// No new connection is taken any more. Streams that the test holds it must drop itself.
    pub(crate) fn stop(&self) {
        self.task.abort();
    }

    pub(crate) fn address(&self) -> String {
        self.url.trim_start_matches("http://").to_owned()
    }

    pub(crate) async fn enqueue_stream(&mut self) -> EnqueueEnd {
        within(self.enqueues.recv()).await.unwrap()
    }

    pub(crate) async fn work_stream(&mut self) -> WorkEnd {
        within(self.works.recv()).await.unwrap()
    }
}

pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("in time")
}

pub(crate) fn client(nodes: &[&Node]) -> Client {
    let builder = nodes.iter().fold(Client::builder(), |builder, node| builder.server(&node.url));
    builder.deadline(PATIENCE).api_key("secret").build().unwrap()
}

impl EnqueueEnd {
    pub(crate) async fn batch(&mut self) -> proto::EnqueueBatch {
        within(self.batches.message()).await.unwrap().unwrap()
    }

    /// Takes every job in; its id is made from its payload.
    pub(crate) fn accept(&self, batch: &proto::EnqueueBatch) {
        let job = |job: &proto::NewJob| proto::EnqueuedJob {
            id: String::from_utf8(job.payload.clone().unwrap().data.to_vec()).unwrap(),
            state: proto::JobState::Ready.into(),
            ..Default::default()
        };
        let jobs = batch.jobs.iter().map(job).collect();
        self.answer(batch.id, proto::enqueue_result::Outcome::Enqueued(proto::EnqueueResponse { jobs }));
    }

    /// What the next keys had better begin with is said with every answer from now on.
    pub(crate) fn recommend(&mut self, key_prefix: &str) {
        self.key_prefix = key_prefix.into();
    }

    pub(crate) fn refuse(&self, batch: &proto::EnqueueBatch, code: &str) {
        self.refuse_for(batch, code, "no");
    }

    pub(crate) fn refuse_for(&self, batch: &proto::EnqueueBatch, code: &str, detail: &str) {
        let problem = proto::Problem { code: code.into(), detail: detail.into(), retry_after_ms: None };
        self.answer(batch.id, proto::enqueue_result::Outcome::Problem(problem));
    }

    fn answer(&self, id: u64, outcome: proto::enqueue_result::Outcome) {
        let (key_prefix, leader) = (self.key_prefix.clone(), self.leader.clone());
        self.answers.send(Ok(proto::EnqueueResult { id, outcome: Some(outcome), key_prefix, leader })).unwrap();
    }
}

impl WorkEnd {
    /// The next message; none when the worker half-closed.
    pub(crate) async fn next(&mut self) -> Option<Request_> {
        let message = within(self.requests.message()).await.unwrap();
        message.map(|request| request.message.unwrap())
    }

    /// The next message that is not a credit.
    pub(crate) async fn next_but_credit(&mut self) -> Option<Request_> {
        loop {
            match self.next().await {
                Some(Request_::Credit(_)) => (),
                other => return other,
            }
        }
    }

    pub(crate) async fn hello(&mut self) -> proto::Hello {
        match self.next().await {
            Some(Request_::Hello(hello)) => hello,
            other => panic!("hello comes first, not {other:?}"),
        }
    }

    pub(crate) async fn credit(&mut self) -> u32 {
        match self.next().await {
            Some(Request_::Credit(credit)) => credit.n,
            other => panic!("a credit, not {other:?}"),
        }
    }

    pub(crate) async fn acks(&mut self) -> proto::AckBatch {
        match self.next_but_credit().await {
            Some(Request_::Ack(batch)) => batch,
            other => panic!("acks, not {other:?}"),
        }
    }

    pub(crate) async fn nacks(&mut self) -> proto::NackBatch {
        match self.next_but_credit().await {
            Some(Request_::Nack(batch)) => batch,
            other => panic!("nacks, not {other:?}"),
        }
    }

    pub(crate) async fn extends(&mut self) -> proto::ExtendBatch {
        match self.next_but_credit().await {
            Some(Request_::Extend(batch)) => batch,
            other => panic!("extensions, not {other:?}"),
        }
    }

    pub(crate) fn send(&self, message: Response_) {
        self.responses.send(Ok(proto::WorkResponse { message: Some(message) })).unwrap();
    }

    pub(crate) fn push(&self, jobs: Vec<proto::LeasedJob>) {
        self.send(Response_::Jobs(proto::Delivery { jobs, leader: self.leader.clone() }));
    }

    /// Answers a batch: one code per item.
    pub(crate) fn results(&self, sequence: u64, codes: &[&str]) {
        let result = |code: &&str| proto::ItemResult { code: (*code).into(), ..Default::default() };
        let results = codes.iter().map(result).collect();
        self.send(Response_::Results(proto::Results { sequence, results }));
    }
}

pub(crate) fn job(number: u64, lease_ms: u64) -> proto::LeasedJob {
    proto::LeasedJob {
        id: format!("j0-{number}"),
        queue: "q".into(),
        project_id: "default".into(),
        payload: Some(proto::Payload { data: number.to_string().into(), json: true }),
        attempt: 1,
        lease_token: 10 + number,
        lease_ms,
        ..Default::default()
    }
}

#[tonic::async_trait]
impl Jobs for Service {
    type EnqueueStreamStream = Stream<proto::EnqueueResult>;
    type WorkStream = Stream<proto::WorkResponse>;

    async fn enqueue_stream(
        &self,
        request: Request<Streaming<proto::EnqueueBatch>>,
    ) -> Result<Response<Self::EnqueueStreamStream>, Status> {
        assert_eq!(request.metadata().get("authorization").unwrap(), "Bearer secret");
        let (answers, outgoing) = mpsc::unbounded_channel();
        let (key_prefix, leader) = (String::new(), String::new());
        drop(self.enqueues.send(EnqueueEnd { batches: request.into_inner(), answers, key_prefix, leader }));
        Ok(Response::new(outgoing.into()))
    }

    async fn work(
        &self,
        request: Request<Streaming<proto::WorkRequest>>,
    ) -> Result<Response<Self::WorkStream>, Status> {
        let (responses, outgoing) = mpsc::unbounded_channel();
        drop(self.works.send(WorkEnd { requests: request.into_inner(), responses, leader: String::new() }));
        Ok(Response::new(outgoing.into()))
    }

    async fn enqueue(
        &self,
        request: Request<proto::EnqueueRequest>,
    ) -> Result<Response<proto::EnqueueResponse>, Status> {
        let request = request.into_inner();
        self.shared.keys.lock().push(request.idempotency_key);
        let jobs = vec![proto::EnqueuedJob { id: "j0-1".into(), ..Default::default() }; request.jobs.len()];
        self.shared.jobs.lock().extend(request.jobs);
        self.next_answer()?;
        Ok(Response::new(proto::EnqueueResponse { jobs }))
    }

    async fn get(&self, request: Request<proto::GetJobRequest>) -> Result<Response<proto::Job>, Status> {
        let header = request.metadata().get("authorization").and_then(|value| value.to_str().ok());
        *self.shared.authorization.lock() = header.map(ToOwned::to_owned);
        self.next_answer()?;
        let mut states = self.shared.states.lock();
        let state = if states.is_empty() { proto::JobState::Succeeded } else { states.remove(0) };
        Ok(Response::new(proto::Job { id: request.into_inner().id, state: state.into(), ..Default::default() }))
    }

    async fn retry(&self, _: Request<proto::RetryJobRequest>) -> Result<Response<proto::JobStateResponse>, Status> {
        self.next_answer()?;
        Ok(Response::new(proto::JobStateResponse::default()))
    }

    async fn lease(&self, _: Request<proto::LeaseRequest>) -> Result<Response<proto::LeaseResponse>, Status> {
        Err(unused())
    }

    async fn ack(&self, _: Request<proto::AckRequest>) -> Result<Response<proto::ItemResults>, Status> {
        Err(unused())
    }

    async fn nack(&self, _: Request<proto::NackRequest>) -> Result<Response<proto::ItemResults>, Status> {
        Err(unused())
    }

    async fn extend(&self, _: Request<proto::ExtendRequest>) -> Result<Response<proto::ItemResults>, Status> {
        Err(unused())
    }

    async fn list(&self, _: Request<proto::ListJobsRequest>) -> Result<Response<proto::ListJobsResponse>, Status> {
        Err(unused())
    }

    async fn cancel(&self, _: Request<proto::CancelJobRequest>) -> Result<Response<proto::JobStateResponse>, Status> {
        Err(unused())
    }

    async fn why(&self, _: Request<proto::WhyRequest>) -> Result<Response<proto::WhyResponse>, Status> {
        Err(unused())
    }
}

impl Service {
    fn next_answer(&self) -> Result<(), Status> {
        let mut refusals = self.shared.refusals.lock();
        if refusals.is_empty() { Ok(()) } else { Err(refusals.remove(0)) }
    }
}

#[tonic::async_trait]
impl Cluster for Service {
    async fn get(&self, _: Request<proto::GetClusterRequest>) -> Result<Response<proto::ClusterView>, Status> {
        let node = |(index, public): (usize, &String)| proto::Node {
            id: index as u64 + 1,
            public: public.clone(),
            ..Default::default()
        };
        let nodes = self.shared.members.lock().iter().enumerate().map(node).collect();
        Ok(Response::new(proto::ClusterView { name: "test".into(), nodes, ..Default::default() }))
    }

    async fn digest(&self, _: Request<proto::DigestRequest>) -> Result<Response<proto::DigestResponse>, Status> {
        Ok(Response::new(proto::DigestResponse { partitions: self.shared.digests.lock().clone(), meta: None }))
    }

    async fn get_placement(
        &self,
        _: Request<proto::GetPlacementRequest>,
    ) -> Result<Response<proto::Placement>, Status> {
        Err(unused())
    }

    async fn put_placement(
        &self,
        _: Request<proto::PutPlacementRequest>,
    ) -> Result<Response<proto::Placement>, Status> {
        Err(unused())
    }

    async fn add_member(&self, _: Request<proto::AddMemberRequest>) -> Result<Response<proto::Node>, Status> {
        Err(unused())
    }

    async fn remove_member(
        &self,
        _: Request<proto::RemoveMemberRequest>,
    ) -> Result<Response<proto::RemoveMemberResponse>, Status> {
        Err(unused())
    }

    async fn transfer(&self, _: Request<proto::TransferRequest>) -> Result<Response<proto::TransferResponse>, Status> {
        Err(unused())
    }
}

#[tonic::async_trait]
impl Templates for Service {
    async fn put(
        &self,
        request: Request<proto::PutTemplateRequest>,
    ) -> Result<Response<proto::PutTemplateResponse>, Status> {
        self.next_answer()?;
        let proto::PutTemplateRequest { name, document, .. } = request.into_inner();
        self.shared.templates.lock().push(name.clone());
        self.shared.documents.lock().push(document.clone());
        let template = proto::Template { name, version: 3, document, ..Default::default() };
        Ok(Response::new(proto::PutTemplateResponse { template: Some(template), created: false, changed: true }))
    }

    async fn get(&self, request: Request<proto::GetTemplateRequest>) -> Result<Response<proto::Template>, Status> {
        let proto::GetTemplateRequest { name, version, .. } = request.into_inner();
        let document = r#"{"description":"d","tasks":[ {"id":"a"} ]}"#.into();
        let version = version.unwrap_or(3);
        Ok(Response::new(proto::Template { name, version, document, ..Default::default() }))
    }

    async fn list(
        &self,
        _: Request<proto::ListTemplatesRequest>,
    ) -> Result<Response<proto::ListTemplatesResponse>, Status> {
        Err(unused())
    }

    async fn delete(
        &self,
        _: Request<proto::DeleteTemplateRequest>,
    ) -> Result<Response<proto::DeleteTemplateResponse>, Status> {
        Err(unused())
    }

    async fn preview(
        &self,
        _: Request<proto::PreviewTemplateRequest>,
    ) -> Result<Response<proto::PreviewTemplateResponse>, Status> {
        Err(unused())
    }
}

fn unused() -> Status {
    Status::unimplemented("not played")
}
