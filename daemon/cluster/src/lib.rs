//! The cluster that a node is part of: replicated groups, the connections between nodes, and the way to each leader.
//!
//! ```text
//!  callers ──► router ── a call to the leader of a group ──► transport (QUIC) ──► the router of another node
//!                │ this node leads                                                     │
//!                ▼                                                                     ▼
//!              raft: proposer (batches) ──► openraft ──► log, followers ──► machine (applies) ──► replica
//! ```
//!
//! Higher crates answer calls of other nodes by [`Cluster::answer`] and propose commands by [`Cluster::propose`]. This crate
//! alone names openraft and quinn.

// What a call between nodes may set off is deep, and the compiler looks through all of it at once.
#![recursion_limit = "256"]

pub mod disk_space;
pub mod events;
mod free_log;
mod gather;
mod heal;
pub mod homes;
mod joining;
mod leadership;
pub mod members;
mod membership;
mod outline_log;
mod peer_service;
pub mod protocol;
pub mod query;
pub mod raft;
pub mod raft_types;
pub mod reads;
mod reconcile;
pub mod router;
pub mod start;
pub mod transport;
pub mod upgrade;

pub use router::{CallError, Cluster, Repeat};
