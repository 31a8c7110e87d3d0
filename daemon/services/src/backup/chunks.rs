//! The chunks of artifacts in a backup: which they are is noted while the state is held, and each is fetched when its turn
//! comes.

use std::fs::File;
use std::io::{BufReader, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{ColdName, queries};
use bravo_common::ids::{GroupId, META_GROUP, partition_group};
use bravo_model::artifact::{Coded, Part as ArtifactPart};
use bravo_model::lifecycle::Class;
use bravo_model::{Code, Read, Refusal};
use bravo_storage::blob::{self, Effort};
use bytes::Bytes;
use futures_util::{StreamExt, stream};

use super::format::{Chunk, Encoder, Part, Parts, pack};
use super::missing::Missing;
use super::rows::each_chunk;
use super::take::Sink;
use super::{Reader, blocking, failed, unnamed};
use crate::artifacts::{Artifacts, on_disk};

/// Chunks that are read from the list at a time.
const PAGE: usize = 500;
/// Chunks that are fetched ahead of the caller.
const AHEAD: usize = 2;
/// A caller hears something at least so often, however long chunks are looked for: it may give up on whoever is silent.
const HEARD_EVERY: Duration = Duration::from_secs(5);
/// Before chunks that nobody had are asked for again.
const PAUSES: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(8)];

/// Which chunks a backup has, in a file: there may be millions.
pub(super) struct List {
    dir: PathBuf,
    file: Arc<File>,
    encoder: Encoder,
}

impl List {
    pub(super) fn new(dir: &Path) -> Result<Self, Refusal> {
        Ok(Self { dir: dir.to_owned(), file: unnamed(dir)?, encoder: Encoder::default() })
    }

    /// Notes the chunks of a partition. Blocks.
    pub(super) fn note(&mut self, group: GroupId, rows: &impl Read) -> Result<(), Refusal> {
        each_chunk(group, rows, &mut |chunks| self.put(chunks.into_iter()))
    }

    fn put(&mut self, chunks: impl Iterator<Item = Chunk>) -> Result<(), Refusal> {
        let mut bytes = Vec::new();
        for chunk in chunks {
            bytes.extend_from_slice(&self.encoder.encode(&Part::Chunk(chunk, Bytes::new()))?);
        }
        (&*self.file).write_all(&bytes).map_err(|error| failed(&error))
    }

    /// Sends all that can be had; answers those that cannot. A node that is started anew has its chunks a moment later.
    pub(super) async fn send(self, artifacts: &Arc<Artifacts>, to: &mut Sink<'_>) -> Result<Missing, Refusal> {
        let mut left = self.send_once(artifacts, to).await?;
        for pause in PAUSES {
            if left.is_empty() {
                break;
            }
            tokio::time::sleep(pause).await;
            left = left.send_once(artifacts, to).await?;
        }
        let (mut missing, mut pages) = (Missing::default(), Pages::new(&left.file));
        while let Some(page) = pages.next().await? {
            page.iter().for_each(|chunk| missing.note(chunk));
        }
        Ok(missing)
    }

    /// Sends what can be had now; answers the rest.
    async fn send_once(self, artifacts: &Arc<Artifacts>, to: &mut Sink<'_>) -> Result<Self, Refusal> {
        self.renew_aloud(artifacts, to).await?;
        let (mut renewed, mut left) = (Instant::now(), Self::new(&self.dir)?);
        let mut pages = Pages::new(&self.file);
        while let Some(page) = pages.next().await? {
            let of = artifacts.clone();
            let fetched = move |chunk: Chunk| {
                let artifacts = of.clone();
                async move { (chunk, fetch(&artifacts, &chunk).await) }
            };
            let (mut fetched, mut absent) = (stream::iter(page).map(fetched).buffered(AHEAD), Vec::new());
            loop {
                match tokio::time::timeout(HEARD_EVERY, fetched.next()).await {
                    Ok(None) => break,
                    Ok(Some((chunk, Ok(Some(form))))) => to.put(Part::Chunk(chunk, form)).await?,
                    Ok(Some((_, Ok(None)))) => {}
                    Ok(Some((chunk, Err(refusal)))) => {
                        tracing::debug!(%refusal, "a chunk was not to be had; the backup asks for it again at its end");
                        absent.push(chunk);
                    }
                    Err(_) => {}
                }
                be_heard(to).await?;
                if renewed.elapsed() > artifacts.pace.renew_every() {
                    self.renew_aloud(artifacts, to).await?;
                    renewed = Instant::now();
                }
            }
            left = blocking(move || left.put(absent.into_iter()).map(|()| left)).await?;
        }
        Ok(left)
    }

