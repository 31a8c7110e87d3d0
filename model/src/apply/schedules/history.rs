//! The runs that a schedule remembers, and those that callers ask for: now, or for a tick of the past.

use super::no_schedule;
use crate::Time;
use crate::apply::Answer;
use crate::id::Name;
use crate::limits;
use crate::reply::Reply;
use crate::row;
use crate::rules;
use crate::schedule::{Cause, ScheduleRow, Started};
use crate::state::State;
use crate::table::{self, H16, tag};

impl State<'_> {
    /// Starts a run, also if the schedule is paused or its last run is not over. A tick that has a run gets no second one,
    /// and one that the schedule will still see to is left to it.
    pub(in crate::apply) fn run_schedule_by_hand(&mut self, name: &Name, tick: Option<Time>) -> Answer {
        let (hash, now) = (table::h16(&[name.as_str()]), self.now());
        let (mut row, target) = self.schedule_asked(&hash).zip(self.target(&hash)).ok_or_else(|| no_schedule(name))?;
        if let Some(tick) = tick {
            if let Some(started) = self.run_of_tick(&hash, tick) {
                return Ok(Reply::ScheduleRun { started, duplicate: true });
            }
            if tick > now || is_to_come(&row, tick) {
                return Ok(Reply::Done);
            }
        }
        self.check_target(&target)?;
        let (cause, tick) = tick.map_or((Cause::Manual, now), |tick| (Cause::Backfill, tick));
        let started = Started { run: self.start_target(name, target, tick)?, cause, tick, at: now };
        let schedule = &mut row.first;
        // The next tick must still see a run of its own that is not over.
        if cause == Cause::Manual && schedule.queued == 0 && !self.is_active(schedule.last_run) {
            (schedule.last_run, schedule.last) = (Some(started.run), Some(now));
        }
        schedule.runs = schedule.runs.saturating_add(1);
        self.remember_run(&hash, schedule.runs, &started);
        self.put_schedule_row(&hash, &row);
        Ok(Reply::ScheduleRun { started, duplicate: false })
    }

    /// Notes the run with this number, and forgets the one that it pushes out.
    pub(super) fn remember_run(&mut self, hash: &H16, number: u64, started: &Started) {
        if self.rules < rules::SCHEDULE_HISTORY {
            return;
        }
        self.put(table::schedule_run(hash, number), started);
        if number > limits::SCHEDULE_HISTORY_MAX {
            self.txn.delete(&table::schedule_run(hash, number - limits::SCHEDULE_HISTORY_MAX));
        }
    }

    fn run_of_tick(&self, hash: &H16, tick: Time) -> Option<Started> {
        let (rows, prefix) = (self.rows(), table::by_hash(tag::SCHEDULE_RUN, hash));
        let mut found = None;
        row::walk(rows, &prefix, &prefix, &mut |key, value| {
            found =
                row::parse::<Started>(rows, key, value).filter(|run| run.tick == tick && run.cause != Cause::Manual);
            found.is_none()
        });
        found
    }
}

/// Whether the schedule has not come to a tick yet, or its run waits for the one before. A paused one starts no new ticks.
fn is_to_come(row: &ScheduleRow, tick: Time) -> bool {
    let is_ahead = row.first.next.map_or(tick > row.new.passed, |next| tick >= next);
    row.new.waiting.contains(&tick) || (is_ahead && !row.first.paused)
}
