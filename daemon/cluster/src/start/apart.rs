//! Async work that computes for seconds, such as applying a log. Futures of one task would only take turns at it, and so would
//! tasks on a machine with two cores, whose runtime has one thread.

use std::future::poll_fn;
use std::panic::resume_unwind;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::raft::state::aside;

/// Runs `work` on a thread that has nothing else to do. Its panic is the caller's, and it ends when the caller stops waiting.
/// An error means that the runtime is shutting down.
pub(super) async fn apart<T: Send + 'static>(mut work: BoxFuture<'static, T>) -> Result<T, JoinError> {
    let task = tokio::spawn(poll_fn(move |context| aside(|| work.poll_unpin(context))));
    match AbortOnDropHandle::new(task).await {
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::time::Duration;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn two_that_keep_their_threads_run_at_the_same_time() {
        let meet = async |tell: Sender<()>, hear: Receiver<()>| {
            tokio::task::yield_now().await;
            tell.send(()).is_ok() && hear.recv_timeout(Duration::from_secs(30)).is_ok()
        };
        let ((to_one, one), (to_other, other)) = (channel(), channel());
        let met = tokio::try_join!(apart(meet(to_other, one).boxed()), apart(meet(to_one, other).boxed()));
        assert_eq!(met.unwrap(), (true, true));
    }

    #[tokio::test]
    async fn work_ends_when_nobody_waits_for_it() {
        let (mut sender, never) = tokio::sync::oneshot::channel::<()>();
        assert!(apart(never.boxed()).now_or_never().is_none());
        tokio::time::timeout(Duration::from_secs(30), sender.closed()).await.expect("it is dropped");
    }

    #[tokio::test]
    #[should_panic(expected = "half an entry")]
    async fn a_panic_is_not_taken_for_damage_that_could_be_repaired() {
        let _ = apart::<()>(async { panic!("half an entry") }.boxed()).await;
    }
}
