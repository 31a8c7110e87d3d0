//! Pieces: neighbouring rows, compressed together. They are what a snapshot shares with the ones before it.

use std::io::{self, BufReader};

use bravo_model::Key;
use serde::{Deserialize, Serialize};

use super::error::SnapshotError;
use super::name::SnapshotName;
use super::source::Extent;

const BUFFER_BYTES: usize = 64 << 10;

/// Some neighbouring rows as one zstd frame, in the file of the snapshot that wrote it.
#[derive(Clone, Debug)]
pub(super) struct Piece {
    /// The first row's key.
    pub(super) first: Key,
    pub(super) rows: u64,
    pub(super) body: Extent,
    /// BLAKE3 of the frame.
    pub(super) hash: [u8; 32],
}

/// A piece as the index of a snapshot has it.
#[derive(Serialize, Deserialize)]
pub(super) struct Record<'a> {
    /// The snapshot whose file it lies in, unless it is this one's.
    pub(super) file: Option<SnapshotName>,
    pub(super) offset: u64,
    pub(super) bytes: u64,
    pub(super) rows: u64,
    pub(super) first: &'a [u8],
    pub(super) hash: [u8; 32],
}

impl Piece {
    /// How the index of another snapshot has this piece.
    pub(super) fn record(&self) -> Record<'_> {
        Record {
            file: Some(self.body.source.name),
            offset: self.body.offset,
            bytes: self.body.bytes,
            rows: self.rows,
            first: self.first.as_slice(),
            hash: self.hash,
        }
    }

    /// An error unless its bytes are what was written.
    pub(super) fn verify(&self) -> Result<(), SnapshotError> {
        let mut hasher = blake3::Hasher::new();
        let mut body = BufReader::with_capacity(BUFFER_BYTES, self.body.clone());
        io::copy(&mut body, &mut hasher).map_err(SnapshotError::io("read", &self.body.source.path))?;
        if hasher.finalize() == self.hash { Ok(()) } else { Err(self.damaged("checksum mismatch")) }
    }

    /// The error that says what is wrong with its file.
    pub(super) fn damaged(&self, reason: impl Into<String>) -> SnapshotError {
        SnapshotError::damaged(&self.body.source.path, reason)
    }
}
