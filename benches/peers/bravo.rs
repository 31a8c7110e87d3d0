//! Bravo as a module of the driver that measures other queues; `benches/peers.py` adds it.
//!
//! As with NATS and RabbitMQ there, each side has one client, workers fetch as many jobs ahead, and an ack is sent without
//! waiting for its answer.

use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use bravo_client::{Client, JobContext, NewJob, Output};
use tokio::sync::{mpsc, oneshot};

use super::{Producer, Worker};
use crate::args::Args;

const QUEUE: &str = "jobs";

fn connect(args: &Args) -> Result<Client> {
    Ok(args.urls.iter().fold(Client::builder(), |builder, url| builder.server(url)).build()?)
}

pub async fn setup(args: &Args) -> Result<()> {
    connect(args)?.put_queue(QUEUE, Default::default()).await?;
    Ok(())
}

pub async fn producers(args: &Args) -> Result<Vec<Box<dyn Producer>>> {
    let producer = connect(args)?.producer();
    Ok((0..args.producers).map(|_| Box::new(producer.clone()) as _).collect())
}

#[async_trait(?Send)]
impl Producer for bravo_client::Producer {
    async fn enqueue(&mut self, payloads: Vec<Vec<u8>>) -> Result<()> {
        let jobs: Vec<_> = payloads.into_iter().map(|payload| NewJob::new(QUEUE).bytes(payload)).collect();
        self.enqueue_many(jobs).await?;
        Ok(())
    }
}

pub async fn workers(args: &Args) -> Result<Vec<Box<dyn Worker>>> {
    let (client, ahead) = (connect(args)?, if args.batch > 1 { args.batch * 4 } else { 16 });
    Ok((0..args.workers).map(|_| Box::new(Pulling::start(&client, ahead)) as _).collect())
}

/// A payload, and what ends its handler when it is dropped.
type Held = (Vec<u8>, oneshot::Sender<()>);

/// The library's worker, whose handlers wait for the driver.
struct Pulling {
    came: mpsc::UnboundedReceiver<Held>,
    held: Vec<Held>,
}

impl Pulling {
    fn start(client: &Client, ahead: usize) -> Self {
        let (sender, came) = mpsc::unbounded_channel();
        let handler = move |job: JobContext| {
            let (hold, done) = oneshot::channel();
            let _ = sender.send((job.payload().to_vec(), hold));
            async move {
                let _ = done.await;
                Ok(Output::none())
            }
        };
        let worker = bravo_client::Worker::builder(client, [QUEUE]).concurrency(ahead);
        tokio::spawn(worker.run(handler, std::future::pending()));
        Self { came, held: Vec::new() }
    }
}

#[async_trait(?Send)]
impl Worker for Pulling {
    async fn next(&mut self, max: usize) -> Result<Vec<Vec<u8>>> {
        let count = tokio::time::timeout(Duration::from_millis(100), self.came.recv_many(&mut self.held, max)).await;
        ensure!(count != Ok(0), "the worker has ended");
        Ok(self.held.iter_mut().map(|(payload, _)| std::mem::take(payload)).collect())
    }

    async fn ack(&mut self) -> Result<()> {
        self.held.clear();
        Ok(())
    }
}
