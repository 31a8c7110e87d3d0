//! The worker's loop: one task that owns the leases, the outbox and the stream.

mod answers;
mod jobs;
mod stages;
mod stream;

use std::sync::Arc;
use std::time::Duration;

use bravo_api::{limits, proto};
use futures_util::future::BoxFuture;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};

use super::handlers::{Finished, Handlers};
use super::held::Held;
use super::outbox::Outbox;
use super::session::Session;
use super::{Config, Ended, Failure, Handler, JobContext, Output, Summary};
use crate::Error;
use crate::net::{Backoff, Detours, Nodes};
use stages::{LAST_STEP, Stage};

/// Progress is told at most this often.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// What the lease of a job is taken for before one came.
const LEASE: Duration = Duration::from_secs(30);

/// Busy machines let a process wait for so long now and then.
const STILL_MIN: Duration = Duration::from_secs(1);

enum Way {
    Closed { until: Instant },
    Opening(BoxFuture<'static, Result<Box<Session>, Error>>),
    Open(Box<Session>),
}

enum Event {
    Shutdown,
    Finished,
    Opened(Result<Box<Session>, Error>),
    Response(Result<Option<proto::WorkResponse>, tonic::Status>),
    Progress,
    Time,
}

pub(super) struct Runtime {
    nodes: Arc<Nodes>,
    config: Config,
    held: Held,
    outbox: Outbox,
    way: Way,
    /// Jobs that another node gave.
    detours: Detours,
    /// The last try to open a stream failed, and that was said.
    cut_off: bool,
    backoff: Backoff,
    stage: Stage,
    stage_ends: Option<Instant>,
    handlers: Handlers,
    /// Jobs that have a task: they wait for a slot, or are being worked on.
    busy: usize,
    finished: mpsc::UnboundedReceiver<Finished>,
    batch: Vec<Finished>,
    progress: Arc<Notify>,
    last_beat: Instant,
    next_beat: Instant,
    /// The lease of the jobs that came last.
    lease: Duration,
    /// When the loop went round last.
    turned: Instant,
    summary: Summary,
}

impl Runtime {
    pub(super) fn new(nodes: Arc<Nodes>, config: Config, handler: Handler) -> Self {
        let now = Instant::now();
        // Bounded by `busy`: each task sends once.
        let (finish, finished) = mpsc::unbounded_channel();
        Self {
            nodes,
            handlers: Handlers::new(handler, config.concurrency, finish),
            config,
            held: Held::default(),
            outbox: Outbox::default(),
            way: Way::Closed { until: now },
            detours: Detours::default(),
            cut_off: false,
            backoff: Backoff::default(),
            stage: Stage::Working,
            stage_ends: None,
            busy: 0,
            finished,
            batch: Vec::new(),
            progress: Arc::default(),
            last_beat: now,
            next_beat: now,
            lease: LEASE,
            turned: now,
            summary: Summary::default(),
        }
    }

    pub(super) async fn run(mut self, shutdown: impl Future<Output = ()>) -> Result<Summary, Error> {
        let mut shutdown = std::pin::pin!(shutdown);
        loop {
            let now = Instant::now();
            self.advance(now);
            self.beat(now);
            self.open(now);
            let blocked = self.send(now);
            if self.is_over() {
                self.leave().await;
                self.summary.unconfirmed = self.outbox.unconfirmed() as u64;
                return Ok(self.summary);
            }
            let event = self.next_event(now, blocked, shutdown.as_mut()).await;
            if self.stood_still(Instant::now()) {
                // What the stream has for this worker others have had since.
                self.lost(&Error::Unreachable("this process stood still for longer than a lease".into()));
                if matches!(event, Event::Response(_)) {
                    continue;
                }
            }
            match event {
                Event::Shutdown => self.enter(Stage::Stopping),
                Event::Finished => self.finish(),
                Event::Opened(Ok(session)) => self.opened(session),
                // Whoever still works ends first: what stands in between may be wrong for a moment.
                Event::Opened(Err(error)) if !error.is_retryable() && self.busy == 0 => return Err(error),
                Event::Opened(Err(error)) => {
                    // Once: it is tried until it succeeds.
                    if !std::mem::replace(&mut self.cut_off, true) {
                        tracing::warn!(%error, "no server takes this worker yet; trying again");
                    }
                    self.way = Way::Closed { until: Instant::now() + self.backoff.pause() };
                }
                Event::Response(Ok(Some(response))) => self.receive(response),
                Event::Response(Ok(None)) => self.lost(&Error::Broken("the node ended the stream".into())),
                Event::Response(Err(status)) => {
                    let error = Error::from(status);
                    if !error.is_retryable() && self.busy == 0 {
                        return Err(error);
                    }
                    self.lost(&error);
                }
                Event::Progress => self.next_beat = self.next_beat.min(self.last_beat + PROGRESS_EVERY),
                Event::Time => (),
            }
        }
    }

    async fn next_event(&mut self, now: Instant, blocked: bool, shutdown: impl Future<Output = ()>) -> Event {
        let wake = self.wake_at(now);
        let working = self.stage == Stage::Working;
        let way = &mut self.way;
        let from_way = async {
            match way {
                Way::Opening(opening) => Event::Opened(opening.await),
                Way::Open(session) if blocked => tokio::select! {
                    response = session.responses.message() => Event::Response(response),
                    // There is place for a message again; the loop sends it.
                    _ = session.requests.reserve() => Event::Time,
                },
                Way::Open(session) => Event::Response(session.responses.message().await),
                Way::Closed { .. } => std::future::pending().await,
            }
        };
        tokio::select! {
            () = shutdown, if working => Event::Shutdown,
            _ = self.finished.recv_many(&mut self.batch, limits::ACK_ITEMS_MAX) => Event::Finished,
            event = from_way => event,
            () = self.progress.notified() => Event::Progress,
            () = sleep_until(wake) => Event::Time,
        }
    }

    /// Whether this process was stopped or starved for longer than a lease.
    fn stood_still(&mut self, now: Instant) -> bool {
        now - std::mem::replace(&mut self.turned, now) > self.lease.max(STILL_MIN)
    }

    fn wake_at(&self, now: Instant) -> Instant {
        let open = match self.way {
            Way::Closed { until } => Some(until),
            _ => None,
        };
        let stop = match &self.way {
            Way::Open(session) if !session.stopped => session.stop_sent.map(|at| at + LAST_STEP),
            _ => None,
        };
        // What is in the past was seen to, or waits for something else than time.
        let others = [open, self.stage_ends, stop, self.outbox.wakes_at()].into_iter().flatten();
        // At least as often, so that standing still is noticed.
        let turn = now + self.lease / 2;
        others.filter(|at| *at > now).fold(self.next_beat.min(turn), Instant::min)
    }

    fn beat(&mut self, now: Instant) {
        if now < self.next_beat {
            return;
        }
        let ended = self.held.expire(now);
        if ended > 0 {
            tracing::warn!(ended, "leases ended before they could be prolonged");
            self.summary.lost += ended;
        }
        let mut period = self.held.period();
        if matches!(self.way, Way::Open(_)) {
            self.outbox.extend(self.held.beat(now));
        } else {
            // Leases may end while no node can be reached: look more often.
            period = period.min(Duration::from_millis(500));
        }
        self.last_beat = now;
        self.next_beat = now + period;
    }
}
