//! `bravo cluster`: look at the cluster, change its members, take and restore backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bravo_client::json::{
    ClusterStateAnswer, DigestAnswer, Group, MissingArtifacts, NodeAnswer, RestoreAnswer, UpgradeAnswer,
};
use bravo_client::{Backup, Client};
use clap::Subcommand;
use serde_json::json;

use crate::exit::Failure;
use crate::global::Global;
use crate::output::{Table, or_dash, show};
use crate::spool;
use crate::whole::Whole;

/// How long a cluster may take over a backup that it has.
const RESTORE_MAX: Duration = Duration::from_secs(24 * 3_600);

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show nodes and partitions
    Status,
    /// Ask a node whether it is alive, which takes no key
    Ping,
    /// Compare the replicas' states
    Digest {
        /// At this applied index; the server chooses unless given
        #[arg(long)]
        at: Option<u64>,
        /// Have replicas read all rows, in place of stored sums
        #[arg(long, conflicts_with = "at")]
        full: bool,
    },
    /// Add a node: learner, then voter
    Add {
        /// Its id
        #[arg(long)]
        id: u64,
        /// host:port of QUIC between nodes
        #[arg(long)]
        peer: String,
        /// host:port of REST and gRPC
        #[arg(long)]
        public: String,
    },
    /// Remove a node
    Remove {
        /// Its id
        id: u64,
    },
    /// Move the leadership of a partition
    Transfer {
        /// The partition's number, or meta
        #[arg(long, value_parser = group)]
        partition: Group,
        /// The node that is to lead
        #[arg(long, value_name = "NODE")]
        to: u64,
    },
    /// Enable what a new version brings, once all nodes run it
    ///
    /// From then on no node can go back to the version before.
    Upgrade {
        /// Only show what it waits for
        #[arg(long)]
        check: bool,
    },
    /// Back up the whole cluster into a file, while it works
    Backup {
        /// The file; - is standard output
        file: PathBuf,
    },
    /// Restore a backup into a cluster that is empty
    Restore {
        /// The file
        file: PathBuf,
        /// Deliver nothing, to workers or webhooks, and let no schedule tick, until bravo cluster resume
        #[arg(long)]
        paused: bool,
    },
    /// Resume a cluster that was restored with --paused
    Resume,
}

pub(crate) fn group(text: &str) -> Result<Group, String> {
    match text {
        "meta" => Ok(Group::Meta),
        number => number.parse().map(Group::Partition).map_err(|_| "a partition's number, or meta".into()),
    }
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    let format = global.output;
    match args.command {
        Command::Status => show(format, &ClusterStateAnswer::from(client.cluster().await?), status)?,
        Command::Ping => client.ping().await?,
        Command::Digest { at, full } => {
            let answer = DigestAnswer::from(if full { client.full_digest().await } else { client.digest(at).await }?);
            show(format, &answer, digests)?;
            let groups = answer.partitions.iter().chain(&answer.meta);
            if groups.clone().any(|group| group.replicas.windows(2).any(|pair| pair[0].digest != pair[1].digest)) {
                return Err(Failure::No("replicas differ".into()));
            }
            // An index that was asked for is of one group.
            if at.is_none() && groups.clone().any(|group| group.replicas.is_empty()) {
                return Err(Failure::Unreachable("no replica of some group gave a digest: ask again".into()));
            }
        }
        Command::Resume => client.resume().await?,
        Command::Add { id, peer, public } => {
            let node = NodeAnswer::from(client.add_member(id, &peer, &public).await?);
            show(format, &node, |node| format!("node {} is a {}\n", node.id, node.role))?;
        }
        Command::Remove { id } => client.remove_member(id).await?,
        Command::Upgrade { check: true } => show(format, &client.upgrading().await?, upgrade)?,
        Command::Upgrade { check: false } => show(format, &client.upgrade().await?, upgrade)?,
        Command::Transfer { partition, to } => client.transfer(partition, to).await?,
        Command::Backup { file } if file == Path::new("-") => {
            must_be_whole(&client.backup_what_can_be_read(tokio::io::stdout()).await?.missing)?;
        }
        Command::Backup { file } => {
            let Backup { bytes, missing } = backup(&client, &file).await?;
            let answer = json!({ "file": file, "bytes": bytes, "missing": missing });
            show(format, &answer, |_| format!("{}: {bytes} bytes\n", file.display()))?;
            must_be_whole(&missing)?;
        }
        Command::Restore { file, paused } => {
            let client = global.builder()?.deadline(RESTORE_MAX).build()?;
            let spooled = spool::if_pipe(&file).await?;
            let file = spooled.as_ref().map_or(file, |spooled| spooled.path().to_owned());
            let restored = if paused { client.restore_paused(file).await? } else { client.restore(file).await? };
            show(format, &restored, restored_text)?;
            if paused && !restored.paused {
                return Err(Failure::No("the node is of an older version, and the cluster is not paused".into()));
            }
            must_be_whole(&restored.missing)?;
        }
    }
    Ok(())
}

