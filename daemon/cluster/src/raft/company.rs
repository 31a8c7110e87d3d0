//! Whether a small batch waits for more commands before it becomes an entry.
//!
//! Waiting saves entries where commands arrive on their own schedule. It only costs time where a few callers each await their
//! answer: once all are in the batch, nothing more can come. The last waits tell the two apart:
//!
//! | the last waits | the next batch |
//! |---|---|
//! | got commands that were spread out, or were ended by one | waits, even if its first command finds no entry under way |
//! | ran out without such commands, several times | leaves as soon as it is as large as the last of those |
//! | neither | waits if commands queued up behind the entry before it |
//!
//! Many callers come back soon after their answers, but one by one. So after a large entry the next waits for half as many commands
//! as were under way.

use std::time::Duration;

use tokio::time::Instant;

/// A batch of this many commands does not wait for more, unless more than twice as many were under way.
const ENOUGH: usize = 7;
/// Where commands come steadily, one that comes this close to a wait's end is the last. The next one, or tokio's timer, would be
/// later than this one is early.
const EARLY: Duration = Duration::from_micros(500);
/// Callers that were answered together come back closer to each other than this.
const SPREAD: Duration = Duration::from_micros(1_200);
/// So many waits in vain are no accident of random arrivals.
const IN_VAIN_MIN: u8 = 4;
/// After this long, a full wait finds out whether there are more callers now.
const COUNTED_FOR: Duration = Duration::from_millis(500);

/// What one group's proposer knows of how its commands arrive.
pub(super) struct Company {
    /// A wait ends this long after the entry before it began.
    wait_max: Duration,
    entry_began: Instant,
    wait: Option<Wait>,
    /// Commands arrive whether or not earlier ones are answered.
    is_steady: bool,
    /// Waits that ran out since the last one whose commands were spread out.
    in_vain: u8,
    /// How many callers there seem to be, and since when.
    callers: Option<(usize, Instant)>,
}

/// The wait of the next batch.
struct Wait {
    until: Instant,
    enough: usize,
    /// Since when the batch has a command.
    since: Option<Instant>,
    is_spread: bool,
}

impl Company {
    pub(super) fn new(wait_max: Duration, now: Instant) -> Self {
        Self { wait_max, entry_began: now, wait: None, is_steady: false, in_vain: 0, callers: None }
    }

    /// Until when a batch of so many commands waits, if it does.
    pub(super) fn until(&self, commands: usize) -> Option<Instant> {
        self.wait.as_ref().filter(|wait| (1..wait.enough).contains(&commands)).map(|wait| wait.until)
    }

    /// A batch has become an entry.
    pub(super) fn entry_begins(&mut self, now: Instant) {
        (self.entry_began, self.wait) = (now, None);
    }

    /// No entry is under way any more. The last one had so many commands, and so many have queued up.
    pub(super) fn answered(&mut self, commands: usize, queued: usize, now: Instant) {
        let until = self.entry_began + self.wait_max;
        let enough = ENOUGH.max((commands + queued) / 2);
        if now < until && (queued > 0 || self.is_steady || enough > ENOUGH) {
            let enough = self.callers.filter(|(_, at)| now < *at + COUNTED_FOR).map_or(enough, |(callers, _)| callers);
            self.wait = Some(Wait { until, enough, since: (queued > 0).then_some(now), is_spread: false });
        }
    }

    /// The batch got more commands.
    pub(super) fn arrived(&mut self, now: Instant) {
        let Some(wait) = &mut self.wait else { return };
        let early = if self.is_steady && wait.enough == ENOUGH { EARLY } else { Duration::ZERO };
        match wait.since {
            None if now >= wait.until => (self.wait, self.is_steady) = (None, false),
            None => wait.since = Some(now),
            // tokio's timer would tell up to 2 ms later.
            Some(_) if now + early >= wait.until => (self.wait, self.is_steady, self.in_vain) = (None, true, 0),
            Some(since) if now >= since + SPREAD => (wait.is_spread, self.is_steady, self.in_vain) = (true, true, 0),
            Some(_) => {}
        }
    }

    /// The wait ran out with so many commands.
    pub(super) fn ran_out(&mut self, commands: usize, now: Instant) {
        if self.wait.take().is_some_and(|wait| !wait.is_spread) {
            (self.is_steady, self.in_vain) = (false, self.in_vain.saturating_add(1));
            if self.in_vain >= IN_VAIN_MIN {
                self.callers = Some((commands, now));
            }
        }
    }
}

#[cfg(test)]
mod tests;
