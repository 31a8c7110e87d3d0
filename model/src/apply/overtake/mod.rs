//! Overtaking: what becomes due after a crowd of due rows does not wait until ticks are through with that.
//!
//! Ticks work from the front of the due table. Once they have been behind for a while, a second reader goes ahead. It does
//! what somebody waits for, and leaves the rest to the front. It passes a crowd by the labels of its rows, or else jumps.

mod crowd;
mod skim;
#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use self::crowd::Crowd;
use self::skim::{LOOKED_AT_MAX, Sight, Skimmed, may_be_awaited};
use crate::Time;
use crate::grown::Grown;
use crate::id::Name;
use crate::job::{Job, JobState};
use crate::label::{Label, Peers};
use crate::limits;
use crate::rules;
use crate::state::State;
use crate::table::{self, due, tag};
use crate::txn::Key;

/// After so many ticks in a row that left rows behind, what is left is a crowd.
const PATIENCE_TICKS: u32 = 32;

/// The row OVERTAKING.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Overtaking {
    /// The key at which the second reader goes on, if there is one.
    from: Option<Vec<u8>>,
    /// Ticks in a row that left rows behind the foremost reader.
    ticks_behind: u32,
    /// Jumps since that reader last got through.
    jumps: u32,
}

impl Overtaking {
    /// The foremost reader got no further than this row, or else through. Answers the row once that has gone on for too long.
    fn loses_patience(&mut self, stuck_at: Option<Key>) -> Option<Key> {
        if stuck_at.as_ref().and_then(table::split_due).is_none() {
            (self.ticks_behind, self.jumps) = (0, 0);
            return None;
        }
        self.ticks_behind = (self.ticks_behind + 1) % PATIENCE_TICKS;
        stuck_at.filter(|_| self.ticks_behind == 0)
    }

    /// Most crowds have one time and kind. Of others the end is not known, so each jump is four times as far.
    fn jump(&mut self, stuck_at: &Key, now: Time) {
        let at = table::split_due(stuck_at).map_or(0, |(at, ..)| at);
        let later = at.saturating_add(4_u64.saturating_pow(self.jumps) - 1).min(now);
        self.from = Some(beyond_its_like(stuck_at).max(table::due(later, 0, &[])).as_slice().to_vec());
        self.jumps = self.jumps.saturating_add(1);
    }
}

/// Beyond all rows of the same time and kind.
fn beyond_its_like(key: &Key) -> Key {
    table::split_due(key).map_or(*key, |(at, kind, _)| table::due(at, kind.saturating_add(1), &[]))
}

/// Jobs that workers get in the order in which they became ready: of one queue, priority, project and fairness key.
type Sequence = (u32, u8, Name, Option<String>);

fn sequence_of(job: Box<Job>) -> Sequence {
    (job.keeping.queue_number, job.priority, job.project, job.fairness_key)
}

