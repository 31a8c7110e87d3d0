//! Jobs, from the delivery to the ack or nack.

use std::time::Duration;

use bravo_api::{limits, proto};
use tokio::time::Instant;

use super::stages::Stage;
use super::{Ended, Failure, Finished, JobContext, Output, Runtime};

impl Runtime {
    pub(super) fn start(&mut self, jobs: Vec<proto::LeasedJob>, now: Instant) {
        let jobs: Vec<_> = jobs.into_iter().map(|job| JobContext::new(job, self.progress.clone())).collect();
        for job in &jobs {
            self.lease = Duration::from_millis(job.lease_ms());
            self.next_beat = self.next_beat.min(now + self.held.insert(job.clone(), now));
        }
        if self.stage < Stage::Cancelling {
            self.busy += jobs.len();
            return self.handlers.start(jobs);
        }
        for job in jobs {
            self.held.finish(job.id(), job.lease_token());
            self.tell(job.id().to_owned(), job.lease_token(), Err(Failure::stopped()));
        }
    }

    pub(super) fn finish(&mut self) {
        for Finished { job, ended } in std::mem::take(&mut self.batch) {
            let (id, token) = (job.id(), job.lease_token());
            // Zero where the task was stopped just when it was done.
            self.busy = self.busy.saturating_sub(1);
            match ended {
                Ended::Done(outcome) if self.held.finish(id, token) => self.tell(id.to_owned(), token, outcome),
                Ended::Done(_) => (),
                Ended::Gone => self.held.remove(id, token),
            }
        }
    }

    pub(super) fn tell(&mut self, id: String, lease_token: u64, outcome: Result<Output, Failure>) {
        match outcome {
            Ok(Output(result)) => {
                let result = result.map(|result| proto::Payload { data: result.data, json: result.json });
                self.outbox.ack(proto::Ack { id, lease_token, result });
            }
            Err(Failure { mut error, retry_in_ms, dead, release, .. }) => {
                let end = (0..=limits::ERROR_BYTES_MAX.min(error.len())).rev().find(|end| error.is_char_boundary(*end));
                error.truncate(end.unwrap_or(0));
                self.outbox.nack(proto::Nack { id, lease_token, error: Some(error), retry_in_ms, dead, release });
            }
        }
    }
}
