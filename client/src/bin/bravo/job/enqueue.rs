//! `bravo job enqueue`.

use std::path::PathBuf;
use std::time::Duration;

use bravo_client::json::{EnqueueAnswer, JobAnswer};
use bravo_client::{Client, NewJob, Timestamp, proto};
use bravo_model::raw::Raw;

use super::lines;
use crate::exit::Failure;
use crate::global::Global;
use crate::output::{Table, show};
use crate::text;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Args {
    /// The queue
    #[arg(long)]
    pub(super) queue: String,
    /// The payload, as JSON; null unless given
    #[arg(long, value_name = "JSON", group = "source")]
    payload: Option<String>,
    /// The payload is this file: as JSON if it is JSON, else as bytes; - is stdin
    #[arg(long, value_name = "FILE", group = "source")]
    file: Option<PathBuf>,
    /// One job per line of stdin, with the line as a JSON string; says count and rate on stderr
    #[arg(long, group = "source")]
    lines: bool,
    /// With --lines: each line is JSON itself
    #[arg(long, requires = "lines")]
    pub(super) json_lines: bool,
    /// The project
    #[arg(long)]
    project: Option<String>,
    /// 0 to 9
    #[arg(long, value_parser = clap::value_parser!(u8).range(0..=9))]
    priority: Option<u8>,
    /// Not delivered before this time (RFC 3339)
    #[arg(long, value_name = "TIME", conflicts_with = "delay_ms")]
    run_at: Option<Timestamp>,
    /// Not delivered before so long from now
    #[arg(long, value_name = "MS")]
    delay_ms: Option<u64>,
    /// The job is dead if it still waits at this time (RFC 3339)
    #[arg(long, value_name = "TIME", conflicts_with = "ttl_ms")]
    deadline: Option<Timestamp>,
    /// The job is dead if it still waits after so long
    #[arg(long, value_name = "MS")]
    ttl_ms: Option<u64>,
    /// Attempts before it is dead
    #[arg(long, value_name = "N")]
    max_attempts: Option<u32>,
    /// At most one job of this key is in the queue
    #[arg(long, value_name = "KEY", conflicts_with = "lines")]
    unique_key: Option<String>,
    /// How long the unique key holds; until the job is final unless given
    #[arg(long, value_name = "MS", requires = "unique_key")]
    unique_for_ms: Option<u64>,
    /// Jobs with the same key run one after the other
    #[arg(long, value_name = "KEY")]
    pub(super) order_key: Option<String>,
    /// Of jobs with the same key, as many run at once as the queue's configuration allows
    #[arg(long, value_name = "KEY")]
    concurrency_key: Option<String>,
    /// Shares the queue fairly between keys
    #[arg(long, value_name = "KEY")]
    fairness_key: Option<String>,
    /// A label that a worker must have to get the job; may be repeated
    #[arg(long = "require", value_name = "LABEL=VALUE", value_parser = crate::worker::label)]
    requirements: Vec<(String, String)>,
    /// Jobs with the same key go to the same worker, if it takes them soon
    #[arg(long, value_name = "KEY")]
    sticky_key: Option<String>,
    /// A JSON object that goes with the job
    #[arg(long, value_name = "JSON")]
    metadata: Option<String>,
    #[command(flatten)]
    attributes: crate::search::Attributes,
    /// Repeating the command under one key returns the first answer
    #[arg(long, value_name = "KEY", conflicts_with = "lines")]
    idempotency_key: Option<String>,
    /// Show the job when it is over; exit code 0 if it succeeded, else 1
    #[arg(long, conflicts_with = "lines")]
    wait: bool,
}

