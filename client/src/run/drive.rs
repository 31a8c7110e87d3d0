//! Runs the code of a run under one lease: polls it, lets it hear of what it waits for, and gives the lease back when only
//! the cluster can help it on.
//!
//! ```text
//!   poll the code ──► it waits ──► an entry for it is there? ── yes ──► poll again
//!                                    │ no
//!                                    ├── something else may wake it ──► wait for that
//!                                    └── nothing else can ──► park
//! ```

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bravo_api::{Code, proto};
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep_until, timeout};

use super::children::STARTED;
use super::exchange::Exchange;
use super::inner::Inner;
use super::state::End;
use super::{RunContext, Task};
use crate::worker::Ended;
use crate::{Error, Failure, JobContext, Output};

/// How long code may await something unknown beside its waits before it is parked all the same.
const PATIENCE: Duration = Duration::from_secs(30);
/// The same where something with wakers of its own polls the waits, such as a large `join_all`: most often there is nothing
/// else in there.
const PATIENCE_SHORT: Duration = Duration::from_secs(1);
/// Until a run comes back whose journal could not be read.
const AGAIN: Duration = Duration::from_secs(1);
/// How long a replay waits for the call that wrote a step to let go of the code's waker.
const RELEASE: Duration = Duration::from_millis(20);
/// Entries that the code hears of before other tasks have their turn.
const AT_ONCE: u32 = 64;

type Function = BoxFuture<'static, Result<Output, Failure>>;

/// Does a job as a run, to its end or until it is parked.
pub(crate) async fn execute(job: JobContext, exchange: Arc<Exchange>, task: &Task) -> Ended {
    let mut journal = job.take_journal().unwrap_or_default();
    let mut has_lost_children = false;
    loop {
        let run = match Inner::open(job.clone(), exchange.clone(), journal).await {
            Ok(run) => Arc::new(run),
            Err(error) => return Ended::Done(Err(Failure::not_now(format!("its journal: {error}"), AGAIN))),
        };
        if has_lost_children {
            run.state.lock().ignore(STARTED);
        }
        if let Some(replays) = &exchange.replays {
            replays.begin(job.id());
        }
        // Tasks that the code left behind hear that it is over, also if this here is dropped.
        let _over = Over(run.clone());
        let mut code = task(RunContext(run.clone()));
        let ended = tokio::select! {
            biased;
            () = job.lost() => Some(Ended::Gone),
            ended = run.drive(&mut code) => ended,
        };
        if let Some(ended) = ended {
            return ended;
        }
        if run.state.lock().has_lost_children && std::mem::replace(&mut has_lost_children, true) {
            return End::Refused("the cluster does not take what the run waits for".into()).into();
        }
        journal = proto::JournalPart { entries: Vec::new(), next: Some(0) };
    }
}

struct Over(Arc<Inner>);

impl Drop for Over {
    fn drop(&mut self) {
        self.0.over.cancel();
        self.0.state.lock().wake();
    }
}

impl Inner {
    /// How the lease ends; none: the code is to begin anew under the same lease.
    async fn drive(&self, code: &mut Function) -> Option<Ended> {
        let mut heard = 0;
        loop {
            self.alarm.take();
            let polled = code.as_mut().poll(&mut Context::from_waker(self.alarm.waker()));
            if let Poll::Ready(outcome) = polled {
                self.told.end().await;
                return self.returned(outcome);
            }
            if let Some(end) = self.state.lock().end.clone() {
                return Some(end.into());
            }
            if self.is_replayed_now().await {
                self.told.end().await;
                return self.check_replay().err().map(Ended::from);
            }
            if self.state.lock().deliver() {
                heard += 1;
                if heard % AT_ONCE == 0 {
                    tokio::task::yield_now().await;
                }
                continue;
            }
            if self.is_cancelled() {
                let why = self.job.cancellation();
                if why.release || !self.state.lock().cleans_up {
                    return Some(Ended::Done(Err(why)));
                }
                self.state.lock().cancel();
                continue;
            }
            if let Err(ended) = self.wait_for_more(Instant::now()).await {
                return Some(ended);
            }
            if self.state.lock().has_lost_children {
                return None;
            }
        }
    }

    /// What follows when the code has returned. A test replays it once more, unless it has done nothing new.
    fn returned(&self, outcome: Result<Output, Failure>) -> Option<Ended> {
        if let (Some(replays), Ok(_)) = (&self.exchange.replays, &outcome) {
            if let Err(end) = self.check_replay() {
                return Some(end.into());
            }
            if replays.is_due(self.job.id()) {
                return None;
            }
            replays.end(self.job.id());
        }
        Some(Ended::Done(outcome))
    }

