//! Chunks of artifacts across the nodes: each goes to a majority of the replicas, or in shards to six nodes,
//! before its manifest is proposed, and a node that lacks one fetches it from another.

mod answers;
pub mod cold;
mod late;
mod mend;
mod place;
mod places;
mod shards;
pub(crate) mod upkeep;
mod whole;

use std::sync::Arc;
use std::time::Duration;

use bravo_cluster::protocol::{Call, GetChunk, HasChunks, PutChunk, RenewChunks};
use bravo_cluster::{CallError, Cluster};
use bravo_common::config;
use bravo_common::ids::{GroupId, NodeId};
use bravo_common::telemetry::events::Chunks;
use bravo_model::{Code, Refusal};
use bravo_storage::blob::{self, BlobError, BlobStore, Hash};
use bravo_storage::cache::TieredCache;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Semaphore;

use self::late::Late;
pub use self::places::Places;
use cold::Tier;

/// Writes that go on at slow nodes in the background; beyond it those nodes fetch the chunks when they have time.
const STRAGGLERS_MAX: usize = 16;
/// Nodes that have not answered by then are late: the next ones are asked as well.
const PATIENCE: Duration = Duration::from_millis(500);
/// Longest time that a node may take over one chunk.
const CHUNK_PATIENCE: Duration = Duration::from_secs(30);

const BROKEN: &str = "chunks of artifacts could not be written (disk full or broken); see the error above. Nothing \
                      unwritten was acknowledged.";

/// Chunks that were read here and belong elsewhere, plain.
pub(crate) type ChunkCache = TieredCache<Hash>;

/// The artifacts of one node: its own chunks, and the way to those of others.
pub struct Artifacts {
    pub(crate) cluster: Arc<Cluster>,
    /// The chunks that this node keeps.
    pub store: Arc<BlobStore>,
    /// Chunks that this node is not to keep, and read.
    cache: ChunkCache,
    /// Where old versions go.
    tier: Tier,
    /// How often chunks are looked at.
    pub pace: Pace,
    sending: Sending,
}

/// What a node knows of the chunks that it sends.
struct Sending {
    /// Writes that go on after enough others are done.
    stragglers: Arc<Semaphore>,
    /// Held once for each chunk that is on its way.
    way: Arc<()>,
    late: Late,
}

impl Default for Sending {
    fn default() -> Self {
        Self { stragglers: Arc::new(Semaphore::new(STRAGGLERS_MAX)), way: Arc::default(), late: Late::default() }
    }
}

/// How often a node looks at its chunks.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Between two searches for orphans.
    pub(crate) sweep_every: Duration,
    /// A chunk that was written or said to be in use since then may be on its way into a version.
    pub(crate) orphan_age: Duration,
    /// Between two rounds over all chunks.
    pub(crate) scrub_every: Duration,
    /// After each chunk that is read again.
    pub(crate) scrub_pause: Duration,
    /// Between two looks for chunks and shards that are missing.
    pub(crate) heal_every: Duration,
    /// Between two rounds of moves to the cold tier.
    pub(crate) move_every: Duration,
}

impl Pace {
    /// As it is configured.
    fn of(config: &config::Artifacts) -> Self {
        Self {
            sweep_every: Duration::from_millis(config.sweep_interval_ms),
            orphan_age: Duration::from_millis(config.orphan_age_ms),
            scrub_every: Duration::from_millis(config.scrub_interval_ms),
            scrub_pause: Duration::from_millis(config.scrub_pause_ms),
            heal_every: Duration::from_millis(config.heal_interval_ms),
            move_every: Duration::from_millis(config.move_interval_ms),
        }
    }

    /// How often an upload says that its chunks so far are in use, so that they are not taken for left over.
    pub fn renew_every(&self) -> Duration {
        self.orphan_age / 6
    }
}

impl Artifacts {
    /// Answers for this node's chunks, and keeps them in order.
    pub(crate) fn start(cluster: &Arc<Cluster>, places: Places, config: &config::Artifacts) -> Arc<Self> {
        let Places { store, cache, tier } = places;
        let (pace, sending) = (Pace::of(config), Sending::default());
        let this = Arc::new(Self { cluster: cluster.clone(), store, cache, tier, pace, sending });
        this.answer_calls();
        upkeep::start(&this);
        cold::start(&this);
        this
    }

    /// Why the node must end, if a disk failed.
    pub fn failure(&self) -> Option<String> {
        self.store.is_poisoned().then(|| BROKEN.to_owned())
    }

    /// Writes the cache down.
    pub async fn close(&self) {
        self.cache.close().await;
    }

