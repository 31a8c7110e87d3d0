//! What the code of a run awaits.

use std::pin::Pin;
use std::task::{Context, Poll};

use bravo_api::proto;
use futures_util::future::BoxFuture;

use super::inner::Inner;
use super::state::Expected;
use super::turns::Asker;
use crate::Failure;

tokio::task_local! {
    /// The step that the present code is part of.
    pub(super) static SCOPE: Scope;
}

/// The function of a step that is under way.
#[derive(Clone, Debug, Default)]
pub(super) struct Scope {
    /// Its key; empty: the code of the run itself.
    pub(super) step: String,
    /// Which attempt, of all that are made under this lease.
    pub(super) attempt: u64,
}

impl Scope {
    pub(super) fn present() -> Self {
        SCOPE.try_with(Clone::clone).unwrap_or_default()
    }
}

/// Where a call belongs.
#[derive(Clone, Debug)]
pub(super) struct Place {
    /// The step whose code makes it; empty: the run's own.
    pub(super) step: String,
    pub(super) key: String,
}

impl Place {
    /// That of the next call with this name.
    pub(super) fn next(run: &Inner, name: &str) -> Self {
        Self::labelled(run, name, || name.to_owned())
    }

    /// The same where the name has a digest: `label` says to people what is called, if a test asks.
    pub(super) fn labelled(run: &Inner, name: &str, label: impl FnOnce() -> String) -> Self {
        let step = Scope::present().step;
        let key = run.state.lock().names.next(&step, name);
        let place = Self { step, key };
        if let Some(replays) = &run.exchange.replays {
            replays.reach(run.job.id(), place.clone(), &label());
        }
        place
    }
}

/// Something that a run waits for: the end of a step, a time, a child. An error is for `?`: it ends the run, or its attempt.
#[must_use = "it does nothing unless it is awaited"]
pub struct Call<'a, T> {
    run: &'a Inner,
    place: Place,
    /// Whether the code had heard of a cancel before this began.
    knows: Option<bool>,
    work: BoxFuture<'a, Result<T, Failure>>,
}

impl<'a, T> Call<'a, T> {
    pub(super) fn new(run: &'a Inner, place: Place, work: BoxFuture<'a, Result<T, Failure>>) -> Self {
        Self { run, place, knows: None, work }
    }
}

impl<T> Future for Call<'_, T> {
    type Output = Result<T, Failure>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let call = self.get_mut();
        if call.run.over.is_cancelled() {
            return Poll::Ready(Err(Failure::elsewhere()));
        }
        {
            let mut state = call.run.state.lock();
            let knows = *call.knows.get_or_insert_with(|| state.has_heard());
            if state.is_cancelled && !knows {
                state.interrupt(&call.place.step, &call.place.key);
                return Poll::Ready(Err(Failure::cancelled()));
            }
        }
        call.work.as_mut().poll(context)
    }
}

/// Waits for the entry of a key.
pub(super) struct Arrival<'a> {
    run: &'a Inner,
    key: String,
    expected: Option<Expected>,
}

impl Inner {
    /// The entry of a key that the journal has. One that only says that its step began comes after all others.
    pub(super) fn entry(&self, key: &str) -> Arrival<'_> {
        Arrival { run: self, key: key.into(), expected: None }
    }

    /// The entry that something will leave which the run waits for.
    pub(super) fn wait(&self, key: &str, expected: Expected) -> Arrival<'_> {
        Arrival { run: self, key: key.into(), expected: Some(expected) }
    }
}

impl Future for Arrival<'_> {
    type Output = proto::JournalEntry;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let waker = Some(context.waker()).filter(|waker| !self.run.alarm.is_own(waker)).cloned();
        let is_strange = waker.is_some();
        let asker = Asker { waker, is_apart: tokio::task::try_id() != self.run.task };
        let found = self.run.state.lock().ask(&self.key, self.expected.as_ref(), asker);
        if is_strange {
            // The run does not see by itself that something has changed.
            self.run.alarm.ring();
        }
        found
    }
}

impl Drop for Arrival<'_> {
    fn drop(&mut self) {
        self.run.state.lock().forget(&self.key);
    }
}
