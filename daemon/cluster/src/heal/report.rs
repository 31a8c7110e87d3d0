//! Tells of each finding and each repair: in the log, the metrics and the audit log.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_common::ids::{META_GROUP, NodeId};
use bravo_common::telemetry::events::{AuditLost, Damage, DamageKind};
use bravo_model::audit::NewEntry;
use bravo_model::{Command, Envelope};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::router::{Cluster, Repeat};

/// Entries that may wait for the audit log.
const WAITING_MAX: usize = 256;
/// How long one of them waits for meta to have a leader.
const PATIENCE: Duration = Duration::from_secs(600);
/// Pause between two tries.
const PAUSE: Duration = Duration::from_secs(1);

/// Entries wait here, so that no repair waits for meta, which may be the group that is being repaired.
pub(super) struct Report {
    actor: String,
    entries: mpsc::Sender<NewEntry>,
    waiting: Mutex<Option<mpsc::Receiver<NewEntry>>>,
}

impl Report {
    pub(super) fn new(node: NodeId) -> Self {
        DamageKind::begin();
        let (entries, waiting) = mpsc::channel(WAITING_MAX);
        Self { actor: format!("node:{node}"), entries, waiting: Mutex::new(Some(waiting)) }
    }

    /// Tells of a new finding.
    pub(super) fn found(&self, kind: DamageKind, of: String, detail: &str) -> Damage {
        let damage = Damage { kind, of };
        damage.found(detail);
        self.audit("damage.found", &damage, detail);
        damage
    }

    /// Tells that it is repaired, and how.
    pub(super) fn repaired(&self, damage: &Damage, detail: &str) {
        damage.repaired(detail);
        self.audit("damage.repaired", damage, detail);
    }

    fn audit(&self, action: &str, damage: &Damage, detail: &str) {
        let (target, result) = (format!("{}: {detail}", damage.of), damage.kind.as_str().into());
        if self.entries.try_send(NewEntry { actor: self.actor.clone(), action: action.into(), target, result }).is_err()
        {
            AuditLost { entries: 1, detail: "too much damage at once" }.emit();
        }
    }

    /// Writes the entries as they come.
    pub(super) fn write_to(&self, cluster: Arc<Cluster>) -> impl Future<Output = ()> + use<> {
        let waiting = self.waiting.lock().take();
        async move {
            let Some(mut waiting) = waiting else { return };
            while let Some(entry) = waiting.recv().await {
                let (envelope, until) = (Envelope::plain(Command::AppendAudit(vec![entry])), Instant::now() + PATIENCE);
                // An entry that is there twice is better than none.
                while let Err(refusal) = cluster.propose(META_GROUP, &envelope, Repeat::Safe, until).await {
                    if Instant::now() >= until {
                        AuditLost { entries: 1, detail: &refusal.detail }.emit();
                        break;
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}
