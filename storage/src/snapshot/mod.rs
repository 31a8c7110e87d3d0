//! Snapshots: with the log since, the truth about a group's state.
//!
//! ```text
//!   snapshot/<group>/<index>-<term>.snap
//!   header   magic, version, length of meta, meta, crc32c of the header
//!   pieces   neighbouring rows, a zstd frame each: key length u8, key, value length u32, value
//!            and additions to older pieces, in the same form; a row that is gone has the length 0xffffffff and no value
//!            before some of these frames, the hashes of their keys
//!   lists    of bundles, a frame each: the index lines of up to 128 neighbouring pieces
//!   index    pieces and bundles in key order: in whose file, where, rows, first key, blake3; a bundle's members and files;
//!            a piece's additions, and how many rows they leave if they revise it; the sum of the rows' hashes, if it is known
//!   trailer  magic, where the index begins u64, bytes before the trailer u64, blake3 of header, index and trailer
//! ```
//!
//! A snapshot writes what changed since the last one. For the rest it leans on pieces in files of earlier
//! snapshots, which stay as long as they are needed. What is left of a file is copied into the newest when most of the file is
//! waste, or when it is small and the newest has written as much itself (O'Neil et al., *The Log-Structured Merge-Tree*, 1996).
//! Large files stay as they are, so that the work for a snapshot does not grow with the state.
//!
//! A file gets its name only when it is whole, checked and durable; until then it has a temporary
//! name, whose lock tells a file being written from one that a crash left behind. The log is purged
//! behind the newest snapshot, so a damaged newest one is an error: an older one would silently lose
//! what came between.

mod additions;
mod bundle;
mod detach;
mod draft;
mod error;
mod file;
mod format;
mod frames;
mod hashes;
mod level;
mod name;
mod piece;
mod receiver;
mod record;
mod room;
mod rows;
mod saved;
mod source;
mod summands;
mod temp;
mod whole;
mod writer;

#[cfg(test)]
mod tests;

pub use error::SnapshotError;
pub use file::SnapshotFile;
pub use name::SnapshotName;
pub use receiver::SnapshotReceiver;
pub use rows::SnapshotRows;
pub use summands::Summands;
pub use writer::{Base, SnapshotWriter, Unfinished};
