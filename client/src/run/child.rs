//! Jobs and workflows that a run starts, on whatever workers take them.

use bravo_api::proto;
use bytes::Bytes;
use futures_util::FutureExt;
use serde::de::DeserializeOwned;

use super::RunContext;
use super::call::{Call, Place};
use super::children::NewChild;
use super::inner::Inner;
use super::key::{digest, named};
use super::state::Expected;
use crate::{Failure, NewJob, NewWorkflow};

/// A job or workflow that a run started, and that goes on whatever becomes of the run.
pub struct Child {
    run: RunContext,
    place: Place,
    id: String,
    is_workflow: bool,
}

impl Child {
    /// The id of its job or workflow.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits for its result, without holding a worker.
    pub fn result<'a, T: DeserializeOwned + Send + 'a>(&'a self) -> Call<'a, T> {
        self.run.0.end_of(self.place.clone(), None, self.is_workflow)
    }
}

impl RunContext {
    /// Has a worker of a queue do something, and waits for its result without holding this one. It is cancelled with this run.
    /// Up to 10,000 at once: [`try_join_all`](https://docs.rs/futures/latest/futures/future/fn.try_join_all.html) awaits them.
    pub fn run_on<'a, T: DeserializeOwned + Send + 'a>(
        &'a self,
        queue: &str,
        args: &(impl serde::Serialize + ?Sized),
    ) -> Call<'a, T> {
        match serde_json::to_vec(args) {
            Ok(text) => self.run_job(NewJob::new(queue).json_text(text)),
            Err(error) => {
                let wrong = Failure::new(format!("arguments: {error}")).dead();
                let place = Place::next(&self.0, queue);
                Call::new(&self.0, place, std::future::ready(Err(wrong)).boxed())
            }
        }
    }

    /// The same for a job with options of its own. It belongs to this run's project.
    pub fn run_job<'a, T: DeserializeOwned + Send + 'a>(&'a self, job: NewJob) -> Call<'a, T> {
        let child = NewChild::Job(job.0);
        self.0.end_of(self.0.place_of(&child), Some(child), false)
    }

    /// The same for a workflow. Its result is an object with the result of each task by the task's id.
    pub fn run_workflow<'a, T: DeserializeOwned + Send + 'a>(&'a self, workflow: NewWorkflow) -> Call<'a, T> {
        let child = NewChild::Workflow(workflow.0);
        self.0.end_of(self.0.place_of(&child), Some(child), true)
    }

    /// Starts a job that goes on whatever becomes of this run. A replay finds it again.
    pub async fn spawn(&self, job: NewJob) -> Result<Child, Failure> {
        self.detach(NewChild::Job(job.0)).await
    }

    /// The same for a workflow.
    pub async fn spawn_workflow(&self, workflow: NewWorkflow) -> Result<Child, Failure> {
        self.detach(NewChild::Workflow(workflow.0)).await
    }

    async fn detach(&self, child: NewChild) -> Result<Child, Failure> {
        let (place, is_workflow) = (self.0.place_of(&child), matches!(child, NewChild::Workflow(_)));
        let start = self.0.start(&place, child, true);
        let id = Call::new(&self.0, place.clone(), start.boxed()).await?;
        Ok(Child { run: self.clone(), place, id, is_workflow })
    }
}

impl Inner {
    /// Where a child belongs in the journal.
    fn place_of(&self, child: &NewChild) -> Place {
        let (name, given) = match child {
            NewChild::Job(job) => (job.queue.clone(), job.payload.as_ref().map(|payload| payload.data.clone())),
            NewChild::Workflow(workflow) => {
                let name = if workflow.template.is_empty() { &workflow.name } else { &workflow.template };
                (format!("workflow:{name}"), Some(workflow.input.clone()).filter(|input| !input.is_empty()))
            }
        };
        let given = given.unwrap_or(Bytes::from_static(b"null"));
        let arguments: Option<serde_json::Value> = serde_json::from_slice(&given).ok();
        let key = arguments.and_then(|arguments| named(&name, &arguments).ok());
        let key = key.unwrap_or_else(|| format!("{name}:{}", digest(&String::from_utf8_lossy(&given))));
        Place::labelled(self, &key, || format!("{name}({}) on a worker", String::from_utf8_lossy(&given)))
    }

    /// Waits for the end of a child, which is started first if it is given.
    fn end_of<'a, T: DeserializeOwned + Send + 'a>(
        &'a self,
        place: Place,
        child: Option<NewChild>,
        is_workflow: bool,
    ) -> Call<'a, T> {
        let at = place.clone();
        let work = async move {
            if self.state.lock().find(&at.key).is_none() {
                if let Some(child) = child {
                    self.start(&at, child, false).await?;
                }
                // What the children are called is written before the run waits.
                self.ready(&at.step).await?;
            }
            let wait = proto::Wait { on: Some(proto::wait::On::Child(true)), ..Default::default() };
            let entry = self.wait(&at.key, Expected { wait, ..Expected::default() }).await;
            if is_workflow { self.results(entry).await } else { self.result(entry).await }
        };
        Call::new(self, place, work.boxed())
    }
}
