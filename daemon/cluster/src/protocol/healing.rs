//! Calls by which replicas are compared and repaired.

use bravo_common::ids::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::raft_types::stored::Vote;

/// Asks for the digest of some of a replica's rows, as they are after one entry. The call waits for that entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetSliceDigest {
    /// The group.
    pub group: GroupId,
    /// The entry's log index.
    pub index: u64,
    /// The key at which the rows begin.
    pub from: Vec<u8>,
    /// They end when they are so many bytes.
    pub bytes: u64,
}

/// The digest of some neighbouring rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceDigest {
    /// BLAKE3 of them.
    pub hash: [u8; 32],
    /// How many bytes that covers.
    pub bytes: u64,
    /// The key of the row behind them, if there is one.
    pub next: Option<Vec<u8>>,
}

/// Says that a node's replica is set aside. The leader tells a replica that differs, and a replica that is set aside
/// tells all others each second, so that none hands the group to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetAside {
    /// The group.
    pub group: GroupId,
    /// The node.
    pub node: NodeId,
}

/// Asks the group's leader for a snapshot of a state that a majority has, and is repeated until there is one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AskRepair {
    /// The group.
    pub group: GroupId,
}

/// Such a snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct RepairOffer {
    /// The leader's vote.
    pub vote: Vote,
    /// The index of the last entry in it.
    pub index: u64,
    /// That entry's term.
    pub term: u64,
    /// About how large it is.
    pub bytes: u64,
}

/// Reads a part of the snapshot that was offered; none at its end. Earlier builds give only the part after the last one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadRepair {
    /// The group.
    pub group: GroupId,
    /// How many bytes were read before.
    pub offset: u64,
}
