//! QUIC between nodes: mutual TLS, one dialled connection per peer, few long-lived streams.
//!
//! ```text
//!   connection A ──► B     control   votes, heartbeats of all groups, transfers   highest priority
//!                          append g  log entries of group g, pipelined
//!                          client    forwarded work, leases, reads
//!                          chunks    parts of artifacts
//!                          snapshot  one stream per snapshot                       lowest priority
//! ```
//!
//! Every stream but the snapshot's is a [`mux::Mux`]: frames with ids, answered in any order,
//! coalesced into as few writes as the pipe allows. Nothing hot opens a stream of its own.

mod address;
#[doc(hidden)] // Public for fuzzing.
pub mod carried;
mod dialling;
pub mod endpoint;
pub mod frame;
pub mod mux;
pub mod peer;
pub mod server;
pub mod tls;

pub use endpoint::Transport;
pub use peer::Peer;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Why a call to a peer has no answer. The peer may or may not have acted on it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransportError {
    /// No connection could be made.
    #[error("node {node} is unreachable: {detail}")]
    Unreachable {
        /// The peer.
        node: u64,
        /// What was tried.
        detail: String,
    },
    /// The peer takes nothing, and too much waits for it already; this was not sent.
    #[error("the peer takes nothing")]
    Stalled,
    /// The connection broke while the answer was awaited.
    #[error("the connection broke")]
    Closed,
    /// The frame or its content was not understood.
    #[error("malformed: {0}")]
    Malformed(String),
    /// The peer's version does not know what is asked; it did nothing.
    #[error("node {0} runs an earlier version, which does not know this: install the same version on all nodes")]
    Unsupported(u64),
}

/// Encodes a message.
pub fn pack<T: Serialize>(message: &T) -> Result<Bytes, TransportError> {
    let malformed = |error: postcard::SerializerError<_, _>| TransportError::Malformed(error.to_string());
    // A buffer that grows would copy the entries in a message again.
    let bytes = postcard::serialized_size(message).map_err(malformed)?;
    postcard::serialize_with_flavor(message, Vec::with_capacity(bytes)).map(Bytes::from).map_err(malformed)
}

/// Decodes a message.
pub fn unpack<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, TransportError> {
    postcard::from_bytes(bytes).map_err(|error| TransportError::Malformed(error.to_string()))
}
