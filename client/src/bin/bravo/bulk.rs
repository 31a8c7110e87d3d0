//! `bravo bulk`: cancel, retry or redrive all that a filter takes.

use std::io::{IsTerminal, Write};
use std::time::Duration;

use bravo_client::json::{BulkBody, BulkProgress, JobAnswer, JobStateAnswer};
use bravo_client::{Client, Code, Error, Refusal};

use crate::exit::Failure;
use crate::global::Global;
use crate::output::{remark, show};

/// How often its job is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(200);

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Cancel what is not over, retry what is dead, failed or cancelled, or redrive what is dead or failed
    #[arg(value_parser = ["cancel", "retry", "redrive"])]
    action: String,
    /// What is meant; runs are jobs
    #[arg(value_parser = ["jobs", "workflows"])]
    kind: String,
    /// Which of them; `bravo job list` and `bravo workflow list` show what a filter takes
    #[arg(long)]
    filter: String,
    /// Print the id of the job that does it, and do not wait for its end
    #[arg(long)]
    detach: bool,
}

pub(crate) async fn run(Args { action, kind, filter, detach }: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    let started = JobStateAnswer::from(client.start_bulk(BulkBody { action, kind, filter }.into()).await?);
    if detach {
        return show(global.output, &started, |started| format!("{}\n", started.id));
    }
    remark(&format!("job {0} does it; `bravo job cancel {0}` stops it", started.id));
    let (job, progress) = follow(&client, &started.id).await?;
    show(global.output, &progress, |progress| format!("{}\n", counts(progress)))?;
    match job.state.0.as_str() {
        "succeeded" => Ok(()),
        state => {
            let detail = format!("job {} is {state}: {}", job.id, job.error.unwrap_or_default());
            Err(Error::Refused(Refusal::new(Code::Conflict, detail)).into())
        }
    }
}

/// The job when it is over, and how far it came.
async fn follow(client: &Client, id: &str) -> Result<(JobAnswer, BulkProgress), Failure> {
    let is_watched = std::io::stderr().is_terminal();
    loop {
        let job = JobAnswer::from(client.job(id).await?);
        let said = job.result.as_ref().filter(|_| job.state.0.as_str() == "succeeded").or(job.progress.as_ref());
        let progress: BulkProgress = said.and_then(|text| serde_json::from_slice(&text.0).ok()).unwrap_or_default();
        let is_over = job.state.0.is_final();
        if is_watched {
            let _ = write!(std::io::stderr(), "\r\x1b[K{}", if is_over { String::new() } else { counts(&progress) });
        }
        if is_over {
            return Ok((job, progress));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn counts(progress: &BulkProgress) -> String {
    format!("{} matched, {} changed", progress.matched, progress.changed)
}
