//! A worker's stream.

use bravo_api::convert::calls::{self, RunCall};
use bravo_api::convert::{leases, runs};
use bravo_api::problem::{refusal_of, status_of};
use bravo_api::proto;
use bravo_api::proto::runs_server::Runs;
use bravo_api::proto::streams_server::Streams;
use bravo_model::command::Lease;
use bravo_model::{Code, Command, Refusal, Reply};
use prost::Message;
use proto::work_request::Message as Asked;
use proto::work_response::Message as Told;
use tokio::sync::mpsc;
use tonic::{Request, Status, Streaming};

use super::jobs::item;
use super::memory::Node;
use super::runs::result;

type Responses = mpsc::Sender<Result<proto::WorkResponse, Status>>;

/// What is known of the worker.
#[derive(Default)]
struct Worker {
    hello: Option<leases::Worker>,
    /// Jobs that it takes.
    credits: u32,
}

/// Serves the stream until the worker ends it.
pub(super) async fn work(node: Node, mut requests: Streaming<proto::WorkRequest>, responses: Responses) {
    let mut worker = Worker::default();
    let (mut changed, mut cancels) = (node.changed.subscribe(), node.cancels.subscribe());
    loop {
        let answer = tokio::select! {
            request = requests.message() => match request {
                Ok(Some(request)) => worker.hear(&node, request).await,
                _ => return,
            },
            _ = changed.changed() => Ok(None),
            lease = cancels.recv() => {
                Ok(lease.ok().map(|lease| Told::CancelRequested(proto::CancelRequested { leases: vec![lease] })))
            }
        };
        let messages = match answer {
            Ok(answer) => answer.into_iter().chain(worker.take(&node)),
            Err(refusal) => return drop(responses.send(Err(status_of(refusal))).await),
        };
        for message in messages {
            if responses.send(Ok(proto::WorkResponse { message: Some(message) })).await.is_err() {
                return;
            }
        }
    }
}

impl Worker {
    async fn hear(&mut self, node: &Node, request: proto::WorkRequest) -> Result<Option<Told>, Refusal> {
        let of_runs = |sequence, results| Some(Told::RunResults(proto::RunBatchResults { sequence, results }));
        let (sequence, results) = match request.message {
            Some(Asked::Hello(hello)) => {
                self.hello = Some(leases::hello(hello)?);
                return Ok(None);
            }
            Some(Asked::Credit(credit)) => {
                self.credits += credit.n;
                return Ok(None);
            }
            Some(Asked::Stop(_)) => {
                self.credits = 0;
                return Ok(Some(Told::Stopped(proto::Stopped {})));
            }
            Some(Asked::Ack(batch)) => (batch.sequence, node.each(leases::acks(batch.acks)?, Command::Ack, item)),
            Some(Asked::Nack(batch)) => (batch.sequence, node.each(leases::nacks(batch.nacks)?, Command::Nack, item)),
            Some(Asked::Extend(batch)) => {
                (batch.sequence, node.each(leases::extends(batch.leases)?, Command::Extend, item))
            }
            Some(Asked::Journal(batch)) => {
                return Ok(of_runs(
                    batch.sequence,
                    node.each(runs::journals(batch.journals)?, Command::Journal, result),
                ));
            }
            Some(Asked::Park(batch)) => {
                return Ok(of_runs(batch.sequence, node.each(runs::parks(batch.parks)?, Command::Park, result)));
            }
            Some(Asked::Call(call)) => {
                return Ok(Some(Told::CallResult(calls::result(call.sequence, make(node, call.request).await))));
            }
            None => return Ok(None),
        };
        Ok(Some(Told::Results(proto::Results { sequence, results })))
    }

    /// Jobs for its credits.
    fn take(&mut self, node: &Node) -> Option<Told> {
        let hello = self.hello.as_ref().filter(|_| self.credits > 0)?;
        let mut jobs = Vec::new();
        for queue in &hello.queues {
            let lease = Lease {
                lease_ms: hello.lease_ms,
                labels: hello.labels.clone(),
                ..Lease::new(queue.clone(), hello.id.clone(), self.credits)
            };
            if self.credits > 0
                && let Ok(Reply::Leased(leased)) = node.ask(Command::Lease(lease))
            {
                self.credits -= u32::try_from(leased.jobs.len()).unwrap_or(self.credits);
                jobs.extend(node.given(leased));
            }
        }
        (!jobs.is_empty()).then(|| Told::Jobs(proto::Delivery { jobs, leader: String::new() }))
    }
}

/// Makes a call of a run as if it had come by itself; gives its response, encoded.
async fn make(node: &Node, request: Option<proto::run_call::Request>) -> Result<Vec<u8>, Refusal> {
    fn encoded(response: tonic::Response<impl Message>) -> Vec<u8> {
        response.into_inner().encode_to_vec()
    }
    let answer = match RunCall::read(request)? {
        RunCall::Spawn(request) => node.spawn(Request::new(request)).await.map(encoded),
        RunCall::SpawnWorkflow(request) => node.spawn_workflow(Request::new(*request)).await.map(encoded),
        RunCall::Emit(request) => node.emit(Request::new(request)).await.map(encoded),
    };
    answer.map_err(|status| refusal_of(&status).unwrap_or_else(|| Refusal::new(Code::Internal, status.message())))
}
