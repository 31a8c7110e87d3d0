//! The worker runtime: runs a handler per job, keeps its leases, tells how it went.
//!
//! ```text
//!             credit n ──►            jobs ──► handler tasks (at most `concurrency` at once)
//!   Work stream  extend at a third ──►              │
//!             ◄── results, cancel_requested ──► JobContext::cancelled()
//!             ack, nack, whatever is ready ◄────────┘ outcome
//! ```
//!
//! Leases outlive the stream: when it breaks, or the node drains, the runtime opens another one to
//! any node and goes on with what it holds. Acks are repeated until they are answered.

mod context;
mod handlers;
mod held;
mod outbox;
mod runtime;
mod session;
#[cfg(unix)]
mod terminated;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use context::{Failure, JobContext, Output};
#[cfg(unix)]
pub use terminated::terminated;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use crate::client::LONGEST;
use crate::job::millis;
use crate::net::background;
use crate::run::{Exchange, RunContext, Task, execute};
use crate::{Client, Error};

/// Where to start: [`Worker::builder`].
#[derive(Debug)]
pub struct Worker;

/// Says how a worker works.
#[derive(Clone)]
pub struct WorkerBuilder {
    client: Client,
    config: Config,
    tasks: BTreeMap<String, Task>,
}

/// How a lease ended here.
pub(crate) enum Ended {
    /// The cluster is to be told.
    Done(Result<Output, Failure>),
    /// It is given back already, or lost.
    Gone,
}

type Handler = Arc<dyn Fn(JobContext) -> BoxFuture<'static, Ended> + Send + Sync>;

#[derive(Clone, Debug)]
struct Config {
    queues: Vec<String>,
    worker_id: String,
    agent_type: String,
    labels: BTreeMap<String, String>,
    weight: Option<u32>,
    concurrency: usize,
    prefetch: usize,
    lease_ms: Option<u64>,
    grace: Duration,
    hold: Option<Duration>,
    replays: bool,
}

/// What a worker did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Jobs whose ack was accepted.
    pub acked: u64,
    /// Jobs whose nack was accepted.
    pub nacked: u64,
    /// Jobs whose lease was lost before that.
    pub lost: u64,
    /// Jobs that were finished when the worker left, with no answer to the ack or nack.
    pub unconfirmed: u64,
}

impl Worker {
    /// Starts to say how a worker of these queues works.
    pub fn builder<Q: Into<String>>(client: &Client, queues: impl IntoIterator<Item = Q>) -> WorkerBuilder {
        let random = crate::random_id().simple().to_string();
        let config = Config {
            queues: queues.into_iter().map(Into::into).collect(),
            worker_id: format!("w-{}-{}", std::process::id(), &random[..8]),
            agent_type: String::new(),
            labels: BTreeMap::new(),
            weight: None,
            concurrency: tasks_at_once(),
            prefetch: 0,
            lease_ms: None,
            grace: Duration::from_secs(30),
            hold: None,
            replays: false,
        };
        WorkerBuilder { client: client.clone(), config, tasks: BTreeMap::new() }
    }

    /// Starts to say what a worker does for each of its queues: see [`WorkerBuilder::task`].
    pub fn tasks(client: &Client) -> WorkerBuilder {
        Self::builder(client, std::iter::empty::<String>())
    }
}

/// `MAX_CONCURRENT_TASKS`, or 10.
fn tasks_at_once() -> usize {
    let Ok(text) = std::env::var("MAX_CONCURRENT_TASKS") else { return 10 };
    let tasks = text.trim().parse().ok().filter(|tasks| *tasks > 0);
    let tasks = tasks.unwrap_or_else(|| {
        tracing::warn!(text, "MAX_CONCURRENT_TASKS is no number above 0: 10 is taken");
        10
    });
    tasks.min(1 << 20)
}

impl WorkerBuilder {
    /// Unique among the workers; made up unless set.
    pub fn worker_id(mut self, id: impl Into<String>) -> Self {
        self.config.worker_id = id.into();
        self
    }

    /// The type that scaling counts it under; each queue's own unless set.
    pub fn agent_type(mut self, agent_type: impl Into<String>) -> Self {
        self.config.agent_type = agent_type.into();
        self
    }

    /// A label: it gets jobs that require it with this value.
    pub fn label(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.config.labels.insert(label.into(), value.into());
        self
    }

    /// Its weight beside others of its capacity, 1 to 1,000; 1 unless set.
    pub fn weight(mut self, weight: u32) -> Self {
        self.config.weight = Some(weight);
        self
    }

    /// Jobs that are worked on at once; unless set, `MAX_CONCURRENT_TASKS` of the environment, or 10.
    pub fn concurrency(mut self, jobs: usize) -> Self {
        self.config.concurrency = jobs.clamp(1, 1 << 20);
        self
    }

    /// Jobs that are leased beyond that, so that none has to be waited for; 0 unless set. Worth it
    /// for many short jobs; they are leased, and their attempt counts, while they wait.
    pub fn prefetch(mut self, jobs: usize) -> Self {
        self.config.prefetch = jobs.min(1 << 20);
        self
    }

