//! When a store wants a snapshot for the sake of its memory.
//!
//! Rows that a snapshot has leave memory without a write. Others go to the engine, from which the next snapshot reads them and
//! writes them again. So a store that grows asks for snapshots before its budget is used up.

use super::frozen::Frozen;
use super::store::StateStore;

/// A snapshot is wanted for this part of the budget. What comes while it is written must fit in the last quarter.
const PART: u64 = 3;
/// About what the rows of a piece weigh.
const PIECE_WEIGHT: u64 = 256 << 10;

/// What the next snapshot would gain and cost, in bytes of memory.
#[derive(Default)]
pub(super) struct Growth {
    /// What writers added since the last one was begun, less what they removed.
    added: u64,
    /// What the rows weigh that the last one wrote.
    written: u64,
    /// Rows in pages that were changed or removed since. Each may have a piece written anew.
    pub(super) killed: u64,
}

impl Growth {
    /// A writer took the store from one size to another.
    pub(super) fn note(&mut self, before: u64, after: u64) {
        self.added = (self.added + after).saturating_sub(before);
    }
}

impl StateStore {
    /// Whether a snapshot now would spare rows the way through the engine. Tables that change everywhere may be written
    /// whole each time, so none is wanted until about half of what it would write is new.
    pub fn wants_snapshot(&self) -> bool {
        let (Growth { added, written, killed }, budget) = (&self.growth, self.options.memory_bytes_max);
        let again = if self.takes_additions() { killed.saturating_mul(PIECE_WEIGHT).min(*written) } else { *written };
        self.bytes() > budget / 2 && *added > (budget / PART).max(again / 2)
    }

    /// The view for a snapshot that begins now.
    pub fn freeze_for_snapshot(&mut self) -> Frozen {
        (self.growth.added, self.growth.killed) = (0, 0);
        let view = self.freeze();
        self.changes.list_anew();
        view
    }

    /// In about how many pieces rows were changed or removed since then. A start that applies those writes decodes each.
    pub fn pieces_altered(&self) -> u32 {
        self.changes.parts_altered
    }

    /// That snapshot wrote rows of this [weight](crate::snapshot::Unfinished::weight).
    pub fn snapshot_wrote(&mut self, weight: u64) {
        self.growth.written = weight;
    }
}
