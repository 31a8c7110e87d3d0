//! `bravo placement`: the rules that put projects on partitions.

use std::path::PathBuf;

use bravo_client::json::{self, PartitionShareBody, PlacementAnswer, PlacementBody};
use bravo_client::proto;
use clap::Subcommand;

use crate::definition;
use crate::exit::Failure;
use crate::global::Global;
use crate::output::{Table, or_dash, show};

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show the rules
    Get,
    /// Replace all rules; they apply to new jobs and workflows
    Put {
        /// JSON or YAML with `rules`; - is standard input
        file: PathBuf,
    },
    /// Remove all rules
    Clear,
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    let placement = match args.command {
        Command::Get => client.placement().await?,
        Command::Put { file } => {
            let body = json::parse::<PlacementBody>(definition::read(file)?.as_bytes());
            client.put_placement(body.map_err(|refusal| Failure::Usage(refusal.detail))?.into()).await?
        }
        Command::Clear => client.put_placement(proto::PutPlacementRequest::default()).await?,
    };
    show(global.output, &PlacementAnswer::from(placement), table)
}

fn table(placement: &PlacementAnswer) -> String {
    if placement.rules.is_empty() {
        return "no rules\n".into();
    }
    let mut table = Table::new(&["projects", "partition:weight", "reads"]);
    for rule in &placement.rules {
        let share = |share: &PartitionShareBody| format!("{}:{}", share.partition, share.weight.unwrap_or(1));
        let shares = rule.partitions.iter().map(share).collect::<Vec<_>>().join(" ");
        let reads = rule.replica_reads.then_some("replicas");
        table.row([rule.projects.join(" "), or_dash(Some(shares).filter(|shares| !shares.is_empty())), or_dash(reads)]);
    }
    table.render()
}
