//! Reads what a place shows, and nothing else: a view that nobody looks at costs the cluster nothing.

use std::sync::Arc;
use std::time::Duration;

use bravo_client::json::{
    EntryAnswer, JobAnswer, JobListAnswer, QuestionAnswer, QuestionListAnswer, ScalingEventListAnswer,
    ScalingListAnswer, WhyAnswer, WorkflowAnswer,
};
use bravo_client::proto::{self, JobState};
use bravo_client::{Client, Code, Error, Timestamp};
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;

use super::look::{Look, look};
use super::page::Page;
use super::place::Place;
use super::views::{cluster, jobs, scaling, workflows};
use crate::run::waiting::ASKED_AT_ONCE;

/// Rows of a page of a list.
const LIMIT: Option<u32> = Some(50);
/// Questions of a project among which those of one run are sought, at a node that cannot list them by run.
const QUESTIONS_SOUGHT: Option<u32> = Some(1_000);

pub(super) struct Reader<'a> {
    client: &'a Client,
    /// How many queues and workers the view of the cluster has.
    rows: usize,
    /// What the next rates are measured from.
    last: Mutex<Option<Arc<Look>>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(client: &'a Client, rows: usize) -> Self {
        Self { client, rows, last: Mutex::default() }
    }

    /// Reads a place after a pause.
    pub(super) async fn read(&self, place: Place, pause: Duration) -> Result<Page, Error> {
        tokio::time::sleep(pause).await;
        let (client, now) = (self.client, Timestamp::now());
        if !matches!(place, Place::Cluster | Place::Queues) {
            // A rate over all the time in other views would pass for the present one.
            *self.last.lock() = None;
        }
        Ok(match place {
            Place::Cluster => cluster::overview(&*self.look().await?, self.rows),
            Place::Queues => cluster::queues(&*self.look().await?),
            Place::Queue { name, state, cursor } => {
                let (queue, jobs) = tokio::try_join!(client.queue(&name), self.jobs(&name, state, cursor))?;
                cluster::queue(&queue.into(), state, &jobs)
            }
            Place::Workflows { status, cursor } => {
                let list =
                    proto::ListWorkflowsRequest { status: status.into(), limit: LIMIT, cursor, ..Default::default() };
                workflows::list(status, &client.workflows(list).await?.into())
            }
            Place::Workflow(id) => workflows::one(&WorkflowAnswer::whole(client.workflow(&id).await?), now),
            Place::Runs { state: JobState::Blocked, cursor } => self.waiting(cursor).await?,
            Place::Runs { state, cursor } => jobs::runs(state, &self.jobs("", state, cursor).await?),
            Place::Questions { cursor } => {
                let list = proto::ListQuestionsRequest { project_id: String::new(), limit: LIMIT, cursor };
                jobs::questions(&client.questions(list).await?.into(), now)
            }
            Place::Job { id, after } => jobs::one(&self.job(&id, after).await?, now),
            Place::Scaling => scaling::pools(&ScalingListAnswer::from(client.scalings().await?)),
            Place::Pool(name) => {
                let (pool, events) = tokio::join!(client.scaling(&name), client.scaling_events(Some(&name)));
                // Nodes of earlier versions know no events.
                let events = events.map(|list| ScalingEventListAnswer::from(list).events).unwrap_or_default();
                scaling::pool(&pool?.into(), &events, now)
            }
        })
    }

    async fn look(&self) -> Result<Arc<Look>, Error> {
        let before = self.last.lock().clone();
        let now = Arc::new(look(self.client, before.as_deref()).await?);
        *self.last.lock() = Some(now.clone());
        Ok(now)
    }

    async fn jobs(&self, queue: &str, state: JobState, cursor: String) -> Result<JobListAnswer, Error> {
        let (queue, state) = (queue.to_owned(), state.into());
        let list = proto::ListJobsRequest { queue, state, limit: LIMIT, cursor, ..Default::default() };
        Ok(self.client.jobs(list).await?.into())
    }

    async fn waiting(&self, cursor: String) -> Result<Page, Error> {
        let list = self.jobs("", JobState::Blocked, cursor).await?;
        let asked = stream::iter(&list.jobs).map(|job| self.why(&job.id));
        let whys: Vec<Option<WhyAnswer>> = asked.buffered(ASKED_AT_ONCE).try_collect().await?;
        Ok(jobs::waiting(&list, &whys))
    }

    /// Why a job waits, if it is still there and does.
    async fn why(&self, id: &str) -> Result<Option<WhyAnswer>, Error> {
        Ok(found(self.client.why(id).await)?.map(WhyAnswer::from).filter(|why| why.reason != "not_waiting"))
    }

    async fn job(&self, id: &str, after: u32) -> Result<jobs::Whole, Error> {
        let journal = async { found(self.client.journal(id, after).await) };
        let (job, why, journal) = tokio::try_join!(self.client.job(id), self.why(id), journal)?;
        let (job, journal) = (JobAnswer::from(job), journal.unwrap_or_default());
        let is_asking = why.as_ref().is_some_and(|why| why.reason == "answer");
        let question = if is_asking { self.question(&job).await? } else { None };
        let entries = journal.entries.into_iter().map(EntryAnswer::from).collect();
        Ok(jobs::Whole { job, why, question, entries, next: journal.next })
    }

    /// The oldest open question of a run.
    async fn question(&self, job: &JobAnswer) -> Result<Option<QuestionAnswer>, Error> {
        let list = proto::ListRunQuestionsRequest { id: job.id.clone(), limit: Some(1), cursor: String::new() };
        let page = match self.client.run_questions(list).await {
            Err(error) if error.code() == Some(Code::MethodNotAllowed) => {
                let (project_id, cursor) = (job.project_id.clone(), String::new());
                self.client.questions(proto::ListQuestionsRequest { project_id, limit: QUESTIONS_SOUGHT, cursor }).await
            }
            other => other,
        };
        Ok(QuestionListAnswer::from(page?).questions.into_iter().find(|asked| asked.job_id == job.id))
    }
}

fn found<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Err(error) if error.code() == Some(Code::NotFound) => Ok(None),
        other => other.map(Some),
    }
}
