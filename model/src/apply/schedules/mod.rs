//! Schedules: put, pause, delete. What a tick does is in `ticks`, where the next one comes from in `timetables`,
//! runs that callers ask for in `history`.

mod history;
mod ticks;
mod timetables;

use super::{Answer, invalid};
use crate::code::{Code, Refusal};
use crate::id::Name;
use crate::limits;
use crate::reply::Reply;
use crate::rules;
use crate::schedule::{NewSchedule, Overlap, Schedule, ScheduleRow, Target, Timetable};
use crate::state::State;
use crate::table::{self, H16, tag};
use crate::webhook;
use timetables::Source;

/// How often a run that waits for the one before is looked at.
const LOOK_MS: u64 = 500;
/// A tick that is seen no later than this has come on time, whatever the catch-up window.
const ON_TIME_MS: u64 = 1_000;

impl State<'_> {
    pub(super) fn put_schedule(&mut self, new: NewSchedule) -> Answer {
        let source = match Source::of(&new.cron, &new.timezone, self.rules) {
            Ok(source) => source,
            Err((field, detail)) => return invalid(format!("{field}: {detail}")),
        };
        let now = self.now();
        let Some(begins) = source.begin(now) else { return invalid("cron: it never ticks") };
        if new.catch_up_ms > limits::CATCH_UP_MS_MAX {
            return invalid(format!("catch_up_ms: at most {}", limits::CATCH_UP_MS_MAX));
        }
        if let Target::Job(job) = &new.target {
            webhook::refuse_queue("job.queue", &job.queue)?;
        }
        let hash = table::h16(&[new.name.as_str()]);
        if let Some(due) = self.schedule_asked(&hash).and_then(|old| old.first.next).filter(|next| *next <= now) {
            // Its time came before it is changed.
            self.schedule_due(&hash, due);
        }
        let old = self.schedule(&hash);
        if old.is_none() {
            let count = self.read::<u64>(&table::key(tag::SCHEDULES, &[])).unwrap_or(0);
            if count >= limits::SCHEDULES_MAX {
                let detail = format!("there are {count} schedules in this partition, and no more may be made");
                return Err(Refusal::retry_after(Code::RateLimited, detail, 60_000));
            }
            self.put(table::key(tag::SCHEDULES, &[]), &count.saturating_add(1));
        }
        if old.is_some() && !self.may_touch_schedule(&hash) {
            return Err(Refusal::new(Code::Conflict, format!("the name {} is taken", new.name)));
        }
        let created = old.is_none();
        let same = old.as_ref().filter(|old| old.first.cron == new.cron && old.first.timezone == new.timezone);
        // One that waits for its ticks has no next one, and loses none.
        let goes_on = same.filter(|old| old.first.next.is_some() || old.new != Timetable::default());
        let (next, mut timetable) = goes_on.map_or(begins, |old| (old.first.next, old.new.clone()));
        let (mut queued, mut dropped) = (0, 0);
        if let Some(old) = &old {
            self.disarm(&hash, &old.first);
            match (same, new.overlap) {
                (Some(_), Overlap::Queue) => queued = old.first.queued,
                _ => dropped = old.first.queued,
            }
        }
        if queued == 0 {
            timetable.waiting.clear();
        }
        let blank = Schedule {
            name: new.name.clone(),
            cron: String::new(),
            timezone: String::new(),
            overlap: Overlap::Skip,
            catch_up_ms: 0,
            paused: false,
            created_at: now,
            updated_at: now,
            next: None,
            last: None,
            last_run: None,
            look_at: None,
            queued: 0,
            runs: 0,
            skipped: 0,
            missed: 0,
        };
        let old = old.map_or(blank, |old| old.first);
        let paused = new.paused.unwrap_or(old.paused);
        let schedule = Schedule {
            cron: new.cron,
            timezone: new.timezone,
            overlap: new.overlap,
            catch_up_ms: new.catch_up_ms,
            paused,
            updated_at: now,
            next,
            look_at: (queued > 0 && !paused).then(|| now.saturating_add(LOOK_MS)),
            queued,
            skipped: old.skipped.saturating_add(dropped.into()),
            ..old
        };
        self.put(table::by_hash(tag::SCHEDULE_TARGET, &hash), &(new.target, new.source));
        self.arm_schedule(&hash, &ScheduleRow { first: schedule, new: timetable });
        Ok(Reply::SchedulePut { created })
    }

    /// Pauses a schedule, or lets it go on: from the next tick after now.
    pub(super) fn pause_schedule(&mut self, name: &Name, paused: bool) -> Answer {
        let hash = table::h16(&[name.as_str()]);
        let Some(mut row) = self.schedule_asked(&hash) else { return Err(no_schedule(name)) };
        if row.first.paused != paused {
            let now = self.now();
            self.disarm(&hash, &row.first);
            row.first.paused = paused;
            row.first.updated_at = now;
            match Source::of(&row.first.cron, &row.first.timezone, self.rules) {
                Ok(source) => source.pass(&mut row, now),
                Err(_) => row.first.next = None,
            }
            row.first.look_at = (row.first.queued > 0 && !paused).then(|| now.saturating_add(LOOK_MS));
            self.arm_schedule(&hash, &row);
        }
        Ok(Reply::Done)
    }

    pub(super) fn delete_schedule(&mut self, name: &Name) -> Answer {
        let hash = table::h16(&[name.as_str()]);
        let Some(row) = self.schedule_asked(&hash) else { return Err(no_schedule(name)) };
        self.disarm(&hash, &row.first);
        self.txn.delete(&table::by_hash(tag::SCHEDULE, &hash));
        self.txn.delete(&table::by_hash(tag::TICKS_WANTED, &hash));
        self.txn.delete(&table::by_hash(tag::SCHEDULE_TARGET, &hash));
        self.delete_all(&table::by_hash(tag::SCHEDULE_RUN, &hash));
        let count = self.read::<u64>(&table::key(tag::SCHEDULES, &[])).unwrap_or(0);
        self.put(table::key(tag::SCHEDULES, &[]), &count.saturating_sub(1));
        Ok(Reply::Done)
    }

    /// The schedule that a caller names, if it is there for that caller.
    fn schedule_asked(&self, hash: &H16) -> Option<ScheduleRow> {
        self.schedule(hash).filter(|_| self.may_touch_schedule(hash))
    }

    /// A schedule belongs to the project of what it starts.
    fn may_touch_schedule(&self, hash: &H16) -> bool {
        self.target(hash).is_none_or(|target| self.may_touch(target.project()))
    }

    fn schedule(&self, hash: &H16) -> Option<ScheduleRow> {
        self.read(&table::by_hash(tag::SCHEDULE, hash))
    }

    fn arm_schedule(&mut self, hash: &H16, row: &ScheduleRow) {
        self.put_schedule_row(hash, row);
        if self.rules >= rules::TIMETABLES {
            self.want_ticks(hash, row);
        }
    }

    fn put_schedule_row(&mut self, hash: &H16, row: &ScheduleRow) {
        self.put(table::by_hash(tag::SCHEDULE, hash), row);
        for at in [row.first.next, row.first.look_at].into_iter().flatten() {
            self.mark(table::due_schedule(at, hash));
        }
    }

    fn disarm(&mut self, hash: &H16, schedule: &Schedule) {
        for at in [schedule.next, schedule.look_at].into_iter().flatten() {
            self.txn.delete(&table::due_schedule(at, hash));
        }
    }
}

fn no_schedule(name: &Name) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no schedule {name}"))
}

#[cfg(test)]
mod tests;
