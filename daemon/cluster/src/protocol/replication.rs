//! What the replicas of a group say to each other.

use bravo_common::ids::GroupId;
use bravo_model::Time;
use bravo_model::grown::Grown;
use serde::{Deserialize, Serialize};

use crate::raft_types::stored::messages::{AppendRequest, AppendResult, TransferRequest, VoteRequest, VoteResponse};
use crate::raft_types::stored::{SnapshotMeta, Vote};

/// A call on the control stream.
#[derive(Serialize, Deserialize)]
pub enum Control {
    /// Asks for a vote.
    Vote(GroupId, VoteRequest),
    /// Asks whether a vote would be granted.
    PreVote(GroupId, VoteRequest),
    /// An append without entries, and what the leader's clock shows.
    Heartbeat(GroupId, AppendRequest, Time),
    /// Asks this node to lead.
    Transfer(GroupId, TransferRequest),
}

/// The answer to a [`Control`] call.
#[derive(Serialize, Deserialize)]
pub enum ControlAnswer {
    /// To `Vote` and `PreVote`.
    Vote(VoteResponse, Condition),
    /// To `Heartbeat`.
    Append(AppendResult, Condition),
    /// To `Transfer`: whether it was taken up.
    Transfer(bool),
    /// The group does not run here.
    Unavailable(String),
}

/// What a node says of itself to whoever leads it, or will.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Condition {
    /// What its wall clock shows.
    pub wall: Time,
    /// Its disk is nearly full.
    pub is_low: bool,
}

/// A call on a group's append stream, and what the leader's clock shows.
#[derive(Serialize, Deserialize)]
pub struct Append {
    /// The entries.
    pub request: AppendRequest,
    /// The leader's clock.
    pub now: Time,
}

/// The answer to an [`Append`]; an error text if the group does not run here. Behind the condition stands whether nobody
/// reads the replica, which nodes of earlier builds neither say nor read.
pub type AppendAnswer = Result<(AppendResult, Grown<Condition, bool>), String>;

/// What a snapshot stream begins with; the file's bytes follow. Behind the head stand about how many the file has, and with which
/// of them the stream begins. Nodes of earlier builds say neither (0), and do not read them.
pub type SnapshotStart = Grown<SnapshotHead, Grown<u64, u64>>;

/// The head of a snapshot.
#[derive(Serialize, Deserialize)]
pub struct SnapshotHead {
    /// The leader's vote.
    pub vote: Vote,
    /// What is in the snapshot.
    pub meta: SnapshotMeta,
}

/// Asks a follower how many bytes it has of a snapshot whose stream broke off; 0 if that cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetReceived {
    /// The group.
    pub group: GroupId,
    /// The term of the leader that sends it.
    pub term: u64,
    /// The last entry in it.
    pub index: u64,
}
