//! The leader's part.

use std::error::Error;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use bravo_common::ids::{NodeId, group_label};
use bravo_model::grown::Grown;
use openraft::AnyError;
use openraft::errors::{NetworkError, StreamingError, Unreachable};
use quinn::{RecvStream, SendStream};
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::RESUME_WITHIN;
use crate::protocol::{Call, GetReceived, SnapshotHead, SnapshotStart};
use crate::raft::replica::Replica;
use crate::raft_types::alias::{Snapshot, Vote};
use crate::raft_types::{TypeConfig, stored};
use crate::transport::peer::{Peer, read_answer};
use crate::transport::{self, TransportError};

/// Bytes of a snapshot that are read at a time.
const CHUNK_BYTES: usize = 256 << 10;
/// Pause before a follower is asked how far it is.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// Streams in a row that may bring the follower no new byte.
const IN_VAIN_MAX: u32 = 10;

pub(crate) type Streaming = StreamingError<TypeConfig>;

/// One snapshot for one follower.
pub(crate) struct Outgoing<'a> {
    pub(crate) node: NodeId,
    pub(crate) peer: &'a Arc<Peer>,
    pub(crate) replica: &'a Replica,
    pub(crate) vote: Vote,
    pub(crate) snapshot: Snapshot,
}

/// Why a stream has no answer.
enum Failure {
    /// It is up to the follower whether another one goes on.
    Broken(Streaming),
    Final(Streaming),
}

impl Outgoing<'_> {
    /// Answers the follower's vote. After an error openraft begins anew, with the newest snapshot.
    pub(crate) async fn send(&self) -> Result<Vote, Streaming> {
        let (mut from, mut in_vain) = (0, 0);
        loop {
            let error = match self.send_from(from).await {
                Ok(vote) => return Ok(vote),
                Err(Failure::Final(error)) => return Err(error),
                Err(Failure::Broken(error)) => error,
            };
            let Ok(has @ 1..) = timeout(RESUME_WITHIN, self.received()).await else { return Err(error) };
            in_vain = if has > from { 0 } else { in_vain + 1 };
            if in_vain > IN_VAIN_MAX {
                return Err(error);
            }
            let partition = group_label(self.replica.group);
            tracing::info!(partition, node = self.node, bytes = has, "a snapshot goes on where it broke off");
            from = has;
        }
    }

    /// What the follower has, once it can be reached. One that is starting, or of an earlier build, has nothing. Nor is it of use once the
    /// log lacks the entries that follow.
    async fn received(&self) -> u64 {
        let (term, index) = (self.vote.leader_id.term, self.snapshot.snapshot.name().index);
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            if !self.replica.lagging.has_entries_after(index) {
                return 0;
            }
            match self.peer.request(GetReceived { group: self.replica.group, term, index }.into()).await {
                Ok(response) => return GetReceived::from_response(response).unwrap_or(0),
                Err(TransportError::Unsupported(_) | TransportError::Malformed(_)) => return 0,
                Err(TransportError::Unreachable { .. } | TransportError::Stalled | TransportError::Closed) => {}
            }
        }
    }

    async fn send_from(&self, from: u64) -> Result<Vote, Failure> {
        self.may_send()?;
        let (mut send, receive) = self.open(from).await?;
        let mut bytes = block_in_place(|| self.snapshot.snapshot.whole_from(from)).map_err(local)?;
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let read = block_in_place(|| bytes.read(&mut chunk)).map_err(local)?;
            if read == 0 {
                break;
            }
            self.may_send()?;
            send.write_all(&chunk[..read]).await.map_err(broken)?;
        }
        let _ = send.finish();
        let answer = read_answer(receive).await.map_err(broken)?;
        Ok(transport::unpack::<stored::Vote>(&answer).map_err(local)?.into())
    }

    /// A stream on which the head is sent.
    async fn open(&self, from: u64) -> Result<(SendStream, RecvStream), Failure> {
        let (mut send, receive) = self.peer.snapshot_stream(self.replica.group).await.map_err(|error| match error {
            _ if from > 0 => broken(error),
            // That makes openraft back off.
            TransportError::Unreachable { .. } => Failure::Final(StreamingError::Unreachable(Unreachable::new(&error))),
            _ => local(error),
        })?;
        let head = SnapshotHead { vote: self.vote.into(), meta: self.snapshot.meta.clone().into() };
        let start = SnapshotStart { first: head, new: Grown { first: self.snapshot.snapshot.row_bytes(), new: from } };
        let start = transport::pack(&start).map_err(local)?;
        send.write_all(&(start.len() as u32).to_le_bytes()).await.map_err(broken)?;
        send.write_all(&start).await.map_err(broken)?;
        Ok((send, receive))
    }

    /// The damage of a replica that is set aside must not spread.
    fn may_send(&self) -> Result<(), Failure> {
        let refused = || StreamingError::Unreachable(Unreachable::new(&AnyError::error("this replica is set aside")));
        if self.replica.is_set_aside() { Err(Failure::Final(refused())) } else { Ok(()) }
    }
}

fn broken(error: impl Error + 'static) -> Failure {
    Failure::Broken(StreamingError::Network(NetworkError::new(&error)))
}

fn local(error: impl Error + 'static) -> Failure {
    Failure::Final(StreamingError::Network(NetworkError::new(&error)))
}
