//! What a continuous backup reads of a group: its committed entries, and its state as of one of them.

use std::io;
use std::sync::atomic::Ordering;

use bravo_model::Time;
use openraft::EntryPayload;

use super::group::Group;
use super::log::RaftLog;
use super::long_view::LongView;
use crate::raft_types::Batch;

/// All that was acknowledged before a time is in the log up to an entry, and that entry is committed.
#[derive(Clone, Copy, Debug)]
pub struct Committed {
    /// The entry.
    pub index: u64,
    /// The time, by the group's clock.
    pub at: Time,
}

/// Entries that follow each other.
pub struct Stretch {
    /// The index of the last one.
    pub last: u64,
    /// Those that have commands, with their indexes.
    pub batches: Vec<(u64, Batch)>,
}

impl Group {
    /// How far the log is committed now; none unless this node leads.
    pub async fn committed(&self) -> Option<Committed> {
        if !self.replica.is_leader() {
            return None;
        }
        // The time comes first: a leader that is confirmed after it has applied all that was acknowledged before it.
        let at = self.replica.clock.now();
        self.linearize().await.ok()?;
        Some(Committed { index: self.replica.applied(), at })
    }

    /// The state, and exactly the last entry in it; none if the group has stopped, or its rows here may be wrong.
    pub async fn freeze(&self) -> Option<(u64, LongView)> {
        if self.replica.is_set_aside() {
            return None;
        }
        self.raft.with_state_machine(|machine| Box::pin(std::future::ready(machine.freeze()))).await.ok()
    }

    /// The first few megabytes of the entries from `first` to `last`; none if the first one is purged. Those that are
    /// not committed may yet be replaced. May read from disk.
    pub fn stretch(&self, first: u64, last: u64) -> io::Result<Option<Stretch>> {
        let mut entries = RaftLog::new(self.log.clone()).entries(first)?;
        entries.retain(|entry| entry.log_id.index <= last);
        let has_first = entries.first().is_some_and(|entry| entry.log_id.index == first);
        let Some(last) = entries.last().filter(|_| has_first).map(|entry| entry.log_id.index) else { return Ok(None) };
        let batches = entries.into_iter().filter_map(|entry| match entry.payload {
            EntryPayload::Normal(batch) if !batch.is_marker() => Some((entry.log_id.index, batch)),
            _ => None,
        });
        Ok(Some(Stretch { last, batches: batches.collect() }))
    }

    /// A hash of a committed entry, the same on all replicas; none if it is purged. May read from disk.
    pub fn fingerprint(&self, index: u64) -> io::Result<Option<[u8; 32]>> {
        let records = self.log.read(index..index.saturating_add(1), 0).map_err(io::Error::other)?;
        let hash = |term: u64, data| blake3::Hasher::new().update(&term.to_le_bytes()).update(data).finalize().into();
        Ok(records.first().map(|record| hash(record.term, &record.data)))
    }

    /// The continuous backup has the log up to this entry, so that it need not be kept here.
    pub fn note_archived(&self, index: u64) {
        self.archived.store(index, Ordering::Relaxed);
    }

    /// The last entry that the continuous backup is known to have; 0 for none.
    pub(crate) fn archived(&self) -> u64 {
        self.archived.load(Ordering::Relaxed)
    }

    /// Whether this node's disk has no room to spare for a continuous backup.
    pub fn is_disk_tight(&self) -> bool {
        self.replica.disk_space.is_tight()
    }
}
