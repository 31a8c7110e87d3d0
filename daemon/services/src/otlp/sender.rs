//! Sends one signal's requests, one at a time, and counts what becomes of them.

use std::sync::Arc;
use std::time::Duration;

use bravo_common::telemetry::events::{Exported, ReceiverChanged};
use bytes::Bytes;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::answer::Failed;
use super::connection::Connection;
use super::queue::{Queue, Waiting};
use super::target::Target;

/// For how long a request is tried again, and the longest pause that a receiver may ask for. Meanwhile the queue takes what comes.
const PATIENCE: Duration = Duration::from_secs(60);
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// Receivers over gRPC take 4 MiB unless they are told otherwise.
pub(super) const REQUEST_BYTES_MAX: usize = 3 << 20;

/// An encoded request of OTLP.
pub(super) struct Request {
    pub(super) bytes: Bytes,
    /// The spans, data points or lines in it.
    pub(super) count: usize,
}

/// The way to one receiver.
pub(super) struct Sender {
    signal: &'static str,
    connection: Connection,
    /// Trouble was told of, and has not ended.
    is_failing: bool,
    /// The end of the pause after a failure. It holds for the next request too.
    not_before: Instant,
}

impl Sender {
    pub(super) fn new(target: Target) -> Self {
        let (signal, not_before) = (target.signal.name(), Instant::now());
        Self { signal, connection: Connection::new(target), is_failing: false, not_before }
    }

    /// Empties a queue until the process is closing and nothing is left.
    pub(super) async fn drain<W: Waiting>(
        mut self,
        queue: Arc<Queue<W>>,
        mut encode: impl FnMut(W::Batch) -> Vec<Request>,
        closing: CancellationToken,
    ) {
        loop {
            let is_closing = closing.run_until_cancelled(queue.due()).await.is_none();
            let batch = queue.take();
            if batch.is_none() && is_closing {
                return;
            }
            for request in batch.map(&mut encode).unwrap_or_default() {
                self.send(request, PATIENCE, &closing).await;
            }
        }
    }

    /// Tries until the receiver takes the request or refuses it for good, or for so long; once more when `closing`.
    pub(super) async fn send(&mut self, request: Request, patience: Duration, closing: &CancellationToken) {
        let body = self.connection.body(request.bytes).await;
        let (mut first_try, mut pause) = (None, FIRST_PAUSE);
        let (lost, reason) = loop {
            if Instant::now() < self.not_before {
                closing.run_until_cancelled(tokio::time::sleep_until(self.not_before)).await;
            }
            let first_try = *first_try.get_or_insert_with(Instant::now);
            let sent = self.connection.send(&body).await;
            self.tell(sent.as_ref().err().map(Failed::detail));
            match sent {
                Ok(()) => break (0, "rejected"),
                Err(Failed::Rejected { count, .. }) => break (count.min(request.count), "rejected"),
                Err(Failed::ForNow { retry_after, .. }) => {
                    // Nodes that lost their receiver together do not come back together.
                    let own = pause.mul_f64(rand::random_range(0.5..1.0));
                    self.not_before = Instant::now() + own.max(retry_after.unwrap_or_default().min(PATIENCE));
                    if closing.is_cancelled() || first_try.elapsed() >= patience {
                        break (request.count, "unreachable");
                    }
                    pause = (pause * 2).min(PAUSE_MAX);
                }
            }
        };
        Exported { signal: self.signal, count: request.count - lost, lost: None }.emit();
        Exported { signal: self.signal, count: lost, lost: Some(reason) }.emit();
    }

    /// One line when trouble begins, and one when it ends.
    fn tell(&mut self, error: Option<&str>) {
        if std::mem::replace(&mut self.is_failing, error.is_some()) != error.is_some() {
            ReceiverChanged { signal: self.signal, error }.emit();
        }
    }
}

/// Cuts messages into runs that fit into one request each.
pub(super) fn split<M: prost::Message>(messages: impl IntoIterator<Item = M>) -> Vec<Vec<M>> {
    let (mut runs, mut bytes) = (Vec::<Vec<M>>::new(), 0);
    for message in messages {
        let own = message.encoded_len();
        bytes += own;
        match runs.last_mut() {
            Some(run) if bytes <= REQUEST_BYTES_MAX => run.push(message),
            _ => {
                bytes = own;
                runs.push(vec![message]);
            }
        }
    }
    runs
}
