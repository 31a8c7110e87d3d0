//! The tasks in which handlers run, on the caller's runtime.
//!
//! A task that is spawned from another runtime costs a system call. So a delivery crosses over whole, to a task that spawns the
//! others. Each of those reports its own end, which a neighbour that blocks then cannot hold up.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SetOnce, mpsc};
use tokio::task::{JoinSet, coop::unconstrained};
use tokio_util::task::AbortOnDropHandle;

use super::{Ended, Failure, Handler, JobContext};

/// How a handler ended.
pub(super) struct Finished {
    pub(super) job: JobContext,
    pub(super) ended: Ended,
}

/// Those of one worker. Dropping it aborts them.
pub(super) struct Handlers {
    /// Bounded by the worker's credit.
    deliveries: mpsc::UnboundedSender<Vec<JobContext>>,
    spawner: AbortOnDropHandle<()>,
    shared: Arc<Shared>,
}

struct Shared {
    handler: Handler,
    stopping: SetOnce<()>,
    finished: mpsc::UnboundedSender<Finished>,
}

/// A job's right to run.
enum Slot {
    Taken(OwnedSemaphorePermit),
    Awaited(BoxFuture<'static, Option<OwnedSemaphorePermit>>),
}

impl Handlers {
    /// They run on the current runtime, so many at once. Each job is sent to `finished` once.
    pub(super) fn new(handler: Handler, concurrency: usize, finished: mpsc::UnboundedSender<Finished>) -> Self {
        let shared = Arc::new(Shared { handler, stopping: SetOnce::new(), finished });
        let (deliveries, delivered) = mpsc::unbounded_channel();
        // Out of tokio's budget, a job would not get its place in line, and the spawner might wait behind a handler that blocks.
        let spawner = tokio::spawn(unconstrained(spawn_all(shared.clone(), concurrency, delivered)));
        Self { deliveries, spawner: AbortOnDropHandle::new(spawner), shared }
    }

    /// These get slots in their order, after those that came before.
    pub(super) fn start(&self, jobs: Vec<JobContext>) {
        // Nobody listens when the caller's runtime has ended.
        drop(self.deliveries.send(jobs));
    }

    /// From now on, jobs that would wait for a slot are given back.
    pub(super) fn stop(&self) {
        let _ = self.shared.stopping.set(());
    }

    /// Ends them all, without a word to `finished`.
    pub(super) fn abort(&self) {
        self.spawner.abort();
    }
}

async fn spawn_all(shared: Arc<Shared>, concurrency: usize, mut delivered: mpsc::UnboundedReceiver<Vec<JobContext>>) {
    let (mut tasks, slots) = (JoinSet::new(), Arc::new(Semaphore::new(concurrency)));
    while let Some(jobs) = delivered.recv().await {
        while tasks.try_join_next().is_some() {}
        for job in jobs {
            tasks.spawn(work(shared.clone(), Slot::ask(&slots), job));
        }
    }
}

impl Slot {
    /// Gets in line now, since tasks begin in any order.
    fn ask(slots: &Arc<Semaphore>) -> Self {
        if let Ok(slot) = slots.clone().try_acquire_owned() {
            return Self::Taken(slot);
        }
        let mut wait = slots.clone().acquire_owned().map(Result::ok).boxed();
        (&mut wait).now_or_never().flatten().map_or(Self::Awaited(wait), Self::Taken)
    }
}

async fn work(shared: Arc<Shared>, slot: Slot, job: JobContext) {
    let slot = match slot {
        Slot::Taken(slot) => Some(slot),
        Slot::Awaited(wait) => tokio::select! {
            biased;
            slot = wait => slot,
            () = job.cancelled() => None,
            () = shared.stopping.wait() => None,
        },
    };
    // Its lease may have ended before it got here, or its worker, whose abort comes by way of the spawner.
    let ended = if job.is_cancelled() || shared.finished.is_closed() {
        Ended::Done(Err(job.cancellation()))
    } else if slot.is_some() {
        let work = AssertUnwindSafe(async { (shared.handler)(job.clone()).await });
        work.catch_unwind().await.unwrap_or_else(|panic| Ended::Done(Err(Failure::new(words_of(&*panic)))))
    } else {
        Ended::Done(Err(Failure::stopped()))
    };
    drop(slot);
    // Nobody listens when the worker was dropped.
    drop(shared.finished.send(Finished { job, ended }));
}

fn words_of(panic: &(dyn std::any::Any + Send)) -> String {
    let words = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("the handler panicked: {}", words.unwrap_or("for no reason it gives"))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;
    use crate::NewJob;

    #[tokio::test]
    async fn a_job_does_not_begin_once_its_worker_is_gone() {
        for is_gone in [false, true] {
            let ((finished, worker), has_begun) = (mpsc::unbounded_channel(), Arc::new(AtomicBool::new(false)));
            let (_worker, begins) = ((!is_gone).then_some(worker), has_begun.clone());
            let handler: Handler = Arc::new(move |_| {
                begins.store(true, Ordering::Relaxed);
                async { Ended::Done(Err(Failure::stopped())) }.boxed()
            });
            let shared = Arc::new(Shared { handler, stopping: SetOnce::new(), finished });
            work(shared, Slot::ask(&Arc::new(Semaphore::new(1))), JobContext::detached(NewJob::new("q"))).await;
            assert_eq!(has_begun.load(Ordering::Relaxed), !is_gone);
        }
    }
}
