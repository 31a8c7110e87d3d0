//! What happens to the continuous backup.

use bravo_api::Timestamp;
use bravo_model::Time;
use metrics::counter;
use tracing::{info, warn};

use crate::ids::{GroupId, group_label};
use crate::telemetry::metric;

/// What the leader of a group has to say of its continuous backup.
#[derive(Debug)]
pub enum Archiving<'a> {
    /// A file of so many bytes was written.
    Written(usize),
    /// A round failed.
    Failed {
        /// The group.
        group: GroupId,
        /// Why.
        error: &'a str,
        /// The round before it did not fail. Only then a line is written.
        is_first: bool,
    },
    /// A round worked after one that failed.
    Recovered(GroupId),
    /// A new snapshot has ended a time that cannot be restored.
    Gap {
        /// The group.
        group: GroupId,
        /// The last time before it that can.
        after: Time,
        /// The first one behind it.
        before: Time,
    },
    /// A snapshot as of this entry is in the backup.
    Snapshot(GroupId, u64),
    /// So many chunks of artifacts were left out, since no node could read them.
    ChunksMissed(GroupId, usize),
}

impl Archiving<'_> {
    /// Counts it and says so.
    pub fn emit(&self) {
        match *self {
            Self::Written(bytes) => counter!(metric::BACKUP_WRITTEN_BYTES).increment(bytes as u64),
            Self::Failed { group, error, is_first } => {
                counter!(metric::BACKUP_FAILURES).increment(1);
                if is_first {
                    warn!(partition = group_label(group), error, "the continuous backup fails; it is tried again");
                }
            }
            Self::Recovered(group) => info!(partition = group_label(group), "the continuous backup works again"),
            Self::Gap { group, after, before } => {
                counter!(metric::BACKUP_GAPS).increment(1);
                let (partition, after, before) = (group_label(group), Timestamp(after), Timestamp(before));
                warn!(partition, %after, %before, "the continuous backup has a gap: these times cannot be restored");
            }
            Self::Snapshot(group, index) => {
                info!(partition = group_label(group), index, "the continuous backup has a new snapshot");
            }
            Self::ChunksMissed(group, chunks) => {
                counter!(metric::BACKUP_CHUNKS_MISSED).increment(chunks as u64);
                let partition = group_label(group);
                warn!(partition, chunks, "the continuous backup lacks chunks of artifacts, which no node could read");
            }
        }
    }
}
