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

/// A bounded queue that many fill and one empties.
pub(super) struct Queue<T> {
    signal: Signal,
    batches: Batches,
    items: Mutex<VecDeque<T>>,
    has_batch: Notify,
}

impl<T> Queue<T> {
    pub(super) fn new(signal: Signal, batches: Batches) -> Self {
        Self { signal, batches, items: Mutex::default(), has_batch: Notify::new() }
    }

    /// Takes as many as there is room for, and counts the others.
    pub(super) fn add(&self, new: impl ExactSizeIterator<Item = T>) {
        let mut items = self.items.lock();
        let (before, room) = (items.len(), self.batches.waiting_max.saturating_sub(items.len()));
        let lost = new.len().saturating_sub(room);
        items.extend(new.take(room));
        let has_filled = before < self.batches.batch_max && items.len() >= self.batches.batch_max;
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
            while self.items.lock().len() < self.batches.batch_max {
                self.has_batch.notified().await;
            }
        };
        let _ = tokio::time::timeout(self.batches.delay, full).await;
    }

    /// The oldest items.
    pub(super) fn take(&self) -> Vec<T> {
        let mut items = self.items.lock();
        let count = items.len().min(self.batches.batch_max);
        items.drain(..count).collect()
    }
}
