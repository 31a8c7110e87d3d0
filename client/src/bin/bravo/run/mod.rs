//! `bravo run`: start, look at, follow, answer, cancel and retry runs.

mod follow;
pub(crate) mod journal;
pub(crate) mod waiting;

use std::time::Duration;

use bravo_client::json::JobStateAnswer;
use bravo_client::{Client, NewJob};
use clap::Subcommand;

use crate::exit::Failure;
use crate::global::Global;
use crate::output::{put, show};
use crate::question::show_link;
use crate::text::pasted;
use crate::workflow::raw;

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Start a run and print its id
    Start(Start),
    /// List runs that wait, and for what
    List(waiting::Args),
    /// Show what a run has done, and what it waits for
    Show {
        /// Its id
        id: String,
    },
    /// Show what a run does until it is over; exit code 0 if it succeeded, else 1
    Follow {
        /// Its id
        id: String,
        /// Show what it emits, in place of its steps
        #[arg(long)]
        stream: bool,
    },
    /// Print a link by which a browser without a key follows what a run emits
    Link {
        /// Its id
        id: String,
        /// How long the link holds, up to a day; ten minutes unless given
        #[arg(long, value_name = "MS")]
        ttl_ms: Option<u64>,
    },
    /// Answer a question of a run, or send it another signal
    Answer {
        /// The run
        id: String,
        /// The question
        name: String,
        /// The answer
        #[arg(value_name = "JSON")]
        answer: String,
    },
    /// Cancel a run
    Cancel {
        /// Its id
        id: String,
    },
    /// Put a dead or cancelled run back. Finished steps are not repeated
    Retry {
        /// Its id
        id: String,
        /// The key of a step that `bravo run show` lists: that one and all later ones are repeated
        #[arg(long, value_name = "KEY")]
        from: Option<String>,
    },
}

#[derive(clap::Args)]
struct Start {
    /// The queue. A task has one of its own name unless its program says otherwise
    queue: String,
    /// An argument of the task, as text; may be repeated
    #[arg(long = "arg", value_name = "TEXT")]
    arguments: Vec<String>,
    /// All arguments: a list, or an object by their names
    #[arg(long = "args", value_name = "JSON", conflicts_with = "arguments")]
    all: Option<String>,
    /// The task, where several share the queue
    #[arg(long)]
    task: Option<String>,
    /// The project
    #[arg(long)]
    project: Option<String>,
    /// While a run with this key is kept, also after its end, print its id and start no other
    #[arg(long, value_name = "KEY")]
    run_key: Option<String>,
    #[command(flatten)]
    attributes: crate::search::Attributes,
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    let answer = match args.command {
        Command::Start(start) => return begin(start, &client).await,
        Command::List(list) => return waiting::run(list, &client, global.output).await,
        Command::Show { id } => return journal::run(&id, &client, global.output).await,
        Command::Follow { id, stream: false } => return follow::run(&id, &client, global.output).await,
        Command::Follow { id, stream: true } => return follow::stream(&id, &client, global.output).await,
        Command::Link { id, ttl_ms } => {
            return show_link(client.run(id).stream_link(ttl_ms.map(Duration::from_millis)).await?, global);
        }
        Command::Answer { id, name, answer } => {
            let answer = raw("JSON", Some(answer))?.map(|answer| answer.0).unwrap_or_default();
            client.signal_run(&id, &name, answer).await?
        }
        Command::Cancel { id } => client.cancel_job(&id).await?,
        Command::Retry { id, from: None } => client.retry_job(&id).await?,
        Command::Retry { id, from: Some(key) } => client.retry_run_from(&id, &key).await?,
    };
    show(global.output, &JobStateAnswer::from(answer), |answer| format!("{} {}\n", answer.id, answer.state.0.as_str()))
}

async fn begin(start: Start, client: &Client) -> Result<(), Failure> {
    let arguments = match raw("--args", start.all)? {
        Some(all) => all.0,
        None => {
            let texts: Vec<String> = start.arguments.into_iter().map(pasted).collect();
            serde_json::to_vec(&texts).map_err(|error| Failure::Usage(error.to_string()))?.into()
        }
    };
    let mut job = NewJob::new(start.queue).json_text(arguments);
    if let Some(task) = start.task {
        job = job.metadata_text(serde_json::json!({ "task": task }).to_string());
    }
    if let Some(project) = start.project {
        job = job.project(project);
    }
    if let Some(key) = start.run_key {
        job = job.run_key(key);
    }
    let job = start.attributes.give(job, |job, name, value| job.attribute(name, value))?;
    put(&format!("{}\n", client.start_job(job).await?.id())).map(drop)
}
