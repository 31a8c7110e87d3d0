//! `bravod backup`: which times a continuous backup can restore, and an ordinary backup as of one of them.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow, ensure};
use bravo_api::Timestamp;
use bravo_api::json::MissingArtifacts;
use bravo_cluster::raft::replay::empty;
use bravo_common::config::{Config, ConfigError, environment};
use bravo_common::ids::{GroupId, META_GROUP, partition_group};
use bravo_model::{Time, rules};
use bravo_services::backup::archive::{Archive, Target};
use bravo_services::backup::{Missing, each_chunk};
use bravo_storage::state::{Engines, Frozen};
use serde_json::{Value, json};

use crate::recover::out::{BackupFile, folder_of};
use crate::recover::{Format, INCOMPLETE};

/// Which continuous backup, and what is to be done with it.
#[derive(clap::Args)]
pub struct Options {
    /// A configuration file whose section backup names the target. Variables such as BRAVO_BACKUP__BUCKET count also
    /// without one
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    /// The target, if it is a folder
    #[arg(long, value_name = "DIR", global = true)]
    dir: Option<PathBuf>,
    /// How it is told what was found
    #[arg(long, value_enum, default_value_t = Format::Table, global = true)]
    output: Format,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Lists the times that can be restored
    List,
    /// Writes a backup as of a time, to be restored into an empty cluster by bravo cluster restore
    Extract {
        /// The time, such as 2026-12-18T09:30:00Z; default: the newest one
        #[arg(long, value_name = "TIME")]
        at: Option<Timestamp>,
        /// The file to make
        file: PathBuf,
    },
}

/// What a command has to say.
struct Report {
    text: String,
    json: Value,
    is_complete: bool,
}

/// Does what is asked for, and says what was found.
pub fn run(options: Options) -> anyhow::Result<ExitCode> {
    let Options { config, dir, output, command } = options;
    let mut config = load(config.as_deref())?;
    if dir.is_some() {
        (config.backup.dir, config.backup.bucket) = (dir, None);
    }
    let target = Target::of(&config.backup)?.context("name the target: --dir DIR, or --config FILE with [backup]")?;
    let report = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let archive = Archive::open(&target).await?;
        match command {
            Command::List => Ok(list(&archive)),
            Command::Extract { at, file } => extract(&archive, at, &file, config.storage.memory_bytes_max).await,
        }
    })?;
    match output {
        Format::Table => write!(std::io::stdout(), "{}", report.text)?,
        Format::Json => writeln!(std::io::stdout(), "{}", report.json)?,
    }
    Ok(if report.is_complete { ExitCode::SUCCESS } else { ExitCode::from(INCOMPLETE) })
}

/// Reads a configuration for its section `backup`. The rest need not be valid: the machines that it was for may be gone.
fn load(path: Option<&Path>) -> anyhow::Result<Config> {
    let reading = match path {
        Some(path) => Config::read(path, environment()),
        None => Config::read_text("", environment(), &std::env::current_dir()?),
    };
    let counts = |error: &&ConfigError| reading.config.is_none() || error.key.to_lowercase().contains("backup");
    let errors: Vec<String> = reading.errors.iter().filter(counts).map(ToString::to_string).collect();
    ensure!(errors.is_empty(), errors.join("\n"));
    Ok(reading.config.unwrap_or_default())
}

fn list(archive: &Archive) -> Report {
    let (owner, problem) = (archive.owner(), archive.newest().err().map(|error| error.to_string()));
    let mut text = format!("Cluster {:?} with {} partitions.\n", owner.cluster, owner.partitions);
    let mut spans = Vec::new();
    for span in archive.spans() {
        let (from, until) = (Timestamp(span.from), Timestamp(span.until));
        text += &format!("Can be restored from {from} to {until}.\n");
        spans.push(json!({"from": from, "until": until}));
    }
    text.extend(problem.iter().map(|problem| format!("Warning: {problem}.\n")));
    let json = json!({"cluster": owner.cluster, "partitions": owner.partitions, "spans": spans, "warning": problem});
    Report { text, json, is_complete: true }
}

async fn extract(archive: &Archive, at: Option<Timestamp>, path: &Path, memory_max: u64) -> anyhow::Result<Report> {
    let at = at.map_or_else(|| archive.newest(), |at| archive.must_have(at.0).map(|()| at.0));
    let at: Time = at.map_err(|error| anyhow!("{error}. `bravod backup list` shows the times that --at can name"))?;
    let owner = archive.owner();
    let mut out = BackupFile::begin(path, &owner.cluster, owner.partitions, rules::NEWEST, at)?;
    let scratch = tempfile::tempdir_in(folder_of(path))?;
    let (engines, mut missing) = (Engines::open(scratch.path())?, MissingArtifacts::default());
    // Meta is the last one, as in every backup.
    for group in (0..owner.partitions).map(partition_group).chain([META_GROUP]) {
        let rows = archive.state_at(group, at, empty(engines.engine(group)?, memory_max)).await?;
        out.writer.put_group(group, &rows)?;
        if group != META_GROUP {
            for version in put_chunks(archive, group, &rows, &mut out).await?.versions(&rows) {
                out.writer.put_missing(version.clone())?;
                missing.note(version);
            }
        }
        rows.health()?;
    }
    out.end()?;
    let (at, file) = (Timestamp(at), path.display().to_string());
    let mut text = format!("{file}: cluster {:?} as of {at}. Restore it into an empty cluster.\n", owner.cluster);
    if missing.count > 0 {
        text += &format!("Versions of artifacts whose chunks are missing or damaged: {}.\n", missing.count);
        text.extend(missing.artifacts.iter().map(|version| format!("  {version}\n")));
    }
    let json = json!({"cluster": owner.cluster, "as_of": at, "backup": file, "missing": missing});
    Ok(Report { text, json, is_complete: missing.count == 0 })
}

/// Writes the chunks of a partition; answers those that the archive lacks.
async fn put_chunks(archive: &Archive, group: GroupId, rows: &Frozen, out: &mut BackupFile) -> anyhow::Result<Missing> {
    let (archived, mut chunks, mut missing) = (archive.chunks(group).await?, Vec::new(), Missing::default());
    each_chunk(group, rows, &mut |more| {
        chunks.extend(more);
        Ok(())
    })?;
    for chunk in chunks {
        match archived.get(&chunk).await? {
            Some(form) => out.writer.put_chunk(chunk, form)?,
            None => missing.note(&chunk),
        }
    }
    Ok(missing)
}
