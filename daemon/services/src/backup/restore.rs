//! Restores a backup into an empty cluster.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::Timestamp;
use bravo_api::json::{MissingArtifacts, RestoreAnswer};
use bravo_cluster::Repeat;
use bravo_common::ids::{GroupId, META_GROUP, NodeId, partition_group};
use bravo_model::restore::{BackupId, Restore, Step};
use bravo_model::{Code, Command, Envelope, Refusal, rules};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::format::{Chunk, Head, Part, Parts, ROWS, bad, unpack};
use super::pause::pause_rules;
use super::{Backups, Reader, blocking, failed, unnamed};

/// Parts that are on their way to the groups and the nodes at a time.
const SENT_MAX: usize = 4;
/// How long a group may take over one step.
pub(super) const STEP_PATIENCE: Duration = Duration::from_secs(60);
/// How often a part is sent before the restore is given up, and the pause between.
const TRIES: u32 = 10;
const PAUSE: Duration = Duration::from_secs(1);

/// Takes a backup in, into a file without a name.
async fn receive(
    dir: &Path,
    mut body: impl Stream<Item = Result<Bytes, Refusal>> + Unpin,
) -> Result<Arc<File>, Refusal> {
    let file = unnamed(dir)?;
    let mut out = tokio::fs::File::from_std(file.try_clone().map_err(|error| failed(&error))?);
    while let Some(part) = body.next().await {
        out.write_all(&part?).await.map_err(|error| failed(&error))?;
    }
    out.flush().await.map_err(|error| failed(&error))?;
    Ok(file)
}

/// A backup that was found to be whole.
struct Checked {
    head: Head,
    /// Artifacts that it lacks.
    missing: MissingArtifacts,
    /// The rules by which its cluster went.
    rules: u32,
}

/// Reads a backup from its first byte to its last, whether it is whole and fits this many partitions.
async fn check(file: &Arc<File>, partitions: u16) -> Result<Checked, Refusal> {
    let parts = Parts::new(BufReader::new(Reader::new(file)));
    blocking(move || check_parts(parts, partitions)).await
}

/// The same for a backup in memory; answers what it lacks. Public for fuzzing.
#[doc(hidden)]
pub fn check_bytes(backup: &[u8], partitions: u16) -> Result<MissingArtifacts, Refusal> {
    check_parts(Parts::new(backup), partitions).map(|checked| checked.missing)
}

fn check_parts(mut parts: Parts<impl Read>, partitions: u16) -> Result<Checked, Refusal> {
    let Some(Part::Head(head)) = parts.next()? else { return Err(bad("it has no head")) };
    if head.partitions != partitions {
        let detail = format!(
            "the backup is of a cluster with {} partitions, and this one has {partitions}: form one with \
                 cluster.partitions = {}",
            head.partitions, head.partitions
        );
        return Err(Refusal::new(Code::Conflict, detail));
    }
    if !ROWS.contains(&head.rows) {
        let known = format!("{} to {}", ROWS.start(), ROWS.end());
        return Err(bad(&format!("its rows have format {}, this bravod knows {known}", head.rows)));
    }
    let (mut missing, mut rules) = (MissingArtifacts::default(), rules::OLDEST);
    loop {
        match parts.next()? {
            Some(Part::Rows(group, rows)) if group <= partition_group(partitions - 1) => {
                rules = rules::among(&unpack(&rows)?).map_or(rules, |of| rules.max(of.number));
            }
            Some(Part::Chunk(of, _)) if of.partition < partitions => {}
            Some(Part::Missing(version)) => missing.note(version),
            Some(Part::End) if parts.next()?.is_none() => {
                return Ok(Checked { head, missing, rules });
            }
            None => return Err(bad("it is cut")),
            Some(_) => return Err(bad("a part is out of place")),
        }
    }
}

impl Backups {
    /// Takes a backup in and restores it. If it is to be `paused`, the cluster does what is asked for alone until it is told to
    /// go on.
    pub async fn restore(
        self: &Arc<Self>,
        paused: bool,
        body: impl Stream<Item = Result<Bytes, Refusal>> + Unpin,
    ) -> Result<RestoreAnswer, Refusal> {
        let _turn = self.turn()?;
        let file = receive(&self.dir, body).await?;
        let checked = check(&file, self.cluster.partitions()).await?;
        self.restore_from(&file, &checked, paused).await?;
        let Checked { head, missing, .. } = checked;
        Ok(RestoreAnswer { cluster: head.cluster, taken_at: Timestamp(head.at), missing, paused })
    }

