//! A follower takes large entries no faster than it applies them.
//!
//! One that catches up could write them several times as fast. But openraft begins a snapshot only behind all entries that
//! wait to be applied, and without snapshots the rows outgrow their memory. A start would have to apply those entries too.
//!
//! It may also apply them faster than a snapshot is written, during which no row leaves memory. Then it waits for that too.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};

use super::pace::{LARGE_BYTES, size};
use super::replica::Replica;
use crate::raft_types::alias::AppendRequest;

/// Of committed entries that came in large requests, about so many bytes wait to be applied. Of small requests openraft lets
/// only two thousand wait.
const UNAPPLIED_BYTES_MAX: usize = 16 << 20;
/// After so long without progress, as many bytes are taken again. So a replica that is being repaired still helps to commit.
const STALL_MAX: Duration = Duration::from_secs(1);

/// Lets a leader's requests through as the replica has room for them.
pub(crate) fn as_applied(
    requests: impl Stream<Item = AppendRequest> + Unpin,
    replica: Arc<Replica>,
) -> impl Stream<Item = AppendRequest> {
    stream::unfold((requests, replica, Intake::default()), async |(mut requests, replica, mut intake)| {
        let request = requests.next().await?;
        if let Some(due) = intake.due_before(&request)
            && !(gets_to(&replica, due).await && (is_news(&request) || gets_room(&replica).await))
        {
            // One of the waits has stalled. Counting anew lets as many bytes through before the next.
            intake = Intake::default();
        }
        Some((request, (requests, replica, intake)))
    })
}

/// Waits until the entry is applied. False if applying stalls.
async fn gets_to(replica: &Replica, index: u64) -> bool {
    loop {
        let applied = replica.applied();
        if applied >= index {
            return true;
        }
        let _ = tokio::time::timeout(STALL_MAX, replica.wait_applied(index)).await;
        if replica.applied() == applied {
            return false;
        }
    }
}

/// Whether a commit may be waiting for it.
fn is_news(request: &AppendRequest) -> bool {
    request.leader_commit < request.entries.last().map(|entry| entry.log_id)
}

/// While memory is crowded, waits for the snapshot that is being written. False if that stalls.
async fn gets_room(replica: &Replica) -> bool {
    let is_crowded = replica.usage.is_crowded.load(Ordering::Relaxed);
    !is_crowded || tokio::time::timeout(STALL_MAX, replica.hold_snapshots()).await.is_ok()
}

/// The latest large requests of one stream of entries.
#[derive(Default)]
struct Intake {
    /// The last entry and the bytes of each.
    taken: VecDeque<(u64, usize)>,
    bytes: usize,
    /// What the requests so far said is committed. No more than that is going to be applied without the next one.
    committed: u64,
}

impl Intake {
    /// The entry that should be applied before openraft gets this request.
    fn due_before(&mut self, request: &AppendRequest) -> Option<u64> {
        let committed = self.committed;
        self.committed = committed.max(request.leader_commit.map_or(0, |id| id.index));
        let bytes = request.entries.iter().map(size).sum();
        let last = request.entries.last().filter(|_| bytes >= LARGE_BYTES)?;
        let mut due = None;
        while self.bytes + bytes > UNAPPLIED_BYTES_MAX
            && let Some((index, own)) = self.taken.pop_front()
        {
            self.bytes -= own;
            due = Some(index.min(committed));
        }
        self.taken.push_back((last.log_id.index, bytes));
        self.bytes += bytes;
        due
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use openraft::EntryPayload;

    use super::*;
    use crate::raft::pace::tests::request;
    use crate::raft::payloads::tests::replica;
    use crate::raft_types::Batch;

    const QUARTER: usize = UNAPPLIED_BYTES_MAX / 4;

    fn sized(index: u64, committed: u64, bytes: usize) -> AppendRequest {
        let mut request = request(index, committed);
        request.entries[0].payload = EntryPayload::Normal(Batch(vec![0; bytes].into()));
        request
    }

    /// What is due before each of the entries 1 to 7, which have so many bytes and tell of this commit.
    fn dues(bytes: impl Fn(u64) -> usize, committed: impl Fn(u64) -> u64) -> Vec<u64> {
        let mut intake = Intake::default();
        (1..=7).map(|index| intake.due_before(&sized(index, committed(index), bytes(index))).unwrap_or(0)).collect()
    }

    /// How many requests are let through without a wait.
    fn at_once(requests: &mut (impl Stream + Unpin)) -> usize {
        std::iter::from_fn(|| requests.next().now_or_never().flatten()).count()
    }

    #[tokio::test]
    async fn requests_go_on_as_entries_are_applied_and_after_a_stall() {
        let dir = tempfile::tempdir().unwrap();
        let replica = replica(dir.path()).await;
        let requests = stream::iter(1..=20).map(|index| sized(index, 100, QUARTER));
        let mut requests = Box::pin(as_applied(requests, replica.clone()).fuse());
        assert_eq!(at_once(&mut requests), 4);
        replica.applied_index(2);
        assert_eq!(at_once(&mut requests), 2);
        requests.next().await.unwrap();
        assert_eq!(at_once(&mut requests), 4);
    }

    #[tokio::test]
    async fn old_entries_wait_for_a_snapshot_while_memory_is_crowded() {
        let dir = tempfile::tempdir().unwrap();
        let replica = replica(dir.path()).await;
        replica.applied_index(100);
        for (is_crowded, committed, expected) in [(true, 100, 4), (false, 100, 10), (true, 0, 10)] {
            replica.usage.is_crowded.store(is_crowded, Ordering::Relaxed);
            let snapshot = replica.hold_snapshots().await;
            let requests = stream::iter(1..=10).map(|index| sized(index, committed, QUARTER));
            let mut requests = Box::pin(as_applied(requests, replica.clone()).fuse());
            assert_eq!(at_once(&mut requests), expected);
            drop(snapshot);
            assert_eq!(at_once(&mut requests), 10 - expected);
        }
    }

    #[test]
    fn a_large_request_waits_until_it_fits_behind_what_is_not_applied() {
        assert_eq!(dues(|_| QUARTER, |_| 100), [0, 0, 0, 0, 1, 2, 3]);
        assert_eq!(dues(|index| if index == 5 { 9 * QUARTER } else { QUARTER }, |_| 100), [0, 0, 0, 0, 4, 5, 0]);
    }

    #[test]
    fn a_small_one_never_waits() {
        assert_eq!(dues(|index| if index < 6 { QUARTER } else { 100 }, |_| 100), [0, 0, 0, 0, 1, 0, 0]);
    }

    #[test]
    fn none_waits_for_an_entry_that_only_it_or_a_later_one_commits() {
        assert_eq!(dues(|_| QUARTER, |index| if index < 6 { 1 } else { 6 }), [0, 0, 0, 0, 1, 1, 3]);
    }
}