    /// Length of the leases; each queue's own unless set.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.config.lease_ms = Some(millis(lease));
        self
    }

    /// Length of the leases in milliseconds; each queue's own unless set.
    pub fn lease_ms(mut self, ms: u64) -> Self {
        self.config.lease_ms = Some(ms);
        self
    }

    /// How long jobs may go on after `shutdown` before they are cancelled; 30 seconds unless set.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.config.grace = grace.min(LONGEST);
        self
    }

    /// How long a run may wait for a time before it gives its lease back; a second unless set.
    pub(crate) fn hold(mut self, hold: Duration) -> Self {
        self.config.hold = Some(hold);
        self
    }

    /// The queues that it works on.
    pub(crate) fn queues(&self) -> &[String] {
        &self.config.queues
    }

    /// Has each run begin anew after its steps, and die if it then reaches other ones.
    pub(crate) fn replays(mut self) -> Self {
        self.config.replays = true;
        self
    }

    /// The function of a queue: each job is a [run](RunContext) of it. It gets the payload as its argument; of a list with one
    /// item, as other languages send it, that item if the list itself does not fit. Arguments and results above 1 MiB
    /// are artifacts, which the function does not notice.
    ///
    /// ```no_run
    /// # use bravo_client::{Client, Error, Failure, RunContext, Worker};
    /// async fn greet(run: RunContext, name: String) -> Result<String, Failure> {
    ///     run.step("greet", &name, || async { Ok(format!("hello {name}")) }).await
    /// }
    ///
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// Worker::tasks(&client).task("greet", greet).work(std::future::pending()).await?;
    /// # Ok(()) }
    /// ```
    pub fn task<A, T, F, R>(mut self, queue: impl Into<String>, function: F) -> Self
    where
        A: DeserializeOwned + Send + 'static,
        T: Serialize + 'static,
        F: Fn(RunContext, A) -> R + Send + Sync + 'static,
        R: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let function = Arc::new(function);
        let task = move |run: RunContext| {
            let function = function.clone();
            async move {
                let argument = run.argument().await?;
                let text = serde_json::to_vec(&function(run.clone(), argument).await?);
                run.output(text.map_err(|error| Failure::new(format!("the result: {error}")).dead())?).await
            }
            .boxed()
        };
        let queue = queue.into();
        if !self.config.queues.contains(&queue) {
            self.config.queues.push(queue.clone());
        }
        self.tasks.insert(queue, Arc::new(task));
        self
    }

    /// Works on its [tasks](Self::task) until `shutdown` is ready, and ends as [`run`](Self::run) does.
    pub async fn work(self, shutdown: impl Future<Output = ()>) -> Result<Summary, Error> {
        if let Some(queue) = self.config.queues.iter().find(|queue| !self.tasks.contains_key(*queue)) {
            return Err(Error::Invalid(format!("the worker has no task for queue {queue}")));
        }
        self.run(|_| std::future::ready(Err(Failure::new("no task for its queue"))), shutdown).await
    }

    /// Works until `shutdown` is ready, and then until what was begun is finished (or nacked, when the grace is over) and
    /// confirmed, which may take 15 seconds more; what was leased ahead is given back. Broken connections are mended; an error is what no retry
    /// mends, such as a wrong key.
    ///
    /// Handlers run as tasks on the caller's runtime. Leases are prolonged on other threads: one that computes or blocks
    /// keeps its job, but holds up its neighbours, so that long work of that kind belongs into
    /// [`spawn_blocking`](tokio::task::spawn_blocking). The handler's error ends the attempt with a nack, and so does a panic.
    /// Jobs of queues with a [task](Self::task) go there.
    pub async fn run<F, R>(self, handler: F, shutdown: impl Future<Output = ()>) -> Result<Summary, Error>
    where
        F: Fn(JobContext) -> R + Send + Sync + 'static,
        R: Future<Output = Result<Output, Failure>> + Send + 'static,
    {
        if self.config.queues.is_empty() {
            return Err(Error::Invalid("a worker needs a queue".into()));
        }
        let (stop, stopped) = oneshot::channel::<()>();
        let exchange = Exchange::new(&self.client, self.config.hold, self.config.replays);
        let handler = handler_of(self.tasks, exchange, self.client.clone(), handler);
        let runtime = runtime::Runtime::new(self.client.nodes.clone(), self.config, handler);
        let work = background::spawn(runtime.run(async move { drop(stopped.await) }));
        let mut work = AbortOnDropHandle::new(work);
        let ended = tokio::select! {
            ended = &mut work => ended,
            () = shutdown => {
                drop(stop);
                work.await
            }
        };
        ended.unwrap_or(Err(Error::Stopped))
    }
}

/// Does each job by its queue's task, if there is one.
fn handler_of<F, R>(tasks: BTreeMap<String, Task>, exchange: Exchange, client: Client, handler: F) -> Handler
where
    F: Fn(JobContext) -> R + Send + Sync + 'static,
    R: Future<Output = Result<Output, Failure>> + Send + 'static,
{
    let plain = Arc::new((client, handler));
    let exchange = Arc::new(exchange);
    Arc::new(move |job| match tasks.get(job.queue()) {
        Some(task) => {
            let (exchange, task) = (exchange.clone(), task.clone());
            async move { execute(job, exchange, &task).await }.boxed()
        }
        None => {
            let plain = plain.clone();
            async move { Ended::Done(handled(&plain.0, &plain.1, job).await) }.boxed()
        }
    })
}

/// Calls a plain handler, which does not notice that payloads and results above 1 MiB are artifacts.
async fn handled<F, R>(client: &Client, handler: &F, job: JobContext) -> Result<Output, Failure>
where
    F: Fn(JobContext) -> R,
    R: Future<Output = Result<Output, Failure>>,
{
    if job.is_json() {
        job.whole_payload(client).await.map_err(|error| Failure::new(format!("the payload: {error}")))?;
    }
    let Output(Some(result)) = handler(job.clone()).await? else { return Ok(Output::none()) };
    let mut result = bravo_api::proto::Payload { data: result.data, json: result.json };
    client.fit_result(&job, &mut result).await.map_err(|error| Failure::new(format!("the result: {error}")))?;
    Ok(if result.json { Output::json_text(result.data) } else { Output::bytes(result.data) })
}
