//! What a follower keeps of a snapshot from one stream to the next.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use bravo_storage::snapshot::{SnapshotFile, SnapshotReceiver};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::RESUME_WITHIN;
use crate::protocol::GetReceived;
use crate::raft_types::stored::Vote;

/// For so long after its last stream a transfer is kept. The leader may notice the break later.
const KEPT_FOR: Duration = RESUME_WITHIN.saturating_add(Duration::from_secs(10));

/// The transfer that began last, and when it was last seen with a stream.
#[derive(Default)]
pub(crate) struct Incoming(Mutex<Option<(Arc<Transfer>, Instant)>>);

/// One snapshot of one leader. A stream that broke off may still be read when the next one begins, so each of them has this.
pub(super) struct Transfer {
    id: GetReceived,
    bytes: AtomicU64,
    /// Until it is whole, or given up.
    file: Mutex<Option<SnapshotReceiver>>,
    /// Of its installation, which may take longer than a link lasts too.
    pub(super) answer: OnceCell<Vote>,
}

impl Incoming {
    /// How many bytes a leader need not send again.
    pub(crate) fn received(&self, id: GetReceived) -> u64 {
        self.find(id).map_or(0, |transfer| transfer.bytes())
    }

    pub(super) fn find(&self, id: GetReceived) -> Option<Arc<Transfer>> {
        self.0.lock().as_ref().map(|(transfer, _)| transfer).filter(|transfer| transfer.id == id).cloned()
    }

    /// Blocks.
    pub(super) fn begin(&self, id: GetReceived, file: SnapshotReceiver) -> Arc<Transfer> {
        let (bytes, answer) = Default::default();
        let transfer = Arc::new(Transfer { id, bytes, file: Mutex::new(Some(file)), answer });
        self.make_way(id);
        self.0.lock().get_or_insert_with(|| (transfer.clone(), Instant::now()));
        transfer
    }

    /// Lets go of the last transfer, unless that is a later leader's. Its file goes with its last stream. Blocks.
    pub(super) fn make_way(&self, id: GetReceived) {
        let _earlier = self.0.lock().take_if(|(last, _)| last.id.term <= id.term);
    }

    /// No stream goes on with this one, and its file goes at once. Blocks.
    pub(super) fn give_up(&self, transfer: &Arc<Transfer>) {
        self.0.lock().take_if(|(last, _)| Arc::ptr_eq(last, transfer));
        transfer.file.lock().take();
    }

    /// Lets go of a transfer without a stream, once its leader has given up.
    pub(crate) fn expire(&self, now: Instant) {
        let expired = self.0.lock().take_if(|(transfer, seen)| {
            let has_stream = Arc::strong_count(transfer) > 1;
            if has_stream {
                *seen = now;
            }
            !has_stream && now > *seen + KEPT_FOR
        });
        if expired.is_some() {
            // Removing a large file takes long.
            tokio::task::spawn_blocking(move || drop(expired));
        }
    }
}

impl Transfer {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Takes what is new of a chunk that belongs at this place. Blocks.
    pub(super) fn write(&self, at: u64, chunk: &[u8]) -> anyhow::Result<()> {
        let mut file = self.file.lock();
        let known = self.bytes().checked_sub(at).context("bytes before these are missing")?;
        if known >= chunk.len() as u64 {
            return Ok(());
        }
        // After a write that failed, nobody knows where the file ends.
        let mut written = file.take().context("its transfer is over")?;
        written.write_chunk(&chunk[known as usize..])?;
        self.bytes.store(written.len(), Ordering::Relaxed);
        *file = Some(written);
        Ok(())
    }

    /// The file, checked and durable. Blocks.
    pub(super) fn finish(&self) -> anyhow::Result<SnapshotFile> {
        let file = self.file.lock().take().context("its transfer is over")?;
        Ok(file.finish()?)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use bravo_storage::snapshot::SnapshotName;

    use super::*;

    const ID: GetReceived = GetReceived { group: 1, term: 3, index: 70 };

    fn begin(incoming: &Incoming, dir: &Path, id: GetReceived) -> Arc<Transfer> {
        let transfer =
            incoming.begin(id, SnapshotReceiver::new(dir, id.group, SnapshotName::new(id.index, 1)).unwrap());
        transfer.write(0, b"abc").unwrap();
        transfer
    }

    fn files(dir: &Path) -> Vec<String> {
        fs::read_dir(dir.join("1")).unwrap().filter_map(|file| fs::read_to_string(file.unwrap().path()).ok()).collect()
    }

    #[test]
    fn two_streams_write_each_byte_once_and_none_leaves_a_gap() {
        let (dir, incoming) = (tempfile::tempdir().unwrap(), Incoming::default());
        let (old, new) = (begin(&incoming, dir.path(), ID), incoming.find(ID).unwrap());
        for (stream, at, chunk) in [(&old, 3, "de"), (&new, 3, "d"), (&new, 4, "efg"), (&old, 5, "fg")] {
            stream.write(at, chunk.as_bytes()).unwrap();
        }
        assert!(new.write(8, b"i").is_err());
        assert_eq!((files(dir.path()), incoming.received(ID)), (vec!["abcdefg".to_owned()], 7));
        assert_eq!(
            [GetReceived { term: 4, ..ID }, GetReceived { index: 71, ..ID }].map(|id| incoming.received(id)),
            [0, 0]
        );
    }

    #[test]
    fn a_stream_of_a_deposed_leader_neither_ends_with_the_next_transfer_nor_ends_that() {
        let (dir, incoming, next) = (tempfile::tempdir().unwrap(), Incoming::default(), GetReceived { term: 4, ..ID });
        let deposed = begin(&incoming, dir.path(), ID);
        drop(begin(&incoming, dir.path(), next));
        deposed.write(3, b"d").unwrap();
        incoming.give_up(&deposed);
        drop(begin(&incoming, dir.path(), ID));
        assert!(deposed.write(4, b"e").is_err());
        assert_eq!((files(dir.path()), incoming.received(next)), (vec!["abc".to_owned()], 3));
        incoming.make_way(next);
        assert_eq!((files(dir.path()), incoming.received(next)), (Vec::new(), 0));
    }

    #[tokio::test]
    async fn a_transfer_without_a_stream_goes_after_its_leader_has_given_up() {
        let (dir, incoming) = (tempfile::tempdir().unwrap(), Incoming::default());
        let (stream, broken_at) = (begin(&incoming, dir.path(), ID), Instant::now() + 5 * KEPT_FOR);
        incoming.expire(broken_at);
        drop(stream);
        incoming.expire(broken_at + RESUME_WITHIN);
        assert_eq!(incoming.received(ID), 3);
        incoming.expire(broken_at + 2 * KEPT_FOR);
        assert_eq!(incoming.received(ID), 0);
        let gone = async {
            while !files(dir.path()).is_empty() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), gone).await.unwrap();
    }
}
