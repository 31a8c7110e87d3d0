//! `bravo run follow`: entries of a journal, or what the run emits, as they come.

use std::time::Duration;

use bravo_client::json::JobAnswer;
use bravo_client::{Client, Emitted};
use serde_json::{Value, json};

use super::journal::{entries_after, what};
use crate::exit::Failure;
use crate::global::Format;
use crate::output::show;

/// Between two looks: longer while nothing happens.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

pub(super) async fn run(id: &str, client: &Client, format: Format) -> Result<(), Failure> {
    let (mut after, mut pause) = (0, PAUSE);
    loop {
        // Read before the journal, so that nothing is missed when it is over.
        let job = JobAnswer::from(client.job(id).await?);
        for entry in entries_after(client, id, after).await? {
            (after, pause) = (entry.number, PAUSE);
            show(format, &entry, |entry| format!("{}  {}  {}\n", entry.at, entry.key, what(entry)))?;
        }
        if job.state.0.is_final() {
            return outcome(job);
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 3 / 2).min(PAUSE_MAX);
    }
}

/// One line for each event.
pub(super) async fn stream(id: &str, client: &Client, format: Format) -> Result<(), Failure> {
    let mut stream = client.run(id).stream();
    while let Some(event) = stream.next().await? {
        let (line, event): (_, Value) = match event {
            Emitted::Data { step, data } => {
                (format!("{step}  {data}\n"), json!({ "event": "data", "step": step, "data": data }))
            }
            Emitted::Reset { step } => (format!("{step}  begins\n"), json!({ "event": "reset", "step": step })),
            Emitted::Missed => ("earlier events may be lost\n".to_owned(), json!({ "event": "missed" })),
        };
        show(format, &event, |_| line)?;
    }
    outcome(JobAnswer::from(client.job(id).await?))
}

fn outcome(job: JobAnswer) -> Result<(), Failure> {
    let why = job.error.map_or_else(String::new, |error| format!(": {error}"));
    match job.state.0.as_str() {
        "succeeded" => Ok(()),
        state => Err(Failure::No(format!("run {} is {state}{why}", job.id))),
    }
}
