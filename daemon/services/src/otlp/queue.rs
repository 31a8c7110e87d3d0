//! What waits to be sent.

use std::collections::VecDeque;
use std::time::Duration;

use bravo_common::telemetry::events::Exported;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::target::Signal;

/// How items are gathered.
#[derive(Clone, Copy)]
pub(super) struct Batches {
    pub(super) waiting_max: usize,
    pub(super) batch_max: usize,
    /// How long a batch that is not full waits for more.
    pub(super) delay: Duration,
}

/// How a queue keeps its items.
pub(super) trait Waiting {
    /// Some of them, on their way out.
    type Batch;

    fn count(&self) -> usize;

    /// The oldest, at most so many; none if nothing waits.
    fn take(&mut self, max: usize) -> Option<Self::Batch>;
}

impl<T> Waiting for VecDeque<T> {
    type Batch = Vec<T>;

    fn count(&self) -> usize {
        self.len()
    }

    fn take(&mut self, max: usize) -> Option<Vec<T>> {
        (!self.is_empty()).then(|| self.drain(..max.min(self.len())).collect())
    }
}

/// A bounded queue that many fill and one empties.
pub(super) struct Queue<W> {
    signal: Signal,
    batches: Batches,
    items: Mutex<W>,
    has_batch: Notify,
}

impl<W: Waiting> Queue<W> {
    pub(super) fn new(signal: Signal, batches: Batches, empty: W) -> Self {
        Self { signal, batches, items: Mutex::new(empty), has_batch: Notify::new() }
    }

    /// Takes as many as there is room for, and counts the others.
    pub(super) fn add<T>(&self, new: impl ExactSizeIterator<Item = T>)
    where
        W: Extend<T>,
    {
        let mut items = self.items.lock();
        let (before, room) = (items.count(), self.batches.waiting_max.saturating_sub(items.count()));
        let lost = new.len().saturating_sub(room);
        items.extend(new.take(room));
        let has_filled = before < self.batches.batch_max && items.count() >= self.batches.batch_max;
        drop(items);
        if has_filled {
            self.has_batch.notify_one();
        }
        if lost > 0 {
            Exported { signal: self.signal.name(), count: lost, lost: Some("queue_full") }.emit();
        }
    }

    /// Ready when a batch is full, or has waited long enough.
    pub(super) async fn due(&self) {
        let full = async {
            while self.items.lock().count() < self.batches.batch_max {
                self.has_batch.notified().await;
            }
        };
        let _ = tokio::time::timeout(self.batches.delay, full).await;
    }

    /// The oldest items.
    pub(super) fn take(&self) -> Option<W::Batch> {
        self.items.lock().take(self.batches.batch_max)
    }
}
