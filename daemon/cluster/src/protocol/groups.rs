//! Calls on a Raft group, most of them to its leader.

use bravo_common::ids::{GroupId, NodeId};
use bravo_model::Time;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::AnyQuery;
use crate::members::Member;

/// Proposes a command at the group's leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Propose {
    /// The group.
    pub group: GroupId,
    /// The command, as an encoded envelope.
    pub command: Bytes,
    /// Whether it brings what is new, and not what makes room.
    pub is_new: bool,
}

/// Queries a group's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueryLeader {
    /// The group.
    pub group: GroupId,
    /// What is asked.
    pub query: AnyQuery,
    /// Whether the node must lead, so that the answer has all that was acknowledged; else it answers as it is.
    pub is_linearizable: bool,
}

/// Queries a replica of a group, if it is fresh enough.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueryReplica {
    /// The group.
    pub group: GroupId,
    /// What is asked.
    pub query: AnyQuery,
    /// How old the replica may be.
    pub age_ms_max: Time,
}

/// Puts a marker into the group's log, at its leader; answers its log index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutMarker {
    /// The group.
    pub group: GroupId,
}

/// Asks for the digest of a replica's state at a marker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetDigest {
    /// The group.
    pub group: GroupId,
    /// The marker's log index.
    pub index: u64,
}

/// The same, but the replica reads all of its rows, unless it has begun that digest already.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetFullDigest(pub GetDigest);

/// Asks whether a replica has begun that digest, so that it is worth waiting for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HasBegunDigest(pub GetDigest);

/// Moves the group's leadership, at its leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TransferLeadership {
    /// The group.
    pub group: GroupId,
    /// Who is to lead.
    pub to: NodeId,
}

/// Asks a node whether it takes leaderships; one that is about to stop refuses, and one that does not know its cluster yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OfferLeadership;

/// Adds a node to the group, or notes where it is by now, at the group's leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddMember {
    /// The group.
    pub group: GroupId,
    /// The node.
    pub node: NodeId,
    /// Where it is.
    pub member: Member,
}

/// Removes a node from the group, at its leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveMember {
    /// The group.
    pub group: GroupId,
    /// The node.
    pub node: NodeId,
}
