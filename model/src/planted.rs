//! Bugs that the simulation plants, one at a time, to show that it would find such bugs.
//!
//! Only the feature `planted` brings a way to plant one, and only `tests/simulation` asks for it. Without it
//! [`Bug::is_planted`] is a constant, and the code behind it is not in the program.

/// A mistake that a distributed queue could have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The log says that entries are durable before it has synced them.
    AckBeforeFsync,
    /// The log goes on after an fsync that failed.
    FailedFsyncIgnored,
    /// A vote is answered and never written.
    VoteNotDurable,
    /// Entries of a deposed leader are dropped in memory alone.
    TruncationNotDurable,
    /// The log is purged beyond what the snapshot has.
    PurgeAheadOfSnapshot,
    /// A snapshot gets its name before its content is synced.
    SnapshotNotSynced,
    /// The name of a new snapshot is not synced.
    SnapshotNameNotSynced,
    /// A start builds on a snapshot whose name the killed process had not synced yet.
    FoundNamesNotSynced,
    /// Snapshots lack the answers that are kept under idempotency keys.
    KeysNotInSnapshot,
    /// A chunk of an artifact is acknowledged before it is synced.
    ChunkNotSynced,
    /// Leases and delays end by the leader's wall clock.
    ExpiryByLocalClock,
    /// Whoever believes that it leads answers reads without a majority.
    ReadWithoutQuorum,
    /// A follower does by its own timer what is due.
    FollowersTimer,
    /// Commands lose their idempotency keys, so that a repetition is done anew.
    RepeatedWithoutKey,
    /// A job's next lease has the token of the last one.
    TokenDoesNotGrow,
    /// An ack counts though another worker has the job by now.
    AckByOldToken,
    /// So does an entry of a run's journal.
    JournalByOldToken,
    /// A queue's home takes leases for given back that are still held, and lends them a second time.
    LoanCountedTwice,
    /// A run parks though its signal is there already.
    WakeUpLostAtPark,
}

#[cfg(not(feature = "planted"))]
impl Bug {
    /// Never.
    #[inline(always)]
    pub const fn is_planted(self) -> bool {
        false
    }
}

#[cfg(feature = "planted")]
static PLANTED: std::sync::OnceLock<Bug> = std::sync::OnceLock::new();

#[cfg(feature = "planted")]
impl Bug {
    /// All of them.
    pub const ALL: [Self; 19] = [
        Self::AckBeforeFsync,
        Self::FailedFsyncIgnored,
        Self::VoteNotDurable,
        Self::TruncationNotDurable,
        Self::PurgeAheadOfSnapshot,
        Self::SnapshotNotSynced,
        Self::SnapshotNameNotSynced,
        Self::FoundNamesNotSynced,
        Self::KeysNotInSnapshot,
        Self::ChunkNotSynced,
        Self::ExpiryByLocalClock,
        Self::ReadWithoutQuorum,
        Self::FollowersTimer,
        Self::RepeatedWithoutKey,
        Self::TokenDoesNotGrow,
        Self::AckByOldToken,
        Self::JournalByOldToken,
        Self::LoanCountedTwice,
        Self::WakeUpLostAtPark,
    ];

    /// This process has the bug from now on, unless it has another one.
    pub fn plant(self) {
        let _ = PLANTED.set(self);
    }

    /// Whether this process has the bug.
    pub fn is_planted(self) -> bool {
        PLANTED.get() == Some(&self)
    }
}
