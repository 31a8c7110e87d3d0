//! A run as others see it.

use std::time::Duration;

use bravo_api::json::{JobAnswer, LinkAnswer};
use bravo_api::{Code, proto};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::RunStream;
use super::value::parsed;
use crate::client::Repeat;
use crate::job::millis;
use crate::net::Link;
use crate::rest::{encoded, json};
use crate::{Client, Error, NewJob};

/// How long a node may hold a question for the end of a run.
const WAIT: Duration = Duration::from_secs(10);

/// A handle to a run, or to any other job; cheap to clone.
#[derive(Clone)]
pub struct Run {
    client: Client,
    id: String,
}

/// Why a run has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The cluster could not say.
    #[error(transparent)]
    Call(#[from] Error),
    /// It failed for good.
    #[error("the run is dead: {0}")]
    Dead(String),
    /// Somebody cancelled it.
    #[error("the run is cancelled")]
    Cancelled,
    /// It has one, which is not what the caller expects.
    #[error("the result: {0}")]
    Unexpected(String),
}

impl Client {
    /// Enqueues a run with these arguments, of any size.
    pub async fn start(&self, queue: &str, args: &(impl Serialize + ?Sized)) -> Result<Run, Error> {
        let text = serde_json::to_vec(args).map_err(|error| Error::Invalid(format!("arguments: {error}")))?;
        self.start_job(NewJob::new(queue).json_text(text)).await
    }

    /// The same for a job with options. A payload above 1 MiB is kept as an artifact of the job's project, so a caller whose key
    /// is for one project names that one.
    pub async fn start_job(&self, job: NewJob) -> Result<Run, Error> {
        let jobs = self.enqueue(vec![job], None).await?;
        let job = jobs.into_iter().next().ok_or_else(|| Error::Broken("the answer has no job".into()))?;
        Ok(self.run(job.id))
    }

    /// A handle to a run, by the id of its job.
    pub fn run(&self, id: impl Into<String>) -> Run {
        Run { client: self.clone(), id: id.into() }
    }
}

impl Run {
    /// Its job's id.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits for its end, and gives what it returned.
    pub async fn result<T: DeserializeOwned>(&self) -> Result<T, RunError> {
        let job = self.end().await?;
        match proto::JobState::from(job.state.0) {
            proto::JobState::Succeeded => {
                let json = |data| proto::Payload { data, json: true };
                let result = match job.result_base64 {
                    // What a plain handler gave as bytes comes as it is over gRPC.
                    Some(_) => self.client.job(&self.id).await?.result,
                    None => job.result.map(|result| json(result.0)),
                };
                let mut result = result.unwrap_or_else(|| json("null".into()));
                self.client.make_whole(&job.project_id, job.workflow_id.is_some(), &mut result).await?;
                parsed(&result).map_err(RunError::Unexpected)
            }
            proto::JobState::Cancelled => Err(RunError::Cancelled),
            _ => Err(RunError::Dead(job.error.unwrap_or_default())),
        }
    }

    /// The job when it is over.
    async fn end(&self) -> Result<JobAnswer, Error> {
        let at = format!("/api/v1/jobs/{}?wait_ms={}", encoded(&self.id), WAIT.as_millis());
        let patient = self.client.with_deadline(self.client.deadline() + WAIT);
        loop {
            let job: JobAnswer = json(patient.read(&at).await?.1).await?;
            if job.state.0.is_final() {
                return Ok(job);
            }
        }
    }

    /// What it [emits](crate::RunContext::emit) until it is over, beginning with what the cluster still has of that.
    pub fn stream(&self) -> RunStream {
        RunStream::new(&self.client, &self.id)
    }

    /// A link by which a browser without a key follows its stream. It holds for `ttl`: ten minutes unless given, a day at most.
    pub async fn stream_link(&self, ttl: Option<Duration>) -> Result<LinkAnswer, Error> {
        let request = proto::MakeStreamLinkRequest { id: self.id.clone(), ttl_ms: ttl.map(millis) };
        let send = |link: Link, request| async move { link.runs().make_stream_link(request).await };
        self.client.call(request, Repeat::Always, send).await.map(LinkAnswer::from)
    }

    /// A link to a page at which somebody without a key answers an open question. It ends with the question, or after `ttl`.
    pub async fn answer_link(&self, name: &str, ttl: Option<Duration>) -> Result<LinkAnswer, Error> {
        let request = proto::MakeAnswerLinkRequest { id: self.id.clone(), name: name.into(), ttl_ms: ttl.map(millis) };
        let send = |link: Link, request| async move { link.runs().make_answer_link(request).await };
        self.client.call(request, Repeat::Always, send).await.map(LinkAnswer::from)
    }

    /// Answers a question; [`Code::Conflict`] if somebody did before.
    pub async fn answer(&self, name: &str, answer: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        self.signal(name, answer).await
    }

    /// Tells it something that it waits for, or will.
    pub async fn signal(&self, name: &str, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        let text = serde_json::to_vec(value).map_err(|error| Error::Invalid(format!("the signal: {error}")))?;
        self.client.signal_run(&self.id, name, text).await.map(drop)
    }

    /// Ends it if it waits, and asks its worker to stop if it is under way. One that is over stays as it is.
    pub async fn cancel(&self) -> Result<(), Error> {
        match self.client.cancel_job(&self.id).await {
            Err(Error::Refused(refusal)) if refusal.code == Code::Conflict => Ok(()),
            other => other.map(drop),
        }
    }

    /// Puts it back if it is dead or cancelled. Its finished steps stay done.
    pub async fn retry(&self) -> Result<(), Error> {
        self.client.retry_job(&self.id).await.map(drop)
    }

    /// The same, but the step with this key and all later ones are done again. `bravo run show` lists the keys.
    pub async fn retry_from(&self, key: &str) -> Result<(), Error> {
        self.client.retry_run_from(&self.id, key).await.map(drop)
    }
}
