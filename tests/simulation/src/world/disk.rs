//! The disk of one host: a real folder, whose syncs take virtual time, and which fills up, fails and loses power.
//!
//! `state/` and `cache/` are left alone. They are working copies, and the threads that write them serve all nodes.

use std::fs::{self, File};
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::durable::{Durable, Synced};
use super::{Called, HostId, World};

/// The folders of a node on which nothing depends after a crash.
pub(super) const WORKING_COPIES: [&str; 2] = ["state", "cache"];

/// A disk, and what is wrong with it.
#[derive(Default)]
pub(crate) struct Disk {
    /// The node's data folder, as an absolute path.
    root: PathBuf,
    durable: Durable,
    /// The usual time of a sync.
    pub(crate) sync_time: Duration,
    /// No file can grow.
    pub(crate) is_full: bool,
    /// The next sync fails.
    pub(crate) will_fail: bool,
    /// A sync of the log failed, and when.
    pub(crate) log_failed_at: Option<Duration>,
    /// After so many more syncs in this folder, the next one takes a second.
    pub(crate) trap: Option<(&'static str, u64)>,
    /// A call was refused since the node was started.
    has_refused: bool,
    /// A sync was.
    has_failed: bool,
}

impl Disk {
    /// Makes this a new disk, with what is in `root` now.
    pub(crate) fn mount(&mut self, root: &Path) {
        let root = root.canonicalize().expect("a data folder");
        *self = Self { durable: Durable::of_all(&root), root, sync_time: self.sync_time, ..Self::default() };
    }

    /// The path of a file within the data folder, if it must survive a crash.
    fn kept(&self, fd: RawFd) -> Option<PathBuf> {
        let path = fs::read_link(descriptor(fd)).ok()?;
        let within = path.strip_prefix(&self.root).ok().filter(|_| self.root.is_absolute())?;
        (!WORKING_COPIES.iter().any(|folder| within.starts_with(folder))).then(|| within.to_owned())
    }

    fn springs_trap(&mut self, path: &Path) -> bool {
        let Some((folder, more)) = self.trap.filter(|(folder, _)| path.starts_with(folder)) else { return false };
        self.trap = more.checked_sub(1).map(|more| (folder, more));
        self.trap.is_none()
    }

    /// Gives back the locks of a process that was killed. Its descriptors stay open, since its threads still own them.
    pub(super) fn unlock(&self) {
        let open = fs::read_dir("/proc/self/fd").expect("this process's descriptors").flatten();
        let ours = open.filter(|fd| fs::read_link(fd.path()).is_ok_and(|path| path.starts_with(&self.root)));
        ours.filter_map(|fd| fd.file_name().to_str()?.parse().ok()).for_each(crate::calls::unlock);
    }
}

fn descriptor(fd: RawFd) -> String {
    format!("/proc/self/fd/{fd}")
}

impl World {
    fn disk(&mut self) -> &mut Disk {
        let host = self.host();
        &mut self.hosts[host].disk
    }

    /// Bytes that are free on the disk of the running thread's host.
    pub(crate) fn free_bytes(&mut self) -> u64 {
        if self.disk().is_full { 0 } else { 100 << 30 }
    }

    /// Refuses to let a file grow on a full disk.
    pub(crate) fn grow(&mut self, fd: RawFd) -> Called<()> {
        let disk = self.disk();
        if disk.is_full && disk.kept(fd).is_some() {
            disk.has_refused = true;
            return Err(libc::ENOSPC);
        }
        Ok(())
    }

    /// Begins to sync a file or folder: what that will make durable, and after how long. None: there is nothing to do.
    pub(crate) fn begin_sync(&mut self, fd: RawFd) -> Called<Option<(Synced, Duration)>> {
        let (now, disk) = (self.now, self.disk());
        let Some(path) = disk.kept(fd) else { return Ok(None) };
        if std::mem::take(&mut disk.will_fail) {
            (disk.has_refused, disk.has_failed) = (true, true);
            disk.log_failed_at = disk.log_failed_at.or(path.starts_with("log").then_some(now));
            self.note(&format!("the sync of {} fails", path.display()));
            return Err(libc::EIO);
        }
        let is_trapped = disk.springs_trap(&path);
        let path = descriptor(fd);
        let synced = disk.durable.look_at(File::open(&path).expect("an open file"), path.as_ref());
        let usual = disk.sync_time;
        Ok(Some((synced, if is_trapped { Duration::from_secs(1) } else { self.about(usual) })))
    }

    pub(crate) fn end_sync(&mut self, synced: Synced) {
        self.disk().durable.keep(synced);
    }

    /// A node's process is over. Says whether its disk refused it anything. What a sync failed for is not durable, and the
    /// kernel forgets it sooner or later.
    pub(crate) fn restart_disk(&mut self, host: HostId) -> bool {
        if std::mem::take(&mut self.hosts[host].disk.has_failed) {
            self.lose_power(host);
        }
        let disk = &mut self.hosts[host].disk;
        disk.log_failed_at = None;
        std::mem::take(&mut disk.has_refused)
    }

    /// Leaves of a host's disk what was synced, and some of the rest. No process may run there.
    pub(crate) fn lose_power(&mut self, host: HostId) {
        let disk = &mut self.hosts[host].disk;
        std::mem::take(&mut disk.durable).leave(&disk.root, &mut self.dice);
        disk.durable = Durable::of_all(&disk.root);
    }
}
