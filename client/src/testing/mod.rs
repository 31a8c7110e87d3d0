//! A cluster in memory, for tests of programs.
//!
//! It goes by the rules of the daemon, on a clock of its own: while a test waits for the end of a run, and nothing is being
//! worked on, time skips to whatever is due next.
//!
//! ```
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use bravo_client::testing::TestCluster;
//! use bravo_client::{Failure, RunContext, Worker};
//!
//! async fn publish(run: RunContext, text: String) -> Result<String, Failure> {
//!     let yes = run.ask("publish").timeout(Duration::from_hours(7 * 24)).await?;
//!     Ok(if yes == Some(true) { text } else { "rejected".into() })
//! }
//!
//! let cluster = TestCluster::start().await?;
//! cluster.work(Worker::tasks(cluster.client()).task("publish", publish));
//! let run = cluster.client().start("publish", "tea").await?;
//! run.answer("publish", &true).await?;
//! assert_eq!(run.result::<String>().await?, "tea");
//! let late = cluster.client().start("publish", "tea").await?;
//! assert_eq!(late.result::<String>().await?, "rejected"); // a week passes at once
//! # Ok(()) }
//! # tokio::runtime::Runtime::new().unwrap().block_on(example()).unwrap();
//! ```

mod clock;
mod jobs;
mod memory;
mod rest;
mod runs;
mod streams;
mod work;
mod workflows;

use std::sync::Arc;
use std::time::Duration;

use bravo_api::MESSAGE_BYTES_MAX;
use bravo_api::proto::emitted::What;
use bravo_api::proto::jobs_server::JobsServer;
use bravo_api::proto::runs_server::RunsServer;
use bravo_api::proto::streams_server::StreamsServer;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio_stream::wrappers::TcpListenerStream;

use crate::{Client, Error, Run, WorkerBuilder};
use memory::{Memory, Node};

/// A cluster in memory, at a port of this machine. It ends when it is dropped, with its workers.
pub struct TestCluster {
    client: Client,
    url: String,
    memory: Arc<Memory>,
    tasks: Mutex<JoinSet<()>>,
}

impl TestCluster {
    /// Starts one.
    pub async fn start() -> Result<Self, Error> {
        let unable = |error: std::io::Error| Error::Invalid(format!("a port of 127.0.0.1: {error}"));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.map_err(unable)?;
        let url = format!("http://{}", listener.local_addr().map_err(unable)?);
        let memory = Arc::new(Memory::new());
        let mut tasks = JoinSet::new();
        tasks.spawn(memory.clone().keep_time());
        let served = memory.clone();
        tasks.spawn(async move {
            let (jobs, runs) = (JobsServer::new(Node(served.clone())), RunsServer::new(Node(served.clone())));
            let router = tonic::transport::Server::builder()
                .layer(rest::Layer(served.clone()))
                .add_service(StreamsServer::new(Node(served)))
                .add_service(
                    jobs.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX),
                )
                .add_service(
                    runs.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX),
                );
            if let Err(error) = router.serve_with_incoming(TcpListenerStream::new(listener)).await {
                tracing::error!(%error, "the cluster in memory has ended");
            }
        });
        let client = Client::builder().server(&url).discover(false).build()?;
        Ok(Self { client, url, memory, tasks: Mutex::new(tasks) })
    }

    /// A client of it.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Its address, for programs beside the test.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Has a worker do its [tasks](WorkerBuilder::task) until the cluster is dropped.
    pub fn work(&self, worker: WorkerBuilder) {
        self.memory.state.lock().served.extend(worker.queues().iter().cloned());
        self.tasks.lock().spawn(async move {
            // Whatever a run waits for passes here, however short.
            if let Err(error) = worker.hold(Duration::ZERO).work(std::future::pending()).await {
                tracing::error!(%error, "a worker of the test has ended");
            }
        });
    }

    /// The same, and each run begins anew from its journal after every step, as it does when its worker dies. If it then
    /// reaches other steps, it is dead, with an error that says which.
    pub fn work_with_replays(&self, worker: WorkerBuilder) {
        self.work(worker.replays());
    }

    /// Has workflows that runs start from a template of this name be made of these tasks: a list as the REST interface takes it.
    pub fn template(&self, name: &str, tasks: &Value) {
        self.memory.state.lock().templates.insert(name.to_owned(), tasks.to_string().into());
    }

    /// What a run told those who watch it, as the stream of its events has it.
    pub fn told(&self, run: &Run) -> Vec<Value> {
        let state = self.memory.state.lock();
        let told = state.told.get(run.id()).into_iter().flatten().map(|event| match &event.what {
            Some(What::Reset(true)) => json!({ "reset": true, "step": event.step }),
            Some(What::Data(text)) => json!({ "data": serde_json::from_slice::<Value>(text).ok(), "step": event.step }),
            Some(What::Reset(false)) | None => json!({ "data": null, "step": event.step }),
        });
        told.collect()
    }

    /// Lets so much time pass, with all that is due in it.
    pub async fn pass(&self, time: Duration) {
        self.memory.pass(crate::job::millis(time)).await;
    }
}
