//! The few things the log asks of a disk, so that it can run on a simulated one.
//!
//! The contract is POSIX without comfort: nothing is durable before its sync returned, a directory
//! entry is not durable before `sync_dir` returned, and after an error nothing is known.

use std::{
    fs::{File, OpenOptions, TryLockError},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustix::{
    fs::{FallocateFlags, fallocate},
    io::{Errno, retry_on_intr},
};

use super::reserved::Reserved;

/// One directory for the log's files.
pub trait Disk: Send + Sync + 'static {
    /// Names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates a file (or empties an existing one) that reads as `bytes` zeros and has its space reserved.
    fn create_preallocated(&self, name: &str, bytes: u64) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens an existing file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file; handles that are open stay readable.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes creations, renames and removals durable.
    fn sync_dir(&self) -> io::Result<()>;
}

/// One open file of a [`Disk`].
pub trait DiskFile: Send + Sync {
    /// Writes all of `bytes` at `offset`.
    fn pwrite(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Fills all of `bytes` from `offset`.
    fn pread(&self, bytes: &mut [u8], offset: u64) -> io::Result<()>;
    /// Makes all that was written durable, and the length.
    fn sync_data(&self) -> io::Result<()>;
    /// Length of the file.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// A directory of the real file system, locked against a second process.
#[derive(Debug)]
pub struct DirDisk {
    dir: PathBuf,
    /// Held open for `sync_dir`.
    handle: File,
    /// The lock lives as long as this file is open.
    _lock: File,
}

const LOCK: &str = "lock";

impl DirDisk {
    /// Opens `dir`, creating it if need be. Fails with `WouldBlock` if another process holds it.
    pub fn open(dir: &Path) -> io::Result<DirDisk> {
        create_durably(dir)?;
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(dir.join(LOCK))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        Ok(DirDisk { dir: dir.to_owned(), handle: File::open(dir)?, _lock: lock })
    }
}

impl Disk for DirDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.dir)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn create_preallocated(&self, name: &str, bytes: u64) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.dir.join(name);
        let file = OpenOptions::new().create(true).truncate(true).read(true).write(true).open(path)?;
        let reserved = reserve(&file, bytes, || fallocate(&file, FallocateFlags::empty(), 0, bytes));
        if reserved.is_err() {
            // Give back what was reserved before the disk was full; the error is what counts.
            let _ = file.set_len(0);
        }
        reserved.map(|()| Arc::new(Reserved::new(file, bytes)) as Arc<dyn DiskFile>)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(OpenOptions::new().read(true).write(true).open(self.dir.join(name))?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.dir.join(from), self.dir.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.dir.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.handle.sync_all()
    }
}

impl DiskFile for File {
    fn pwrite(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn pread(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        File::sync_data(self)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }
}

/// Creates a directory and what is missing above it, each durable in its parent.
fn create_durably(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    create_durably(parent)?;
    std::fs::create_dir(dir)?;
    File::open(parent)?.sync_all()
}

/// Reserves space with `allocate`, which a signal may interrupt, or by hand where the file system has no such call.
fn reserve(file: &File, bytes: u64, allocate: impl FnMut() -> Result<(), Errno>) -> io::Result<()> {
    match retry_on_intr(allocate) {
        // Linux has one number for the first two, macOS has two.
        Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::NOSYS].contains(&error) => write_zeros(file, bytes),
        other => other.map_err(io::Error::from),
    }
}

/// Reserves space where the file system has no `fallocate`.
fn write_zeros(file: &File, bytes: u64) -> io::Result<()> {
    let zeros = vec![0; 1 << 20];
    let mut at = 0;
    while at < bytes {
        let len = (bytes - at).min(zeros.len() as u64);
        file.write_all_at(&zeros[..len as usize], at)?;
        at += len;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_does_not_keep_space_from_being_reserved() {
        let file = tempfile::tempfile().unwrap();
        let mut answers = [Err(Errno::INTR), Err(Errno::INTR), Ok(())].into_iter();
        reserve(&file, 10, || answers.next().unwrap()).unwrap();
        let mut answers = [Err(Errno::INTR), Err(Errno::OPNOTSUPP)].into_iter();
        reserve(&file, 10, || answers.next().unwrap()).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 10, "written by hand");
        assert_eq!(reserve(&file, 10, || Err(Errno::NOSPC)).unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