impl State<'_> {
    /// Does some rows beyond a crowd, and then those of the front; how many, and the first row that is still due.
    pub(super) fn tick_with_overtaking(&mut self, front: &[Key]) -> (usize, Option<Key>) {
        let key = table::key(tag::OVERTAKING, &[]);
        let stored: Option<Grown<Overtaking, Crowd>> = self.read(&key);
        let was_stored = stored.is_some();
        let Grown { first: mut overtaking, new: mut crowd } = stored.unwrap_or_default();
        let from = overtaking.from.take().map(|from| Key::new(&from));
        let (done, left, stuck_at) = match front.first().and_then(|first| self.reader_beyond(first, from, &crowd)) {
            Some(from) => {
                let behind = &front[..front.partition_point(|key| *key < from)];
                let (done, from, stuck_at) = self.overtake(from, behind, &mut crowd);
                overtaking.from = Some(from.as_slice().to_vec());
                // Whatever that reader removed or stopped, the front gets on too.
                self.cleared = 0;
                let room = limits::SWEEP_MAX as usize - done;
                (done + self.do_in_order(&behind[..behind.len().min(room)]), self.first_due(), stuck_at)
            }
            None => {
                let (done, left) = (self.do_in_order(front), self.first_due());
                (done, left, left)
            }
        };
        if left.is_some() {
            if let Some(stuck_at) = overtaking.loses_patience(stuck_at) {
                self.get_past(&stuck_at, &mut overtaking, &mut crowd);
            }
            self.put(key, &Grown { first: overtaking, new: crowd });
        } else if was_stored {
            self.txn.delete(&key);
        }
        (done, left)
    }

    /// Where the second reader goes on, unless the front has caught up with it. It begins right at the front of a crowd
    /// that it knows, and so leaves out nobody else.
    fn reader_beyond(&self, first: &Key, from: Option<Key>, crowd: &Crowd) -> Option<Key> {
        from.filter(|from| first < from).or_else(|| {
            let is_of_crowd = !crowd.is_empty() && Sight::of(first, self.label(first), crowd) != Sight::Other;
            is_of_crowd.then(|| table::after(first))
        })
    }

    /// Lets the second reader pass those whose rows these mostly are; it jumps if their labels do not tell.
    fn get_past(&self, stuck_at: &Key, overtaking: &mut Overtaking, crowd: &mut Crowd) {
        let is_at_front = overtaking.from.is_none();
        if is_at_front {
            *crowd = Crowd::default();
        }
        let Skimmed { rows, sample, count, is_through, .. } = self.skim(stuck_at, crowd);
        if is_at_front && count > 2 * rows.len() {
            *crowd = Crowd::of_removals();
        } else if is_through && self.rules >= rules::COUNTED_CLEARING {
            // A few rows that take a tick each are no crowd.
        } else if !crowd.take_in(&sample, LOOKED_AT_MAX / 2) {
            overtaking.jump(stuck_at, self.now());
        }
    }

    /// The second reader's part: how many rows it did, where it goes on, and the row at which it stopped early.
    fn overtake(&mut self, from: Key, behind: &[Key], crowd: &mut Crowd) -> (usize, Key, Option<Key>) {
        let Skimmed { rows, last, is_full, is_all_alike, is_through, .. } = self.skim(&from, crowd);
        if is_through && self.rules >= rules::LABELLED_TIMERS {
            // Their crowd is behind this reader. More of them may end at once than are done as stragglers.
            crowd.forget_timers();
        }
        let awaited = self.awaited_among(&rows, behind);
        let done = self.do_in_order(&awaited);
        let from = match last {
            Some(last) if is_all_alike && done == awaited.len() => beyond_its_like(&last),
            // A row that is done may stay, or lead to one a little later.
            _ => awaited.first().copied().or(last).unwrap_or(from),
        };
        (done, from, awaited.get(done).copied().or(last.filter(|_| is_full)))
    }

    /// Without what only removes things, and without delayed jobs that would get before their like at the front.
    fn awaited_among(&self, rows: &[Key], front: &[Key]) -> Vec<Key> {
        let at_front = LazyCell::new(|| self.delayed_among(front));
        let is_awaited = |key: &&Key| match table::split_due(key) {
            Some((_, due::JOB, _)) => self.job(table::last_u64(key)).is_some_and(|job| match job.state {
                JobState::Scheduled => {
                    !at_front.0.contains(&Peers::of(&job)) && !at_front.1.contains(&sequence_of(job))
                }
                state => !state.is_final(),
            }),
            Some((_, due::WORKFLOW, _)) => self.workflow(table::last_u64(key)).is_some_and(|of| !of.status.is_final()),
            other => other.is_some_and(|(_, kind, _)| may_be_awaited(kind)),
        };
        rows.iter().filter(is_awaited).copied().collect()
    }

    /// Whose delayed jobs are among the first rows: by their labels, and by the records of those that have none.
    fn delayed_among(&self, front: &[Key]) -> (BTreeSet<Peers>, BTreeSet<Sequence>) {
        let (mut labelled, mut bare) = (BTreeSet::new(), Vec::new());
        if let (Some(first), Some(last)) = (front.first(), front.last()) {
            self.rows().scan(first, &table::after(last), &mut |key, value| {
                match (Label::read(self.rows(), key, value), table::split_due(key)) {
                    (None, Some((_, due::JOB, _))) => bare.push(table::last_u64(key)),
                    (label, _) => labelled.extend(label.and_then(Label::peers)),
                }
                true
            });
        }
        let delayed = bare.into_iter().filter_map(|seq| self.job(seq)).filter(|job| job.state == JobState::Scheduled);
        (labelled, delayed.map(sequence_of).collect())
    }

    fn label(&self, key: &Key) -> Option<Label> {
        Label::read(self.rows(), key, &self.rows().get(key)?)
    }
}
