//! A new segment's file, in which zeros are written ahead of small frames.
//!
//! Blocks that are only reserved must be marked as written in the file system's own tables, which a sync then writes too.
//! With zeros ahead of them, dozens of small frames share that work. Large ones would only be written twice.

use std::{fs::File, io};

use parking_lot::Mutex;

use super::disk::DiskFile;

/// Zeros follow writes below this size.
const SMALL_BYTES: usize = 32 << 10;
/// So many at a time.
const AHEAD_BYTES: u64 = 256 << 10;

/// A file that had nothing but zeros, and that nobody else writes.
pub(super) struct Reserved {
    file: File,
    bytes: u64,
    /// Nothing was written from here on, so zeros there change nothing that is read.
    untouched: Mutex<u64>,
}

impl Reserved {
    pub(super) fn new(file: File, bytes: u64) -> Self {
        Self { file, bytes, untouched: Mutex::new(0) }
    }
}

impl DiskFile for Reserved {
    fn pwrite(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let (mut untouched, end) = (self.untouched.lock(), offset + bytes.len() as u64);
        let is_due = end > *untouched && bytes.len() < SMALL_BYTES;
        let ahead = if is_due { self.bytes.saturating_sub(end).min(AHEAD_BYTES) } else { 0 };
        *untouched = untouched.max(end + ahead);
        self.file.pwrite(bytes, offset)?;
        self.file.pwrite(&vec![0; ahead as usize], end)
    }

    fn pread(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.pread(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros_go_ahead_and_neither_over_what_was_written_nor_beyond_the_end() {
        let file = Reserved::new(tempfile::tempfile().unwrap(), 1_000_000);
        let mut expected = Vec::new();
        let ahead = AHEAD_BYTES as usize;
        let writes = [
            (0, 10, 10 + ahead),
            (10, 10, 10 + ahead),
            (400_000, 100_000, 500_000),
            (399_000, 10, 500_000),
            (999_000, 10, 1_000_000),
        ];
        for (offset, bytes, length) in writes {
            file.pwrite(&vec![7; bytes], offset as u64).unwrap();
            expected.resize(length, 0);
            expected[offset..offset + bytes].fill(7);
            let mut found = vec![1; file.len().unwrap() as usize];
            file.pread(&mut found, 0).unwrap();
            assert!(found == expected, "after {bytes} bytes at {offset}");
        }
    }
}
