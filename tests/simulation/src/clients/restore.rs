//! The continuous backup, held against the history of jobs: restored to a time, it has what was acknowledged before and
//! nothing that was done after.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bravo_common::config::Backup;
use bravo_common::ids::partition_group;
use bravo_common::time::wall_clock;
use bravo_model::{Job, JobId, JobState, Time, view};
use bravo_services::backup::archive::{Archive, Target};
use bravo_storage::state::{Frozen, MemoryEngine, StateOptions, StateStore};
use bravo_tests::process::{Call, End, History, Said};

use crate::plan::between;
use crate::verdict::{broken, count};

/// By how much a cluster's clock may be ahead of the true one.
const AHEAD_MS_MAX: Time = 500;
/// And by how much it may gain during one call.
const GAINS_MS_MAX: Time = 20;
/// To how many earlier times is restored.
const TIMES: usize = 4;

/// The partitions at one time.
struct Restored(Vec<Frozen>);

impl Restored {
    async fn at(archive: &Archive, time: Time) -> anyhow::Result<Self> {
        let mut states = Vec::new();
        for group in (0..archive.owner().partitions).map(partition_group) {
            let empty = StateStore::new(Arc::new(MemoryEngine::new()), StateOptions::default());
            states.push(archive.state_at(group, time, empty).await?);
        }
        count("restores");
        Ok(Self(states))
    }

    fn job(&self, id: &str) -> Option<Job> {
        let id: JobId = id.parse().ok()?;
        view::job(self.0.get(usize::from(id.partition))?, id.seq)
    }
}

/// To be called when all jobs have ended. Waits until the backup has that.
pub(super) async fn judge(backup: &Backup, history: &History) -> anyhow::Result<()> {
    let (now, target) = (wall_clock(), Target::of(backup)?.context("there is a target")?);
    let began = now - history.now().as_millis() as Time;
    let archive = loop {
        match Archive::open(&target).await {
            Ok(archive) if archive.newest().is_ok_and(|newest| newest > now + AHEAD_MS_MAX) => break archive,
            _ => tokio::time::sleep(Duration::from_millis(500)).await,
        }
    };
    let newest = archive.newest()?;
    let last = Restored::at(&archive, newest).await?;
    let earlier: Vec<Time> = (0..TIMES).map(|_| between(began..now)).collect();
    for time in earlier.into_iter().chain([newest]) {
        // A backup says where it has a gap.
        if archive.must_have(time).is_err() {
            count("times that cannot be restored");
            continue;
        }
        let then = Restored::at(&archive, time).await?;
        let mut first_tries = BTreeMap::new();
        for op in history.ops() {
            let (Call::Enqueue { tag: of, .. } | Call::Ack { result: of, .. }) = &op.call else { continue };
            let first_try = *first_tries.entry(of.clone()).or_insert(op.began);
            let (id, stamp, is_there) = match (&op.call, &op.end) {
                (Call::Enqueue { .. }, End::Ok(Said::Enqueued { id, .. })) => {
                    (id, last.job(id).map(|job| job.enqueued_at), then.job(id).is_some())
                }
                (Call::Ack { id, .. }, End::Ok(_)) => {
                    let has_succeeded = then.job(id).is_some_and(|job| job.state == JobState::Succeeded);
                    (id, last.job(id).and_then(|job| job.finished_at), has_succeeded)
                }
                _ => continue,
            };
            // What was stamped before the time and not yet committed may be there or not.
            let took = (op.ended - first_try).as_millis() as Time;
            let was_told = began + op.ended.as_millis() as Time + AHEAD_MS_MAX <= time
                || stamp.is_some_and(|stamp| stamp + took + GAINS_MS_MAX <= time);
            let is_wrong = if is_there { stamp.is_none_or(|stamp| stamp > time) } else { was_told };
            if is_wrong {
                broken("a restore is not of its time", format_args!("{id} at {time}: {op:?}, stamped {stamp:?}"));
            }
        }
    }
    Ok(())
}
