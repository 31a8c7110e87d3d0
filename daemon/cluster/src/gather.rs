//! Who makes one entry or packet of many calls first lets the node read the calls that have reached its sockets.
//!
//! tokio looks at sockets only now and then while tasks are ready. So a busy node would send what one burst of tasks gave, and
//! find the next calls a moment too late.

use std::time::Duration;

use tokio::time::Instant;

/// No further turn begins after this long, since under overload each waits for thousands of tasks.
const READING_MAX: Duration = Duration::from_millis(2);

/// Gives the runtime up to so many turns to poll its sockets, and to run the tasks which that wakes. It never sleeps: on an idle
/// node a turn is one system call.
pub(crate) async fn let_calls_arrive(turns: usize) {
    let until = Instant::now() + READING_MAX;
    for _ in (0..turns).take_while(|_| Instant::now() < until) {
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use bravo_common::tasks::let_others_run;
    use tokio::net::UnixDatagram;

    use super::*;

    /// Whether a task that waits at a socket has read what was sent to it before this wait.
    async fn is_read_during(wait: impl Future) -> bool {
        let (caller, node) = UnixDatagram::pair().unwrap();
        let reader = tokio::spawn(async move { node.recv(&mut [0]).await });
        caller.send(b"x").await.unwrap();
        wait.await;
        reader.is_finished()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn calls_in_sockets_are_read_which_ready_tasks_alone_would_miss() {
        let compared = tokio::spawn(async {
            // A pause of the machine may end any one wait early.
            for _ in 0..100 {
                if is_read_during(let_calls_arrive(4)).await && !is_read_during(let_others_run()).await {
                    return true;
                }
            }
            false
        });
        assert!(compared.await.unwrap());
    }

    #[tokio::test]
    async fn no_turn_begins_when_the_time_is_over() {
        let mut waiting = std::pin::pin!(let_calls_arrive(usize::MAX));
        if futures_util::poll!(&mut waiting).is_pending() {
            tokio::time::sleep(READING_MAX).await;
            assert!(futures_util::poll!(waiting).is_ready());
        }
    }
}
