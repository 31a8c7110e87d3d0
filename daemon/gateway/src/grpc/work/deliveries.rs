//! Jobs on their way to a worker. Its credit stands in line at every queue that it serves.
//!
//! ```text
//!   credit ──► reserve ──► window ──► lines at the queues' dispatchers
//!                            ▲                    │ deliveries
//!                            └──── sent ◄─────────┘──► the worker
//! ```
//!
//! Only a window of the credit stands in line, and it is shut while many bytes wait. So a worker that does not read holds
//! a bounded number of jobs and bytes here, however much it once granted.

use bravo_api::convert::leases;
use bravo_api::proto::{self, work_response::Message as Said};
use bravo_cluster::protocol::Delivery;
use bravo_common::ids::partition_group;
use bravo_services::dispatch::streams::Unwanted;
use bravo_services::dispatch::{Sink, Undelivered, Waiter};

use super::{End, Session, UNREAD_MAX, WINDOW_JOBS};
use crate::service::lease;

impl Session {
    /// No more jobs; what is already leased for the worker still comes, then this is said.
    pub(super) fn farewell(&mut self, said: Said) {
        self.credit.close();
        self.reserve = 0;
        self.farewells.push_back(said);
        self.report();
    }

    /// The worker itself takes no more jobs, at whatever node.
    pub(super) fn leaves(&self) {
        self.report();
        self.app.dispatch.workers.leaves(&self.card);
    }

    /// What it has to do, and whether it takes more: now, or when it has done that.
    pub(super) fn report(&self) {
        let takes = !self.credit.is_closed() && (self.reserve > 0 || self.exposed > 0 || self.in_flight > 0);
        self.app.dispatch.workers.holds(&self.card, self.in_flight, takes);
    }

    pub(super) async fn say_farewells(&mut self) -> Result<(), End> {
        while !self.farewells.is_empty() && self.credit.asked() == 0 {
            self.deliver_all().await?;
            if let Some(said) = self.farewells.pop_front() {
                self.say(said).await?;
            }
        }
        Ok(())
    }

    /// Moves credit from the reserve to the window, and waits at each queue where nobody waits for it.
    pub(super) fn stand_in_line(&mut self) {
        let more = self.reserve.min(WINDOW_JOBS.saturating_sub(self.exposed));
        self.reserve -= more;
        self.exposed += more;
        self.credit.grant(more);
        if self.credit.open() == 0 {
            return;
        }
        let mut woken = 0;
        for (queue, in_line) in &self.lines {
            if in_line.step_in() {
                woken += 1;
                let waiter = Waiter {
                    card: self.card.clone(),
                    profile: self.profile.clone(),
                    is_sticky: true,
                    lease_ms: self.worker.lease_ms,
                    credit: self.credit.clone(),
                    sink: Sink::Stream(self.sender.clone(), in_line.clone()),
                };
                self.app.dispatch.wait(queue, waiter);
            }
        }
        if woken > 1 {
            // The line that runs first may take all the credit, and which one that is follows from their order.
            self.lines.rotate_left(1);
        }
    }

    /// Tells the worker what nobody wants any more, after the jobs themselves.
    pub(super) async fn cancel(&mut self, cancels: Vec<Unwanted>) -> Result<(), End> {
        self.deliver_all().await?;
        let leases = cancels.into_iter().map(|unwanted| leases::held(unwanted.job, unwanted.token)).collect();
        self.say(Said::CancelRequested(proto::CancelRequested { leases })).await
    }

    async fn deliver_all(&mut self) -> Result<(), End> {
        while let Ok(delivery) = self.deliveries.try_recv() {
            self.deliver(delivery).await?;
        }
        Ok(())
    }

    pub(super) async fn deliver(&mut self, delivery: Delivery) -> Result<(), End> {
        let jobs = u32::try_from(delivery.jobs.len()).unwrap_or(u32::MAX);
        self.credit.sends(delivery.payload_bytes());
        let leader = self.app.cluster.led_at(partition_group(delivery.partition));
        let mut leased = Undelivered::new(&self.app.dispatch);
        leased.add(delivery);
        // The jobs are the worker's only when there is room for the message.
        let Ok(Ok(room)) = tokio::time::timeout(UNREAD_MAX, self.out.reserve()).await else { return Err(End::Gone) };
        let message = Said::Jobs(proto::Delivery { jobs: lease::taken(leased), leader });
        room.send(Ok(proto::WorkResponse { message: Some(message) }));
        self.exposed = self.exposed.saturating_sub(jobs);
        self.in_flight = self.in_flight.saturating_add(jobs);
        self.report();
        self.stand_in_line();
        Ok(())
    }
}
