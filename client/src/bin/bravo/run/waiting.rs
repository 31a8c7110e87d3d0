//! `bravo run list`: what runs wait for.

use bravo_client::json::{JobListAnswer, ListJobsQuery, State, WhyAnswer};
use bravo_client::{Client, Error};
use bravo_model::JobState;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::Serialize;

use crate::exit::Failure;
use crate::global::Format;
use crate::output::{Table, more, or_dash, show};

/// Runs that are asked for at once.
pub(crate) const ASKED_AT_ONCE: usize = 16;
/// Why runs wait. Other jobs wait for their workflow.
pub(crate) const OF_RUNS: [&str; 4] = ["answer", "signal", "child", "timer"];

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    search: crate::search::Search,
    /// Of this queue only
    #[arg(long)]
    queue: Option<String>,
    /// Of this project only
    #[arg(long)]
    project: Option<String>,
    /// At most this many
    #[arg(long)]
    limit: Option<u32>,
    /// From the last page
    #[arg(long)]
    cursor: Option<String>,
}

/// A run that waits.
#[derive(Serialize)]
struct Waiting {
    id: String,
    queue: String,
    project_id: String,
    /// For what.
    waits: WhyAnswer,
}

#[derive(Serialize)]
struct Page {
    runs: Vec<Waiting>,
    next_cursor: Option<String>,
}

pub(super) async fn run(args: Args, client: &Client, format: Format) -> Result<(), Failure> {
    let query = ListJobsQuery {
        filter: args.search.filter,
        order: args.search.order,
        queue: args.queue,
        state: Some(State(JobState::Blocked)),
        project_id: args.project,
        limit: args.limit,
        cursor: args.cursor,
        ..ListJobsQuery::default()
    };
    let page = JobListAnswer::from(client.search_jobs(query.into_search().map_err(Error::Refused)?).await?);
    let asked = page.jobs.into_iter().map(|job| async move {
        let waits = WhyAnswer::from(client.why(&job.id).await?);
        Ok::<_, Failure>(Waiting { id: job.id, queue: job.queue, project_id: job.project_id, waits })
    });
    let found: Vec<Waiting> = stream::iter(asked).buffered(ASKED_AT_ONCE).try_collect().await?;
    let runs = found.into_iter().filter(|run| OF_RUNS.contains(&run.waits.reason.as_str())).collect();
    show(format, &Page { runs, next_cursor: page.next_cursor }, table)
}

fn table(page: &Page) -> String {
    let mut table = Table::new(&["id", "queue", "project", "until", "why"]);
    for Waiting { id, queue, project_id, waits } in &page.runs {
        table.row([id.clone(), queue.clone(), project_id.clone(), or_dash(waits.until), waits.detail.clone()]);
    }
    table.render() + &more(page.next_cursor.as_ref())
}
