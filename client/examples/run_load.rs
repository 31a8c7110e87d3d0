//! Does runs of ten steps in sequence, each with a result of 256 bytes and no work: what Rust workers and the daemons can do.
//!
//! ```console
//! $ cargo run --release -p bravo-client --example run_load -- http://127.0.0.1:7700,http://127.0.0.1:7710 20000 500
//! ```
//!
//! The numbers are the runs in all, and those at a time. A step is timed from its call until the journal has it. The rate
//! includes the enqueue, lease and ack of each run.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_client::{Client, Failure, NewJob, RunContext, Worker};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

const STEPS: u64 = 10;
const RESULT_BYTES: usize = 256;

struct Load {
    /// A permit for each run that may begin.
    free: Semaphore,
    step_us: Mutex<Histogram<u64>>,
}

async fn ten_steps(run: RunContext, load: Arc<Load>) -> Result<(), Failure> {
    for number in 0..STEPS {
        let began = Instant::now();
        run.step("step", &number, || async { Ok("x".repeat(RESULT_BYTES)) }).await?;
        load.step_us.lock().saturating_record(u64::try_from(began.elapsed().as_micros())?);
    }
    load.free.add_permits(1);
    Ok(())
}

/// Enqueues a run for each one that ends, and returns when the last has ended.
async fn enqueue(client: &Client, queue: &str, load: &Load, count: usize, at_once: u32) -> Result<(), Box<dyn Error>> {
    let (producer, mut left) = (client.producer(), count);
    while left > 0 {
        load.free.acquire().await?.forget();
        let jobs = 1 + load.free.forget_permits(left - 1);
        producer.enqueue_many(vec![NewJob::new(queue); jobs]).await?;
        left -= jobs;
    }
    drop(load.free.acquire_many(at_once).await?);
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let servers = args.next().unwrap_or_else(|| "http://127.0.0.1:7700".into());
    let count: usize = args.next().map_or(Ok(10_000), |text| text.parse())?;
    let at_once: u32 = args.next().map_or(Ok(500), |text| text.parse())?;
    let slots = usize::try_from(at_once)?;
    if slots == 0 {
        return Err("at least one run at a time".into());
    }
    let client = servers.split(',').fold(Client::builder(), |builder, url| builder.server(url)).build()?;
    client.ping().await?;
    let queue = format!("load-{}", std::process::id());
    let step_us = Mutex::new(Histogram::new_with_max(3_600_000_000, 3)?);
    let load = Arc::new(Load { free: Semaphore::new(slots), step_us });

    // One worker: the steps of all its runs share their calls.
    let (shared, stop) = (load.clone(), CancellationToken::new());
    let worker = Worker::tasks(&client).task(&queue, move |run, (): ()| ten_steps(run, shared.clone()));
    let began = Instant::now();
    let (summary, ()) =
        tokio::try_join!(async { Ok(worker.concurrency(slots).work(stop.cancelled()).await?) }, async {
            enqueue(&client, &queue, &load, count, at_once).await.map(|()| stop.cancel())
        })?;
    let took = began.elapsed();

    let steps = summary.acked * STEPS;
    let step = |quantile| Duration::from_micros(load.step_us.lock().value_at_quantile(quantile));
    println!("{} runs of {STEPS} steps, {at_once} at a time, in {took:.2?}", summary.acked);
    println!("{:.0} steps/s; a step: p50 {:.2?}, p99 {:.2?}", steps as f64 / took.as_secs_f64(), step(0.5), step(0.99));
    if summary.acked == count as u64 { Ok(()) } else { Err(format!("not all succeeded: {summary:?}").into()) }
}
