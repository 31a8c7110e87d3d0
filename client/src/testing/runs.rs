//! The service of runs.

use bravo_api::convert::{jobs, pending, questions, runs};
use bravo_api::problem::status_of;
use bravo_api::proto;
use bravo_api::proto::runs_server::Runs;
use bravo_model::run::{Retry, SpawnWorkflow};
use bravo_model::workflow::WorkflowId;
use bravo_model::{Code, Command, Refusal, Reply, limits, view};
use tonic::{Request, Response};

use super::jobs::Answered;
use super::memory::{Node, state_of, wrong};

/// Questions of one page.
const QUESTIONS_MAX: usize = 1_000;
/// How long a link to a stream holds unless it is asked otherwise.
const STREAM_LINK_MS: u64 = 600_000;

/// A link for code that hands one on. No page is behind it.
fn nowhere(page: &str, expires_at_ms: Option<u64>) -> Response<proto::Link> {
    Response::new(proto::Link { url: format!("http://bravo.invalid/{page}?token=test"), expires_at_ms })
}

pub(super) fn result(reply: Reply) -> Option<proto::RunResult> {
    match reply {
        Reply::Runs(results) => results.into_iter().next().map(proto::RunResult::from),
        _ => None,
    }
}

#[tonic::async_trait]
impl Runs for Node {
    async fn journal(&self, request: Request<proto::JournalRequest>) -> Answered<proto::RunResults> {
        let journals = runs::journals(request.into_inner().journals).map_err(status_of)?;
        Ok(Response::new(proto::RunResults { results: self.each(journals, Command::Journal, result) }))
    }

    async fn park(&self, request: Request<proto::ParkRequest>) -> Answered<proto::RunResults> {
        let parks = runs::parks(request.into_inner().parks).map_err(status_of)?;
        Ok(Response::new(proto::RunResults { results: self.each(parks, Command::Park, result) }))
    }

    async fn spawn(&self, request: Request<proto::SpawnRequest>) -> Answered<proto::SpawnResponse> {
        let (_, spawn) = runs::spawn(request.into_inner()).map_err(status_of)?;
        match self.ask(Command::Spawn(Box::new(spawn))).map_err(status_of)? {
            Reply::Enqueued(jobs) => {
                let jobs = jobs.into_iter().map(|job| jobs::enqueued(0, job)).collect();
                Ok(Response::new(proto::SpawnResponse { jobs }))
            }
            reply => Err(wrong(&reply)),
        }
    }

    async fn spawn_workflow(
        &self,
        request: Request<proto::SpawnWorkflowRequest>,
    ) -> Answered<proto::WorkflowStatusResponse> {
        let proto::SpawnWorkflowRequest { id, lease_token: token, key, detached, workflow } = request.into_inner();
        let seq = jobs::job_id(&id).map_err(status_of)?.seq;
        let workflow = self.state.lock().workflow(workflow.unwrap_or_default()).map_err(status_of)?;
        let spawn = SpawnWorkflow { seq, token, key, is_detached: detached, workflow };
        match self.ask(Command::SpawnWorkflow(Box::new(spawn))).map_err(status_of)? {
            Reply::Workflow { seq, status } => Ok(Response::new(proto::WorkflowStatusResponse {
                id: WorkflowId { partition: 0, seq }.to_string(),
                status: proto::WorkflowStatus::from(status).into(),
            })),
            reply => Err(wrong(&reply)),
        }
    }

    async fn make_answer_link(&self, request: Request<proto::MakeAnswerLinkRequest>) -> Answered<proto::Link> {
        let proto::MakeAnswerLinkRequest { id, name, ttl_ms } = request.into_inner();
        let seq = jobs::job_id(&id).map_err(status_of)?.seq;
        let state = self.state.lock();
        let none = || status_of(Refusal::new(Code::NotFound, format!("run {id} has no open question {name:?}")));
        let asked = view::question(&state.rows, seq, &name, None).ok_or_else(none)?;
        let ends = [asked.wait.until, ttl_ms.map(|ms| state.now().saturating_add(ms))];
        Ok(nowhere("answer", ends.into_iter().flatten().min()))
    }

    async fn make_stream_link(&self, request: Request<proto::MakeStreamLinkRequest>) -> Answered<proto::Link> {
        let proto::MakeStreamLinkRequest { id, ttl_ms } = request.into_inner();
        self.job(&id).map_err(status_of)?;
        Ok(nowhere("stream", Some(self.state.lock().now().saturating_add(ttl_ms.unwrap_or(STREAM_LINK_MS)))))
    }

    async fn signal(&self, request: Request<proto::SignalRunRequest>) -> Answered<proto::JobStateResponse> {
        let (id, tell) = runs::signal(request.into_inner()).map_err(status_of)?;
        state_of(&id.to_string(), self.ask(Command::Tell(tell)).map_err(status_of)?).map(Response::new)
    }

    async fn read_journal(&self, request: Request<proto::ReadJournalRequest>) -> Answered<proto::ReadJournalResponse> {
        let proto::ReadJournalRequest { id, after } = request.into_inner();
        let seq = jobs::job_id(&id).map_err(status_of)?.seq;
        let part = view::journal(&self.state.lock().rows, seq, after, limits::JOURNAL_LEASED_BYTES);
        Ok(Response::new(proto::ReadJournalResponse { journal: Some(runs::journal(part)) }))
    }

    async fn list_pending(&self, request: Request<proto::ListPendingRequest>) -> Answered<proto::ListPendingResponse> {
        let request = request.into_inner();
        let id = jobs::job_id(&request.id).map_err(status_of)?;
        let rows = &self.state.lock().rows;
        pending::page(rows, id, view::now(rows), &request).map(Response::new).map_err(status_of)
    }

    async fn list_questions(&self, _: Request<proto::ListQuestionsRequest>) -> Answered<proto::ListQuestionsResponse> {
        let open = view::questions(&self.state.lock().rows, None, &[], QUESTIONS_MAX);
        let questions = open.iter().map(|open| runs::question(0, open)).collect();
        Ok(Response::new(proto::ListQuestionsResponse { questions, next_cursor: String::new() }))
    }

    async fn list_run_questions(
        &self,
        request: Request<proto::ListRunQuestionsRequest>,
    ) -> Answered<proto::ListQuestionsResponse> {
        let request = request.into_inner();
        let id = jobs::job_id(&request.id).map_err(status_of)?;
        let rows = &self.state.lock().rows;
        questions::page(rows, id, view::now(rows), &request).map(Response::new).map_err(status_of)
    }

    async fn retry_from(&self, request: Request<proto::RetryFromRequest>) -> Answered<proto::JobStateResponse> {
        let proto::RetryFromRequest { id, from, .. } = request.into_inner();
        let seq = jobs::job_id(&id).map_err(status_of)?.seq;
        let reply = self.ask(Command::RetryFrom(Retry { seq, from })).map_err(status_of)?;
        state_of(&id, reply).map(Response::new)
    }
}
