//! Overtaking: what becomes due after a crowd of due rows does not wait until ticks are through with that.
//!
//! Ticks work from the front of the due table. Once they have been behind for a while, a second reader starts beyond the
//! crowd. It does what somebody waits for, and leaves the rest to the front. At another crowd it jumps again.

#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::id::Name;
use crate::job::{Job, JobState};
use crate::limits;
use crate::state::State;
use crate::table::{self, due, tag};
use crate::txn::Key;

/// Rows that the second reader looks at in one tick. The front keeps the other half.
const LOOKED_AT_MAX: usize = limits::SWEEP_MAX as usize / 2;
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
    /// The foremost reader got no further than this row, or else through.
    fn note(&mut self, stuck_at: Option<Key>, now: Time) {
        let Some((at, kind, _)) = stuck_at.as_ref().and_then(table::split_due) else {
            (self.ticks_behind, self.jumps) = (0, 0);
            return;
        };
        self.ticks_behind += 1;
        if self.ticks_behind < PATIENCE_TICKS {
            return;
        }
        // Most crowds have one time and kind. Of others the end is not known, so each jump is four times as far.
        let beyond_its_like = table::due(at, kind.saturating_add(1), &[]);
        let later = at.saturating_add(4_u64.saturating_pow(self.jumps) - 1).min(now);
        self.from = Some(beyond_its_like.max(table::due(later, 0, &[])).as_slice().to_vec());
        (self.ticks_behind, self.jumps) = (0, self.jumps.saturating_add(1));
    }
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
        let stored: Option<Overtaking> = self.read(&key);
        let was_stored = stored.is_some();
        let mut overtaking = stored.unwrap_or_default();
        let from = overtaking.from.take().map(|from| Key::new(&from));
        let (done, left, stuck_at) = match from.filter(|from| front.first().is_some_and(|first| first < from)) {
            Some(from) => {
                let crowd = &front[..front.partition_point(|key| *key < from)];
                let (done, from, stuck_at) = self.overtake(from, crowd);
                overtaking.from = Some(from.as_slice().to_vec());
                let room = limits::SWEEP_MAX as usize - done;
                (done + self.do_in_order(&crowd[..crowd.len().min(room)]), self.first_due(), stuck_at)
            }
            None => {
                let (done, left) = (self.do_in_order(front), self.first_due());
                (done, left, left)
            }
        };
        if left.is_some() {
            overtaking.note(stuck_at, self.now());
            self.put(key, &overtaking);
        } else if was_stored {
            self.txn.delete(&key);
        }
        (done, left)
    }

    /// The second reader's part: how many rows it did, where it goes on, and the row at which it stopped early.
    fn overtake(&mut self, from: Key, crowd: &[Key]) -> (usize, Key, Option<Key>) {
        // Commands still add rows for the present millisecond, anywhere among its others.
        let rows = self.due_rows(&from, &table::due(self.now(), 0, &[]), LOOKED_AT_MAX);
        let awaited = self.awaited_among(&rows, crowd);
        let done = self.do_in_order(&awaited);
        // A row that is done may stay, or lead to one a little later.
        let from = awaited.first().or(rows.last()).copied().unwrap_or(from);
        (done, from, awaited.get(done).or(rows.get(LOOKED_AT_MAX - 1)).copied())
    }

    /// Without what only removes things, and without delayed jobs that would get before their like in the crowd.
    fn awaited_among(&self, rows: &[Key], crowd: &[Key]) -> Vec<Key> {
        let job_of = |key: &Key| match table::split_due(key) {
            Some((_, due::JOB, _)) => self.job(table::last_u64(key)),
            _ => None,
        };
        let delayed = crowd.iter().filter_map(job_of).filter(|job| job.state == JobState::Scheduled);
        let in_crowd = LazyCell::new(|| delayed.map(sequence_of).collect::<BTreeSet<_>>());
        let is_awaited = |key: &&Key| match table::split_due(key) {
            Some((_, due::JOB, _)) => job_of(key).is_some_and(|job| match job.state {
                JobState::Scheduled => !in_crowd.contains(&sequence_of(job)),
                state => !state.is_final(),
            }),
            Some((_, due::WORKFLOW, _)) => self.workflow(table::last_u64(key)).is_some_and(|of| !of.status.is_final()),
            Some((_, due::TASK | due::SCHEDULE | due::WAITS | due::CHILDREN, _)) => true,
            _ => false,
        };
        rows.iter().filter(is_awaited).copied().collect()
    }
}
