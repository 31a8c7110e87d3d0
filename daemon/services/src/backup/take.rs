//! Takes a backup.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::json::MissingArtifacts;
use bravo_cluster::Cluster;
use bravo_cluster::protocol::queries;
use bravo_cluster::raft::group::Group;
use bravo_cluster::raft::long_view::LongView;
use bravo_common::ids::META_GROUP;
use bravo_model::{Code, Refusal, rules};
use bravo_storage::state::Frozen;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};

use super::chunks::List;
use super::format::{Encoder, Head, Part, rows_of};
use super::missing::Missing;
use super::rows::each_part;
use super::{Backups, Reader, blocking, failed, unnamed};

/// Bytes that are read from the file at a time.
const PIECE_BYTES: u64 = 256 << 10;
/// How long this node's replica may take to know what the leader knows.
const CATCH_UP: Duration = Duration::from_secs(30);
/// Missing artifacts that a line of the log names.
const TOLD_MAX: usize = 10;

/// Where a backup goes; who does not take it holds it up.
pub(super) struct Out(mpsc::Sender<Result<Bytes, Refusal>>);

impl Out {
    pub(super) async fn put(&self, bytes: Bytes) -> Result<(), Refusal> {
        self.0.send(Ok(bytes)).await.map_err(|_| failed(&"the caller left"))
    }
}

/// Where its last parts go.
pub(super) struct Sink<'a> {
    out: &'a Out,
    encoder: Encoder,
    last: Instant,
}

impl Sink<'_> {
    pub(super) async fn put(&mut self, part: Part) -> Result<(), Refusal> {
        let mut next = self.encoder;
        let bytes;
        (bytes, self.encoder) = blocking(move || Ok((next.encode(&part)?, next))).await?;
        self.out.put(bytes).await?;
        self.last = Instant::now();
        Ok(())
    }

    /// Whether nothing was put for so long.
    pub(super) fn is_silent_for(&self, time: Duration) -> bool {
        self.last.elapsed() >= time
    }
}

/// Time for a connection to write the last bytes.
const WRITTEN_WITHIN: Duration = Duration::from_millis(500);

impl Backups {
    /// Begins a backup, whose bytes come out of the receiver. An end without the last part means that there is none. An error behind that part: artifacts are missing that could not be read, and the caller did not
    /// say that it `looks` for them in the backup.
    pub fn take(
        self: &Arc<Self>,
        looks: bool,
    ) -> BoxFuture<'_, Result<mpsc::Receiver<Result<Bytes, Refusal>>, Refusal>> {
        Box::pin(async move {
            let turn = self.turn()?;
            if self.cluster.is_restoring() {
                return Err(Refusal::retry_after(Code::Shed, "the cluster is being restored itself", 10_000));
            }
            // A group that does not answer is better told before the first byte.
            for group in self.cluster.groups() {
                self.applied_at_leader(group).await?;
            }
            let (stage, list) = (Stage::new(&self.cluster, &self.dir)?, List::new(&self.dir)?);
            let (sender, receiver) = mpsc::channel(1);
            let (this, out) = (self.clone(), Out(sender));
            self.cluster.tasks.spawn_request(async move {
                let sent = send(&this, stage, list, &out).await;
                let failed = match sent {
                    Ok(missing) if missing.count == 0 => {
                        // There is room again when the connection has taken the last part, and none if the caller left.
                        if out.0.reserve().await.is_ok() {
                            this.last.note().await;
                        }
                        None
                    }
                    Ok(missing) => {
                        let some: Vec<String> =
                            missing.artifacts.iter().take(TOLD_MAX).map(ToString::to_string).collect();
                        let (missing, some) = (missing.count, some.join(", "));
                        tracing::warn!(missing, some, "a backup lacks versions of artifacts, which no node could read");
                        (!looks).then(|| failed(&"artifacts are missing, and the rest is there"))
                    }
                    Err(refusal) => {
                        tracing::warn!(%refusal, "a backup was not finished");
                        Some(refusal)
                    }
                };
                if let Some(refusal) = failed
                    && let Ok(place) = out.0.reserve().await
                {
                    // It breaks the connection off, with what that has taken and not written yet.
                    tokio::time::sleep(WRITTEN_WITHIN).await;
                    place.send(Err(refusal));
                }
                drop(turn);
            });
            Ok(receiver)
        })
    }

    async fn applied_at_leader(&self, group: &Group) -> Result<u64, Refusal> {
        self.cluster.read(group.replica.group, queries::Applied, Instant::now() + CATCH_UP).await
    }

    /// The group's state with all that was acknowledged before this call.
    async fn freeze(&self, group: &Group) -> Result<LongView, Refusal> {
        let index = self.applied_at_leader(group).await?;
        let late = |_| Refusal::retry_after(Code::NoLeader, "this node lags behind the others", 1_000);
        tokio::time::timeout(CATCH_UP, group.replica.wait_applied(index)).await.map_err(late)?;
        if group.replica.is_set_aside() && !group.replica.is_leader() {
            return Err(Refusal::retry_after(Code::NoLeader, "this node is being repaired; ask another one", 1_000));
        }
        Ok(group.long_view())
    }
}