    /// Fills the groups of this cluster, which must be empty, from a backup that was checked. If this breaks off, it can
    /// be done again with the same backup, and until then the cluster does nothing else.
    fn restore_from<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<File>,
        of: &'a Checked,
        paused: bool,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let backup = of.head.backup;
            let pause = if paused { pause_rules() } else { rules::OLDEST };
            self.must_go_by(of.rules.max(pause)).await?;
            let partitions = || (0..self.cluster.partitions()).map(partition_group);
            for step in [Step::Check, Step::Begin] {
                for group in std::iter::once(META_GROUP).chain(partitions()) {
                    let has_begun = group != META_GROUP && (matches!(step, Step::Begin) || self.cluster.is_restoring());
                    self.step(group, backup, step.clone()).await.map_err(|mut refusal| {
                        if has_begun && refusal.code == Code::Conflict {
                            refusal.detail +=
                                "; they came as the restore began: stop producers, and start from empty data folders";
                        }
                        refusal
                    })?;
                }
            }
            tracing::info!("restoring a backup: until it is done, the cluster does nothing else");
            self.fill(file, backup).await?;
            // Nodes go by meta: when it is done, all is.
            for group in partitions().chain([META_GROUP]) {
                self.pause(group, paused).await?;
                self.step(group, backup, Step::End).await?;
            }
            tracing::info!("the backup is restored");
            Ok(())
        })
    }

    async fn step(&self, group: GroupId, backup: BackupId, step: Step) -> Result<(), Refusal> {
        let envelope = Envelope::plain(Command::Restore(Restore { backup, step }));
        self.cluster.propose(group, &envelope, Repeat::Safe, Instant::now() + STEP_PATIENCE).await.map(drop)
    }

    async fn fill(self: &Arc<Self>, file: &Arc<File>, backup: BackupId) -> Result<(), Refusal> {
        let (sender, mut parts) = mpsc::channel(1);
        let from = Parts::new(BufReader::new(Reader::new(file)));
        let reading = tokio::task::spawn_blocking(move || read(from, &sender));
        let mut sent = JoinSet::new();
        while let Some(part) = parts.recv().await {
            if sent.len() >= SENT_MAX {
                done(sent.join_next().await)?;
            }
            sent.spawn(self.clone().put_part(backup, part));
        }
        while let Some(one) = sent.join_next().await {
            done(Some(one))?;
        }
        reading.await.map_err(|error| failed(&error))?
    }

    async fn put_part(self: Arc<Self>, backup: BackupId, part: Filling) -> Result<(), Refusal> {
        let mut tries = 0;
        loop {
            let put = match &part {
                Filling::Rows(group, step) => self.step(*group, backup, step.clone()).await,
                Filling::Chunk(of, form) => self.put_back(of, form.clone()).await,
            };
            tries += 1;
            match put {
                Err(refusal) if refusal.retry_after_ms.is_some() && tries < TRIES => {
                    tracing::warn!(%refusal, "a part of the backup is sent again");
                    tokio::time::sleep(PAUSE).await;
                }
                put => return put,
            }
        }
    }

    /// Writes a chunk to the nodes that are to have it, kept as it was: so the state says it.
    async fn put_back(&self, of: &Chunk, form: Bytes) -> Result<(), Refusal> {
        let hash = of.part.chunk.hash;
        let missed = |detail: String| Refusal::retry_after(Code::NoLeader, detail, 1_000);
        match (of.cold, of.part.shards) {
            (Some(name), _) => self.artifacts.put_cold(name, form).await.map_err(missed),
            (None, None) => self.artifacts.spread_chunk(partition_group(of.partition), hash, form, ()).await,
            (None, Some(shards)) => {
                let nodes: Vec<NodeId> = self.cluster.members().into_keys().collect();
                let made = self.artifacts.spread_shards(&hash, &nodes, form, ()).await.map_err(missed)?;
                if made == shards { Ok(()) } else { Err(failed(&"a chunk was cut into other shards than before")) }
            }
        }
    }
}

/// What is sent on.
#[expect(clippy::large_enum_variant, reason = "a few are there at a time")]
enum Filling {
    Rows(GroupId, Step),
    Chunk(Chunk, Bytes),
}

/// Reads on as parts are taken. Blocks.
fn read(mut from: Parts<BufReader<Reader>>, to: &mpsc::Sender<Filling>) -> Result<(), Refusal> {
    while let Some(part) = from.next()? {
        let filling = match part {
            Part::Rows(group, rows) => Filling::Rows(group, Step::Rows(unpack(&rows)?)),
            Part::Chunk(of, form) => Filling::Chunk(of, form),
            Part::Head(_) | Part::Missing(_) | Part::End => continue,
        };
        if to.blocking_send(filling).is_err() {
            break;
        }
    }
    Ok(())
}

fn done(one: Option<Result<Result<(), Refusal>, tokio::task::JoinError>>) -> Result<(), Refusal> {
    one.map_or(Ok(()), |one| one.map_err(|error| failed(&error))?)
}
