//! A lease call stands in the lines of its queues. All share one credit, so that no two of them lease for it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::Delivery;
use bravo_common::telemetry::events::RequestShed;
use bravo_model::{Code, Refusal};
use bravo_services::dispatch::{Credit, Dispatch, Profile, Sink, Waiter};
use tokio::sync::{SemaphorePermit, oneshot};

use super::lease::Ask;
use crate::app::App;

/// Longest wait for an ask that is under way when the time is over.
const LATE: Duration = Duration::from_secs(2);

/// A place among the calls that wait at this node.
pub(super) fn waiting_place(app: &App) -> Result<SemaphorePermit<'_>, Refusal> {
    app.waiting.try_acquire().map_err(|_| {
        RequestShed { reason: "limits.waiting_leases_max" }.emit();
        Refusal::retry_after(Code::Shed, "as many lease calls wait at this node as may", 1_000)
    })
}

/// Waits until the first delivery, `until`, or the node's leave.
pub(super) async fn first_delivery<'a>(
    app: &App,
    asks: &'a [Ask],
    until: Instant,
) -> Result<Option<(&'a Ask, Delivery)>, Refusal> {
    let Some((lease, card)) = asks.first() else { return Ok(None) };
    let _place = waiting_place(app)?;
    let _waiting = app.dispatch.workers.waits(card);
    let credit = Credit::once(lease.max);
    let mut lines: Vec<Waiting> = asks.iter().map(|ask| Waiting::begin(&app.dispatch, ask, &credit)).collect();
    let given = async {
        loop {
            credit.settled().await;
            if credit.is_closed() {
                return;
            }
            // One line had the credit in vain, and the others may have passed this call over for that.
            if asks.len() > 1 {
                app.dispatch.look_again(&asks.iter().map(|(lease, _)| lease.queue.clone()).collect::<Vec<_>>());
            }
        }
    };
    tokio::select! {
        biased;
        () = given => {}
        () = tokio::time::sleep_until(until.into()) => {}
        () = app.drain.cancelled() => {}
    }
    // A partition that is being asked for this worker may give jobs yet: better late than leased to nobody.
    credit.close();
    if credit.asked() > 0 {
        let answered = async {
            while credit.asked() > 0 {
                credit.settled().await;
            }
        };
        let _ = tokio::time::timeout(LATE, answered).await;
    }
    Ok(asks.iter().zip(&mut lines).find_map(|(ask, line)| Some((ask, line.given.try_recv().ok()?))))
}

/// Where a call waits for jobs of one queue. What comes when nobody waits any more is given back.
struct Waiting<'a> {
    dispatch: &'a Dispatch,
    given: oneshot::Receiver<Delivery>,
}

impl<'a> Waiting<'a> {
    fn begin(dispatch: &'a Arc<Dispatch>, (lease, card): &Ask, credit: &Arc<Credit>) -> Self {
        let (sender, given) = oneshot::channel();
        let waiter = Waiter {
            card: card.clone(),
            profile: Arc::new(Profile { project: lease.project.clone(), labels: lease.labels.clone() }),
            is_sticky: true,
            lease_ms: lease.lease_ms,
            credit: credit.clone(),
            sink: Sink::Once(sender),
        };
        dispatch.wait(&lease.queue, waiter);
        Self { dispatch, given }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.given.close();
        if let Ok(delivery) = self.given.try_recv() {
            self.dispatch.give_back(&delivery);
        }
    }
}