/// Sends all of it; answers which artifacts are missing in it.
async fn send(backups: &Backups, stage: Stage, list: List, out: &Out) -> Result<MissingArtifacts, Refusal> {
    let (cluster, artifacts) = (&backups.cluster, &backups.artifacts);
    let mut going = pin!(follow(Reader::new(&stage.file), stage.written.subscribe(), out));
    let mut filling = pin!(stage.fill(backups, list));
    let mut is_sent = false;
    let (encoder, list) = loop {
        tokio::select! {
            filled = &mut filling => break filled?,
            sent = &mut going, if !is_sent => is_sent = sent.map(|()| true)?,
        }
    };
    // A slow caller takes hours over the rows, and the artifacts in them may be deleted meanwhile.
    while !is_sent {
        let renewing = async {
            list.renew(artifacts).await?;
            tokio::time::sleep(artifacts.pace.renew_every()).await;
            Ok::<_, Refusal>(())
        };
        tokio::select! {
            sent = &mut going => is_sent = sent.map(|()| true)?,
            renewed = renewing => renewed?,
        }
    }
    let mut to = Sink { out, encoder, last: Instant::now() };
    let missing = Arc::new(list.send(artifacts, &mut to).await?);
    let (mut told, mut untold) = (MissingArtifacts::default(), Missing::clone(&missing));
    for group in cluster.job_groups().filter(|_| !missing.is_empty()) {
        let (frozen, missing) = (group.replica.state.write().freeze(), missing.clone());
        let versions;
        (versions, untold) = blocking(move || Ok((missing.versions(&frozen), untold.not_in(&frozen)))).await?;
        for version in versions {
            told.note(version.clone());
            to.put(Part::Missing(version)).await?;
        }
    }
    if !untold.is_empty() {
        // The backup has that version, and could not say that it is not whole.
        return Err(failed(&"an artifact that could not be read was deleted or moved meanwhile; take it again"));
    }
    to.put(Part::End).await?;
    Ok(told)
}

/// Sends what is in the file while the rest is being written.
async fn follow(mut rows: Reader, mut written: watch::Receiver<u64>, out: &Out) -> Result<(), Refusal> {
    loop {
        let left = written.borrow_and_update().saturating_sub(rows.at);
        if left > 0 {
            let piece;
            (piece, rows) = blocking(move || piece_of(rows, left.min(PIECE_BYTES))).await?;
            out.put(piece).await?;
        } else if written.changed().await.is_err() {
            return Ok(());
        }
    }
}

fn piece_of(mut rows: Reader, length: u64) -> Result<(Bytes, Reader), Refusal> {
    let mut piece = vec![0; length as usize];
    std::io::Read::read_exact(&mut rows, &mut piece).map_err(|error| failed(&error))?;
    Ok((piece.into(), rows))
}

/// The file that rows wait in for the caller.
struct Stage {
    file: Arc<File>,
    encoder: Encoder,
    /// Bytes in the file so far. Gone when there will be no more.
    written: watch::Sender<u64>,
}

impl Stage {
    fn new(cluster: &Cluster, dir: &Path) -> Result<Self, Refusal> {
        let mut stage = Self { file: unnamed(dir)?, encoder: Encoder::default(), written: watch::channel(0).0 };
        stage.put(&Part::Head(Head {
            backup: uuid::Uuid::now_v7().into_bytes(),
            cluster: cluster.name.clone(),
            partitions: cluster.partitions(),
            at: cluster.now(META_GROUP),
            rows: rows_of(cluster.groups().iter().map(|group| group.replica.rules()).max().unwrap_or(rules::OLDEST)),
        }))?;
        Ok(stage)
    }

    /// Writes all groups, one after the other, so that one state at a time is held. Meta is the last one: it pushes
    /// definitions to partitions, which must not know newer ones than it does.
    async fn fill(self, backups: &Backups, mut list: List) -> Result<(Encoder, List), Refusal> {
        let (mut stage, cluster) = (self, &backups.cluster);
        for group in cluster.job_groups().chain(cluster.groups().first()) {
            let (view, id) = (backups.freeze(group).await?, group.replica.group);
            let copy = move |rows: &Frozen| {
                each_part(id, rows, &mut |part| stage.put(part))?;
                if id != META_GROUP {
                    list.note(id, rows)?;
                }
                rows.health().map_err(|error| failed(&error))?;
                Ok((stage, list))
            };
            (stage, list) = blocking(move || view.read(copy)).await?;
        }
        Ok((stage.encoder, list))
    }

    fn put(&mut self, part: &Part) -> Result<(), Refusal> {
        let bytes = self.encoder.encode(part)?;
        (&*self.file).write_all(&bytes).map_err(|error| failed(&error))?;
        self.written.send_modify(|written| *written += bytes.len() as u64);
        Ok(())
    }
}
