//! Jobs that were leased for a worker but have not reached it.

use std::cmp::Reverse;
use std::sync::Arc;

use bravo_cluster::protocol::{Delivery, JournalRead};
use bravo_model::reply::{KeptLease, LeasedJob};
use bravo_model::{Payload, Time, limits};

use super::Dispatch;

/// A job on its way to a worker.
pub struct Taken {
    /// Where it is.
    pub partition: u16,
    /// The job.
    pub job: LeasedJob,
    /// What is to be done.
    pub payload: Payload,
    /// What it has done so far, if it is a run.
    pub journal: Option<JournalRead>,
}

/// Gives its jobs back when it is dropped before they were taken out: whoever waited for them left.
pub struct Undelivered {
    dispatch: Arc<Dispatch>,
    deliveries: Vec<Delivery>,
}

impl Undelivered {
    /// No jobs yet.
    pub fn new(dispatch: &Arc<Dispatch>) -> Self {
        Self { dispatch: dispatch.clone(), deliveries: Vec::new() }
    }

    /// Adds what one partition gave.
    pub fn add(&mut self, delivery: Delivery) {
        if !delivery.jobs.is_empty() {
            // Most calls get one.
            self.deliveries.reserve_exact(1);
            self.deliveries.push(delivery);
        }
    }

    /// Adds what another one holds.
    pub fn merge(&mut self, mut other: Self) {
        self.deliveries.append(&mut other.deliveries);
    }

    /// Whether there are no jobs.
    pub fn is_empty(&self) -> bool {
        self.deliveries.is_empty()
    }

    /// Number of jobs.
    pub fn len(&self) -> usize {
        self.deliveries.iter().map(|delivery| delivery.jobs.len()).sum()
    }

    /// Bytes of jobs that may still be added, where there may be so many in all. The next job may be as large as jobs get:
    /// where the largest would not fit, none is to be added.
    pub fn bytes_left(&self, bytes_max: u32) -> u32 {
        let jobs = self.deliveries.iter().flat_map(|delivery| &delivery.jobs);
        let bytes: usize = jobs.map(|(job, payload)| payload.bytes.len() + beside(job)).sum();
        let left = bytes_max.saturating_sub(u32::try_from(bytes).unwrap_or(u32::MAX));
        if bytes == 0 || left as usize >= limits::PAYLOAD_BYTES_MAX { left } else { 0 }
    }

    /// The leases by themselves, in the order of the jobs.
    pub fn leases(&self) -> Vec<KeptLease> {
        let mut jobs = Vec::with_capacity(self.len());
        for delivery in &self.deliveries {
            jobs.extend(delivery.jobs.iter().map(|(job, _)| (delivery.partition, job)));
        }
        if self.deliveries.len() > 1 {
            jobs.sort_by_key(|(_, job)| turn(job));
        }
        let lease = |(partition, job): (u16, &LeasedJob)| {
            let LeasedJob { seq, attempt, token, expires_at, lease_ms, .. } = *job;
            KeptLease { partition, seq, attempt, token, expires_at, lease_ms }
        };
        jobs.into_iter().map(lease).collect()
    }

    /// The jobs, which are the worker's from here on.
    pub fn take(mut self) -> Vec<Taken> {
        let mut jobs = Vec::with_capacity(self.len());
        let deliveries = std::mem::take(&mut self.deliveries);
        let are_several = deliveries.len() > 1;
        for delivery in deliveries {
            let (partition, mut journals) = (delivery.partition, delivery.journals.0.into_iter().peekable());
            jobs.extend(delivery.jobs.into_iter().map(|(job, payload)| {
                let journal = journals.next_if(|(seq, _)| *seq == job.seq).map(|(_, journal)| journal);
                Taken { partition, job, payload, journal }
            }));
        }
        if are_several {
            jobs.sort_by_key(|taken| turn(&taken.job));
        }
        jobs
    }
}

fn beside(job: &LeasedJob) -> usize {
    LeasedJob::bytes_beside(&job.metadata, job.progress.as_deref(), job.error.as_deref())
}

/// A partition gives its jobs in their order; those of several are put into it.
fn turn(job: &LeasedJob) -> (Reverse<u8>, Time) {
    (Reverse(job.priority), job.ready_at)
}

impl Drop for Undelivered {
    fn drop(&mut self) {
        for delivery in self.deliveries.drain(..) {
            self.dispatch.give_back(&delivery);
        }
    }
}