fn restored_text(of: &RestoreAnswer) -> String {
    let paused = if of.paused { "; it is paused: bravo cluster resume lets it go on" } else { "" };
    format!("restored cluster {} as of {}{paused}\n", of.cluster, of.taken_at)
}

/// Names what a backup lacks.
fn must_be_whole(missing: &MissingArtifacts) -> Result<(), Failure> {
    let Some(more) = missing.count.checked_sub(missing.artifacts.len() as u64).filter(|_| missing.count > 0) else {
        return Ok(());
    };
    let mut text = "all is there but for artifacts that could not be read when the backup was made:".to_owned();
    missing.artifacts.iter().for_each(|one| text += &format!("\n  {one}"));
    if more > 0 {
        text += &format!("\n  and {more} more");
    }
    Err(Failure::Incomplete(text))
}

async fn backup(client: &Client, file: &Path) -> Result<Backup, Failure> {
    let failed = |error: std::io::Error| Failure::Usage(format!("{}: {error}", file.display()));
    // It holds what no other user of the machine is to see.
    let (whole, out) = Whole::create(file, 0o600).await.map_err(failed)?;
    let backup = client.backup_what_can_be_read(out).await?;
    whole.keep().map_err(failed)?;
    Ok(backup)
}

pub(crate) fn name(group: Group) -> String {
    match group {
        Group::Partition(number) => number.to_string(),
        Group::Meta => "meta".into(),
    }
}

fn status(state: &ClusterStateAnswer) -> String {
    let cluster = &state.cluster;
    let mut nodes = Table::new(&["node", "role", "state", "public", "peer", "version"]);
    for node in &cluster.nodes {
        let (id, version) = (node.id.to_string(), node.version.clone());
        nodes.row([id, node.role.clone(), node.state.clone(), node.public.clone(), node.peer.clone(), version]);
    }
    let mut partitions = Table::new(&["partition", "leader", "term", "applied", "members"]);
    for partition in cluster.meta.iter().chain(&cluster.partitions) {
        let is_down = |node| cluster.nodes.iter().any(|known| known.id == node && known.state == "down");
        let member = |member: &bravo_client::json::Member| match member.lag {
            _ if is_down(member.node) => format!("{} {} (down)", member.node, member.role),
            Some(lag) if lag > 0 => format!("{} {} (-{lag})", member.node, member.role),
            _ => format!("{} {}", member.node, member.role),
        };
        partitions.row([
            name(partition.id),
            or_dash(partition.leader),
            partition.term.to_string(),
            partition.last_applied.to_string(),
            partition.members.iter().map(member).collect::<Vec<_>>().join(", "),
        ]);
    }
    let paused = if state.paused { ", paused: bravo cluster resume lets it go on" } else { "" };
    format!("cluster {}{paused}\n\n{}\n{}", cluster.name, nodes.render(), partitions.render())
}

fn upgrade(answer: &UpgradeAnswer) -> String {
    let mut nodes = Table::new(&["node", "version", "rules"]);
    for node in &answer.nodes {
        nodes.row([node.id.to_string(), or_dash(node.version.clone()), or_dash(node.rules)]);
    }
    let UpgradeAnswer { rules, newest, waits_for, .. } = answer;
    let next = match waits_for.join(", ") {
        _ if rules >= newest => "there is nothing to upgrade".to_owned(),
        missing if missing.is_empty() => format!("all nodes know rules {newest}: bravo cluster upgrade"),
        missing => format!("rules {newest} wait: {missing}"),
    };
    format!("{}\nthe cluster goes by rules {rules}; {next}\n", nodes.render())
}

fn digests(answer: &DigestAnswer) -> String {
    let mut table = Table::new(&["partition", "index", "node", "digest"]);
    for group in answer.meta.iter().chain(&answer.partitions) {
        for replica in &group.replicas {
            let (index, node) = (group.index.to_string(), replica.node.to_string());
            table.row([name(group.partition), index, node, replica.digest.clone()]);
        }
    }
    table.render()
}
