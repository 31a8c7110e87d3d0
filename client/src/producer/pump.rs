//! The producer's task: makes batches, sends them, sends them again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bravo_api::proto::enqueue_result::Outcome;
use bravo_api::{Code, Refusal, proto};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::Options;
use super::batch::{Batch, Entry, Verdict};
use super::relay::Relays;
use super::session::Session;
use crate::Error;
use crate::net::{Backoff, Detours, Nodes};

/// Answers that were no answer, in a row, after which another node is tried.
const FAILURES_MAX: u32 = 3;
/// Or after one that took so long: the node waited for a leader that others may know.
const SLOW: Duration = Duration::from_secs(5);
const IDLE: Duration = Duration::from_secs(3_600);

/// The producer's task. Batches are in `waiting` or in `sent`; their number is bounded.
pub(super) struct Pump {
    nodes: Arc<Nodes>,
    options: Options,
    inbox: mpsc::UnboundedReceiver<Entry>,
    /// No producer is left.
    closed: bool,
    /// Did not fit into the last batch, and starts the next one.
    held_over: Option<Entry>,
    /// What the keys of its batches begin with.
    name: Arc<str>,
    waiting: VecDeque<Batch>,
    sent: BTreeMap<u64, Batch>,
    next_id: u64,
    relays: Relays,
    way: Way,
    /// Answers that another node gave.
    detours: Detours,
    backoff: Backoff,
    /// Why there is no session, or why batches were not answered.
    last_error: Option<Error>,
}

enum Way {
    Closed { until: Instant },
    Opening(BoxFuture<'static, Result<Box<Session>, Error>>),
    Open(Box<Session>),
}

enum Event {
    Entry(Option<Entry>),
    Opened(Result<Box<Session>, Error>),
    Answer(Result<Option<proto::EnqueueResult>, tonic::Status>),
    Time,
}

impl Pump {
    pub(super) fn new(nodes: Arc<Nodes>, options: Options, inbox: mpsc::UnboundedReceiver<Entry>) -> Self {
        Self {
            nodes,
            options,
            inbox,
            closed: false,
            held_over: None,
            name: crate::random_id().simple().to_string().into(),
            waiting: VecDeque::new(),
            sent: BTreeMap::new(),
            next_id: 1,
            relays: Relays::default(),
            way: Way::Closed { until: Instant::now() },
            detours: Detours::default(),
            backoff: Backoff::default(),
            last_error: None,
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            let now = Instant::now();
            self.relays.expire(now);
            self.expire(now);
            self.make_batches(now);
            self.open(now);
            self.send(now);
            if self.closed && self.held_over.is_none() && self.waiting.is_empty() && self.sent.is_empty() {
                return;
            }
            match self.next_event(now).await {
                Event::Entry(Some(entry)) => self.held_over = Some(entry),
                Event::Entry(None) => self.closed = true,
                Event::Opened(Ok(session)) => self.way = Way::Open(session),
                Event::Opened(Err(error)) => self.not_opened(error),
                Event::Answer(Ok(Some(result))) => self.answered(result),
                Event::Answer(Ok(None)) => self.lost(Error::Broken("the node ended the stream".into())),
                Event::Answer(Err(status)) => self.lost(status.into()),
                Event::Time => (),
            }
        }
    }

    async fn next_event(&mut self, now: Instant) -> Event {
        let wake = self.wake_at(now);
        let takes = !self.closed && self.held_over.is_none() && self.has_place(now);
        let way = &mut self.way;
        let from_way = async {
            match way {
                Way::Opening(opening) => Event::Opened(opening.await),
                Way::Open(session) => Event::Answer(session.answers.message().await),
                Way::Closed { .. } => std::future::pending().await,
            }
        };
        tokio::select! {
            entry = self.inbox.recv(), if takes => Event::Entry(entry),
            event = from_way => event,
            () = sleep_until(wake) => Event::Time,
        }
    }

    /// Batches that are to wait, since they were refused, are in nobody's way.
    fn has_place(&self, now: Instant) -> bool {
        self.waiting.iter().filter(|batch| batch.due <= now).count() + self.sent.len() < self.options.in_flight
    }

    /// Makes batches of what waits, as long as there is place for one more.
    fn make_batches(&mut self, now: Instant) {
        while self.has_place(now) {
            let mut entries: Vec<Entry> = Vec::new();
            let (mut jobs, mut bytes) = (0, 0);
            while let Some(entry) = self.held_over.take().or_else(|| self.inbox.try_recv().ok()) {
                let fits = jobs + entry.jobs.len() <= self.options.batch_jobs
                    && bytes + entry.bytes <= self.options.batch_bytes;
                if !fits && !entries.is_empty() {
                    self.held_over = Some(entry);
                    break;
                }
                jobs += entry.jobs.len();
                bytes += entry.bytes;
                entries.push(entry);
            }
            if entries.is_empty() {
                return;
            }
            self.waiting.push_back(Batch::new(&self.name, entries, now));
        }
    }

    /// Opens a stream when there is something to send and no pause to keep.
    fn open(&mut self, now: Instant) {
        if matches!(&self.way, Way::Open(session) if self.sent.is_empty() && session.moves_until(now).is_some()) {
            self.way = Way::Closed { until: now };
        }
        if let Way::Closed { until } = self.way
            && until <= now
            && !self.waiting.is_empty()
        {
            let depth = self.options.in_flight;
            self.way = Way::Opening(Session::open(self.nodes.clone(), depth).boxed());
        }
    }

