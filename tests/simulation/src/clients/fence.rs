//! The newest token that any worker got for each job. Nothing may be done under an older one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::plan::rest;

/// How long a worker that hangs waits for another one to get its job.
const HANGS_FOR: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Fence(Mutex<BTreeMap<String, u64>>);

impl Fence {
    pub(super) fn leased(&self, job: &str, token: u64) {
        let mut tokens = self.0.lock();
        let newest = tokens.entry(job.to_owned()).or_default();
        *newest = token.max(*newest);
    }

    /// Whether another worker got the job since.
    pub(super) fn is_passed(&self, job: &str, token: u64) -> bool {
        self.0.lock().get(job).is_some_and(|newest| *newest > token)
    }

    /// A worker hangs, and wakes at the worst moment: when another one has just got its job.
    pub(super) async fn hang(&self, job: &str, token: u64) {
        let until = Instant::now() + HANGS_FOR;
        while Instant::now() < until && !self.is_passed(job, token) {
            rest(10..20).await;
        }
    }
}
