//! `bravo worker`: run a command per job.

mod exec;
mod group;

use std::sync::Arc;
use std::time::Duration;

use bravo_client::Worker;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::exit::Failure;
use crate::global::Global;
use crate::guard::Guard;
use crate::output::remark;
use exec::Exec;
pub(crate) use group::Group;

/// Signals that come within this time are one: `timeout` and terminals send them to the process and to its group.
const ONE_SIGNAL: Duration = Duration::from_secs(1);

const HELP: &str = "\
The command gets the job's payload on stdin, and BRAVO_JOB_ID, BRAVO_LEASE_TOKEN, BRAVO_ATTEMPT, BRAVO_QUEUE, \
BRAVO_PROJECT_ID, BRAVO_SERVER and, if it is a task, BRAVO_WORKFLOW_ID in its environment, and in BRAVO_PROGRESS what \
an earlier attempt last told of its progress. Its stdout, up to 256 MiB, is \
the result: as JSON if it is JSON, else as a JSON string, or as bytes if it is no UTF-8 or only its quotes and escapes take it beyond 1 MiB. Its stderr goes to the \
worker's. With another exit code than 0 the job has failed, and the end of stderr is the error.

When the job is cancelled, its lease is lost or the worker is killed, the command and its children get SIGTERM, then \
SIGKILL. Children that it leaves behind with its output open are killed. SIGINT, SIGTERM and SIGHUP stop the worker \
when the jobs that it holds are done, or given back after --grace-ms; a second signal, a \
second later or more, ends it at once.";

#[derive(clap::Args, Clone, Debug)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// The queue; may be repeated
    #[arg(long = "queue", value_name = "QUEUE", required = true)]
    pub(crate) queues: Vec<String>,
    /// The command, for sh -c
    #[arg(long, value_name = "CMD", value_parser = command)]
    pub(crate) exec: String,
    /// Jobs at a time; MAX_CONCURRENT_TASKS of the environment unless given, or 10
    #[arg(long, value_name = "N")]
    pub(crate) concurrency: Option<usize>,
    /// Length of the leases; the queue's unless given
    #[arg(long, value_name = "MS")]
    pub(crate) lease_ms: Option<u64>,
    /// Unique among the workers; generated unless given
    #[arg(long, value_name = "ID")]
    worker_id: Option<String>,
    /// The type that scaling counts it under; the queue's unless given
    #[arg(long, value_name = "TYPE", alias = "type")]
    agent_type: Option<String>,
    /// What the worker is, for jobs that require it; may be repeated
    #[arg(long = "label", value_name = "LABEL=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Its weight beside others of its capacity, 1 to 1000
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    weight: Option<u32>,
    /// How long jobs may go on after a signal
    #[arg(long, env = "BRAVO_GRACE_MS", value_name = "MS", default_value_t = 30_000)]
    grace_ms: u64,
    /// How long a command may take to end after SIGTERM, before SIGKILL
    #[arg(long, value_name = "MS", default_value_t = 3_000)]
    kill_after_ms: u64,
}

/// A shell takes nothing for something that went well.
fn command(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Err("there is nothing to be run".into()) } else { Ok(text.into()) }
}

/// `LABEL=VALUE`.
pub(crate) fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((label, value)) if !label.is_empty() && !value.is_empty() => Ok((label.into(), value.into())),
        _ => Err("a label is written LABEL=VALUE".into()),
    }
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    let mut worker = Worker::builder(&client, args.queues.clone()).grace(Duration::from_millis(args.grace_ms));
    if let Some(jobs) = args.concurrency {
        worker = worker.concurrency(jobs);
    }
    for (label, value) in &args.labels {
        worker = worker.label(label, value);
    }
    if let Some(weight) = args.weight {
        worker = worker.weight(weight);
    }
    if let Some(ms) = args.lease_ms {
        worker = worker.lease_ms(ms);
    }
    if let Some(id) = &args.worker_id {
        worker = worker.worker_id(id);
    }
    if let Some(agent_type) = &args.agent_type {
        worker = worker.agent_type(agent_type);
    }
    let kill_after = Duration::from_millis(args.kill_after_ms);
    let (variables, guard) = (global.variables(), Guard::start(kill_after));
    let exec = Arc::new(Exec { command: args.exec, variables, kill_after, guard });
    let handler = move |job| exec::run(exec.clone(), job);
    let (stop, mut signals) = (CancellationToken::new(), Signals::listen()?);
    let twice = async {
        signals.next().await;
        stop.cancel();
        let until = Instant::now() + ONE_SIGNAL;
        while tokio::time::timeout_at(until, signals.next()).await.is_ok() {}
        signals.next().await;
    };
    let summary = tokio::select! {
        summary = worker.run(handler, stop.cancelled()) => summary?,
        // The commands are killed with the tasks that wait for them.
        () = twice => return Err(Failure::No("ended at once; the jobs it held come back when their leases end".into())),
    };
    remark(&format!(
        "{} acked, {} nacked, {} lost, {} unconfirmed",
        summary.acked, summary.nacked, summary.lost, summary.unconfirmed
    ));
    match summary.unconfirmed {
        0 => Ok(()),
        _ => Err(Failure::Unreachable("no server confirmed the last jobs".into())),
    }
}

/// Signals that ask the worker to stop, as often as they come.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// The terminal was closed.
    hangup: Signal,
}

impl Signals {
    /// From now on they end nothing by themselves.
    pub(crate) fn listen() -> Result<Self, Failure> {
        let listen = |kind| signal(kind).map_err(|error| Failure::Usage(format!("signals: {error}")));
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: listen(SignalKind::hangup())?,
        })
    }

    /// The next one.
    pub(crate) async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => (),
            _ = self.terminate.recv() => (),
            _ = self.hangup.recv() => (),
        }
    }
}
