//! A backup: all that a cluster holds, as one stream, and the way back into an empty cluster.
//!
//! ```text
//!   each group, linearizable ──► frozen ──► rows in a file without a name ──┐
//!                                  └──────► which chunks its artifacts have ├──► parts (see `format`) ──► caller
//!                                           each from whoever has it ───────┘
//!
//!   caller ──► a file without a name ──► all of it sound? ──► each group: empty? begin, rows, chunks, end
//! ```
//!
//! What is read is moved to files first, since a state that is held for a slow caller grows. Nothing is changed before
//! all of a backup was found to be sound; from then on every group refuses all else until all are filled, so that nobody
//! meets half of a state (see [`bravo_model::restore`]). Rows go through the log like all that changes a group, and so
//! are as safe as any write, and the same on all replicas.

pub mod archive;
mod chunks;
mod format;
mod last;
mod missing;
mod offline;
mod pause;
mod restore;
mod rows;
mod take;

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bravo_cluster::Cluster;
use bravo_model::{Code, Refusal, Time};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::artifacts::Artifacts;
use archive::Archiver;
use last::LastBackup;

pub use format::Chunk;
pub use missing::Missing;
pub use offline::Writer;
pub use restore::check_bytes;
pub use rows::{each_batch, each_chunk};

/// How long a group's leader may take to answer.
const ASK_PATIENCE: Duration = Duration::from_secs(5);

/// The backups of one node: one at a time is taken or restored.
pub struct Backups {
    cluster: Arc<Cluster>,
    artifacts: Arc<Artifacts>,
    /// Where they wait on their way.
    dir: PathBuf,
    turn: Arc<Semaphore>,
    last: LastBackup,
    /// The continuous backup, if there is one.
    archiver: Option<Arc<Archiver>>,
}

impl Backups {
    /// Backups that wait in `dir` on their way. Begins the continuous one, if it has a target.
    pub(crate) fn start(artifacts: &Arc<Artifacts>, dir: &Path, target: Option<archive::Target>) -> Arc<Self> {
        let archiver = target.map(|target| Archiver::start(artifacts, target, dir));
        let (cluster, artifacts, turn) = (artifacts.cluster.clone(), artifacts.clone(), Arc::new(Semaphore::new(1)));
        Arc::new(Self { cluster, artifacts, dir: dir.to_owned(), turn, last: LastBackup::read(dir), archiver })
    }

    /// When this node last gave a backup that lacked nothing; 0: never.
    pub fn completed_at(&self) -> Time {
        self.last.at()
    }

    /// The newest time that the continuous backup could restore when this node last led meta, or 0; none if there is no
    /// such backup.
    pub fn restorable_at(&self) -> Option<Time> {
        self.archiver.as_ref().map(|archiver| archiver.restorable_at())
    }

    fn turn(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        let detail = "this node takes or restores a backup already";
        self.turn.clone().try_acquire_owned().map_err(|_| Refusal::retry_after(Code::Shed, detail, 10_000))
    }
}

/// A place in a file that others read and write as well.
struct Reader {
    file: Arc<File>,
    at: u64,
}

impl Reader {
    fn new(file: &Arc<File>) -> Self {
        Self { file: file.clone(), at: 0 }
    }
}

impl Read for Reader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(into, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// A file that is gone when nobody has it open any more, also after a crash.
fn unnamed(dir: &Path) -> Result<Arc<File>, Refusal> {
    tempfile::tempfile_in(dir).map(Arc::new).map_err(|error| failed(&error))
}

/// Does what waits for the disk, or for much work, beside the tasks that answer.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Refusal> + Send + 'static) -> Result<T, Refusal> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(failed(&error)))
}

/// This node cannot do it now: its disk is full, most likely.
pub fn failed(error: &dyn std::fmt::Display) -> Refusal {
    Refusal::new(Code::Internal, format!("this node failed at it: {error}"))
}
