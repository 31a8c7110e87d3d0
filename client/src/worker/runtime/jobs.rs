//! Jobs as tasks: from the delivery to the ack or nack.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use bravo_api::{limits, proto};
use futures_util::FutureExt;
use tokio::time::Instant;

use super::stages::Stage;
use super::{Ended, Failure, Finished, JobContext, Output, Runtime};

impl Runtime {
    pub(super) fn start(&mut self, job: proto::LeasedJob) {
        let context = JobContext::new(job, self.progress.clone());
        let now = Instant::now();
        self.lease = Duration::from_millis(context.lease_ms());
        self.next_beat = self.next_beat.min(now + self.held.insert(context.clone(), now));
        if self.stage >= Stage::Cancelling {
            self.held.finish(context.id(), context.lease_token());
            return self.tell(context.id().to_owned(), context.lease_token(), Err(Failure::stopped()));
        }
        self.busy += 1;
        let (handler, slots, finished) = (self.handler.clone(), self.slots.clone(), self.finished.0.clone());
        let stopping = self.stopping.clone();
        let work = async move {
            // Its lease may have ended before it got here. And what nobody has begun when the worker stops, another one
            // may have at once.
            let slot = tokio::select! {
                biased;
                () = context.cancelled() => None,
                slot = slots.acquire_owned() => slot.ok(),
                () = stopping.cancelled() => None,
            };
            let ended = if slot.is_some() {
                let work = AssertUnwindSafe(async { handler(context.clone()).await });
                work.catch_unwind().await.unwrap_or_else(|panic| Ended::Done(Err(Failure::new(words_of(&*panic)))))
            } else {
                Ended::Done(Err(if context.is_cancelled() { context.cancellation() } else { Failure::stopped() }))
            };
            drop(slot);
            let (id, token) = (context.id().to_owned(), context.lease_token());
            // Nobody listens when the worker was dropped.
            drop(finished.send(Finished { id, token, ended }));
        };
        self.tasks.spawn_on(work, &self.handlers);
    }

    pub(super) fn finish(&mut self) {
        for Finished { id, token, ended } in std::mem::take(&mut self.batch) {
            // Zero where the task was stopped just when it was done.
            self.busy = self.busy.saturating_sub(1);
            match ended {
                Ended::Done(outcome) if self.held.finish(&id, token) => self.tell(id, token, outcome),
                Ended::Done(_) => (),
                Ended::Gone => self.held.remove(&id, token),
            }
        }
        while self.tasks.try_join_next().is_some() {}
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

fn words_of(panic: &(dyn std::any::Any + Send)) -> String {
    let words = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("the handler panicked: {}", words.unwrap_or("for no reason it gives"))
}
