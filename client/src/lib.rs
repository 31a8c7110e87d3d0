//! The Rust client library of Bravo: take jobs in, work on them, look at them.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use bravo_client::{Client, NewJob, Output, Worker};
//!
//! let client = Client::builder().server("http://127.0.0.1:7700").build()?;
//!
//! let producer = client.producer();
//! let job = producer.enqueue(NewJob::new("mail").json(&serde_json::json!({"to": "a@b.c"}))?).await?;
//! println!("enqueued {}", job.id);
//!
//! let shutdown = async { tokio::signal::ctrl_c().await.unwrap_or(()) };
//! Worker::builder(&client, ["mail"])
//!     .concurrency(16)
//!     .run(|job| async move {
//!         println!("{} attempt {}", job.id(), job.attempt());
//!         Ok(Output::none())
//!     }, shutdown)
//!     .await?;
//! # Ok(()) }
//! ```
//!
//! Programs that use the library alone name it with `default-features = false`: the feature `cli` is for the command line.
//! [`JobContext::detached`] tries a handler without a server, and `bravod dev` is a cluster for all else.
//!
//! ```text
//!   many tasks ──► Producer ──► one EnqueueStream, batches pipelined ──┐
//!   handlers  ◄──► Worker  ◄──► one Work stream, credits and acks  ────┼──► net: any node that answers
//!   the rest  ───► Client  ───► unary calls ───────────────────────────┘
//! ```
//!
//! Artifacts, which are as large as somebody likes, are streams over the same connections: a put is repeated and a
//! read goes on at another node when one is lost ([`Client::put_artifact`], [`Client::artifact`]).
//! `examples/agents/` shows programs that stand on this library alone.
//!
//! Nothing hot is a unary call. Every loop that talks to the cluster survives the loss of a node:
//! it goes on with another one, and repeats what it does not know the outcome of under the same
//! idempotency key or lease token.

mod artifacts;
mod backup;
mod client;
mod cluster;
mod error;
mod events;
mod job;
mod jobs;
mod keys;
mod large;
mod net;
mod producer;
mod queues;
mod rest;
mod run;
mod scaling;
mod schedules;
mod search;
mod templates;
pub mod testing;
mod trace;
mod verdict;
mod webhooks;
pub mod worker;
mod workflow;
mod workflows;

pub use artifacts::{Artifact, Source};
pub use backup::Backup;
pub use bravo_api::{Code, Refusal, Timestamp, json, limits, proto};
pub use client::{Client, ClientBuilder};
pub use error::Error;
pub use events::Events;
pub use job::{Enqueued, JobId, NewJob};
pub use producer::{Pending, Producer, ProducerBuilder};
pub use run::{Call, Child, Emitted, Run, RunContext, RunError, RunStream, Step, Wait};
pub use trace::TraceContext;
pub use worker::{Failure, JobContext, Output, Summary, Worker, WorkerBuilder};
pub use workflow::NewWorkflow;

/// A UUID of version 4. The generator of `uuid` itself would bring a second version of `rand`.
fn random_id() -> uuid::Uuid {
    uuid::Builder::from_random_bytes(rand::random()).into_uuid()
}
