//! Many calls over one stream: frames carry ids, and whatever waits is written at once.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bravo_common::tasks::let_others_run;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use quinn::{Connection, SendStream};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::TransportError;
use super::frame::{Body, FrameReader, FrameWriter};
use crate::gather::let_calls_arrive;

/// Bytes after which a writer flushes what it gathered.
const WRITE_BYTES: usize = 256 << 10;
/// Calls that may wait to be written.
const QUEUED_MAX: usize = 16 << 10;
/// A write of so many forwarded calls is a sign that more are coming.
const BUSY_CALLS: usize = 3;
/// Turns of the runtime in which those are read.
const BUSY_TURNS: usize = 4;

type Answer = oneshot::Sender<Bytes>;

struct Shared {
    /// Calls that await their answer; `None` once the stream is broken.
    pending: Mutex<Option<HashMap<u64, Answer>>>,
    next_id: AtomicU64,
}

/// The calling side of one stream. Cheap to clone; the stream ends with the last clone.
#[derive(Clone)]
pub struct Mux {
    shared: Arc<Shared>,
    frames: mpsc::Sender<(u64, Body)>,
}

impl Mux {
    /// Opens a stream of this kind and group, as a node of this cluster.
    pub async fn open(
        connection: &Connection,
        kind: StreamKind,
        group: u32,
        cluster: u64,
    ) -> Result<Self, TransportError> {
        let (mut send, receive) = connection.open_bi().await.map_err(|_| TransportError::Closed)?;
        let _ = send.set_priority(kind.priority());
        send.write_all(&kind.header(group, cluster)).await.map_err(|_| TransportError::Closed)?;
        let shared = Arc::new(Shared { pending: Mutex::new(Some(HashMap::new())), next_id: AtomicU64::new(1) });
        let (frames, queued) = mpsc::channel(QUEUED_MAX);
        let traffic = if kind == StreamKind::Client { Traffic::ForwardedCalls } else { Traffic::Other };
        tokio::spawn(write_frames(send, queued, traffic));
        tokio::spawn(read_answers(FrameReader::new(receive), shared.clone()));
        Ok(Self { shared, frames })
    }

    /// Sends a call now and returns where its answer will arrive. Calls are written in the order
    /// in which this is called. A peer that takes nothing for so long that too many wait is as good as gone.
    pub fn send(&self, body: impl Into<Body>) -> Result<oneshot::Receiver<Bytes>, TransportError> {
        let id = self.shared.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        // Under the lock, so that calls are written in the order of their ids.
        let mut pending = self.shared.pending.lock();
        let calls = pending.as_mut().ok_or(TransportError::Closed)?;
        self.frames.try_send((id, body.into())).map_err(|error| match error {
            TrySendError::Full(_) => TransportError::Stalled,
            TrySendError::Closed(_) => TransportError::Closed,
        })?;
        calls.insert(id, sender);
        Ok(receiver)
    }

    /// Sends a call and awaits its answer.
    pub async fn call(&self, body: impl Into<Body>) -> Result<Bytes, TransportError> {
        self.send(body)?.await.map_err(|_| TransportError::Closed)
    }

    /// Whether the stream is broken.
    pub fn is_closed(&self) -> bool {
        self.frames.is_closed() || self.shared.pending.lock().is_none()
    }
}

/// What one direction of a stream carries, which decides how its frames are gathered.
#[derive(Clone, Copy)]
pub(super) enum Traffic {
    ForwardedCalls,
    AnswersToForwarded,
    /// Commits and elections may wait for these.
    Other,
}

/// Writes queued frames, gathering whatever waits into one write.
pub(super) async fn write_frames(mut stream: SendStream, mut queued: mpsc::Receiver<(u64, Body)>, traffic: Traffic) {
    let (mut frames, mut in_last_write) = (FrameWriter::default(), 0);
    while let Some((id, body)) = queued.recv().await {
        frames.put(id, body);
        let_others_run().await;
        match traffic {
            Traffic::ForwardedCalls if in_last_write.max(1 + queued.len()) >= BUSY_CALLS => {
                let_calls_arrive(BUSY_TURNS).await
            }
            // The answers of one entry may take several rounds of tasks.
            Traffic::AnswersToForwarded => {
                let_others_run().await;
                let_others_run().await;
            }
            Traffic::ForwardedCalls | Traffic::Other => {}
        }
        in_last_write = 1;
        while frames.waiting() < WRITE_BYTES
            && let Ok((id, body)) = queued.try_recv()
        {
            frames.put(id, body);
            in_last_write += 1;
        }
        if frames.flush(&mut stream).await.is_err() {
            return;
        }
    }
    let _ = stream.finish();
}

async fn read_answers(mut reader: FrameReader, shared: Arc<Shared>) {
    while let Ok(Some((id, body))) = reader.next().await {
        let answer = shared.pending.lock().as_mut().and_then(|pending| pending.remove(&id));
        if let Some(answer) = answer {
            let _ = answer.send(body);
        }
    }
    // Dropping the senders tells every caller that the outcome is unknown.
    shared.pending.lock().take();
}

/// What a stream carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum StreamKind {
    /// Votes, heartbeats, transfers.
    Control = 1,
    /// Log entries of one group.
    Append = 2,
    /// Forwarded work and reads.
    Client = 3,
    /// One snapshot.
    Snapshot = 4,
    /// Chunks of artifacts.
    Chunks = 5,
}

/// The first bytes of a stream.
pub(super) const HEADER_BYTES: usize = 13;

impl StreamKind {
    /// Streams of a higher priority are sent first.
    fn priority(self) -> i32 {
        match self {
            Self::Control => 3,
            Self::Append => 2,
            Self::Client => 1,
            Self::Snapshot | Self::Chunks => 0,
        }
    }

    /// The first bytes of a stream: kind, group, and the number of the node's cluster.
    pub(super) fn header(self, group: u32, cluster: u64) -> Bytes {
        let mut header = BytesMut::with_capacity(HEADER_BYTES);
        header.put_u8(self as u8);
        header.put_u32_le(group);
        header.put_u64_le(cluster);
        header.freeze()
    }

    /// Reads the first bytes of a stream.
    pub(super) fn parse(header: [u8; HEADER_BYTES]) -> Option<(Self, u32, u64)> {
        let mut header = &header[..];
        let kind = match header.get_u8() {
            1 => Self::Control,
            2 => Self::Append,
            3 => Self::Client,
            4 => Self::Snapshot,
            5 => Self::Chunks,
            _ => return None,
        };
        Some((kind, header.get_u32_le(), header.get_u64_le()))
    }
}
