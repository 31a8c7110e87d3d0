//! Digests of a group's state: each replica makes one at the same marker in the log, and they must be equal.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::group::Group;
use super::long_view::{LongView, Reading};

/// Markers whose state is kept.
const MARKERS_KEPT: usize = 4;
/// And for how long: a view keeps rows from moving to disk, and the caller may never ask for the digest.
const MARKERS_KEPT_FOR: Duration = Duration::from_secs(30);
/// The same where memory is short. Whoever puts a marker asks at once.
const LARGE_KEPT_FOR: Duration = Duration::from_secs(3);
/// Digests that are remembered, so that others may ask for the same ones.
const DIGESTS_KEPT: usize = 16;
/// Each takes a thread for as long as it reads.
const READERS_MAX: usize = 2;

/// One that is made or being made; none if the state could not be read.
type Digest = Shared<BoxFuture<'static, Option<[u8; 32]>>>;

/// What digests are made of, and those that were begun.
pub(super) struct Digests {
    kept: Mutex<Kept>,
    readers: Arc<Semaphore>,
}

/// Both by log index.
#[derive(Default)]
struct Kept {
    /// The state at the last markers, and until when it is kept.
    markers: Vec<(u64, LongView, Instant)>,
    begun: VecDeque<(u64, Digest)>,
}

impl Kept {
    fn begun(&self, index: u64) -> Option<Digest> {
        self.begun.iter().find(|(at, _)| *at == index).map(|(_, digest)| digest.clone())
    }

    fn marker(&self, index: u64) -> Option<usize> {
        self.markers.iter().position(|(at, ..)| *at == index)
    }

    /// Begins the digest at a marker, unless another caller has.
    fn begin(&mut self, index: u64, reading: Reading, turn: OwnedSemaphorePermit) -> Option<Digest> {
        if let Some(marker) = self.marker(index) {
            let (_, view, _) = self.markers.remove(marker);
            if self.begun.len() == DIGESTS_KEPT {
                self.begun.pop_front();
            }
            self.begun.push_back((index, read(view, reading, turn)));
        }
        self.begun(index)
    }
}

/// Goes on when its callers leave, but not when the runtime ends, which would wait for the thread.
fn read(view: LongView, reading: Reading, turn: OwnedSemaphorePermit) -> Digest {
    let (done, digest) = oneshot::channel();
    tokio::task::spawn_blocking(move || {
        let made = view.digest_unless(reading, || done.is_closed());
        drop(turn);
        let _ = done.send(made);
    });
    tokio::spawn(digest).map(|made| made.ok()?.ok()?).boxed().shared()
}

impl Default for Digests {
    fn default() -> Self {
        Self { kept: Mutex::default(), readers: Arc::new(Semaphore::new(READERS_MAX)) }
    }
}

impl Digests {
    /// Keeps the state at a marker.
    pub(super) fn keep(&self, index: u64, view: LongView) {
        let until = Instant::now() + if view.is_beyond_memory() { LARGE_KEPT_FOR } else { MARKERS_KEPT_FOR };
        let markers = &mut self.kept.lock().markers;
        if markers.len() == MARKERS_KEPT {
            markers.remove(0);
        }
        markers.push((index, view, until));
    }

    /// Lets go of states for which nobody asked.
    pub(super) fn expire(&self) {
        self.kept.lock().markers.retain(|(.., until)| Instant::now() < *until);
    }

    async fn at(&self, index: u64, reading: Reading) -> Option<[u8; 32]> {
        let is_to_begin = self.kept.lock().marker(index).is_some();
        let digest = if is_to_begin {
            let turn = self.readers.clone().acquire_owned().await.ok()?;
            self.kept.lock().begin(index, reading, turn)?
        } else {
            self.kept.lock().begun(index)?
        };
        digest.await
    }
}

impl Group {
    /// The digest of this replica's state at a marker, once it is applied here. None if that is too long ago, or if other digests
    /// keep it waiting for too long. Who asks first says how much is read.
    pub async fn digest(&self, index: u64, reading: Reading) -> Option<[u8; 32]> {
        tokio::time::timeout(MARKERS_KEPT_FOR, self.replica.wait_applied(index)).await.ok()?;
        self.replica.digests.at(index, reading).await
    }

    /// Whether that digest is being made, or was.
    pub fn has_begun_digest(&self, index: u64) -> bool {
        self.replica.digests.kept.lock().begun(index).is_some()
    }
}
