//! What all connections to peers go by: how they are dialled, and when they are refused or ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::RwLock;
use quinn::{ClientConfig, Connection, ConnectionError};
use tokio::sync::watch;

use super::mux::StreamKind;
use crate::protocol::version;

/// What this node tells its peers.
pub(super) struct Dialling {
    /// How they are dialled; it changes with the certificates.
    pub(super) config: RwLock<ClientConfig>,
    /// The number of the cluster that this node belongs to; 0 while that is not known.
    cluster: AtomicU64,
    /// Until then, the number that its log has; 0 for none.
    expected: AtomicU64,
    /// The oldest protocol that is spoken with anybody.
    least: watch::Sender<u32>,
    /// When a member said last that this node is none any more.
    excluded: RwLock<Option<Instant>>,
}

/// The code with which a connection ends to a node that speaks too old a protocol.
pub(super) const OUTGROWN: u32 = 4;
/// The code with which a connection ends to a node that is removed.
pub(super) const REMOVED: u32 = 3;
/// The first of these in words, for that node's log.
pub(super) const OUTGROWN_DETAIL: &[u8] = b"the cluster was upgraded: install its version on this node";

impl Dialling {
    /// For a node that does not know its cluster yet.
    pub(super) fn new(config: ClientConfig) -> Self {
        Self {
            config: RwLock::new(config),
            cluster: AtomicU64::new(0),
            expected: AtomicU64::new(0),
            least: watch::channel(version::OLDEST).0,
            excluded: RwLock::default(),
        }
    }

    /// This node belongs to the cluster with this number.
    pub(super) fn belongs_to(&self, cluster: u64) {
        self.cluster.store(cluster, Ordering::Relaxed);
    }

    pub(super) fn knows_its_cluster(&self) -> bool {
        self.cluster.load(Ordering::Relaxed) != 0
    }

    /// The log has this number, which may not be committed.
    pub(super) fn expects(&self, cluster: u64) {
        self.expected.store(cluster, Ordering::Relaxed);
    }

    /// Nobody is talked to any more who speaks an older protocol.
    pub(super) fn needs(&self, protocol: u32) {
        self.least.send_if_modified(|least| {
            let before = std::mem::replace(least, protocol.max(*least));
            before != *least
        });
    }

    /// When a member said last that this node is none any more.
    pub(super) fn excluded(&self) -> Option<Instant> {
        *self.excluded.read()
    }

    /// The number that this node names when it opens such a stream, or 0.
    pub(super) fn cluster(&self, kind: StreamKind) -> u64 {
        match self.cluster.load(Ordering::Relaxed) {
            0 if needs_number(kind) => self.expected.load(Ordering::Relaxed),
            known => known,
        }
    }

    /// The oldest protocol that is spoken with anybody.
    pub(super) fn least(&self) -> u32 {
        *self.least.borrow()
    }

    /// Ends a connection when what is spoken on it is too old; notes if it ends since this node is removed.
    pub(super) async fn end_when_outgrown(self: Arc<Self>, connection: Connection) {
        let spoken = version::of(&connection);
        let mut least = self.least.subscribe();
        tokio::select! {
            outgrown = least.wait_for(|least| spoken < *least) => {
                if outgrown.is_ok() {
                    connection.close(OUTGROWN.into(), OUTGROWN_DETAIL);
                }
            }
            reason = connection.closed() => {
                if let ConnectionError::ApplicationClosed(close) = reason
                    && close.error_code == REMOVED.into()
                {
                    *self.excluded.write() = Some(Instant::now());
                }
            }
        }
    }

    /// Whether a node opens such a stream that belongs to another cluster, as far as can be told: two of one name may both
    /// count it among their founders.
    pub(super) fn is_foreign(&self, cluster: u64, kind: StreamKind) -> bool {
        let own = self.cluster.load(Ordering::Relaxed);
        own != 0 && own != cluster && (cluster != 0 || needs_number(kind))
    }
}

/// Who leads or would like to must name its cluster's number; others may ask before they know it.
fn needs_number(kind: StreamKind) -> bool {
    !matches!(kind, StreamKind::Client | StreamKind::Chunks)
}
