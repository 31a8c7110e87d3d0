//! What runs tell those who watch them, while they work: the words of a text, as they come. None of it is in the log; what a
//! step gives at its end is in the run's journal.
//!
//! ```text
//!   worker ──► any node ── Emit ──► leader of the run's partition, which keeps the last part (kept)
//!                                            │
//!                              ReadStream: answered when there is more, one call for each node and run
//!                                            ▼
//!   watchers ◄───────────────────── their node, which keeps the same for all of them (heard)
//! ```

mod heard;
mod kept;
mod ring;
#[cfg(test)]
mod testing;

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{Emit, ReadStream, StreamPart};
use bravo_cluster::raft::group::Group;
use bravo_cluster::{CallError, Cluster, Repeat};
use bravo_common::ids::{group_partition, partition_group};
use bravo_common::telemetry::events::RequestShed;
use bravo_model::run::What;
use bravo_model::{Code, Job, JobId, JobState, Refusal, Time, view};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub use heard::{End, Heard, Watcher};

use crate::waits::Waits;
use heard::{Line, Room};
use kept::{Kept, StreamId, Times};

/// Longest wait for something to hand on, before the leader is asked again.
const WAIT: Duration = Duration::from_secs(10);
/// Pause before it is asked again when there was no answer.
const PAUSE: Duration = Duration::from_millis(100);
/// Streams that are followed at one node. Each is a call that waits, and a leader answers 4,096 of one node at a time.
const FOLLOWED_MAX: usize = 4_000;
/// How long what a run told is kept once it is over.
const KEPT_MS: u64 = 300_000;
/// How often streams are looked through for those of runs that are over.
const SWEEP_EVERY: Duration = Duration::from_secs(20);
/// Entries that are applied within this time are looked at together, by each of a thousand who wait.
const PACE: Duration = Duration::from_millis(10);

/// The streams of runs, as one node has them.
pub struct Streams {
    cluster: Arc<Cluster>,
    /// Those of runs whose partitions this node leads.
    kept: Kept,
    /// Those that somebody watches here.
    lines: Mutex<HashMap<StreamId, Weak<Line>>>,
    room: Arc<Room>,
    /// Calls of nodes that wait for more.
    waiting: AtomicUsize,
}

impl Streams {
    /// Starts to hand on. Half of the bytes are for what this node keeps as a leader, the other one for what is watched here.
    pub(crate) fn start(cluster: &Arc<Cluster>, bytes_max: u64) -> Arc<Self> {
        let bytes_max = usize::try_from(bytes_max / 2).unwrap_or(usize::MAX);
        let this = Arc::new(Self {
            cluster: cluster.clone(),
            kept: Kept::new(bytes_max),
            lines: Mutex::default(),
            room: Arc::new(Room { taken: AtomicUsize::new(0), bytes_max }),
            waiting: AtomicUsize::new(0),
        });
        cluster.answer(&this, async |this: Arc<Self>, _, emit: Emit| this.take(emit).await);
        cluster.answer(&this, async |this: Arc<Self>, _, read: ReadStream| this.read(read).await);
        cluster.tasks.spawn_essential("forgetting streams", this.clone().sweep());
        this
    }

    /// Watches a run from after a position on; 0: from the beginning, as far as it is kept.
    pub fn watch(self: &Arc<Self>, run: JobId, after: u64) -> Result<Watcher, Refusal> {
        let id = (partition_group(run.partition), run.seq);
        let mut lines = self.lines.lock();
        if let Some(line) = lines.get(&id).and_then(Weak::upgrade) {
            return Ok(Watcher::new(line, after));
        }
        if lines.len() >= FOLLOWED_MAX {
            lines.retain(|_, line| line.strong_count() > 0);
        }
        if lines.len() >= FOLLOWED_MAX {
            RequestShed { reason: "streams" }.emit();
            let detail = format!("{FOLLOWED_MAX} runs are watched at this node, which is as many as may be");
            return Err(Refusal::retry_after(Code::Shed, detail, 1_000));
        }
        let unwatched = CancellationToken::new();
        let line = Arc::new(Line::new(self.room.clone(), unwatched.clone()));
        lines.insert(id, Arc::downgrade(&line));
        let follow = self.clone().follow(id, Arc::downgrade(&line));
        self.cluster.tasks.spawn_request(unwatched.run_until_cancelled_owned(follow));
        Ok(Watcher::new(line, after))
    }

