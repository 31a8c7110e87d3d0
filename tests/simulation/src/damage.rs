//! Damage to what one node stores. The cluster must find it, and repair it or have the node refuse to run.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::{Cluster, folder};
use crate::plan::{between, one_of, rest};
use crate::verdict::note;
use crate::world::{self, HostId};

/// After an orderly stop: damage to the last write before a crash cannot be told from a write that was torn.
pub(crate) async fn flip_at_rest(cluster: &Cluster, host: HostId) -> anyhow::Result<()> {
    while !cluster.has_stopped(host) {
        if cluster.process(host).is_some() {
            cluster.stop(host, Duration::from_millis(300));
        }
        rest(20..21).await;
    }
    cluster.excuse(host);
    flip(&["log", "snapshot", "blobs"].map(|name| files(&folder(host).join(name))).concat())?;
    world::with(|world| world.hosts[host].disk.mount(&folder(host)));
    Ok(())
}

/// Under a node that runs, in any file but the newest two segments of its log, which may have the last write.
pub(crate) fn flip_in_use(cluster: &Cluster, host: HostId) -> anyhow::Result<()> {
    let [mut log, snapshots, chunks] = ["log", "snapshot", "blobs"].map(|name| files(&folder(host).join(name)));
    log.truncate(log.len().saturating_sub(2));
    cluster.excuse(host);
    flip(&[log, snapshots, chunks].concat())
}

/// Flips one bit of one of the files, if there are any.
fn flip(files: &[PathBuf]) -> anyhow::Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let path = one_of(files);
    let bytes = std::fs::read(&path)?;
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or_default();
    let at = between(0..used as u64 + 1);
    note(format_args!("a bit of byte {at} flips in {}", path.display()));
    Ok(File::options().write(true).open(path)?.write_all_at(&[bytes[at as usize] ^ 1 << between(0..8)], at)?)
}

/// All files below a folder that are not empty, by name.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    let all = paths.into_iter().flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] });
    all.filter(|path| path.metadata().is_ok_and(|about| about.len() > 0)).collect()
}
