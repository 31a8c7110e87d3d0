//! `bravo question`: what runs ask people.

use std::time::Duration;

use bravo_client::json::{LinkAnswer, ListQuestionsQuery, QuestionListAnswer};
use clap::Subcommand;

use crate::exit::Failure;
use crate::global::Global;
use crate::output::{Table, more, or_dash, show};

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List questions that nobody has answered, the oldest of each project first
    List {
        /// Of this project only
        #[arg(long)]
        project: Option<String>,
        /// At most this many
        #[arg(long)]
        limit: Option<u32>,
        /// From the last page
        #[arg(long)]
        cursor: Option<String>,
    },
    /// Print a link to a page at which somebody without a key answers an open question
    Link {
        /// The run
        id: String,
        /// The question
        name: String,
        /// How long the link holds at most; it ends with its question
        #[arg(long, value_name = "MS")]
        ttl_ms: Option<u64>,
    },
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    match args.command {
        Command::List { project, limit, cursor } => {
            let query = ListQuestionsQuery { project_id: project, limit, cursor };
            show(global.output, &QuestionListAnswer::from(client.questions(query.into_message()).await?), rows)
        }
        Command::Link { id, name, ttl_ms } => {
            show_link(client.run(id).answer_link(&name, ttl_ms.map(Duration::from_millis)).await?, global)
        }
    }
}

/// Prints a link. A cluster without `links.base_url` gives only a path, which people get at the first server.
pub(crate) fn show_link(link: LinkAnswer, global: &Global) -> Result<(), Failure> {
    let server =
        global.servers.first().filter(|_| link.url.starts_with('/')).map_or("", |url| url.trim_end_matches('/'));
    show(global.output, &link, |link| format!("{server}{}\n", link.url))
}

fn rows(page: &QuestionListAnswer) -> String {
    let mut table = Table::new(&["run", "name", "asked at", "until", "queue", "title", "data"]);
    for question in &page.questions {
        table.row([
            question.job_id.clone(),
            question.name.clone(),
            question.asked_at.to_string(),
            or_dash(question.until),
            question.queue.clone(),
            question.title.clone(),
            or_dash(question.data.as_ref().map(|data| String::from_utf8_lossy(&data.0).into_owned())),
        ]);
    }
    table.render() + &more(page.next_cursor.as_ref())
}
