//! The state of one Raft group: ordered rows in memory over an engine on disk.
//!
//! ```text
//!   put, delete ──► active layer                 the only layer while nobody holds a Frozen
//!                   frozen layers (Arc)          what snapshots being written still look at
//!                   pages (index in memory)      cold rows, some hundred per compressed page ──► engine (sled)
//!                                                or a piece of the newest snapshot, if they are still as they were then
//! ```
//!
//! Rows that come and go within the memory budget never touch the engine: it is dear per record, so
//! it only sees whole pages of rows that were cold when memory ran out, and in no snapshot yet. The engine is a working copy:
//! a store always starts empty and is rebuilt from snapshot and log, so whatever happens to the
//! engine's files costs time and never data. A call of the engine that fails, be it a read or a write,
//! poisons the store ([`StateStore::health`]); it is then thrown away and rebuilt.

mod adopt;
mod bundles;
mod caches;
mod changes;
mod drain;
mod engine;
mod engine_memory;
mod engine_sled;
mod filter;
mod frozen;
mod gaps;
mod growth;
mod hint;
mod layer;
mod load;
mod maintain;
mod merge;
mod options;
mod page;
mod page_index;
mod page_keys;
mod reader;
mod revised;
mod rows;
mod saved;
mod spill;
mod spilled;
mod store;
mod sum;
mod written;

#[cfg(test)]
mod tests;

pub use caches::{BlockCache, LocalPages, PageCache};
pub use changes::Moment;
pub use engine::{Engine, EngineError};
pub use engine_memory::MemoryEngine;
pub use engine_sled::Engines;
pub use filter::{Filter, KeyHash};
pub use frozen::{Digested, Frozen};
pub(crate) use layer::{TABLES, weight_of};
pub use maintain::Maintenance;
pub use options::{End, SpillTable, StateOptions};
pub use page::{Page, PageId};
pub use page_keys::PageKeys;
pub(crate) use revised::{Revised, Revision};
pub use saved::{Probed, Saved, SavedPiece};
pub use spilled::{Place, RowId, SpilledRow};
pub use store::StateStore;
pub use sum::RowSum;
