//! openraft's log storage over the node's shared log.
//!
//! openraft's checklist, and where it is kept: the vote is durable before it is answered
//! (`save_vote` awaits the fsync); the append callback comes only after fsync (the writer thread
//! calls it); vote and log writes are never reordered (one queue per node).

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bravo_model::planted::Bug;
use bravo_storage::log::{GroupLog, LogError, LogPoint, Record};
use bytes::{BufMut, Bytes, BytesMut};
use futures_util::{Stream, StreamExt, stream};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};

use super::pace::Followers;
use crate::raft_types::alias::{LogEntry, LogId, Vote};
use crate::raft_types::stored;
use crate::raft_types::{Batch, TypeConfig};

/// First byte of a record that holds a membership; a batch starts with [`Batch::FORMAT`], and a
/// blank entry is an empty record.
const MEMBERSHIP: u8 = 0xff;

/// Most bytes that one read returns, to replicate or to apply them.
const READ_BYTES_MAX: usize = 4 << 20;
/// Most bytes of commands that are held between reading and applying them.
const AHEAD_BYTES_MAX: usize = 2 * READ_BYTES_MAX;

/// The log of one group.
#[derive(Clone)]
pub struct RaftLog {
    log: GroupLog,
    /// Is told what is on disk.
    followers: Arc<Followers>,
    /// Bytes of commands that were read to be applied, and are not yet.
    ahead: Arc<AtomicUsize>,
}

impl RaftLog {
    /// Openraft's view of this group's log.
    pub fn new(log: GroupLog) -> Self {
        Self::paced(log, Arc::default())
    }

    /// The same for a group that runs, whose followers are paced by what this node has on disk.
    pub(super) fn paced(log: GroupLog, followers: Arc<Followers>) -> Self {
        Self { log, followers, ahead: Arc::default() }
    }

    /// Entries from this one on, some of them; none at the end.
    pub fn entries(&self, from: u64) -> io::Result<Vec<LogEntry>> {
        self.read(from.., READ_BYTES_MAX)
    }

    /// The last vote.
    pub fn vote(&self) -> io::Result<Option<Vote>> {
        self.log.vote().map(|bytes| Ok(unpack::<stored::Vote>(&bytes)?.into())).transpose()
    }

    /// The last entry that was known to be committed when something was written.
    pub fn committed(&self) -> io::Result<Option<LogId>> {
        let Some(bytes) = self.log.committed() else { return Ok(None) };
        Ok(unpack::<Option<stored::LogId>>(&bytes)?.map(Into::into))
    }

    /// Leaves the commands of an entry out, if enough of them wait to be applied.
    async fn hold(&self, mut entry: LogEntry) -> LogEntry {
        if let EntryPayload::Normal(Batch(commands)) = &mut entry.payload {
            let with = |ahead: usize| Some(ahead + commands.len()).filter(|all| *all <= AHEAD_BYTES_MAX);
            if self.ahead.try_update(Ordering::Relaxed, Ordering::Relaxed, with).is_err() {
                *commands = Bytes::new();
                tokio::task::yield_now().await;
            }
        }
        entry
    }

    /// An entry of `entries_stream` whose turn has come, with its commands.
    pub(super) fn whole(&self, entry: LogEntry) -> io::Result<LogEntry> {
        let EntryPayload::Normal(Batch(commands)) = &entry.payload else { return Ok(entry) };
        if !commands.is_empty() {
            // At a start openraft reads by other means too.
            self.ahead.update(Ordering::Relaxed, Ordering::Relaxed, |ahead| ahead.saturating_sub(commands.len()));
            return Ok(entry);
        }
        let index = entry.log_id.index;
        let read = self.read(index..=index, usize::MAX)?.pop().filter(|read| read.log_id == entry.log_id);
        read.ok_or_else(|| io::Error::other(format!("entry {index} is not in the log")))
    }

    fn read(&self, range: impl RangeBounds<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let records = self.log.read(indexes(range), bytes_max).map_err(to_io)?;
        records.into_iter().map(decode).collect()
    }

    /// These entries up to the log's end, each part read when the one before it was taken. They end with the first error, and
    /// one that was purged is an error.
    fn in_parts(&self, mut left: Range<u64>) -> impl Iterator<Item = io::Result<LogEntry>> {
        let mut part = Vec::new().into_iter();
        std::iter::from_fn(move || {
            let index = left.next()?;
            let mut next = || {
                if part.as_slice().is_empty() {
                    part = self.log.read(index..left.end, READ_BYTES_MAX).map_err(to_io)?.into_iter();
                }
                match part.next() {
                    Some(record) if record.index == index => decode(record).map(Some),
                    None if self.log.last().is_none_or(|last| last.index < index) => Ok(None),
                    _ => Err(io::Error::other(format!("entry {index} is not in the log"))),
                }
            };
            next().inspect_err(|_| left.start = left.end).transpose()
        })
    }
}

impl RaftLogReader<TypeConfig> for RaftLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<LogEntry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(range, usize::MAX)
    }

    /// What is to be applied, which for a node that catches up may be gigabytes. openraft collects all of it first, so most commands
    /// are left out until `whole` reads them again.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<LogEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let log = &*self;
        stream::iter(log.in_parts(indexes(range))).then(move |entry| async move { Ok(log.hold(entry?).await) })
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<LogEntry>, io::Error> {
        self.read(start..end, READ_BYTES_MAX)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.vote()
    }
}

