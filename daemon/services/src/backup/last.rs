//! When this node last gave a complete backup. It is kept in a file, so that a restart does not raise an alert.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bravo_common::time::wall_clock;
use bravo_model::Time;

use super::{blocking, failed};

/// In the data folder; it holds milliseconds since 1970, as text.
const FILE: &str = "last-backup";

pub(super) struct LastBackup {
    file: PathBuf,
    at: AtomicU64,
}

impl LastBackup {
    /// A file that is missing, or that a power cut tore, reads as an older backup or as none: it hides no alert.
    pub(super) fn read(dir: &Path) -> Self {
        let file = dir.join(FILE);
        let at = std::fs::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok());
        Self { file, at: AtomicU64::new(at.unwrap_or(0)) }
    }

    /// 0: never.
    pub(super) fn at(&self) -> Time {
        self.at.load(Ordering::Relaxed)
    }

    /// One is complete now.
    pub(super) async fn note(&self) {
        let (file, now) = (self.file.clone(), wall_clock());
        self.at.store(now, Ordering::Relaxed);
        let written = blocking(move || std::fs::write(file, format!("{now}\n")).map_err(|error| failed(&error))).await;
        if let Err(refusal) = written {
            tracing::warn!(%refusal, "the time of a backup was not stored, and a restart will forget it");
        }
    }
}
