//! Sees to it that a snapshot of a group leads up to the head of its log, and is not too old.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bravo_common::telemetry::events::Archiving;
use bravo_model::Time;

use super::catalog::Catalog;
use super::{Archived, expire};

/// The files are looked at at least so often.
const LOOK_EVERY_MAX: Duration = Duration::from_secs(900);
/// Longest pause after a round that failed. Pauses double, since each try may read the whole state.
const PAUSE_MAX: Duration = Duration::from_secs(120);

/// Looks now and then, and whenever the log asks for it, while this node leads.
pub(super) async fn run(of: Arc<Archived>) {
    let every = LOOK_EVERY_MAX.min(Duration::from_millis(of.archiver.target.config.snapshot_interval_ms / 4));
    let (mut pause, mut is_failing) = (of.archiver.interval(), false);
    loop {
        if is_failing {
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
        } else {
            pause = of.archiver.interval();
            let _ = tokio::time::timeout(every, of.look.notified()).await;
        }
        let round = of.keep_up().await;
        of.report(round, &mut is_failing);
    }
}

impl Archived {
    async fn keep_up(&self) -> anyhow::Result<()> {
        let (id, config) = (self.group.replica.group, &self.archiver.target.config);
        if !self.group.replica.is_leader() {
            return Ok(());
        }
        let Some(files) = self.archiver.files().await? else { return Ok(()) };
        let Some(head) = files.head(id).await? else { return Ok(()) };
        let Some(committed) = self.group.committed().await else { return Ok(()) };
        let (head, now) = (self.must_be_ours(head, committed).await?, committed.at);
        let catalog = Catalog::list(&files, id, Some(head)).await?;
        let newest = catalog.chain_for(Time::MAX);
        let whole = newest.as_ref().filter(|chain| chain.last >= head.index);
        self.reach.store(whole.map_or(0, |chain| chain.last), Ordering::Relaxed);

        // First, since a full target takes no snapshot. While another group is stuck, the last time of all must stay.
        let oldest = now.saturating_sub(config.keep_ms).min(files.restorable_at().await.unwrap_or(0));
        let expired = expire::run(&files, &catalog, oldest, now).await;

        let is_fresh = whole.is_some_and(|chain| now.saturating_sub(chain.snapshot.made) < config.snapshot_interval_ms);
        let is_wanted = self.wants_snapshot.swap(false, Ordering::Relaxed);
        if is_wanted || !is_fresh {
            let put = self.put_snapshot(&files).await;
            self.wants_snapshot.fetch_or(is_wanted && !matches!(put, Ok(Some(_))), Ordering::Relaxed);
            let Some(snapshot) = put? else { return expired };
            self.reach.store(snapshot.index, Ordering::Relaxed);
            if let Some(before) = newest.as_ref().filter(|_| whole.is_none()) {
                Archiving::Gap { group: id, after: before.until, before: snapshot.from }.emit();
            }
        }
        expired
    }
}