    /// All that is noted, from the beginning.
    pub(super) fn pages(&self) -> Pages {
        Pages::new(&self.file)
    }

    fn is_empty(&self) -> bool {
        self.file.metadata().is_ok_and(|of| of.len() == 0)
    }

    /// Renews them while the caller waits, which takes long for many.
    async fn renew_aloud(&self, artifacts: &Arc<Artifacts>, to: &mut Sink<'_>) -> Result<(), Refusal> {
        let mut renewing = pin!(self.renew(artifacts));
        loop {
            match tokio::time::timeout(HEARD_EVERY, &mut renewing).await {
                Ok(renewed) => return renewed,
                Err(_) => be_heard(to).await?,
            }
        }
    }

    /// Says that all chunks are in use: a version that is deleted now, or moved, is in this backup all the same.
    pub(super) async fn renew(&self, artifacts: &Arc<Artifacts>) -> Result<(), Refusal> {
        let mut pages = Pages::new(&self.file);
        while let Some(page) = pages.next().await? {
            for of_one in page.chunk_by(|a, b| a.partition == b.partition) {
                let hot = of_one.iter().filter(|chunk| chunk.cold.is_none());
                let parts: Vec<ArtifactPart> = hot.map(|chunk| chunk.part).collect();
                // One that is not there as often as it should be is fetched all the same.
                artifacts.renew_parts(partition_group(of_one[0].partition), &parts).await;
            }
        }
        Ok(())
    }
}

async fn be_heard(to: &mut Sink<'_>) -> Result<(), Refusal> {
    if to.is_silent_for(HEARD_EVERY) {
        // Rows that are none: every build reads them.
        to.put(Part::Rows(META_GROUP, pack(&[])?)).await?;
    }
    Ok(())
}

/// The list, page by page.
pub(super) struct Pages(Option<Parts<BufReader<Reader>>>);

impl Pages {
    fn new(file: &Arc<File>) -> Self {
        let is_empty = file.metadata().is_ok_and(|of| of.len() == 0);
        Self((!is_empty).then(|| Parts::new(BufReader::new(Reader::new(file)))))
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Chunk>>, Refusal> {
        let Some(mut parts) = self.0.take() else { return Ok(None) };
        let read = blocking(move || {
            let mut page = Vec::new();
            while page.len() < PAGE
                && let Some(part) = parts.next()?
            {
                page.extend(if let Part::Chunk(chunk, _) = part { Some(chunk) } else { None });
            }
            Ok((page, parts))
        });
        let (page, parts) = read.await?;
        self.0 = Some(parts);
        Ok((!page.is_empty()).then_some(page))
    }
}

/// A chunk in its form; none if its version was deleted meanwhile. An error: nobody has it now.
type Fetched = Result<Option<Bytes>, Refusal>;

pub(super) async fn fetch(artifacts: &Arc<Artifacts>, of: &Chunk) -> Fetched {
    let hash = of.part.chunk.hash;
    let form = match (of.cold, of.part.shards) {
        (Some(name), _) => return fetch_cold(artifacts, name, of.part).await,
        (None, Some(shards)) => {
            let coded = Coded { chunk: of.part.chunk, shards };
            artifacts.join_chunk(&coded).await.map(|(form, _)| form)
        }
        (None, None) => match on_disk(&artifacts.store, move |blobs| blobs.get_form(&hash)).await {
            Ok(Some(form)) => Some(form),
            _ => artifacts.get_others_chunk(hash).await.map(|(form, _)| form),
        },
    };
    let name = blake3::Hash::from_bytes(hash).to_hex();
    let lost = || Refusal::retry_after(Code::NoLeader, format!("no node has the artifacts' chunk {name} now"), 1_000);
    form.ok_or_else(lost).map(Some)
}

async fn fetch_cold(artifacts: &Arc<Artifacts>, name: ColdName, part: ArtifactPart) -> Fetched {
    let effort = if name.stay.class == Class::Archive { Effort::Thorough } else { Effort::Quick };
    match artifacts.chunk_of(name, part).await {
        Ok(plain) => blocking(move || Ok(Some(blob::encode(&plain, effort)))).await,
        Err(refusal) => {
            let (group, query) = (partition_group(name.partition), queries::Stays { versions: vec![name.id] });
            let stays = artifacts.cluster.read(group, query, Instant::now() + super::ASK_PATIENCE).await?;
            if stays.iter().all(Option::is_none) { Ok(None) } else { Err(refusal) }
        }
    }
}
