//! Damage to what a node stores, and its repair.

use metrics::{counter, gauge};
use tracing::{error, info, warn};

use crate::telemetry::metric;

/// A check was finished, and found nothing.
#[derive(Clone, Copy, Debug)]
pub enum Scrubbed {
    /// Of the node's log.
    Log,
    /// Of one group's snapshot.
    Snapshot,
    /// Of the replicas of one group.
    Replicas,
}

impl Scrubbed {
    /// Counts it.
    pub fn emit(self) {
        let of = match self {
            Self::Log => "log",
            Self::Snapshot => "snapshot",
            Self::Replicas => "replicas",
        };
        counter!(metric::SCRUBS, "of" => of).increment(1);
    }
}

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamageKind {
    /// A segment of the log is damaged.
    Log,
    /// Some of a replica's snapshot or rows cannot be read.
    Unreadable,
    /// A replica's rows are not those of the majority.
    Differs,
    /// Replicas differ, and no majority of them agrees.
    NoMajority,
}

impl DamageKind {
    /// Its name in metrics, log lines and the audit log.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Unreadable => "unreadable",
            Self::Differs => "differs",
            Self::NoMajority => "no_majority",
        }
    }

    /// Writes the gauges before there is any finding.
    pub fn begin() {
        for kind in [Self::Log, Self::Unreadable, Self::Differs, Self::NoMajority] {
            gauge!(metric::DAMAGE_UNREPAIRED, "kind" => kind.as_str()).increment(0);
        }
    }
}

/// One finding.
#[derive(Debug)]
pub struct Damage {
    /// What is wrong.
    pub kind: DamageKind,
    /// With what: the log, or a group by its name.
    pub of: String,
}

impl Damage {
    /// It was found.
    pub fn found(&self, detail: &str) {
        let kind = self.kind.as_str();
        counter!(metric::DAMAGE_FOUND, "kind" => kind).increment(1);
        gauge!(metric::DAMAGE_UNREPAIRED, "kind" => kind).increment(1);
        error!(kind, of = self.of, detail, "damage was found");
    }

    /// A try to repair it failed.
    pub fn stays(&self, detail: &str) {
        warn!(kind = self.kind.as_str(), of = self.of, detail, "damage is not repaired yet");
    }

    /// It was repaired.
    pub fn repaired(&self, detail: &str) {
        self.handed_on();
        info!(kind = self.kind.as_str(), of = self.of, detail, "damage was repaired");
    }

    /// It is another node's to tell of from now on.
    pub fn handed_on(&self) {
        gauge!(metric::DAMAGE_UNREPAIRED, "kind" => self.kind.as_str()).decrement(1);
    }
}
