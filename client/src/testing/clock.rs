//! The time of a cluster in memory. It skips while a test waits and nothing is under way.

use std::sync::Arc;
use std::time::Duration;

use bravo_api::json::JobAnswer;
use bravo_api::{Code, Refusal, convert};
use bravo_model::command::ListFilter;
use bravo_model::{JobState, limits, view};
use tokio::time::Instant;

use super::memory::{Memory, State, Waiting};

/// Without a change for so long, nothing goes on by itself.
const STILL: Duration = Duration::from_millis(20);
/// How long workers may take to go on with a job, before time passes without them: it may be one that none of them can take,
/// or that never ends.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long a call waits for a job that nothing will end.
const STUCK: Duration = Duration::from_secs(1);

impl State {
    /// When the next job or workflow is due; none: nothing will be unless somebody does something.
    fn next_job_at(&self) -> Option<u64> {
        let filter = ListFilter::default();
        let jobs = view::list(&self.rows, &filter, None, limits::LIST_PAGE_MAX).jobs;
        let due = jobs.iter().filter_map(|job| match job.state {
            JobState::Scheduled => Some(job.run_at),
            JobState::Blocked => view::run(&self.rows, job.seq)?.wakes_at,
            _ => None,
        });
        due.chain(self.next_for_workflows()).min()
    }

    /// Whether a worker holds a job.
    fn is_busy(&self) -> bool {
        let leased = ListFilter { state: Some(JobState::Leased), ..ListFilter::default() };
        !view::list(&self.rows, &leased, None, 1).jobs.is_empty()
    }

    /// Whether the test's workers have a job, or are about to take one. A busy machine may keep them from it for a while.
    fn has_work(&self) -> bool {
        [JobState::Ready, JobState::Leased].into_iter().any(|state| {
            let filter = ListFilter { state: Some(state), ..ListFilter::default() };
            let jobs = view::list(&self.rows, &filter, None, limits::LIST_PAGE_MAX).jobs;
            jobs.iter().any(|job| self.served.contains(job.queue.as_str()))
        })
    }

    /// Lets time pass to this moment, with what is due then.
    fn skip_to(&mut self, at: u64) {
        self.ahead_ms += at.saturating_sub(self.now());
        while self.tick() {}
    }

    /// What keeps a job from its end that nothing will bring about.
    fn lack(&self, seq: u64) -> Option<String> {
        if self.is_busy() || self.next_job_at().is_some() {
            return None;
        }
        let why = view::why(&self.rows, seq, self.now())?;
        Some(match why.reason {
            "deliverable" | "behind" => "no worker takes it".to_owned(),
            _ => why.detail,
        })
    }
}

impl Memory {
    /// Does what is due, for as long as the cluster is there.
    pub(super) async fn keep_time(self: Arc<Self>) {
        let (mut changed, mut moved) = (self.changed.subscribe(), Instant::now());
        loop {
            let next = {
                let state = self.state.lock();
                view::next_due(&state.rows).map(|due| Duration::from_millis(due.saturating_sub(state.now())))
            };
            let is_still = tokio::select! {
                _ = changed.changed() => false,
                () = tokio::time::sleep(next.unwrap_or(STILL).min(STILL)) => true,
            };
            if !is_still {
                moved = Instant::now();
            }
            let mut state = self.state.lock();
            let mut has_changed = state.tick();
            if is_still
                && !has_changed
                && state.waiting > 0
                && !state.is_busy()
                && (moved.elapsed() >= PATIENCE || !state.has_work())
                && let Some(at) = state.next_job_at()
            {
                state.skip_to(at);
                has_changed = true;
            }
            drop(state);
            if has_changed {
                self.changed.send_replace(());
            }
        }
    }

    /// A job when it is over, when there is something else for the caller, or after this time. Time skips meanwhile.
    pub(super) async fn wait_for(
        self: &Arc<Self>,
        id: &str,
        wait: Duration,
        has_news: impl Fn(&State) -> bool,
    ) -> Result<JobAnswer, Refusal> {
        let (_waiting, began) = (Waiting::new(self), Instant::now());
        let (mut changed, mut moved) = (self.changed.subscribe(), began);
        loop {
            let job = JobAnswer::from(self.job(id)?);
            if job.state.0.is_final() || began.elapsed() >= wait || has_news(&self.state.lock()) {
                return Ok(job);
            }
            let patience = if self.state.lock().has_work() { PATIENCE } else { STUCK };
            if moved.elapsed() >= patience {
                let seq = convert::jobs::job_id(id)?.seq;
                if let Some(lack) = self.state.lock().lack(seq) {
                    return Err(Refusal::new(Code::Conflict, format!("nothing more will happen to {id}: {lack}")));
                }
            }
            if tokio::time::timeout(STUCK, changed.changed()).await.is_ok() {
                moved = Instant::now();
            }
        }
    }

    /// Lets time pass, with all that is due in it and what workers make of that.
    pub(super) async fn pass(&self, ms: u64) {
        let end = self.state.lock().now() + ms;
        loop {
            self.settle().await;
            let mut state = self.state.lock();
            if state.now() >= end {
                return;
            }
            let next = state.next_job_at().map_or(end, |next| next.min(end));
            let next = next.max(state.now() + 1);
            state.skip_to(next);
            drop(state);
            self.changed.send_replace(());
        }
    }

    /// Returns when nothing changes any more.
    async fn settle(&self) {
        let (mut changed, mut moved) = (self.changed.subscribe(), Instant::now());
        loop {
            if tokio::time::timeout(STILL, changed.changed()).await.is_ok() {
                moved = Instant::now();
            } else if moved.elapsed() >= PATIENCE || !self.state.lock().has_work() {
                return;
            }
        }
    }
}