impl Args {
    /// The job without its payload.
    pub(super) fn job(&self) -> Result<NewJob, Failure> {
        let mut job = NewJob::new(&self.queue);
        if let Some(project) = self.project.clone() {
            job = job.project(project);
        }
        if let Some(priority) = self.priority {
            job = job.priority(priority);
        }
        if let Some(time) = self.run_at {
            job = job.run_at(time);
        }
        if let Some(ms) = self.delay_ms {
            job = job.delay(Duration::from_millis(ms));
        }
        if let Some(time) = self.deadline {
            job = job.deadline(time);
        }
        if let Some(ms) = self.ttl_ms {
            job = job.ttl(Duration::from_millis(ms));
        }
        if let Some(attempts) = self.max_attempts {
            job = job.max_attempts(attempts);
        }
        if let Some(key) = self.unique_key.clone() {
            job = job.unique_key(key);
        }
        if let Some(ms) = self.unique_for_ms {
            job = job.unique_for(Duration::from_millis(ms));
        }
        if let Some(key) = self.order_key.clone() {
            job = job.order_key(key);
        }
        if let Some(key) = self.concurrency_key.clone() {
            job = job.concurrency_key(key);
        }
        if let Some(key) = self.fairness_key.clone() {
            job = job.fairness_key(key);
        }
        for (label, value) in &self.requirements {
            job = job.requirement(label, value);
        }
        if let Some(key) = self.sticky_key.clone() {
            job = job.sticky_key(key);
        }
        if let Some(metadata) = self.metadata.clone().map(text::pasted) {
            if !is_json(metadata.as_bytes()) {
                return Err(Failure::Usage("--metadata: not JSON".into()));
            }
            job = job.metadata_text(metadata);
        }
        Ok(self.attributes.give(job, |job, name, value| job.attribute(name, value))?)
    }

    fn with_payload(&self, job: NewJob) -> Result<NewJob, Failure> {
        if let Some(text) = self.payload.clone().map(text::pasted) {
            return match is_json(text.as_bytes()) {
                true => Ok(job.json_text(text)),
                false => Err(Failure::Usage("--payload: not JSON (a text needs its quotes)".into())),
            };
        }
        let Some(path) = &self.file else { return Ok(job) };
        let content = text::bytes(path)?;
        Ok(match text::json(&content) {
            Some(json) => job.json_text(json),
            // clap waives `requires` beside --file, which is harmless only for a single JSON value.
            None if self.json_lines => {
                return Err(Failure::Usage(
                    "--json-lines does not read --file: use --lines --json-lines < FILE".into(),
                ));
            }
            None => job.bytes(content),
        })
    }
}

pub(super) fn is_json(text: &[u8]) -> bool {
    serde_json::from_slice::<Raw<&str>>(text).is_ok()
}

pub(crate) async fn run(args: Args, client: &Client, global: &Global) -> Result<(), Failure> {
    if args.lines {
        return lines::run(&args, client, global.output).await;
    }
    let job = args.with_payload(args.job()?)?;
    let jobs = client.enqueue(vec![job], args.idempotency_key.clone()).await?;
    if let Some(job) = jobs.first().filter(|_| args.wait) {
        return wait(job.id.as_str(), client, global).await;
    }
    let jobs = jobs.into_iter().map(|job| proto::EnqueuedJob {
        id: job.id.into(),
        state: job.state.into(),
        duplicate: job.duplicate,
        eta: job.eta,
    });
    let answer = EnqueueAnswer::from(proto::EnqueueResponse { jobs: jobs.collect() });
    show(global.output, &answer, |answer| {
        let mut table = Table::new(&["id", "state", "duplicate", "starts in ms (p50 to p95)"]);
        for job in &answer.jobs {
            let eta = job.eta_ms.map_or_else(String::new, |eta| format!("{} to {}", eta.p50, eta.p95));
            table.row([job.id.clone(), job.state.0.as_str().into(), job.duplicate.to_string(), eta]);
        }
        table.render()
    })?;
    Ok(())
}

async fn wait(id: &str, client: &Client, global: &Global) -> Result<(), Failure> {
    let job = JobAnswer::from(client.whole_job(client.wait_job(id).await?).await?);
    show(global.output, &job, super::details)?;
    match job.state.0.as_str() {
        "succeeded" => Ok(()),
        state => Err(Failure::No(format!("job {id} is {state}"))),
    }
}
