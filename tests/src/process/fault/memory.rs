//! Processes with little memory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::disk::may_run;

const GROUPS: &str = "/sys/fs/cgroup";

/// A control group below that of the test. The kernel kills what needs more memory in it than its limit.
pub struct MemoryLimit {
    folder: PathBuf,
}

impl MemoryLimit {
    /// Makes one; none if this test is left out.
    pub fn new(test: &str, name: &str, bytes: u64) -> Option<Self> {
        let made = Self::make(name, bytes);
        let why = made.as_ref().err().map(|error| format!("{error:#}")).unwrap_or_default();
        may_run(test, &format!("a control group for memory of its own ({why})"), made.is_ok());
        made.ok()
    }

    fn make(name: &str, bytes: u64) -> anyhow::Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup")?;
        let path = |controller: &str| own.lines().find_map(|line| Some(line.split_once(controller)?.1));
        let (above, limit, swap) = match path(":memory:/") {
            Some(own) => (Path::new(GROUPS).join("memory").join(own), "memory.limit_in_bytes", "memory.swappiness"),
            None => (Path::new(GROUPS).join(path("::/").unwrap_or_default()), "memory.max", "memory.swap.max"),
        };
        let folder = above.join(format!("bravo-{}-{name}", std::process::id()));
        fs::create_dir(&folder).with_context(|| folder.display().to_string())?;
        let group = Self { folder };
        group.set(limit, bytes)?;
        if group.folder.join(swap).exists() {
            group.set(swap, 0)?;
        }
        Ok(group)
    }

    /// From now on what this process takes counts here.
    pub fn hold(&self, pid: u32) -> anyhow::Result<()> {
        self.set("cgroup.procs", pid.into())
    }

    fn set(&self, file: &str, number: u64) -> anyhow::Result<()> {
        fs::write(self.folder.join(file), number.to_string()).with_context(|| file.to_owned())
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        // Fails while a process is in it.
        let _ = fs::remove_dir(&self.folder);
    }
}