    /// Writes a chunk in its form to as many of the group's replicas as make a majority, this node first; answers when
    /// they have it on disk. Others take their place where they fail or are late. A replica that was not needed gets
    /// the chunk in the background if no other one is on its way, `held` with it, else fetches it when it heals: so a
    /// large upload costs two copies while it comes, not three, and a small one is on all replicas at once.
    pub(crate) async fn spread_chunk<T: Clone + Send + 'static>(
        self: &Arc<Self>,
        group: GroupId,
        hash: Hash,
        form: Bytes,
        held: T,
    ) -> Result<(), Refusal> {
        let way = self.sending.way.clone();
        let mut voters = self.replicas_of(group);
        self.sort_for(&hash, &mut voters);
        let wanted = voters.len() / 2 + 1;
        let mut others = voters.into_iter().map(|node| self.clone().write_at(node, hash, form.clone()));
        let writes = others.by_ref().take(wanted).collect();
        let late = self.written(writes, &mut others, wanted).await.map_err(|(had, problem)| {
            let detail = format!("a chunk is on {had} of {wanted} nodes that must have it ({})", problem.detail);
            Refusal { detail, ..problem }
        })?;
        self.go_on(late, held.clone());
        // One is the node's own.
        if Arc::strong_count(&way) == 2 {
            self.go_on(others.collect(), (held, way));
        }
        Ok(())
    }

    /// Waits until so many writes are done, with others in the place of those that fail or are late; answers those that
    /// are still under way. The error: how many are done, and why not more.
    async fn written<W: Future<Output = Result<(), Refusal>>>(
        &self,
        mut writes: FuturesUnordered<W>,
        others: &mut impl Iterator<Item = W>,
        wanted: usize,
    ) -> Result<FuturesUnordered<W>, (usize, Refusal)> {
        let (mut had, mut problem) = (0, not_written("it has no replicas yet".into()));
        while had < wanted {
            while had + writes.len() < wanted {
                let Some(other) = others.next() else { return Err((had, problem)) };
                writes.push(other);
            }
            match tokio::time::timeout(PATIENCE, writes.next()).await {
                Ok(Some(Ok(()))) => had += 1,
                Ok(Some(Err(refusal))) => problem = refusal,
                Ok(None) => return Err((had, problem)),
                Err(_) => writes.extend(&mut *others),
            }
        }
        Ok(writes)
    }

    /// Has writes go on in the background, and `held` with them, if there is a place.
    fn go_on<T: Send + 'static>(
        &self,
        mut writes: FuturesUnordered<impl Future<Output = Result<(), Refusal>> + Send + 'static>,
        held: T,
    ) {
        if writes.is_empty() {
            return;
        }
        let Ok(place) = self.sending.stragglers.clone().try_acquire_owned() else { return };
        self.cluster.tasks.spawn_request(async move {
            while writes.next().await.is_some() {}
            drop((held, place));
        });
    }

    /// Puts the nodes into the order in which they are asked to have a chunk: this one first, late ones last.
    fn sort_for(&self, hash: &Hash, nodes: &mut [NodeId]) {
        let late = self.sending.late.now();
        nodes.sort_by_cached_key(|node| {
            (*node != self.cluster.node, late.contains(node), place::height(hash, 0, *node))
        });
    }

    async fn write_at(self: Arc<Self>, node: NodeId, hash: Hash, form: Bytes) -> Result<(), Refusal> {
        let call = self.sending.late.watch(node, self.cluster.call(node, PutChunk { hash, form }));
        let problem = match tokio::time::timeout(CHUNK_PATIENCE, call).await {
            Ok(Ok(())) => return Ok(()),
            // Its disk is full, which does not pass in a moment.
            Ok(Err(CallError::Refused(refusal))) if refusal.code == Code::Shed => return Err(refusal),
            Ok(Err(CallError::Refused(refusal))) => refusal.detail,
            Ok(Err(CallError::Transport(error))) => error.to_string(),
            Ok(Err(_)) => "could not write it".to_owned(),
            Err(_) => "no answer in time".to_owned(),
        };
        Err(not_written(format!("node {node}: {problem}")))
    }

    /// The nodes that are to have the chunks of a group.
    pub fn replicas_of(&self, group: GroupId) -> Vec<NodeId> {
        self.cluster.group(group).map(|group| group.voters()).unwrap_or_default()
    }

    /// Whether this node is to have the chunks of a group: the others read them from those that are.
    pub(crate) fn keeps_chunks_of(&self, group: GroupId) -> bool {
        self.replicas_of(group).contains(&self.cluster.node)
    }

    /// Fetches a chunk from another node and keeps it here, in the place of a damaged one if there is one.
    pub(crate) async fn fetch_chunk(self: &Arc<Self>, hash: Hash) -> Option<Bytes> {
        let (form, plain) = self.get_others_chunk(hash).await?;
        match on_disk(&self.store, move |blobs| blobs.replace(&hash, &form)).await {
            Ok(()) => Chunks::Repaired.emit(),
            Err(detail) => tracing::warn!(detail, "a chunk that was fetched could not be kept"),
        }
        Some(plain)
    }

    /// A sound chunk from another node, in its form and plain. The next one is asked when one has nothing, or is late.
    pub(crate) async fn get_others_chunk(self: &Arc<Self>, hash: Hash) -> Option<(Bytes, Bytes)> {
        let mut nodes: Vec<NodeId> = self.cluster.other_members().collect();
        self.sort_for(&hash, &mut nodes);
        let mut nodes = nodes.into_iter().map(|node| self.chunk_at(node, hash));
        let mut asked: FuturesUnordered<_> = nodes.next().into_iter().collect();
        while !asked.is_empty() {
            if let Ok(Some(Some(found))) = tokio::time::timeout(PATIENCE, asked.next()).await {
                return Some(found);
            }
            asked.extend(nodes.next());
        }
        None
    }

    /// A node's chunk, in its form and plain, if it has it and it is what its name says.
    async fn chunk_at(self: &Arc<Self>, node: NodeId, hash: Hash) -> Option<(Bytes, Bytes)> {
        let call = self.sending.late.watch(node, self.cluster.call(node, GetChunk { hash }));
        let Ok(Ok(Some(form))) = tokio::time::timeout(CHUNK_PATIENCE, call).await else {
            return None;
        };
        let opened = form.clone();
        let plain = tokio::task::spawn_blocking(move || blob::open(&hash, opened)).await.ok().flatten()?;
        Some((form, plain))
    }

    /// Says on the group's replicas that chunks are in use, and spreads those again that a majority does not have any
    /// more; answers whether a majority has each.
    pub(crate) async fn renew_chunks(self: &Arc<Self>, group: GroupId, chunks: &[Hash]) -> bool {
        let voters = self.replicas_of(group);
        let wanted = voters.len() / 2 + 1;
        let mut asked: FuturesUnordered<_> =
            voters.into_iter().map(|node| self.renew_at(node, chunks.to_vec())).collect();
        let mut counts = vec![0; chunks.len()];
        while let Some(held) = asked.next().await {
            counts.iter_mut().zip(held).for_each(|(count, held)| *count += usize::from(held));
        }
        for (hash, _) in chunks.iter().zip(counts).filter(|(_, count)| *count < wanted) {
            let Some(form) = self.any_form(*hash).await else { return false };
            if self.spread_chunk(group, *hash, form, ()).await.is_err() {
                return false;
            }
        }
        true
    }

    /// A chunk in its form from this node, else from another one.
    async fn any_form(self: &Arc<Self>, hash: Hash) -> Option<Bytes> {
        match on_disk(&self.store, move |blobs| blobs.get_form(&hash)).await {
            Ok(Some(form)) => Some(form),
            _ => self.get_others_chunk(hash).await.map(|(form, _)| form),
        }
    }

    /// Says on a node that chunks are in use; answers which it has, nothing if it cannot be asked.
    async fn renew_at(&self, node: NodeId, hashes: Vec<Hash>) -> Vec<bool> {
        self.held_at(node, hashes.len(), RenewChunks { hashes }).await
    }

    /// Which chunks a node has, as far as it knows; nothing if it cannot be asked.
    async fn has_at(&self, node: NodeId, hashes: Vec<Hash>) -> Vec<bool> {
        self.held_at(node, hashes.len(), HasChunks { hashes }).await
    }

    async fn held_at(&self, node: NodeId, count: usize, call: impl Call<Reply = Vec<bool>>) -> Vec<bool> {
        match tokio::time::timeout(CHUNK_PATIENCE, self.cluster.call(node, call)).await {
            Ok(Ok(held)) if held.len() == count => held,
            _ => Vec::new(),
        }
    }
}

/// Says why a node has no copy, for a moment or for longer.
fn not_written(detail: String) -> Refusal {
    Refusal::retry_after(Code::NoLeader, detail, 500)
}

/// Runs what waits for the disk beside the tasks that answer.
pub(crate) async fn on_disk<T: Send + 'static>(
    blobs: &Arc<BlobStore>,
    work: impl FnOnce(&BlobStore) -> Result<T, BlobError> + Send + 'static,
) -> Result<T, String> {
    let blobs = blobs.clone();
    match tokio::task::spawn_blocking(move || work(&blobs)).await {
        Ok(done) => done.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    }
}
