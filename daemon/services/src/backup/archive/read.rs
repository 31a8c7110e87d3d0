//! Reads an archive: which times it can restore, and the state of each group as of one. It needs no node, and changes nothing.

use anyhow::{Context, bail};
use bravo_cluster::raft::replay;
use bravo_common::ids::{GroupId, group_name};
use bravo_model::{Key, Time, rules};
use bravo_storage::state::{EngineError, Frozen, StateStore};
use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use object_store::path::Path;

use super::catalog::{Catalog, Span};
use super::chunks::files_for;
use super::names::{ChunkFile, Named, Piece};
use super::ship;
use super::target::{Damaged, Files, Owner, Target};
use crate::backup::Chunk;
use crate::backup::format::unpack;

/// Files that are fetched ahead.
const AHEAD: usize = 8;

/// A continuous backup, as it was when it was opened.
pub struct Archive {
    files: Files,
    /// Group `g` is at index `g`.
    groups: Vec<Catalog>,
}

/// The chunks of artifacts that it has of one partition.
pub struct ArchivedChunks {
    files: Files,
    group: GroupId,
    all: Vec<ChunkFile>,
}

impl Archive {
    /// Lists its files.
    pub async fn open(target: &Target) -> anyhow::Result<Self> {
        let (files, mut groups) = (target.files().await?, Vec::new());
        for group in 0..=GroupId::from(files.owner.partitions) {
            let head = match files.head(group).await {
                // Times that the other files cover can do without it.
                Err(error) if error.is::<Damaged>() => None,
                head => head?,
            };
            groups.push(Catalog::list(&files, group, head).await?);
        }
        Ok(Self { files, groups })
    }

    /// The cluster that it is of.
    pub fn owner(&self) -> &Owner {
        &self.files.owner
    }

    /// The times that all groups can be restored to, in order. This goes by the names of files, and reads none.
    pub fn spans(&self) -> Vec<Span> {
        self.groups.iter().map(Catalog::spans).reduce(|all, one| Span::common(&all, &one)).unwrap_or_default()
    }

    /// The newest of these times. An error if there was a newer one, whose files are gone.
    pub fn newest(&self) -> anyhow::Result<Time> {
        for catalog in &self.groups {
            let Some(head) = catalog.head else {
                let group = group_name(catalog.group);
                bail!("the backup does not say how far {group} goes: its file `head` is missing or damaged");
            };
            if head.restorable > 0 && !catalog.spans().iter().any(|span| span.until >= head.restorable) {
                bail!(catalog.why_not(head.restorable));
            }
        }
        self.spans().last().map(|span| span.until).context("the backup has no time yet that all partitions reach")
    }

    /// Says why a time cannot be restored, if so.
    pub fn must_have(&self, at: Time) -> anyhow::Result<()> {
        match self.groups.iter().find(|catalog| !catalog.spans().iter().any(|span| span.contains(at))) {
            Some(catalog) => bail!(catalog.why_not(at)),
            None => Ok(()),
        }
    }

    /// The state of a group as of a time by its clock: with all that was acknowledged before, and nothing that was proposed
    /// after. It is built in `state`, which must be empty, on the calling thread.
    pub async fn state_at(&self, group: GroupId, at: Time, mut state: StateStore) -> anyhow::Result<Frozen> {
        let catalog = self.groups.get(group as usize).context("the cluster had no such partition")?;
        let chain = catalog.chain_for(at).filter(|chain| chain.until >= at).with_context(|| catalog.why_not(at))?;
        let (of, mut applied) = (chain.snapshot, chain.snapshot.index);
        let mut pieces = self.fetch((1..of.pieces).map(|number| Piece { of, number }.path(group)).collect());
        while let Some(piece) = pieces.try_next().await? {
            for batch in postcard::from_bytes::<Vec<Bytes>>(&piece)? {
                state.fill(
                    unpack(&batch)?.into_iter().map(|(key, value)| Ok::<_, EngineError>((Key::new(&key), value))),
                )?;
            }
        }
        rules::of(&state).must_be_known().map_err(anyhow::Error::msg)?;
        let mut log = self.fetch(chain.log.iter().map(|file| file.path(group)).collect());
        'log: while let Some(file) = log.try_next().await? {
            for (index, batch) in ship::unpack(&file)? {
                if index <= applied {
                    continue;
                }
                if batch.decode().is_some_and(|entry| entry.at > at) {
                    break 'log;
                }
                replay::put(&mut state, group, index, &batch)?;
                applied = index;
            }
        }
        Ok(state.freeze())
    }

    /// Lists the chunks of a partition's group.
    pub async fn chunks(&self, group: GroupId) -> anyhow::Result<ArchivedChunks> {
        Ok(ArchivedChunks { files: self.files.clone(), group, all: self.files.list(group).await? })
    }

    fn fetch(&self, paths: Vec<Path>) -> impl Stream<Item = anyhow::Result<Bytes>> + Unpin {
        stream::iter(paths).map(move |path| async move { self.files.get(&path).await }).buffered(AHEAD).boxed()
    }
}

impl ArchivedChunks {
    /// A chunk in its form; none if no sound copy is there.
    pub async fn get(&self, chunk: &Chunk) -> anyhow::Result<Option<Bytes>> {
        for file in files_for(&self.all, chunk) {
            match self.files.get(&file.path(self.group)).await {
                Err(error) if error.is::<Damaged>() => {}
                form => return form.map(Some),
            }
        }
        Ok(None)
    }
}
