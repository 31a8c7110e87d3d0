//! The answers of one batch reach the callers' thread with one wake-up.
//!
//! Waking a task of another thread costs a system call, and often two switches between threads: that thread runs the task and
//! sleeps again before the next one is woken. So only the first caller is woken from here, and it hands the others their
//! answers. If it does not come to that soon, the producer's task does it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::batch::Entry;
use crate::{Enqueued, Error};

/// Fewer callers are woken one by one, which needs no timer.
const CALLERS_MIN: usize = 8;
/// How long the first caller has.
const PATIENCE: Duration = Duration::from_millis(1);

/// What a caller is sent.
pub(super) struct Answer {
    pub(super) outcome: Result<Vec<Enqueued>, Error>,
    pub(super) _others: Option<Others>,
}

/// A caller, and what became of its jobs.
type Settled = (Entry, Vec<Enqueued>);

/// Callers that are yet to be told. Dropping any handle tells them.
#[derive(Clone)]
pub(super) struct Others(Arc<Mutex<Vec<Settled>>>);

impl Drop for Others {
    fn drop(&mut self) {
        let others = std::mem::take(&mut *self.0.lock());
        others.into_iter().for_each(|(entry, jobs)| entry.answer(Ok(jobs), None));
    }
}

/// Answers that were left to a first caller, and until when. Their entries keep their room, which bounds them.
#[derive(Default)]
pub(super) struct Relays(VecDeque<(Instant, Others)>);

impl Relays {
    /// Tells each caller what became of its jobs.
    pub(super) fn tell(&mut self, mut answers: Vec<Settled>, now: Instant) {
        // Whoever only submits may not look for a long time, and needs no wake-up.
        if answers.len() < CALLERS_MIN || !answers[0].0.is_awaited {
            return answers.into_iter().for_each(|(entry, jobs)| entry.answer(Ok(jobs), None));
        }
        let (first, jobs) = answers.remove(0);
        let others = Others(Arc::new(Mutex::new(answers)));
        first.answer(Ok(jobs), Some(others.clone()));
        self.0.push_back((now + PATIENCE, others));
    }

    /// Tells those whose first caller is late.
    pub(super) fn expire(&mut self, now: Instant) {
        self.0.retain(|(until, others)| *until > now && !others.0.lock().is_empty());
    }

    /// When to do that next.
    pub(super) fn wakes_at(&self) -> Option<Instant> {
        self.0.front().map(|(until, _)| *until)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::{Semaphore, oneshot};

    use super::*;
    use crate::producer::Pending;

    /// So many callers, each of whom is told of as many jobs as its place says; and the room that they take.
    fn told(relays: &mut Relays, callers: usize, is_awaited: bool, end: Instant) -> (Vec<Pending>, Arc<Semaphore>) {
        let room = Arc::new(Semaphore::new(callers));
        let caller = |place| {
            let ((reply, answer), _room) = (oneshot::channel(), room.clone().try_acquire_owned().unwrap());
            let entry = Entry { jobs: Vec::new(), bytes: 0, end, is_awaited, reply: Some(reply), _room };
            ((entry, vec![bravo_api::proto::EnqueuedJob::default().into(); place]), Pending(answer))
        };
        let (answers, pending) = (0..callers).map(caller).unzip();
        relays.tell(answers, end);
        (pending, room)
    }

    fn jobs_of(pending: &mut Pending) -> Option<usize> {
        pending.now_or_never().map(|outcome| outcome.unwrap().len())
    }

    #[test]
    fn the_others_are_told_when_the_first_looks_or_leaves_or_is_late_or_the_producer_ends() {
        /// Gives the first caller back if it stays.
        type Way = fn(Pending, &mut Relays, Instant) -> Option<Pending>;
        let ways: [Way; 4] = [
            |mut first, _, _| {
                assert_eq!(jobs_of(&mut first), Some(0));
                Some(first)
            },
            |_, _, _| None,
            |first, relays, now| {
                relays.expire(now + PATIENCE);
                Some(first)
            },
            |first, relays, _| {
                *relays = Relays::default();
                Some(first)
            },
        ];
        for way in ways {
            let (mut relays, now) = (Relays::default(), Instant::now());
            let (mut pending, room) = told(&mut relays, CALLERS_MIN, true, now);
            relays.expire(now);
            assert_eq!((jobs_of(&mut pending[1]), relays.wakes_at()), (None, Some(now + PATIENCE)));
            assert_eq!(room.available_permits(), 1, "a flush waits for the others");

            let _first = way(pending.remove(0), &mut relays, now);
            assert!(pending.iter_mut().map(jobs_of).eq((1..CALLERS_MIN).map(Some)));
            relays.expire(now);
            assert_eq!((room.available_permits(), relays.wakes_at()), (CALLERS_MIN, None));
        }
    }

    #[test]
    fn few_callers_and_those_behind_one_who_only_submits_are_told_at_once() {
        for (callers, is_awaited) in [(CALLERS_MIN - 1, true), (CALLERS_MIN, false)] {
            let mut relays = Relays::default();
            let (mut pending, _) = told(&mut relays, callers, is_awaited, Instant::now());
            assert_eq!((jobs_of(&mut pending[callers - 1]), relays.wakes_at()), (Some(callers - 1), None));
        }
    }
}
