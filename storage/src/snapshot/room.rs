//! How much of the disk a new file may take.

use std::path::Path;

use super::error::SnapshotError;
use crate::blob::Space;

/// A file grows by about so much between two looks at the disk.
const LOOK_EVERY: u64 = 256 << 10;

/// A file leaves a quarter of what was free when it was begun, also if others grow meanwhile. The log must not fail.
pub(super) struct Room {
    /// The size that the file may reach, as of the last look.
    pub(super) bytes: u64,
    stays_free: u64,
    /// Its size at that look.
    looked_at: u64,
}

impl Room {
    /// For a file in this folder.
    pub(super) fn in_folder(folder: &Path) -> Result<Self, SnapshotError> {
        let free = free(folder)?;
        Ok(Self::new(free / 4 * 3, free / 4))
    }

    pub(super) fn new(bytes: u64, stays_free: u64) -> Self {
        Self { bytes, stays_free, looked_at: 0 }
    }

    /// Whether a file of this size may grow by `more`.
    pub(super) fn has(&mut self, file: &Path, size: u64, more: u64) -> Result<bool, SnapshotError> {
        if size + more > self.looked_at + LOOK_EVERY {
            self.looked_at = size;
            self.bytes = self.bytes.min(size + free(file)?.saturating_sub(self.stays_free));
        }
        Ok(size + more <= self.bytes)
    }
}

fn free(at: &Path) -> Result<u64, SnapshotError> {
    Ok(Space::of(at).map_err(SnapshotError::io("ask for the free bytes of", at))?.free)
}
