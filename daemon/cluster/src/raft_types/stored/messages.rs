//! What the replicas of a group ask each other and answer. The order of fields and variants is the protocol.

use bravo_common::ids::NodeId;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use super::{LogId, Membership, Vote};
use crate::raft_types::{Batch, alias};

/// Asks a follower to append entries, and says how far the leader has committed.
#[derive(Debug, Serialize, Deserialize)]
pub struct AppendRequest {
    /// The leader's.
    pub vote: Vote,
    /// The entry before these.
    pub prev_log_id: Option<LogId>,
    /// The entries; none in a heartbeat.
    pub entries: Vec<Entry>,
    /// The last entry that is committed.
    pub leader_commit: Option<LogId>,
}

/// An entry of the log.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    /// Its place.
    pub log_id: LogId,
    /// What it holds.
    pub payload: Payload,
}

/// What an entry holds.
#[derive(Debug, Serialize, Deserialize)]
pub enum Payload {
    /// Nothing: the first entry of a leader.
    Blank,
    /// Commands.
    Normal(Batch),
    /// The members from here on.
    Membership(Membership),
}

/// The last entry that the follower has of those it was sent, or why it took none.
pub type AppendResult = Result<Option<LogId>, AppendError>;

/// Why a follower appended nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendError {
    /// It does not have the entry before them.
    Conflict(LogId),
    /// It knows of a later vote.
    HigherVote(Vote),
}

/// Asks for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRequest {
    /// For whom, in which term.
    pub vote: Vote,
    /// The last entry that the candidate has.
    pub last_log_id: Option<LogId>,
    /// Whether the leader itself wants the election, so that its lease is no reason to refuse.
    pub leadership_transfer: bool,
}

/// The answer to a [`VoteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteResponse {
    /// The node's own vote by now.
    pub vote: Vote,
    /// Whether the candidate has it.
    pub vote_granted: bool,
    /// The last entry that the node has.
    pub last_log_id: Option<LogId>,
}

/// Asks a follower to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferRequest {
    /// The vote of the leader that wants to stop.
    pub from_leader: Vote,
    /// Who is to lead.
    pub to_node_id: NodeId,
    /// What it must have for that.
    pub last_log_id: Option<LogId>,
}

impl From<alias::AppendRequest> for AppendRequest {
    fn from(request: alias::AppendRequest) -> Self {
        Self {
            vote: request.vote.into(),
            prev_log_id: request.prev_log_id.map(Into::into),
            entries: request.entries.into_iter().map(Into::into).collect(),
            leader_commit: request.leader_commit.map(Into::into),
        }
    }
}

impl From<AppendRequest> for alias::AppendRequest {
    fn from(request: AppendRequest) -> Self {
        Self {
            vote: request.vote.into(),
            prev_log_id: request.prev_log_id.map(Into::into),
            entries: request.entries.into_iter().map(Into::into).collect(),
            leader_commit: request.leader_commit.map(Into::into),
        }
    }
}

impl From<alias::LogEntry> for Entry {
    fn from(entry: alias::LogEntry) -> Self {
        let payload = match entry.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(batch) => Payload::Normal(batch),
            EntryPayload::Membership(membership) => Payload::Membership(membership.into()),
        };
        Self { log_id: entry.log_id.into(), payload }
    }
}

impl From<Entry> for alias::LogEntry {
    fn from(entry: Entry) -> Self {
        let payload = match entry.payload {
            Payload::Blank => EntryPayload::Blank,
            Payload::Normal(batch) => EntryPayload::Normal(batch),
            Payload::Membership(membership) => EntryPayload::Membership(membership.into()),
        };
        Self { log_id: entry.log_id.into(), payload }
    }
}

impl From<alias::AppendError> for AppendError {
    fn from(error: alias::AppendError) -> Self {
        match error {
            alias::AppendError::Conflict { log_id, hint: _ } => Self::Conflict(log_id.into()),
            alias::AppendError::HigherVote(vote) => Self::HigherVote(vote.into()),
        }
    }
}

impl From<AppendError> for alias::AppendError {
    fn from(error: AppendError) -> Self {
        match error {
            // Without a hint the leader bisects its log.
            AppendError::Conflict(at) => Self::Conflict { log_id: at.into(), hint: None },
            AppendError::HigherVote(vote) => Self::HigherVote(vote.into()),
        }
    }
}

/// openraft's answer as it is sent.
pub(crate) fn appended(result: alias::AppendResult) -> AppendResult {
    result.map(|last| last.map(Into::into)).map_err(Into::into)
}

/// An answer as openraft takes it.
pub(crate) fn taken(result: AppendResult) -> alias::AppendResult {
    result.map(|last| last.map(Into::into)).map_err(Into::into)
}

impl From<alias::VoteRequest> for VoteRequest {
    fn from(request: alias::VoteRequest) -> Self {
        let alias::VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        let leadership_transfer = leadership_transfer_from.is_some();
        Self { vote: vote.into(), last_log_id: last_log_id.map(Into::into), leadership_transfer }
    }
}

impl VoteRequest {
    /// As openraft takes it at a node with this vote. A handover does not say from whom: it is from the leader of the term
    /// before, so it ends no lease of an earlier one.
    pub(crate) fn taken_at(self, own: alias::Vote) -> alias::VoteRequest {
        let is_handed_over = self.leadership_transfer && self.vote.term.checked_sub(1) == Some(own.leader_id.term);
        alias::VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last_log_id.map(Into::into),
            leadership_transfer_from: is_handed_over.then_some(own),
        }
    }
}

impl From<alias::VoteResponse> for VoteResponse {
    fn from(response: alias::VoteResponse) -> Self {
        let alias::VoteResponse { vote, vote_granted, last_log_id } = response;
        Self { vote: vote.into(), vote_granted, last_log_id: last_log_id.map(Into::into) }
    }
}

impl From<VoteResponse> for alias::VoteResponse {
    fn from(response: VoteResponse) -> Self {
        let VoteResponse { vote, vote_granted, last_log_id } = response;
        Self { vote: vote.into(), vote_granted, last_log_id: last_log_id.map(Into::into) }
    }
}

impl From<alias::TransferRequest> for TransferRequest {
    fn from(request: alias::TransferRequest) -> Self {
        let (from_leader, to_node_id) = ((*request.from_leader()).into(), *request.to_node_id());
        Self { from_leader, to_node_id, last_log_id: request.last_log_id().copied().map(Into::into) }
    }
}

impl From<TransferRequest> for alias::TransferRequest {
    fn from(request: TransferRequest) -> Self {
        Self::new(request.from_leader.into(), request.to_node_id, request.last_log_id.map(Into::into))
    }
}