    /// Hears from the leader, whichever node that is, until the run is over.
    async fn follow(self: Arc<Self>, id: StreamId, line: Weak<Line>) {
        let ((group, seq), mut after) = (id, 0);
        loop {
            let call = ReadStream { group, seq, after, wait_ms: WAIT.as_millis() as u64 };
            let part = self.cluster.call_leader(group, call, Repeat::Safe, Instant::now() + WAIT).await;
            let Some(line) = line.upgrade() else { return };
            match part {
                Ok(part) => {
                    after = part.items.last().map_or(after, |(at, _)| *at);
                    let is_over = part.ended.is_some();
                    line.hear(part);
                    if !is_over {
                        continue;
                    }
                }
                Err(refusal) if refusal.code == Code::NotFound => line.end(End::Gone),
                Err(refusal) => {
                    tracing::debug!(group, seq, detail = refusal.detail, "a stream waits for its leader");
                    drop(line);
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
            }
            // Whoever comes now may find the run tried again.
            self.lines.lock().remove(&id);
            return;
        }
    }

    /// As the leader: takes what a worker tells, if it holds the run.
    async fn take(&self, emit: Emit) -> Result<(), CallError> {
        let Emit { group, seq, token, scope, call, events } = emit;
        let here = self.cluster.led_group(group)?;
        here.linearize().await?;
        let job = job(here, seq)?;
        if scope.is_some_and(|project| project != job.project) {
            return Err(no_run(here, seq).into());
        }
        let now = here.replica.clock.now();
        let is_held = job.state == JobState::Leased && job.lease_token == token;
        if !is_held || job.lease_expires_at.is_none_or(|end| end <= now) {
            return Err(Refusal::new(Code::LeaseLost, "lease_token: this lease is over").into());
        }
        self.kept.add((group, seq), times(here, &job), call, token, events);
        Ok(())
    }

    /// As the leader: what a run told after a position, as soon as there is something.
    async fn read(&self, read: ReadStream) -> Result<StreamPart, CallError> {
        let ReadStream { group, seq, after, wait_ms } = read;
        let until = Instant::now() + Duration::from_millis(wait_ms).min(WAIT);
        let replica = &self.cluster.led_group(group)?.replica;
        let (mut applied, mut leader) = (replica.watch_applied(), replica.watch_leader());
        let _waits = Waits::new(&self.waiting);
        loop {
            applied.borrow_and_update();
            leader.borrow_and_update();
            let here = self.cluster.led_group(group)?;
            here.linearize().await?;
            // Looked at first: whatever a run told came before its end.
            let job = job(here, seq)?;
            self.reset_silent(here, &job);
            let (items, mut grew) = self.kept.after((group, seq), times(here, &job), after);
            let ended = Some(job.state).filter(|state| state.is_final() && items.is_empty());
            if !items.is_empty() || ended.is_some() || Instant::now() >= until {
                return Ok(StreamPart { items, ended });
            }
            let waiting = self.waiting.load(Ordering::Relaxed) as u32;
            tokio::select! {
                _ = grew.changed() => {}
                _ = leader.changed() => {}
                () = applied_more(&mut applied, PACE + PACE * waiting / 1_000) => {}
                () = tokio::time::sleep_until(until.into()) => {}
            }
        }
    }

    /// Resets steps that another lease did again without telling anything. Its worker does not know what earlier ones told.
    fn reset_silent(&self, here: &Group, job: &Job) {
        let (id, times) = ((here.replica.group, job.seq), times(here, job));
        let done = self.kept.cut_short(id, times, job.lease_token).into_iter().filter_map(|step| {
            let entry = view::entry(&*here.replica.state.read(), job.seq, &step)?;
            matches!(entry.what, What::Value(_) | What::Artifact { .. }).then_some((step, entry.token))
        });
        let done: Vec<_> = done.collect();
        if !done.is_empty() {
            self.kept.done(id, times, done);
        }
    }

    /// Forgets the streams of runs that are over for long, or led by others.
    async fn sweep(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let groups = self.cluster.job_groups().map(|here| here.replica.group);
            let led: HashSet<_> = groups.filter(|group| self.cluster.led_group(*group).is_ok()).collect();
            for ids in self.kept.sweep(|group| led.contains(&group)).chunks(1_000) {
                ids.iter().for_each(|id| self.expire(*id));
                tokio::task::yield_now().await;
            }
            self.lines.lock().retain(|_, line| line.strong_count() > 0);
        }
    }

    fn expire(&self, id @ (group, seq): StreamId) {
        let here = self.cluster.led_group(group).ok();
        match here.and_then(|here| job(here, seq).map(|job| (job.state, times(here, &job))).ok()) {
            Some((_, Times { expired_at: None, .. })) => {}
            Some((JobState::Dead | JobState::Cancelled, times)) => self.kept.empty(id, times),
            _ => self.kept.forget(id),
        }
    }
}

/// Ready some time after an entry was applied.
async fn applied_more(applied: &mut watch::Receiver<u64>, pace: Duration) {
    if applied.changed().await.is_ok() {
        tokio::time::sleep(pace).await;
    }
}

fn job(here: &Group, seq: u64) -> Result<Job, Refusal> {
    view::job(&*here.replica.state.read(), seq).ok_or_else(|| no_run(here, seq))
}

fn no_run(here: &Group, seq: u64) -> Refusal {
    let id = JobId { partition: group_partition(here.replica.group), seq };
    Refusal::new(Code::NotFound, format!("there is no job {id}"))
}

fn times(here: &Group, job: &Job) -> Times {
    let (now, leads_since) = (here.replica.clock.now(), here.replica.leads_since());
    Times { now, leads_since, began: began(job), expired_at: expired_at(job, now) }
}

/// A time before which the run emitted nothing; none if it was never leased.
fn began(job: &Job) -> Option<Time> {
    // Each lease overwrites `started_at`, and parks do not count in `attempt`, so only the token shows the first lease.
    // Tokens begin higher in a restored cluster, where every lease is taken for a later one.
    let first_token = if job.workflow.is_some() { (job.seq << 10) + 1 } else { 1 };
    let first_lease = job.started_at.filter(|_| job.lease_token == first_token);
    (job.lease_token > 0).then(|| first_lease.unwrap_or(job.enqueued_at))
}

/// Since when the stream of a run that is over need not be kept; none while it must be.
fn expired_at(job: &Job, now: Time) -> Option<Time> {
    job.finished_at.map(|end| end.saturating_add(KEPT_MS)).filter(|at| *at <= now)
}