    /// Sends what is due.
    fn send(&mut self, now: Instant) {
        let Way::Open(session) = &self.way else { return };
        if session.moves_until(now).is_some() {
            return;
        }
        for _ in 0..self.waiting.len() {
            let Some(mut batch) = self.waiting.pop_front() else { return };
            // Refused batches can be split into more than may be under way at once.
            let may_go = batch.due <= now && self.sent.len() < self.options.in_flight;
            let place = if may_go { session.batches.try_reserve().ok() } else { None };
            let Some(place) = place else {
                self.waiting.push_back(batch);
                continue;
            };
            place.send(batch.message(self.next_id));
            batch.due = now;
            self.sent.insert(self.next_id, batch);
            self.next_id += 1;
        }
    }

    fn answered(&mut self, result: proto::EnqueueResult) {
        let Some(batch) = self.sent.remove(&result.id) else { return };
        if !result.key_prefix.is_empty() {
            self.name = result.key_prefix.into();
        }
        let error = match result.outcome {
            Some(Outcome::Enqueued(response)) => {
                if let Way::Open(session) = &mut self.way {
                    session.proven = true;
                    let now = Instant::now();
                    if self.detours.note(&result.leader, now) && self.nodes.approach(&session.url, &result.leader) {
                        self.detours.moved(now);
                        session.moves = Some(now);
                    }
                }
                self.backoff.reset();
                return batch.settle(response.jobs, &mut self.relays);
            }
            Some(Outcome::Problem(problem)) => Error::Refused(Refusal::from(problem)),
            None => Error::Broken("an answer of a newer version".into()),
        };
        tracing::debug!(%error, "a batch was not taken in");
        self.last_error = Some(error.clone());
        let now = Instant::now();
        let (of_the_node, slow) = (error.is_of_the_node(), now.saturating_duration_since(batch.due) > SLOW);
        if let Verdict::Again(batches) = batch.refused(error.clone(), now) {
            let stuck = of_the_node
                && (slow || batches.iter().any(|batch| batch.failures > 0 && batch.failures % FAILURES_MAX == 0));
            self.waiting.extend(batches);
            match &mut self.way {
                // Batches that are lost with a stream may have been carried out, so they could not be split if they are shed.
                Way::Open(session) if stuck && error.code() == Some(Code::Shed) && !self.sent.is_empty() => {
                    self.nodes.leave(&session.url);
                    session.moves = Some(now);
                }
                _ if stuck => self.lost(error),
                _ => {}
            }
        }
    }

    /// The session is over: what was not answered goes to another node, under the same keys.
    fn lost(&mut self, error: Error) {
        let Way::Open(session) = &self.way else { return };
        tracing::debug!(url = &*session.url, %error, unanswered = self.sent.len(), "the enqueue stream is lost");
        match &error {
            Error::Broken(_) | Error::TimedOut(_) => self.nodes.failed(&session.url),
            _ => self.nodes.leave(&session.url),
        }
        let now = Instant::now();
        let pause = if session.proven { Duration::ZERO } else { self.backoff.pause() };
        self.way = Way::Closed { until: now + pause };
        for (_, mut batch) in std::mem::take(&mut self.sent) {
            batch.unknown = true;
            batch.due = now;
            self.waiting.push_back(batch);
        }
        if error.is_retryable() {
            self.last_error = Some(error);
        } else {
            self.fail_all(&error);
        }
    }

    fn not_opened(&mut self, error: Error) {
        self.way = Way::Closed { until: Instant::now() + self.backoff.pause() };
        if error.is_retryable() {
            self.last_error = Some(error);
        } else {
            self.fail_all(&error);
        }
    }

    fn fail_all(&mut self, error: &Error) {
        for batch in self.waiting.drain(..) {
            batch.fail(error);
        }
    }

    /// Tells callers whose time is up.
    fn expire(&mut self, now: Instant) {
        let unreachable = matches!(&self.last_error, Some(Error::Unreachable(_))) && !matches!(self.way, Way::Open(_));
        let patience = self.options.patience;
        let late = Error::TimedOut("the batch was not answered before its deadline".into());
        let expired: Vec<(u64, Batch)> = self.sent.extract_if(.., |_, batch| batch.end <= now).collect();
        let mut is_silent = false;
        for (id, mut batch) in expired {
            batch.unknown = true;
            match batch.expired(&late, now) {
                // The others still wait for the answer.
                Some(batch) => drop(self.sent.insert(id, batch)),
                None => is_silent = true,
            }
        }
        if is_silent {
            self.lost(late.clone());
        }
        for _ in 0..self.waiting.len() {
            let Some(batch) = self.waiting.pop_front() else { return };
            let why = self.last_error.as_ref().unwrap_or(&late);
            if unreachable && batch.made + patience <= now {
                batch.fail(why);
            } else if batch.end <= now {
                self.waiting.extend(batch.expired(why, now));
            } else {
                self.waiting.push_back(batch);
            }
        }
    }

    fn wake_at(&self, now: Instant) -> Instant {
        let patience = self.options.patience;
        let sent = self.sent.values().map(|batch| batch.end);
        let waiting = self.waiting.iter().flat_map(|batch| [batch.end, batch.due, batch.made + patience]);
        let open = match &self.way {
            Way::Closed { until } if !self.waiting.is_empty() => Some(*until),
            Way::Open(session) => session.moves_until(now),
            _ => None,
        };
        // What is in the past was seen to, or waits for something else than time.
        sent.chain(waiting).chain(open).chain(self.relays.wakes_at()).filter(|at| *at > now).min().unwrap_or(now + IDLE)
    }
}
