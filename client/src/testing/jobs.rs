//! The service of jobs, as far as workers and their callers need it.

use std::time::Duration;

use bravo_api::convert::{jobs, leases, reads};
use bravo_api::problem::status_of;
use bravo_api::proto;
use bravo_api::proto::enqueue_result::Outcome;
use bravo_api::proto::jobs_server::Jobs;
use bravo_model::{Code, Command, Refusal, Reply, view};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::memory::{Node, state_of, wrong};
use super::work::work;

/// Messages that a worker may not have read yet.
const RESPONSES_MAX: usize = 100;

pub(super) type Answered<T> = Result<Response<T>, Status>;

/// What became of an item of an ack, nack or extension.
pub(super) fn item(reply: Reply) -> Option<proto::ItemResult> {
    match reply {
        Reply::Items(items) => items.first().map(|result| (*result).into()),
        _ => None,
    }
}

impl Node {
    fn take_in(&self, jobs: Vec<proto::NewJob>) -> Result<proto::EnqueueResponse, Refusal> {
        match self.ask(Command::Enqueue(jobs::new_jobs(jobs)?))? {
            Reply::Enqueued(jobs) => {
                Ok(proto::EnqueueResponse { jobs: jobs.into_iter().map(|job| jobs::enqueued(0, job)).collect() })
            }
            reply => Err(Refusal::new(Code::Internal, wrong(&reply).message())),
        }
    }
}

#[tonic::async_trait]
impl Jobs for Node {
    type EnqueueStreamStream = BoxStream<'static, Result<proto::EnqueueResult, Status>>;
    type WorkStream = ReceiverStream<Result<proto::WorkResponse, Status>>;

    async fn enqueue(&self, request: Request<proto::EnqueueRequest>) -> Answered<proto::EnqueueResponse> {
        self.take_in(request.into_inner().jobs).map(Response::new).map_err(status_of)
    }

    async fn enqueue_stream(
        &self,
        request: Request<Streaming<proto::EnqueueBatch>>,
    ) -> Answered<Self::EnqueueStreamStream> {
        let node = self.clone();
        let answers = request.into_inner().map_ok(move |batch| {
            let outcome =
                node.take_in(batch.jobs).map_or_else(|refusal| Outcome::Problem(refusal.into()), Outcome::Enqueued);
            proto::EnqueueResult { id: batch.id, outcome: Some(outcome), ..Default::default() }
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn lease(&self, request: Request<proto::LeaseRequest>) -> Answered<proto::LeaseResponse> {
        let call = leases::lease(request.into_inner()).map_err(status_of)?;
        let results = self.each(call.acks, Command::Ack, item);
        let until = tokio::time::Instant::now() + Duration::from_millis(call.wait_ms);
        let mut changed = self.changed.subscribe();
        loop {
            changed.borrow_and_update();
            if tokio::time::Instant::now() < until && call.minimum.is_some_and(|min| !self.meets(&call.lease, min)) {
                drop(tokio::time::timeout_at(until, changed.changed()).await);
                continue;
            }
            let jobs = match self.ask(Command::Lease(call.lease.clone())).map_err(status_of)? {
                Reply::Leased(leased) => self.given(leased),
                reply => return Err(wrong(&reply)),
            };
            if !jobs.is_empty() || tokio::time::Instant::now() >= until {
                return Ok(Response::new(proto::LeaseResponse { jobs, results }));
            }
            drop(tokio::time::timeout_at(until, changed.changed()).await);
        }
    }

    async fn work(&self, request: Request<Streaming<proto::WorkRequest>>) -> Answered<Self::WorkStream> {
        let (responses, outgoing) = mpsc::channel(RESPONSES_MAX);
        tokio::spawn(work(self.clone(), request.into_inner(), responses));
        Ok(Response::new(outgoing.into()))
    }

    async fn ack(&self, request: Request<proto::AckRequest>) -> Answered<proto::ItemResults> {
        let acks = leases::acks(request.into_inner().acks).map_err(status_of)?;
        Ok(Response::new(proto::ItemResults { results: self.each(acks, Command::Ack, item) }))
    }

    async fn nack(&self, request: Request<proto::NackRequest>) -> Answered<proto::ItemResults> {
        let nacks = leases::nacks(request.into_inner().nacks).map_err(status_of)?;
        Ok(Response::new(proto::ItemResults { results: self.each(nacks, Command::Nack, item) }))
    }

    async fn extend(&self, request: Request<proto::ExtendRequest>) -> Answered<proto::ItemResults> {
        let extends = leases::extends(request.into_inner().leases).map_err(status_of)?;
        Ok(Response::new(proto::ItemResults { results: self.each(extends, Command::Extend, item) }))
    }

    async fn get(&self, request: Request<proto::GetJobRequest>) -> Answered<proto::Job> {
        self.job(&request.into_inner().id).map(Response::new).map_err(status_of)
    }

    async fn list(&self, request: Request<proto::ListJobsRequest>) -> Answered<proto::ListJobsResponse> {
        let (filter, page) = reads::list_jobs(request.into_inner()).map_err(status_of)?;
        let state = self.state.lock();
        let found = view::list(&state.rows, &filter, None, page.limit);
        let jobs = found.jobs.into_iter().map(|job| jobs::job(0, job, None, None)).collect();
        Ok(Response::new(proto::ListJobsResponse { jobs, as_of_ms: state.now(), ..Default::default() }))
    }

    async fn cancel(&self, request: Request<proto::CancelJobRequest>) -> Answered<proto::JobStateResponse> {
        let id = request.into_inner().id;
        let seq = jobs::job_id(&id).map_err(status_of)?.seq;
        state_of(&id, self.ask(Command::Cancel(seq)).map_err(status_of)?).map(Response::new)
    }

    async fn retry(&self, request: Request<proto::RetryJobRequest>) -> Answered<proto::JobStateResponse> {
        let id = request.into_inner().id;
        let seq = jobs::job_id(&id).map_err(status_of)?.seq;
        state_of(&id, self.ask(Command::Retry(seq)).map_err(status_of)?).map(Response::new)
    }

    async fn why(&self, request: Request<proto::WhyRequest>) -> Answered<proto::WhyResponse> {
        let seq = jobs::job_id(&request.into_inner().id).map_err(status_of)?.seq;
        let state = self.state.lock();
        let why = view::why(&state.rows, seq, state.now()).ok_or_else(|| Status::not_found("there is no such job"))?;
        let reason = why.reason.to_owned();
        Ok(Response::new(proto::WhyResponse { reason, detail: why.detail, until_at_ms: why.until }))
    }
}
