//! A follower of a busy partition that nobody reads applies its entries in strides, which costs less than one by one.
//!
//! It still writes and confirms each entry that it is sent. It only tells openraft later what is committed. It also tells its
//! leader that it is unread, which then makes longer rounds if commits do not need this follower: see `pace.rs`.

use std::time::Duration;

use bravo_common::ids::META_GROUP;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::pace::{LARGE_BYTES, STRIDE, size};
use super::replica::Replica;
use crate::raft_types::alias::{AppendRequest, LogId};

/// A replica counts as read for this long, so that a caller who polls meets no stride.
const READ_FOR: Duration = Duration::from_secs(10);
/// A stride ends after this many bytes, so that the next reader does not wait long for it to be applied.
const STRIDE_BYTES_MAX: usize = 128 << 10;
/// Applying pauses after this long.
const PAUSE_AFTER: Duration = Duration::from_micros(150);
/// The pauses of one stride end when they have taken this long together, so a follower on a busy machine keeps up.
const PAUSES_MAX: Duration = Duration::from_millis(3);

/// When a replica was last read.
#[derive(Default)]
pub(super) struct LastRead(Mutex<Option<Instant>>);

impl LastRead {
    fn is_recent(&self) -> bool {
        self.0.lock().is_some_and(|at| at.elapsed() < READ_FOR)
    }
}

impl Replica {
    /// Somebody depends on this replica being current, so it makes no strides for a while.
    pub fn keep_current(&self) {
        *self.last_read.0.lock() = Some(Instant::now());
    }

    /// Whether it may apply entries in strides. Meta is read by every call.
    pub fn is_unread(&self) -> bool {
        !(self.group == META_GROUP || self.last_read.is_recent() || self.is_watched() || self.feed.is_watched())
    }
}

/// The present stride of one stream of entries.
pub(crate) struct Stride {
    began: Instant,
    bytes: usize,
    /// What openraft was told when it began.
    committed: Option<LogId>,
}

impl Stride {
    pub(crate) fn after(committed: Option<LogId>) -> Self {
        Self { began: Instant::now(), bytes: 0, committed }
    }

    /// Takes the news of commits out of a request, or leaves it there and begins the next stride.
    ///
    /// Only a request with an uncommitted entry loses its news: another one must follow it, so no timer is needed. A request with
    /// several entries is a stride already.
    pub(crate) fn pass(&mut self, mut request: AppendRequest, is_unread: bool) -> AppendRequest {
        if let [entry] = &request.entries[..]
            && is_unread
            && request.leader_commit < Some(entry.log_id)
            && size(entry) < LARGE_BYTES
            && self.bytes < STRIDE_BYTES_MAX
            && self.began.elapsed() < STRIDE
        {
            self.bytes += size(entry);
            request.leader_commit = request.leader_commit.min(self.committed);
        } else {
            *self = Self::after(request.leader_commit);
        }
        request
    }
}

/// Pauses between the entries of a stride. Nobody waits for these, but a commit may wait for this node to confirm the next one.
pub(super) struct Pauses {
    last: Instant,
    taken: Duration,
}

impl Pauses {
    pub(super) fn new() -> Self {
        Self { last: Instant::now(), taken: Duration::ZERO }
    }

    pub(super) fn is_due(&self) -> bool {
        self.taken < PAUSES_MAX && self.last.elapsed() >= PAUSE_AFTER
    }

    /// Lets other tasks run, and other threads: the log's writer may be waiting for this core.
    pub(super) async fn take(&mut self) {
        let began = Instant::now();
        tokio::task::yield_now().await;
        std::thread::yield_now();
        self.last = Instant::now();
        self.taken += self.last - began;
    }
}

#[cfg(test)]
mod tests;
