//! The background tasks of one node: started together, ended together, and missed when they fail.
//!
//! A node whose timers or whose batching died would go on to send heartbeats, and nobody would take over what it leads.
//! So the first panic of an essential task ends the node: see [`Tasks::failure`].

use std::any::Any;
use std::borrow::Cow;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::{Arc, OnceLock};
use std::task::Poll;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Starts tasks and ends them. Cheap to clone.
#[derive(Clone, Default)]
pub struct Tasks {
    stop: CancellationToken,
    running: TaskTracker,
    failure: Arc<OnceLock<String>>,
}

impl Tasks {
    /// Runs `work` until it is done or the node stops. Without it the node would be half dead, so a panic ends the node, with
    /// a message that begins with `name`.
    pub fn spawn_essential<T: Send + 'static>(
        &self,
        name: impl Into<Cow<'static, str>>,
        work: impl Future<Output = T> + Send + 'static,
    ) {
        self.spawn_request(self.clone().watched(name.into(), work));
    }

    /// Runs what a single request, connection or message needs, until it is done or the node stops. A panic ends nothing
    /// else: whoever waits for it gets no answer.
    pub fn spawn_request<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) {
        self.spawn(Box::pin(work.map(drop)));
    }

    /// Not generic, so that tokio's code for a task is compiled once.
    fn spawn(&self, work: BoxFuture<'static, ()>) {
        let stop = self.stop.clone();
        self.running.spawn(async move {
            stop.run_until_cancelled(work).await;
        });
    }

    /// `work` as an essential task, for whoever spawns it elsewhere.
    pub async fn watched<T>(self, name: Cow<'static, str>, work: impl Future<Output = T>) -> T {
        match AssertUnwindSafe(work).catch_unwind().await {
            Ok(done) => done,
            Err(panic) => {
                self.fail(format!("{name} panicked: {}", message_of(&*panic)));
                resume_unwind(panic)
            }
        }
    }

    /// The node must end, for this reason unless there is one already.
    pub fn fail(&self, why: impl Into<String>) {
        let _ = self.failure.set(why.into());
    }

    /// Which essential task failed first, and how; the node must end then.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Ends every task and waits until all are gone.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.running.close();
        self.running.wait().await;
    }
}

/// What was said with a panic.
pub(crate) fn message_of(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

/// Lets the tasks that are ready run first. For a task that gathers what others hand in: tokio runs it right behind the one
/// that woke it, so it would find one item each time. Unlike `yield_now`, this costs no system call.
pub async fn let_others_run() {
    let mut has_waited = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_task_that_lets_others_run_gathers_what_all_ready_ones_send() {
        let gathering = tokio::spawn(async {
            let (sender, mut sent) = tokio::sync::mpsc::unbounded_channel();
            for sender in vec![sender; 10] {
                tokio::spawn(async move { sender.send(()) });
            }
            sent.recv().await;
            let_others_run().await;
            1 + sent.len()
        });
        assert_eq!(gathering.await.unwrap(), 10);
    }

    #[tokio::test]
    async fn the_panic_of_an_essential_task_is_told_with_its_name_and_that_of_a_request_is_its_own() {
        let tasks = Tasks::default();
        tasks.spawn_request(async { panic!("one request") });
        tasks.spawn_essential("what ends", async {});
        tasks.stop().await;
        assert_eq!(tasks.failure(), None);

        let tasks = Tasks::default();
        tasks.spawn_essential(format!("timers of partition {}", 3), async { panic!("no row {}", 7) });
        while tasks.failure().is_none() {
            tokio::task::yield_now().await;
        }
        tasks.spawn_essential("later", async { panic!("too") });
        tasks.stop().await;
        assert_eq!(tasks.failure(), Some("timers of partition 3 panicked: no row 7"));
    }
}
