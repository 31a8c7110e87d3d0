//! Tools that break things.

mod disk;
mod files;
mod memory;
mod network;

pub use self::disk::{LoopDisk, SmallDisk, has_root, preload};
pub use self::files::{flip_bit, frames, last_written, log_segments, put_back, sled_files, truncate, write, zero};
pub use self::memory::MemoryLimit;
pub use self::network::{Links, in_own_network};
