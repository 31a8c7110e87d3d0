//! What the files of an archive are called. Names say all that is needed to plan a restore or to expire files.
//!
//! ```text
//!   cluster.json                                               whose archive it is
//!   <partition or meta>/head                                   how far the log is shipped
//!                      /log/<first>-<last>-<until>             entries
//!                      /snapshots/<index>-<from>-<made>-<pieces>-<piece>
//!                      /chunks/<index>-<hash>[-<id of its shards>]
//! ```

use bravo_common::ids::{GroupId, group_label};
use bravo_model::Time;
use bravo_storage::blob::Hash;
use object_store::path::Path;

/// One kind of a group's files.
pub(super) trait Named: Sized + Ord {
    /// The folder of all of them.
    const FOLDER: &'static str;

    /// Its name there.
    fn name(&self) -> String;

    /// The file of that name; none if it is nothing of ours.
    fn parse(name: &str) -> Option<Self>;

    /// Where it is.
    fn path(&self, group: GroupId) -> Path {
        Path::from(format!("{}/{}/{}", group_label(group), Self::FOLDER, self.name()))
    }
}

/// Entries from `first` to `last`. One without any, whose `first` is behind its `last`, only says that none came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogFile {
    pub(super) first: u64,
    pub(super) last: u64,
    /// All that was acknowledged before this time is in the log up to `last`.
    pub(super) until: Time,
}

/// The state as of an entry. It counts when all of its pieces are there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Snapshot {
    pub(super) index: u64,
    /// The state's time: nothing in it is newer.
    pub(super) from: Time,
    /// It has all that was acknowledged before this time.
    pub(super) made: Time,
    pub(super) pieces: u64,
}

/// Piece 0 of a snapshot has the hashes of its chunks, the others its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Piece {
    pub(super) of: Snapshot,
    pub(super) number: u64,
}

/// A chunk of artifacts in its form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChunkFile {
    pub(super) hash: Hash,
    /// Which shards this form gives, if it was kept in such: a restore must make the same ones.
    pub(super) coded: Option<Hash>,
    /// It was written for the log or a snapshot up to this entry.
    pub(super) index: u64,
}

impl Named for LogFile {
    const FOLDER: &'static str = "log";

    fn name(&self) -> String {
        format!("{:012}-{:012}-{}", self.first, self.last, self.until)
    }

    fn parse(name: &str) -> Option<Self> {
        numbers(name).map(|[first, last, until]| Self { first, last, until })
    }
}

impl Named for Piece {
    const FOLDER: &'static str = "snapshots";

    fn name(&self) -> String {
        let Snapshot { index, from, made, pieces } = self.of;
        format!("{index:012}-{from}-{made}-{pieces}-{}", self.number)
    }

    fn parse(name: &str) -> Option<Self> {
        let [index, from, made, pieces, number] = numbers(name)?;
        (number < pieces).then_some(Self { of: Snapshot { index, from, made, pieces }, number })
    }
}

impl Named for ChunkFile {
    const FOLDER: &'static str = "chunks";

    fn name(&self) -> String {
        let hex = |hash| blake3::Hash::from_bytes(hash).to_hex();
        let coded = self.coded.map(|id| format!("-{}", hex(id))).unwrap_or_default();
        format!("{:012}-{}{coded}", self.index, hex(self.hash))
    }

    fn parse(name: &str) -> Option<Self> {
        let hash = |hex: &str| blake3::Hash::from_hex(hex).ok().map(Hash::from);
        let mut parts = name.split('-');
        let index = parts.next()?.parse().ok()?;
        Some(Self { index, hash: hash(parts.next()?)?, coded: parts.next().and_then(hash) })
    }
}

fn numbers<const N: usize>(name: &str) -> Option<[u64; N]> {
    name.split('-').map(|number| number.parse().ok()).collect::<Option<Vec<u64>>>()?.try_into().ok()
}
