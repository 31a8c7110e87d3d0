//! `bravo artifact`: put, get, list and delete versioned blobs. As streams, however large they are.

use std::path::{Path, PathBuf};

use bravo_api::json::ArtifactListAnswer;
use bravo_client::Source;
use clap::Subcommand;

use crate::exit::Failure;
use crate::global::Global;
use crate::output::{Table, fields, more, or_dash, show};
use crate::spool;
use crate::whole::Whole;

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Put a file as an artifact, or as its next version
    Put {
        /// The project
        project: String,
        /// Where it is to be in the project
        path: String,
        /// The file; - is standard input
        file: PathBuf,
        /// What the bytes are, such as text/html
        #[arg(long, value_name = "TYPE")]
        content_type: Option<String>,
    },
    /// Get an artifact's bytes
    Get {
        /// The project
        project: String,
        /// Where it is in the project
        path: String,
        /// The newest if absent
        #[arg(long, value_name = "N")]
        version: Option<u32>,
        /// Where the bytes go; standard output if absent or -
        #[arg(short, long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// List a project's artifacts by path
    List {
        /// The project
        project: String,
        /// What the paths begin with
        #[arg(long)]
        prefix: Option<String>,
        /// At most this many
        #[arg(long)]
        limit: Option<u32>,
        /// From the last page
        #[arg(long)]
        cursor: Option<String>,
    },
    /// Delete an artifact with all its versions
    Delete {
        /// The project
        project: String,
        /// Where it is in the project
        path: String,
    },
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    match args.command {
        Command::Put { project, path, file, content_type } => {
            // Held until the end: what comes from standard input or a pipe can be sent again, as any file can.
            let spooled =
                if file == Path::new("-") { Some(spool::stdin().await?) } else { spool::if_pipe(&file).await? };
            let file = spooled.as_ref().map_or(file, |spooled| spooled.path().to_owned());
            let put = client.put_artifact(&project, &path, Source::File(file), content_type.as_deref()).await?;
            show(global.output, &put, |put| {
                let (version, size) = (put.version.to_string(), put.size.to_string());
                fields(&[("path", put.path.clone()), ("version", version), ("size", size), ("etag", put.etag.clone())])
            })?;
        }
        Command::Get { project, path, version, out } => {
            let artifact = client.artifact(&project, &path, version).await?;
            match out {
                None => artifact.write_to(tokio::io::stdout()).await?,
                Some(out) if out == Path::new("-") => artifact.write_to(tokio::io::stdout()).await?,
                Some(out) => write_out(artifact, &out).await?,
            }
        }
        Command::List { project, prefix, limit, cursor } => {
            let prefix = prefix.unwrap_or_default();
            let list = client.artifacts(&project, &prefix, limit, cursor.as_deref()).await?;
            show(global.output, &list, listed)?;
        }
        Command::Delete { project, path } => client.delete_artifact(&project, &path).await?,
    }
    Ok(())
}

async fn write_out(artifact: bravo_client::Artifact, out: &Path) -> Result<(), Failure> {
    let failed = |error: std::io::Error| of_file(out, &error);
    let (whole, file) = Whole::create(out, 0o666).await.map_err(failed)?;
    artifact.write_to(file).await?;
    whole.keep().map_err(failed)
}

fn listed(page: &ArtifactListAnswer) -> String {
    let mut table = Table::new(&["path", "version", "size", "type", "updated at"]);
    for one in &page.artifacts {
        let (version, size) = (one.version.to_string(), one.size.to_string());
        table.row([one.path.clone(), version, size, or_dash(one.content_type.clone()), one.updated_at.to_string()]);
    }
    let next = more(page.next_cursor.as_ref());
    table.render() + &next
}

fn of_file(path: &Path, error: &std::io::Error) -> Failure {
    Failure::Usage(format!("{}: {error}", path.display()))
}
