//! Calls on the artifacts that a node keeps, chunk by chunk.

use bravo_model::lifecycle::{Stay, VersionId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Writes a chunk of an artifact; answered when it is on disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutChunk {
    /// Its name.
    pub hash: [u8; 32],
    /// The chunk in the form in which it is kept.
    pub form: Bytes,
}

/// Asks for a chunk, in the form in which it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetChunk {
    /// Its name.
    pub hash: [u8; 32],
}

/// Says that chunks are in use; answers which of them are there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenewChunks {
    /// Their names.
    pub hashes: Vec<[u8; 32]>,
}

/// Asks which of these chunks the node has; one that it found to be damaged it has not.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HasChunks {
    /// Their names.
    pub hashes: Vec<[u8; 32]>,
}

/// Writes a chunk into the node's cold tier; answered when it is durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutColdChunk {
    /// Its name there.
    pub name: ColdName,
    /// The chunk in the form in which it is kept.
    pub form: Bytes,
}

/// Asks for a chunk of the node's cold tier, in the form in which it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetColdChunk {
    /// Its name there.
    pub name: ColdName,
}

/// Asks which of these chunks the node's cold tier has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HasColdChunks {
    /// Their names there.
    pub names: Vec<ColdName>,
}

/// One chunk of one version, as one class of the cold tier keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ColdName {
    /// The version's partition.
    pub partition: u16,
    /// The version.
    pub id: VersionId,
    /// The stay that it belongs to: cold or archive.
    pub stay: Stay,
    /// Which of its chunks, from 0.
    pub index: u32,
}
