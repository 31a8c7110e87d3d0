//! A lease call with a minimum: it waits without holding jobs, and leases when there are enough or its wait ends.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::convert::leases::LeaseCall;
use bravo_model::Refusal;
use bravo_model::view::Minimum;
use bravo_services::dispatch::Undelivered;

use super::lease::{announce, first_jobs, wait_ends};
use super::lease_wait::waiting_place;
use crate::app::App;
use crate::call::Call;

/// What is left of the caller's time for the lease at the end of the wait, or half of a shorter time.
const LAST_LEASE: Duration = Duration::from_millis(250);

/// At least the minimum as soon as it is there, else what there is in the end.
pub(super) async fn enough_jobs(
    app: &Arc<App>,
    call: &Call,
    wanted: LeaseCall,
    minimum: Minimum,
) -> Result<Undelivered, Refusal> {
    let margin = LAST_LEASE.min(call.deadline.saturating_duration_since(Instant::now()) / 2);
    let until = wait_ends(app, call, wanted.wait_ms, margin);
    let at_once = LeaseCall { wait_ms: 0, ..wanted };
    if until <= Instant::now() {
        return first_jobs(app, call, at_once).await;
    }
    let _place = waiting_place(app)?;
    let (leases, cards): (Vec<_>, Vec<_>) = announce(app, call, at_once.clone()).into_iter().unzip();
    let _waiting = cards.first().map(|card| app.dispatch.workers.waits(card));
    let mut watch = app.dispatch.watch(leases, minimum);
    loop {
        let turn = tokio::select! {
            biased;
            () = tokio::time::sleep_until(until.into()) => None,
            () = app.drain.cancelled() => None,
            turn = watch.until_met() => Some(turn),
        };
        // The caller's key may have been revoked while it waited.
        if app.door.holds(&app.cluster, &call.caller).is_err() {
            return Ok(Undelivered::new(&app.dispatch));
        }
        let leased = first_jobs(app, call, at_once.clone()).await;
        // Where somebody else was faster the wait goes on. A part is not given back: its jobs would show an attempt.
        if turn.is_none() || leased.as_ref().is_ok_and(|leased| !leased.is_empty()) {
            return leased;
        }
    }
}
