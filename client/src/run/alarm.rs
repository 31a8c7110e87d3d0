//! Wakes the code of a run, and tells whether anything outside of the run could.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::task::AtomicWaker;

/// Between two looks whether a clone of the waker is left: longer each time.
const LOOK: Duration = Duration::from_millis(1);
const LOOK_MAX: Duration = Duration::from_secs(1);

/// What the code of a run is polled with.
///
/// Whatever may wake the code keeps a clone of its waker: a socket, a clock, a lock. What the run waits for at the cluster
/// keeps none. So while there is no clone, the code can do nothing before the cluster has something for it.
pub(super) struct Alarm {
    bell: Arc<Bell>,
    waker: Waker,
}

#[derive(Default)]
struct Bell {
    is_rung: AtomicBool,
    driver: AtomicWaker,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_rung.store(true, Ordering::Release);
        self.driver.wake();
    }
}

impl Alarm {
    pub(super) fn new() -> Self {
        let bell = Arc::<Bell>::default();
        Self { waker: bell.clone().into(), bell }
    }

    pub(super) fn waker(&self) -> &Waker {
        &self.waker
    }

    /// Whether a call is polled by the run itself, and not by something between them that has wakers of its own.
    pub(super) fn is_own(&self, waker: &Waker) -> bool {
        waker.will_wake(&self.waker)
    }

    pub(super) fn ring(&self) {
        self.bell.wake_by_ref();
    }

    /// Whether it rang since the last time that this was asked.
    pub(super) fn take(&self) -> bool {
        self.bell.is_rung.swap(false, Ordering::AcqRel)
    }

    pub(super) fn is_rung(&self) -> bool {
        self.bell.is_rung.load(Ordering::Acquire)
    }

    /// Whether something outside could wake the code, or just did.
    pub(super) fn is_held(&self) -> bool {
        let clones = Arc::strong_count(&self.bell);
        // Who let go of the last clone may have rung before.
        fence(Ordering::Acquire);
        clones > 2 || self.is_rung()
    }

    /// Ready when nothing outside could wake the code any more. A channel wakes it first and drops its clone later, on another
    /// thread. Nothing tells of that drop, so this looks again and again.
    pub(super) async fn released(&self) {
        let mut pause = LOOK;
        while self.is_held() {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LOOK_MAX);
        }
    }

    /// Ready when it has rung.
    pub(super) async fn rung(&self) {
        std::future::poll_fn(|context: &mut Context<'_>| {
            self.bell.driver.register(context.waker());
            if self.is_rung() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_may_wake_the_code_is_known_by_its_clone_of_the_waker() {
        let alarm = Alarm::new();
        assert!(!alarm.is_held());
        let socket = alarm.waker().clone();
        assert!(alarm.is_held() && alarm.is_own(&socket) && !alarm.is_own(Waker::noop()));
        socket.wake();
        assert!(alarm.is_held(), "it has not been looked at yet");
        assert!(alarm.take() && !alarm.take() && !alarm.is_held());
    }

    #[tokio::test]
    async fn a_clone_that_is_dropped_without_a_wake_is_noticed() {
        let alarm = Alarm::new();
        let channel = alarm.waker().clone();
        tokio::join!(alarm.released(), async { drop(channel) });
        assert!(!alarm.is_held());
    }
}
