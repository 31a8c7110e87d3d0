//! The lines of a snapshot's index, and of the lists of its bundles.

use bravo_model::Key;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::name::SnapshotName;
use crate::state::RowSum;

/// The snapshot in whose file something lies; none for the file that says so.
pub(super) type InFile = Option<SnapshotName>;

/// A line of an index that is not flat.
pub(super) type Line = (Record, Extra);

/// What a line says beside its record. The order is part of the format.
#[derive(Serialize, Deserialize)]
pub(super) enum Extra {
    Nothing,
    Bundled(Bundled),
    Added(Added),
    /// Additions that may replace and remove rows, and how many rows are left in all.
    Revised(Added, u64),
}

/// Where a piece lies, or the list of a bundle.
#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) file: InFile,
    pub(super) offset: u64,
    pub(super) bytes: u64,
    /// Of a bundle, those of all its members.
    pub(super) rows: u64,
    #[serde(serialize_with = "write_key", deserialize_with = "read_key")]
    pub(super) first: Key,
    pub(super) hash: [u8; 32],
    /// As [`super::piece::Piece::sum`]. Indexes and lists that have sums put it behind the rest.
    #[serde(skip)]
    pub(super) sum: Option<RowSum>,
}

/// What an index says of a bundle beside its record.
#[derive(Serialize, Deserialize)]
pub(super) struct Bundled {
    pub(super) members: u16,
    /// How many bytes they take in which file.
    pub(super) files: Vec<(InFile, u64)>,
}

/// And of a piece with additions.
#[derive(Serialize, Deserialize)]
pub(super) struct Added {
    pub(super) hash: [u8; 32],
    pub(super) records: Vec<Record>,
}

impl Added {
    /// With the number of rows that are left, if the piece is revised.
    pub(super) fn leaving(self, rows: Option<u64>) -> Extra {
        match rows {
            Some(rows) => Extra::Revised(self, rows),
            None => Extra::Added(self),
        }
    }
}

fn write_key<S: Serializer>(key: &Key, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(key.as_slice())
}

fn read_key<'de, D: Deserializer<'de>>(from: D) -> Result<Key, D::Error> {
    let bytes = <&[u8]>::deserialize(from)?;
    if bytes.len() > Key::BYTES_MAX { Err(D::Error::custom("a key is too long")) } else { Ok(Key::new(bytes)) }
}
