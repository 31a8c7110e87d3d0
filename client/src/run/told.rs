//! What steps tell those who watch, while they work.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bravo_api::{limits, proto};
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use proto::emitted::What;
use tokio::sync::Notify;

use super::call::Scope;
use crate::net::background;
use crate::{Client, JobContext};

/// Events that may be on their way before the code waits.
const AHEAD_MAX: usize = 1_000;
/// Bytes of one call. Any single event has fewer.
const CALL_BYTES_MAX: usize = 1 << 20;
/// How long the end of a run waits for its last events.
const LAST: Duration = Duration::from_secs(5);

/// Events of one run on their way. They may be lost: the journal has what counts.
pub(super) struct Told {
    client: Client,
    job: JobContext,
    events: Mutex<Events>,
    sent: Notify,
}

#[derive(Default)]
struct Events {
    waiting: Vec<proto::Emitted>,
    is_sending: bool,
    /// The last attempts of steps that told something.
    attempts: HashMap<String, u64>,
}

impl Told {
    pub(super) fn new(client: &Client, job: &JobContext) -> Self {
        Self { client: client.clone(), job: job.clone(), events: Mutex::default(), sent: Notify::new() }
    }

    /// An attempt of a step begins. What the one before it told does not count, even if this one tells nothing.
    pub(super) fn begin(self: &Arc<Self>, Scope { step, attempt }: &Scope) {
        let mut events = self.events.lock();
        if let Some(last) = events.attempts.get_mut(step) {
            *last = *attempt;
            self.add(&mut events, step.clone(), What::Reset(true));
        }
    }

    /// Sends JSON soon. Each attempt begins with a word that what came before it does not count.
    pub(super) async fn tell(self: &Arc<Self>, Scope { step, attempt }: Scope, text: Bytes) {
        // The cluster takes no event without a step, so the run's own code goes by the name of its queue.
        let step = if step.is_empty() { self.job.queue().to_owned() } else { step };
        {
            let mut events = self.events.lock();
            if events.attempts.insert(step.clone(), attempt) != Some(attempt) {
                self.add(&mut events, step.clone(), What::Reset(true));
            }
            self.add(&mut events, step, What::Data(text));
        }
        self.until(|events| events.waiting.len() < AHEAD_MAX).await;
    }

    /// Returns when all is sent, or soon.
    pub(super) async fn end(&self) {
        drop(tokio::time::timeout(LAST, self.until(|events| !events.is_sending)).await);
    }

    fn add(self: &Arc<Self>, events: &mut Events, step: String, what: What) {
        events.waiting.push(proto::Emitted { step, what: Some(what) });
        if !std::mem::replace(&mut events.is_sending, true) {
            background::spawn(self.clone().send());
        }
    }

    async fn until(&self, is_so: impl Fn(&Events) -> bool) {
        loop {
            let mut sent = std::pin::pin!(self.sent.notified());
            sent.as_mut().enable();
            if is_so(&self.events.lock()) {
                return;
            }
            sent.await;
        }
    }

    async fn send(self: Arc<Self>) {
        loop {
            let events = self.events.lock().take();
            self.sent.notify_waiters();
            let count = events.len();
            if count == 0 {
                return;
            }
            if let Err(error) = self.client.emit(self.job.id(), self.job.lease_token(), events).await {
                tracing::info!(%error, events = count, "what a run told is lost");
            }
        }
    }
}

impl Events {
    /// As many as one call has room for. If there are none, the sending is over.
    fn take(&mut self) -> Vec<proto::Emitted> {
        let mut bytes = 0;
        let fitting = self.waiting.iter().take(limits::EMITTED_MAX).take_while(|event| {
            bytes += event.encoded_len();
            bytes <= CALL_BYTES_MAX
        });
        let count = fitting.count();
        self.is_sending = count > 0;
        self.waiting.drain(..count).collect()
    }
}
