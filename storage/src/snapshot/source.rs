//! Files that hold pieces of snapshots, and places in them.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::SnapshotError;
use super::name::SnapshotName;

/// An open file of a snapshot. It can be read until it is let go, even if a newer snapshot removed its name meanwhile.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) name: SnapshotName,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    file: File,
}

impl Source {
    pub(super) fn open(path: &Path, name: SnapshotName) -> Result<Arc<Self>, SnapshotError> {
        Self::open_as(path, path, name)
    }

    /// Opens a file that is about to be at `path`.
    pub(super) fn open_as(now: &Path, path: &Path, name: SnapshotName) -> Result<Arc<Self>, SnapshotError> {
        let file = File::open(now).map_err(SnapshotError::io("open", now))?;
        let bytes = file.metadata().map_err(SnapshotError::io("open", now))?.len();
        Ok(Arc::new(Self { name, path: path.to_owned(), bytes, file }))
    }

    /// A part of the file, clipped to what there is.
    pub(super) fn extent(self: &Arc<Self>, offset: u64, bytes: u64) -> Extent {
        let offset = offset.min(self.bytes);
        Extent { source: self.clone(), offset, bytes: bytes.min(self.bytes - offset) }
    }
}

/// Some bytes of a file, read from where it is; readers of one file do not disturb each other.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    pub(super) source: Arc<Source>,
    pub(super) offset: u64,
    pub(super) bytes: u64,
}

/// Repeats a call that a signal interrupted, since not everybody who reads does.
fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            done => return done,
        }
    }
}

impl Read for Extent {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let room = buffer.len().min(usize::try_from(self.bytes).unwrap_or(usize::MAX));
        if room == 0 {
            return Ok(0);
        }
        let read = uninterrupted(|| self.source.file.read_at(&mut buffer[..room], self.offset))?;
        self.offset += read as u64;
        self.bytes -= read as u64;
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_that_a_signal_interrupted_is_repeated() {
        let mut answers = [Err(io::ErrorKind::Interrupted.into()), Ok(3)].into_iter();
        assert_eq!(uninterrupted(|| answers.next().unwrap()).unwrap(), 3);
        assert!(uninterrupted(|| Err::<(), _>(io::ErrorKind::UnexpectedEof.into())).is_err());
    }
}
