//! The folder `damaged/`: files that were found damaged, and which replicas wait for their repair.
//!
//! ```text
//!   damaged/3.differs                 group 3 is set aside until it is repaired; the file says why
//!   damaged/000007-snapshot-3/*.snap  what it had before
//!   damaged/000008-log/*.seg
//! ```
//!
//! Files are kept as hard links, which takes no time, and no room until the log or a snapshot lets go of them.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// Its name in the data folder.
pub(crate) const FOLDER: &str = "damaged";
/// Findings that are kept, however small they are.
const KEPT_MAX: usize = 16;

/// Why a replica is set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// Its rows are not those of a majority.
    Differs,
    /// Some of what it has on disk cannot be read.
    Unreadable,
}

/// The folder, which is made when it is first needed. All calls block. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Damaged {
    folder: PathBuf,
    bytes_max: u64,
}

impl Damaged {
    /// In this data folder. Beyond `bytes_max` the oldest findings go, but never the newest.
    pub fn new(data: &Path, bytes_max: u64) -> Self {
        Self { folder: data.join(FOLDER), bytes_max }
    }

    /// Notes durably that a group's replica is set aside.
    pub fn mark(&self, group: u32, mark: Mark, why: &str) -> io::Result<()> {
        fs::create_dir_all(&self.folder)?;
        File::create(self.path_of(group, mark))?.write_all(why.as_bytes())?;
        self.folder.ancestors().take(2).try_for_each(|folder| File::open(folder)?.sync_all())
    }

    /// Why a replica was set aside, if it still is.
    pub fn marked(&self, group: u32, mark: Mark) -> Option<String> {
        fs::read(self.path_of(group, mark)).ok().map(|why| String::from_utf8_lossy(&why).into_owned())
    }

    /// The replica is repaired. If a power loss undoes this, it is repaired once more.
    pub fn unmark(&self, group: u32, mark: Mark) -> io::Result<()> {
        unless_gone(fs::remove_file(self.path_of(group, mark)))
    }

    /// Keeps all files of a group's snapshot, since one is of no use without the others. Answers where.
    pub fn keep_snapshot(&self, snapshots: &Path, group: u32) -> io::Result<PathBuf> {
        let mut files = entries(&snapshots.join(group.to_string()))?;
        files.retain(|file| file.extension().is_some_and(|extension| extension == "snap"));
        self.keep(&format!("snapshot-{group}"), &files)
    }

    /// Keeps a segment of the log. Answers where.
    pub fn keep_segment(&self, segment: &Path) -> io::Result<PathBuf> {
        self.keep("log", &[segment.to_owned()])
    }

    fn keep(&self, what: &str, files: &[PathBuf]) -> io::Result<PathBuf> {
        let number = self.findings()?.last().map_or(1, |(number, _)| number.saturating_add(1));
        let place = self.folder.join(format!("{number:06}-{what}"));
        fs::create_dir_all(&place)?;
        for file in files {
            let kept = place.join(file.file_name().unwrap_or_default());
            // The file may be on another volume.
            if let Err(error) = unless_gone(fs::hard_link(file, &kept).or_else(|_| fs::copy(file, &kept).map(drop))) {
                // The files are still in their place, and tries that fail must not push earlier findings out.
                let _ = fs::remove_dir_all(&place);
                return Err(error);
            }
        }
        self.remove_oldest()?;
        Ok(place)
    }

    fn remove_oldest(&self) -> io::Result<()> {
        let mut bytes = 0;
        for (newer, (_, place)) in self.findings()?.iter().rev().enumerate() {
            bytes += entries(place)?.iter().filter_map(|file| file.metadata().ok()).map(|it| it.len()).sum::<u64>();
            if newer >= KEPT_MAX || newer > 0 && bytes > self.bytes_max {
                unless_gone(fs::remove_dir_all(place))?;
            }
        }
        Ok(())
    }

    /// The folders of findings with their numbers, oldest first.
    fn findings(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let number = |place: &Path| place.file_name()?.to_str()?.split_once('-')?.0.parse().ok();
        let places = entries(&self.folder)?.into_iter().filter(|place| place.is_dir());
        let mut findings: Vec<_> = places.filter_map(|place| Some((number(&place)?, place))).collect();
        findings.sort_unstable();
        Ok(findings)
    }

    fn path_of(&self, group: u32, mark: Mark) -> PathBuf {
        self.folder.join(match mark {
            Mark::Differs => format!("{group}.differs"),
            Mark::Unreadable => format!("{group}.unreadable"),
        })
    }
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed?.map(|entry| Ok(entry?.path())).collect(),
    }
}

fn unless_gone(done: io::Result<()>) -> io::Result<()> {
    done.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
