//! How many jobs a worker takes, shared by everything that asks on its behalf.
//!
//! ```text
//!   grant ──► open ──take──► asked ──settle──► used by a delivery
//!              ▲                │
//!              └─── unused ─────┘      (forgotten once closed)
//! ```
//!
//! One worker's credit may stand in line at several queues; it is taken only when a partition is
//! asked, so that it is never promised twice, and never stuck where there is nothing. A remote worker's is shut
//! while many bytes wait to be sent to it.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Payload bytes that wait to be sent to a worker, from which on nothing more is asked for it.
const UNSENT_BYTES_MAX: usize = 16 << 20;

/// A worker's credit.
#[derive(Debug, Default)]
pub struct Credit {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    open: u32,
    asked: u32,
    closed: bool,
    /// It is for one answer.
    is_once: bool,
    /// None: they are not counted, since nobody would say when they are sent.
    unsent_bytes: Option<usize>,
}

impl State {
    fn open(&self) -> u32 {
        if (self.is_once && self.asked > 0) || self.unsent_bytes >= Some(UNSENT_BYTES_MAX) { 0 } else { self.open }
    }
}

impl Credit {
    /// Credit for `jobs` jobs.
    pub fn new(jobs: u32) -> Arc<Self> {
        let this = Arc::new(Self::default());
        this.grant(jobs);
        this
    }

    /// Credit for one answer of up to `jobs` jobs: one partition is asked at a time, and the first that gives any closes it.
    pub fn once(jobs: u32) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State { open: jobs, is_once: true, ..State::default() }), ..Self::default() })
    }

    /// No credit yet, of a worker that may be slow to read. Its owner says what it [`sends`](Self::sends).
    pub fn remote() -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State { unsent_bytes: Some(0), ..State::default() }), ..Self::default() })
    }

    /// The worker takes that many more.
    pub fn grant(&self, jobs: u32) {
        let mut state = self.state.lock();
        if !state.closed {
            state.open = state.open.saturating_add(jobs);
        }
    }

    /// The worker takes no more: what is open is forgotten, what is asked for may still come.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.open = 0;
    }

    /// Whether the worker takes no more.
    pub fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// Credit that an ask may take.
    pub fn open(&self) -> u32 {
        self.state.lock().open()
    }

    /// Credit that a partition is being asked for.
    pub fn asked(&self) -> u32 {
        self.state.lock().asked
    }

    /// Waits until an ask has ended since the last time this was awaited.
    pub async fn settled(&self) {
        self.changed.notified().await;
    }

    /// So many bytes of payloads wait to be sent.
    pub(super) fn waits(&self, bytes: usize) {
        if let Some(unsent) = &mut self.state.lock().unsent_bytes {
            *unsent += bytes;
        }
    }

    /// They are next to be sent.
    pub fn sends(&self, bytes: usize) {
        if let Some(unsent) = &mut self.state.lock().unsent_bytes {
            *unsent = unsent.saturating_sub(bytes);
        }
    }

    /// Takes up to `max` for an ask.
    pub(super) fn take(&self, max: u32) -> u32 {
        let mut state = self.state.lock();
        let taken = state.open().min(max);
        state.open -= taken;
        state.asked += taken;
        taken
    }

    /// Gives back what was taken and is not asked for after all; nobody need be told.
    pub(super) fn put_back(&self, jobs: u32) {
        let mut state = self.state.lock();
        state.asked = state.asked.saturating_sub(jobs);
        if !state.closed {
            state.open = state.open.saturating_add(jobs);
        }
    }

    /// An ask has ended: of what was taken, this much was used.
    pub(super) fn settle(&self, taken: u32, used: u32) {
        let mut state = self.state.lock();
        state.asked = state.asked.saturating_sub(taken);
        if state.is_once && used > 0 {
            (state.closed, state.open) = (true, 0);
        }
        if !state.closed {
            state.open = state.open.saturating_add(taken.saturating_sub(used));
        }
        drop(state);
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credit_for_one_answer_goes_to_one_ask_at_a_time_until_one_brings_jobs() {
        let credit = Credit::once(10);
        assert_eq!((credit.take(4), credit.open(), credit.take(4)), (4, 0, 0));
        credit.settle(4, 0);
        assert_eq!((credit.open(), credit.take(4)), (10, 4));
        credit.settle(4, 1);
        assert_eq!((credit.is_closed(), credit.take(4)), (true, 0));
    }

    #[test]
    fn bytes_that_wait_shut_the_credit_of_a_remote_worker_and_not_that_of_the_nodes_own() {
        let (remote, own) = (Credit::remote(), Credit::new(5));
        remote.grant(5);
        [&remote, &own].iter().for_each(|credit| credit.waits(UNSENT_BYTES_MAX));
        assert_eq!((remote.open(), own.open()), (0, 5));
        remote.sends(1);
        assert_eq!(remote.open(), 5);
    }

    #[test]
    fn credit_is_never_promised_twice() {
        let credit = Credit::new(10);
        assert_eq!((credit.take(8), credit.take(8), credit.take(8)), (8, 2, 0));
        credit.settle(8, 5);
        assert_eq!((credit.open(), credit.asked()), (3, 2));
    }

    #[test]
    fn closed_credit_is_forgotten_but_what_is_asked_is_known() {
        let credit = Credit::new(10);
        assert_eq!(credit.take(4), 4);
        credit.close();
        credit.grant(5);
        assert_eq!((credit.open(), credit.asked(), credit.take(1)), (0, 4, 0));
        credit.settle(4, 1);
        assert_eq!((credit.open(), credit.asked()), (0, 0));
    }
}
