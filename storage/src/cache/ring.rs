//! A file of bounded size in which new bytes take the place of the oldest. It is never synced, and starts empty.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::state::Engine;

/// Places count on through all rounds, so none is used twice.
pub(super) struct Ring {
    file: File,
    bytes_max: u64,
    /// Where the last write ends, from before it begins.
    end: AtomicU64,
    /// Else a slow write could land on what came a round after it.
    writing: Mutex<()>,
}

impl Ring {
    pub(super) fn create(path: &Path, bytes_max: u64) -> io::Result<Self> {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Self { file, bytes_max: bytes_max.max(1), end: AtomicU64::new(0), writing: Mutex::default() })
    }

    pub(super) fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    /// Answers the place of the bytes. None if they could not be written, or another write is under way.
    pub(super) fn append(&self, bytes: &[u8]) -> Option<u64> {
        let length = bytes.len() as u64;
        let _writing = self.writing.try_lock().filter(|_| length <= self.bytes_max)?;
        let end = self.end.load(Ordering::SeqCst);
        let fits = end % self.bytes_max + length <= self.bytes_max;
        let place = if fits { end } else { end.next_multiple_of(self.bytes_max) };
        self.end.store(place + length, Ordering::SeqCst);
        self.file.write_all_at(bytes, place % self.bytes_max).ok().map(|()| place)
    }

    /// Whether nothing from this place on was overwritten.
    pub(super) fn has(&self, place: u64) -> bool {
        self.end.load(Ordering::SeqCst) <= place + self.bytes_max
    }

    /// A part of what one write brought, unless that is gone.
    pub(super) fn read(&self, place: u64, length: usize, watch: &dyn Engine) -> Option<Vec<u8>> {
        let (mut bytes, offset) = (vec![0; length], place % self.bytes_max);
        if !read_at_once(&self.file, &mut bytes, offset) {
            watch.watching(|| self.file.read_exact_at(&mut bytes, offset)).ok()?;
        }
        self.has(place).then_some(bytes)
    }
}

/// Whether the system had all of it in memory. Getting ready to wait takes longer than such a read.
#[cfg(target_os = "linux")]
fn read_at_once(file: &File, bytes: &mut [u8], offset: u64) -> bool {
    let read = rustix::io::preadv2(file, &mut [io::IoSliceMut::new(bytes)], offset, rustix::io::ReadWriteFlags::NOWAIT);
    read == Ok(bytes.len())
}

#[cfg(not(target_os = "linux"))]
fn read_at_once(_: &File, _: &mut [u8], _: u64) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::MemoryEngine;

    #[test]
    fn the_newest_bytes_are_read_and_no_others_in_place_of_older_ones() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ring");
        let ring = Ring::create(&path, 100).unwrap();
        let mut written = Vec::new();
        for n in 0..200 {
            let bytes = vec![n; 1 + usize::from(n) * 7 % 25];
            written.push((ring.append(&bytes).unwrap(), bytes));
            for (age, (place, bytes)) in written.iter().rev().enumerate() {
                let read = ring.read(*place, bytes.len(), &MemoryEngine::new());
                assert!(read.map_or(age >= 3, |read| read == *bytes), "{age} before {n}");
            }
        }
        assert_eq!(ring.append(&[0; 101]), None);
        assert!(fs::metadata(&path).unwrap().len() <= 100);
    }
}
