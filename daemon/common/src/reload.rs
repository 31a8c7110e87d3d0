//! Certificates that change while the node runs: their files are looked at every few seconds, and at once on SIGHUP.

use std::path::PathBuf;
use std::time::Duration;

use bravo_model::Time;
use tokio::signal::unix::{SignalKind, signal};

use crate::telemetry::events::CertificatesRead;
use crate::time::next_beat;

/// How often the files are looked at.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// More of a file is neither certificates nor a list of revoked ones.
const FILE_BYTES_MAX: usize = 16 << 20;

/// Calls `take` at once, since the files may have changed after the start read them, and then whenever one of them has
/// another content than before; it tells when the node's own one ends. What it refuses is logged once, and the node goes on
/// with what it has.
pub async fn watch(what: &'static str, files: Vec<PathBuf>, take: impl Fn() -> anyhow::Result<Time> + Send) {
    watch_every(LOOK_EVERY, what, files, take).await;
}

async fn watch_every(
    pause: Duration,
    what: &'static str,
    files: Vec<PathBuf>,
    take: impl Fn() -> anyhow::Result<Time> + Send,
) {
    let mut seen = Vec::new();
    let mut hangup = match signal(SignalKind::hangup()) {
        Ok(hangup) => hangup,
        Err(error) => return tracing::error!(what, %error, "certificates are not read again"),
    };
    loop {
        let now = contents(&files).await;
        if now != seen {
            seen = now;
            CertificatesRead { what, outcome: take() }.emit();
        }
        tokio::select! {
            () = tokio::time::sleep_until(next_beat(pause)) => {}
            _ = hangup.recv() => {}
        }
    }
}

/// What the files hold, in short; none for one that cannot be read.
async fn contents(files: &[PathBuf]) -> Vec<Option<blake3::Hash>> {
    let mut found = Vec::with_capacity(files.len());
    for file in files {
        let bytes = tokio::fs::read(file).await.ok().filter(|bytes| bytes.len() <= FILE_BYTES_MAX);
        found.push(bytes.map(|bytes| blake3::hash(&bytes)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn files_are_taken_once_when_one_has_changed() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cert.pem");
        std::fs::write(&file, "0").unwrap();
        let files = vec![file.clone(), dir.path().join("missing")];
        let (sender, mut taken) = tokio::sync::mpsc::channel(8);
        tokio::spawn(watch_every(Duration::from_millis(1), "public", files, move || {
            Ok(sender.try_send(()).map(|()| 0)?)
        }));
        taken.recv().await.expect("a change since the start read them is not missed");
        // Time for looks at what has not changed; each of them that is taken would be one too many below.
        tokio::time::sleep(Duration::from_millis(50)).await;
        for content in ["1", "2"] {
            std::fs::write(dir.path().join("new"), content).unwrap();
            std::fs::rename(dir.path().join("new"), &file).unwrap();
            taken.recv().await.unwrap();
        }
        std::fs::remove_file(&file).unwrap();
        taken.recv().await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(taken.try_recv().is_err());
    }
}