    /// Whether a test has the code begin anew: it has finished a step, and works on nothing beside it.
    async fn is_replayed_now(&self) -> bool {
        let is_due = self.exchange.replays.as_ref().is_some_and(|replays| replays.is_due(self.job.id()));
        is_due && self.state.lock().is_between_steps() && timeout(RELEASE, self.alarm.released()).await.is_ok()
    }

    /// Ends a run that a test replays, if it has taken another way than before.
    fn check_replay(&self) -> Result<(), End> {
        let Some(replays) = &self.exchange.replays else { return Ok(()) };
        replays.difference(self.job.id(), &self.state.lock()).map_or(Ok(()), |why| Err(End::Refused(why)))
    }

    /// Whether the run is cancelled, and the code does not know.
    fn is_cancelled(&self) -> bool {
        self.job.is_cancelled() && !self.state.lock().is_cancelled
    }

    /// The code waits, since it was polled at this time. Returns when it is to be polled again, or with the end of the lease.
    async fn wait_for_more(&self, polled: Instant) -> Result<(), Ended> {
        let is_held = self.alarm.is_held();
        let (waits, patience, end, time) = {
            let state = self.state.lock();
            let patience = if state.has_strangers() { PATIENCE_SHORT } else { PATIENCE };
            let patience = Some(patience).filter(|_| !state.computes());
            (!state.waits_for_nothing(), patience, state.next_end(false), state.next_end(true))
        };
        if !is_held && !waits {
            return Err(Ended::Done(Err(Failure::new("the code waits for something that can never come"))));
        }
        let is_soon = time.is_some_and(|time| time <= polled + self.exchange.hold);
        if !is_held && !is_soon {
            return self.park().await;
        }
        let patient = patience.filter(|_| is_held && waits).map(|patience| polled + patience);
        let until = [end, patient].into_iter().flatten().min();
        tokio::select! {
            () = self.alarm.rung() => {
                // What it awaits may want other tasks to have their turn.
                tokio::task::yield_now().await;
                return Ok(());
            }
            () = self.alarm.released(), if is_held && patience.is_some() => return Ok(()),
            () = self.job.cancelled(), if !self.state.lock().is_cancelled => return Ok(()),
            () = sleep_until(until.unwrap_or(polled)), if until.is_some() => (),
        }
        let over = self.state.lock().ended(Instant::now());
        if !over.is_empty() {
            return self.try_write(over).await.map_err(Ended::from);
        }
        if patience == Some(PATIENCE) {
            tracing::warn!(run = self.job.id(), "it is parked although it awaits something that is no step");
        }
        self.park().await
    }

    /// Gives the lease back, unless something is there already that the code waits for.
    async fn park(&self) -> Result<(), Ended> {
        self.check_replay()?;
        // The cluster takes events only under the lease.
        self.told.end().await;
        self.job.leave(true);
        loop {
            let park = {
                let state = self.state.lock();
                proto::Park {
                    id: self.job.id().into(),
                    lease_token: self.job.lease_token(),
                    waits: state.waits(Instant::now()),
                    cleans_up: state.cleans_up,
                    cancel_known: state.is_cancelled,
                }
            };
            let is_known = park.cancel_known;
            let answer = self.exchange.parks.send(park).await;
            if self.misses_children(&answer) {
                self.job.leave(false);
                return Ok(());
            }
            let Some(result) = self.heard(answer).await? else { continue };
            if result.parked {
                return Err(Ended::Gone);
            }
            self.job.leave(false);
            if result.entries.is_empty() && (is_known || !result.cancel_requested) {
                return Err(Ended::Done(Err(Failure::new("the cluster neither parked the run nor let it go on"))));
            }
            self.state.lock().add(result.entries);
            return Ok(());
        }
    }

    /// Whether a park was refused because children are gone whose ids the journal has. A retry from the end of a child does
    /// that, and the code then begins anew and starts them again.
    fn misses_children(&self, answer: &Result<proto::RunResult, Error>) -> bool {
        let is_refused = answer.as_ref().is_ok_and(|result| result.code == Code::InvalidArgument.as_str());
        let mut state = self.state.lock();
        state.has_lost_children = is_refused && state.begin_with(STARTED).next().is_some();
        state.has_lost_children
    }
}

impl From<End> for Ended {
    fn from(end: End) -> Self {
        match end {
            End::Lost => Self::Gone,
            End::Refused(why) => Self::Done(Err(Failure::new(why).dead())),
        }
    }
}