impl RaftLogStorage<TypeConfig> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let purged = self.log.purged().map(to_log_id);
        let last = self.log.last().map(to_log_id);
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.or(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        if Bug::VoteNotDurable.is_planted() {
            return Ok(());
        }
        self.log.save_vote(pack(&stored::Vote::from(*vote))?).await.map_err(to_io)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.log.save_committed(pack(&committed.map(stored::LogId::from))?);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        self.committed()
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records = entries.into_iter().map(encode).collect::<io::Result<Vec<_>>>()?;
        let last = records.last().map(|record| to_log_id(LogPoint { term: record.term, index: record.index }));
        let followers = self.followers.clone();
        let done = Box::new(move |result: Result<(), LogError>| {
            if let (Ok(()), Some(last)) = (&result, last) {
                followers.synced(last);
            }
            callback.io_completed(result.map_err(to_io));
        });
        self.log.append(records, done).map_err(to_io)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        self.log.truncate_after(last.map(|id| id.index)).await.map_err(to_io)
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let ahead = Bug::PurgeAheadOfSnapshot.is_planted().then(|| self.log.point(upto.index + 1)).flatten();
        self.log.purge(ahead.unwrap_or(LogPoint { term: upto.leader_id.term, index: upto.index }));
        Ok(())
    }
}

fn indexes(range: impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(&index) => index,
        Bound::Excluded(&index) => index + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&index) => index + 1,
        Bound::Excluded(&index) => index,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

fn encode(entry: LogEntry) -> io::Result<Record> {
    let data = match entry.payload {
        EntryPayload::Blank => Bytes::new(),
        EntryPayload::Normal(batch) => batch.0,
        EntryPayload::Membership(membership) => {
            let mut buffer = BytesMut::new();
            buffer.put_u8(MEMBERSHIP);
            buffer.put_slice(&serde_json::to_vec(&stored::Membership::from(membership)).map_err(io::Error::other)?);
            buffer.freeze()
        }
    };
    Ok(Record { term: entry.log_id.leader_id.term, index: entry.log_id.index, data })
}

fn decode(record: Record) -> io::Result<LogEntry> {
    let payload = match record.data.first() {
        None => EntryPayload::Blank,
        Some(&MEMBERSHIP) => {
            let membership: stored::Membership = serde_json::from_slice(&record.data[1..]).map_err(io::Error::other)?;
            EntryPayload::Membership(membership.into())
        }
        Some(_) => EntryPayload::Normal(Batch(record.data)),
    };
    Ok(LogEntry { log_id: to_log_id(LogPoint { term: record.term, index: record.index }), payload })
}

fn to_log_id(point: LogPoint) -> LogId {
    stored::LogId { term: point.term, index: point.index }.into()
}

fn pack<T: serde::Serialize>(value: &T) -> io::Result<Bytes> {
    postcard::to_vec(value).map(Bytes::from).map_err(io::Error::other)
}

fn unpack<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(io::Error::other)
}

fn to_io(error: LogError) -> io::Error {
    io::Error::other(error)
}

#[cfg(test)]
mod tests {
    use bravo_storage::log::testing::MemDisk;
    use bravo_storage::log::{LogOptions, SharedLog};

    use super::*;

    /// Ten entries, of which three make a part.
    fn log() -> RaftLog {
        let options = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
        let log = SharedLog::open_on(Arc::new(MemDisk::new()), options).unwrap().group(1);
        let data = Bytes::from(vec![1; READ_BYTES_MAX / 4]);
        let records = (1..=10).map(|index| Record { term: 1, index, data: data.clone() });
        log.append(records.collect(), Box::new(drop)).unwrap();
        RaftLog::new(log)
    }

    async fn all(entries: impl Stream<Item = io::Result<LogEntry>>) -> Vec<Option<u64>> {
        entries.map(|entry| entry.ok().map(|entry| entry.log_id.index)).collect().await
    }

    #[tokio::test]
    async fn entries_to_apply_are_those_of_the_range_that_the_log_has() {
        let mut log = log();
        for (range, expected) in [(2..9, 2..9), (8..100, 8..11), (5..5, 0..0), (11..12, 0..0)] {
            assert_eq!(all(log.entries_stream(range).await).await, expected.map(Some).collect::<Vec<_>>());
        }
    }

    #[tokio::test]
    async fn few_bytes_wait_to_be_applied_however_many_entries_do_and_each_is_whole_in_its_turn() {
        let (mut log, size) = (log(), crate::raft::pace::size);
        for _ in 0..2 {
            let mut waiting: Vec<LogEntry> = Vec::new();
            for range in [1..2, 2..10, 10..11] {
                waiting.extend(log.entries_stream(range).await.map(Result::unwrap).collect::<Vec<_>>().await);
            }
            assert_eq!(waiting.iter().map(size).sum::<usize>(), AHEAD_BYTES_MAX);
            let applied = waiting.into_iter().map(|entry| log.whole(entry).unwrap());
            assert!(
                applied
                    .map(|entry| (entry.log_id.index, size(&entry)))
                    .eq((1..=10).map(|index| (index, READ_BYTES_MAX / 4)))
            );
        }
    }

    #[tokio::test]
    async fn entries_to_apply_are_read_a_part_at_a_time_and_none_is_skipped() {
        for purged in [6, 10] {
            let mut log = log();
            let group = log.log.clone();
            let mut entries = std::pin::pin!(log.entries_stream(1..=10).await);
            assert_eq!(entries.next().await.unwrap().unwrap().log_id.index, 1);
            group.purge(LogPoint { term: 1, index: purged });
            assert_eq!(all(entries).await, [Some(2), Some(3), None]);
        }
    }
}
