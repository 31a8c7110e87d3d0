//! Purge and redrive: each partition does a bounded number of jobs in a round, until none is left or the call's time is over.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bravo_api::convert::reads::Freshness;
use bravo_cluster::Repeat;
use bravo_common::ids::partition_group;
use bravo_model::{Code, Command, Name, Refusal, Reply, rules};
use futures_util::future::try_join_all;

use super::{queues, wrong_reply};
use crate::app::App;
use crate::call::{Call, hash};

/// A sweep ends so long before its call, whose own refusal would not say how far it got.
const MARGIN: Duration = Duration::from_millis(5);

/// What is done to the jobs of a queue.
#[derive(Clone, Copy)]
pub(crate) enum Sweep {
    Purge,
    Redrive,
}

/// Purges or redrives in every partition; how many jobs that were.
pub(crate) async fn sweep(app: &Arc<App>, call: &Call, name: &Name, sweep: Sweep) -> Result<u64, Refusal> {
    call.names(name);
    // A replica may not know yet what was enqueued just now.
    queues::read(app, call, name, Freshness::Linearizable).await?;
    let round = |partition, round: u32, from| async move {
        let queue = name.clone();
        let command = match sweep {
            Sweep::Purge => Command::Purge(queue),
            Sweep::Redrive if app.cluster.rules() < rules::REDRIVE_FROM => Command::Redrive(queue),
            Sweep::Redrive => Command::RedriveFrom { queue, from },
        };
        // Each round is a write of its own under the key.
        let idempotency = call.remembered_part("", hash(&[name.as_str().as_bytes()]), &round.to_string());
        let envelope = call.envelope(Some(idempotency), command);
        app.cluster.propose(partition_group(partition), &envelope, Repeat::Safe, call.deadline).await
    };
    in_rounds(app.cluster.partitions(), call.deadline, round).await
}

/// `round` is given the partition, its own number, and the seq to go on from.
async fn in_rounds<F: Future<Output = Result<Reply, Refusal>>>(
    partitions: u16,
    deadline: Instant,
    round: impl Fn(u16, u32, u64) -> F,
) -> Result<u64, Refusal> {
    let (round, jobs) = (&round, &AtomicU64::new(0));
    let sweeps = (0..partitions).map(|partition| async move {
        let mut from = 0;
        for number in 0.. {
            // A call that is repeated under its key after an upgrade gets answers of both kinds.
            let (done, next) = match round(partition, number, from).await? {
                Reply::Swept { done, more } => (done, more.then_some(from)),
                Reply::Redriven { done, next } => (done, next),
                other => return Err(wrong_reply(&other)),
            };
            jobs.fetch_add(done, Ordering::Relaxed);
            let Some(next) = next else { break };
            from = next;
        }
        Ok(())
    });
    let until = deadline.checked_sub(MARGIN).unwrap_or(deadline);
    let ended = tokio::time::timeout_at(until.into(), try_join_all(sweeps)).await;
    let jobs = jobs.load(Ordering::Relaxed);
    let Ok(ended) = ended else {
        let detail = format!(
            "the time that the call may take is over after {jobs} jobs or more: call again for the rest, or give it more time"
        );
        return Err(Refusal::retry_after(Code::DeadlineExceeded, detail, 100));
    };
    ended.map(|_| jobs).map_err(Refusal::after_a_write)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two partitions, whose rounds do ten jobs. The second one has so many rounds, and never answers its sixth.
    async fn swept(rounds: u32) -> Result<u64, Refusal> {
        let round = |partition, number, _| async move {
            if number == 5 {
                std::future::pending::<()>().await;
            }
            Ok(Reply::Swept { done: 10, more: partition == 1 && number + 1 < rounds })
        };
        in_rounds(2, Instant::now() + 2 * MARGIN, round).await
    }

    #[tokio::test]
    async fn a_sweep_counts_the_jobs_of_all_rounds_also_when_its_time_is_over() {
        assert_eq!(swept(5).await, Ok(60));
        let refusal = swept(6).await.unwrap_err();
        assert!(refusal.code == Code::DeadlineExceeded && refusal.detail.contains("after 60 jobs"), "{refusal:?}");
    }

    #[tokio::test]
    async fn each_round_of_a_redrive_goes_on_where_the_last_one_stopped() {
        let round = |_, number, from| async move {
            Ok(match (number, from) {
                (0, 0) => Reply::Swept { done: 1, more: true },
                (1, 0) => Reply::Redriven { done: 0, next: Some(70) },
                (2, 70) => Reply::Redriven { done: 2, next: None },
                round => panic!("{round:?}"),
            })
        };
        assert_eq!(in_rounds(2, Instant::now() + Duration::from_secs(60), round).await, Ok(6));
    }
}
