//! The one door through which a job's record changes: index rows, counts, lanes and slots follow
//! the record, and then the jobs that this one held back move up.

use std::collections::BTreeMap;

use crate::Time;
use crate::chain;
use crate::footprint::{Footprint, Hashes, slot_key};
use crate::happened::{Happened, JobEvent};
use crate::job::{FailedAttempt, Job, JobState, Place, cut};
use crate::label::Label;
use crate::limits;
use crate::row::{self, Failures, Slot, step};
use crate::rules;
use crate::state::State;
use crate::table::{self, H16, tag};
use crate::txn::Key;

/// Parked jobs that are looked at for one that other workers can do.
const LOOKED_AT_MAX: usize = 64;

impl State<'_> {
    /// Replaces a job's record (absent: it is new, or gone) and lets those it held back move up. Where there is a new record,
    /// the old one may lack its metadata: see [`Job::successor`].
    pub(crate) fn transition(&mut self, old: Option<&Job>, new: Option<&Job>) {
        let Some(hashes) = new.or(old).map(Hashes::of) else { return };
        // Its chain may end with it, and then no row says that it was parked.
        let traced_place = old.filter(|_| self.tracing.is_some()).map(|old| chain::place_of(self.rows(), old, &hashes));
        let slot = self.write(old, new, &hashes);
        if let (None, Some(job)) | (Some(job), None) = (old, new) {
            self.index_attributes(tag::JOB_ATTRIBUTE, job.seq, &job.metadata, new.is_some());
            if new.is_some() { self.mark_project(job) } else { self.unmark_project(job.seq) }
        }
        self.count_delivery(old, new);
        self.note_failure(old, new);
        if self.is_followed()
            && let Some(event) = JobEvent::of(old, new, self.now())
        {
            self.note(Happened::Job(event));
        }
        let Some(old) = old else { return };
        if let Some(place) = traced_place {
            self.trace_job(old, place, new);
        }
        let queue = old.keeping.queue_number;
        if let Some(hash) = hashes.order
            && new.is_none_or(|new| new.state.is_final())
            && !old.state.is_final()
        {
            self.pass_turn(queue, &hash, old.seq);
        }
        if let Some(hash) = hashes.concurrency
            && slot.parked > 0
        {
            self.unpark(queue, &hash, self.leaves_room(old, new, &hashes).into());
        }
    }

    /// Remembers an attempt that did not succeed. One that was given back counts as none.
    fn note_failure(&mut self, old: Option<&Job>, new: Option<&Job>) {
        let (Some(old), Some(new)) = (old, new) else { return };
        let is_over = old.state == JobState::Leased && !matches!(new.state, JobState::Leased | JobState::Succeeded);
        if !is_over || self.released {
            return;
        }
        let key = table::by_seq(tag::FAILED, old.seq);
        let Failures { first: mut failed, new: mut reached } = self.read(&key).unwrap_or_default();
        failed.drain(..(failed.len() + 1).saturating_sub(limits::FAILED_ATTEMPTS_MAX));
        if self.rules >= rules::KEPT_PROGRESS
            && let Some(progress) = old.progress.as_deref().map(table::hash_of).filter(|hash| !reached.contains(hash))
        {
            reached.drain(..(reached.len() + 1).saturating_sub(limits::FAILED_ATTEMPTS_MAX));
            reached.push(progress);
        }
        failed.push(FailedAttempt {
            attempt: old.attempt,
            started_at: old.started_at.unwrap_or_default(),
            ended_at: self.now(),
            worker: old.worker.clone(),
            error: new.error.clone().map(|error| cut(error, limits::FAILED_ERROR_BYTES_MAX)),
        });
        self.put(key, &Failures { first: failed, new: reached });
    }

    /// Makes a job ready and finds its place, which is the old one of a run that has begun; the caller passes it on to [`State::transition`].
    pub(crate) fn make_ready(&mut self, job: &mut Job) {
        if job.ready_seq == 0 || !self.is_run(job.seq) {
            let stats = self.stats(job.keeping.queue_number);
            stats.ready_seq = stats.ready_seq.saturating_add(1);
            job.ready_seq = stats.ready_seq;
        }
        job.keeping.ready_at = self.now();
        job.state = JobState::Ready;
        let hashes = Hashes::of(job);
        self.find_place(job, &hashes);
    }

    /// Lets a waiting job wait on, from `run_at`: scheduled, or ready at once.
    pub(crate) fn wait_until(&mut self, job: &mut Job, run_at: Time) {
        job.run_at = run_at;
        if run_at > self.now() {
            job.state = JobState::Scheduled;
            job.keeping.place = Place::Nowhere;
            if let Some(hash) = Hashes::of(job).order {
                self.take_turn(job, &hash);
            }
        } else {
            self.make_ready(job);
        }
    }

    /// Takes a saturated job out of the ready order, with its chain if it has one; it comes back to its old place.
    pub(crate) fn park(&mut self, job: &Job, hashes: &Hashes) {
        if job.keeping.place == Place::Chained {
            return self.park_chain(job, hashes);
        }
        let mut parked = job.clone();
        parked.keeping.place = Place::Parked;
        self.write(Some(job), Some(&parked), hashes);
    }

    /// Whether as many jobs of the job's concurrency key are leased as may be.
    pub(crate) fn is_saturated(&mut self, job: &Job, hashes: &Hashes) -> bool {
        let Some(key) = slot_key(job, hashes) else { return false };
        let limit = self.queue(job.keeping.queue_number).def.config.concurrency_per_key;
        self.read::<Slot>(&key).unwrap_or_default().leased >= u64::from(limit)
    }

    /// Makes the job with an order key the one whose turn it is, if it is nobody's or a later job's
    /// that is not leased. The order is by enqueue, so that a job put back goes before those that
    /// were enqueued after it; a leased one keeps its turn until it is final.
    pub(crate) fn take_turn(&mut self, job: &Job, hash: &H16) -> bool {
        let queue = job.keeping.queue_number;
        let key = table::by_key(tag::HEAD, queue, hash);
        match self.read::<u64>(&key) {
            Some(head) if head == job.seq => return true,
            Some(head) if head < job.seq => return false,
            Some(head) => match self.job(head) {
                // Blocked: a run that has begun, and waits.
                Some(later) if matches!(later.state, JobState::Leased | JobState::Blocked) => return false,
                Some(later) if later.state == JobState::Ready => {
                    let mut behind = later.clone();
                    behind.keeping.place = Place::Behind;
                    let hashes = Hashes::of(&later);
                    self.write(Some(&later), Some(&behind), &hashes);
                    if let Some(hash) = hashes.concurrency {
                        self.unpark(queue, &hash, 1);
                    }
                }
                _ => {}
            },
            None => {}
        }
        self.put(key, &job.seq);
        true
    }

    fn find_place(&mut self, job: &mut Job, hashes: &Hashes) {
        let turn = hashes.order.is_none_or(|hash| self.take_turn(job, &hash));
        job.keeping.place = if !turn {
            Place::Behind
        } else if self.is_saturated(job, hashes) {
            Place::Parked
        } else if hashes.concurrency.is_some() && self.rules >= rules::CHAINS {
            self.chained_or_open(job, hashes)
        } else {
            job.keeping.lane = self.lane_for(job);
            if self.is_behind_key_backlog(job, hashes) { Place::Parked } else { Place::Open }
        };
    }

    /// Gives the turn of an order key on, if it was the job's.
    fn pass_turn(&mut self, queue: u32, hash: &H16, seq: u64) {
        let key = table::by_key(tag::HEAD, queue, hash);
        if self.read::<u64>(&key) != Some(seq) {
            return;
        }
        let next = row::front(self.rows(), &table::by_key(tag::TURN, queue, hash));
        let Some(next) = next.map(|(key, _)| table::last_u64(&key)) else {
            self.txn.delete(&key);
            return;
        };
        self.put(key, &next);
        if let Some(old) = self.job(next)
            && old.keeping.place == Place::Behind
        {
            let (mut new, hashes) = (old.clone(), Hashes::of(&old));
            self.find_place(&mut new, &hashes);
            self.write(Some(&old), Some(&new), &hashes);
            self.trace_turn(&new);
        }
    }

    /// Lets parked jobs back to their old places: as many as slots came free, since they may go before
    /// those that came back earlier, and more until the free slots have somebody. How many there were.
    pub(crate) fn unpark(&mut self, queue: u32, hash: &H16, mut came_free: u64) -> u64 {
        let limit = u64::from(self.queue(queue).def.config.concurrency_per_key);
        // After a limit was raised, each key of a thousand acks may have as many free slots. Late ones are filled as their leases
        // begin or end.
        let may_catch_up = self.rules < rules::COUNTED_RETURNS || self.returns < limits::SWEEP_MAX;
        let mut choosy = Vec::new();
        for returned in 0..u64::from(limits::SWEEP_MAX) {
            let slot: Slot = self.read(&table::by_key(tag::SLOT, queue, hash)).unwrap_or_default();
            let free = limit.saturating_sub(slot.leased);
            came_free = came_free.min(free);
            if slot.parked == 0 || free == 0 {
                return returned;
            }
            if slot.returned >= free && returned >= came_free {
                break;
            }
            if returned > 0 {
                if !may_catch_up {
                    break;
                }
                self.returns = self.returns.saturating_add(1);
            }
            let front = row::front(self.rows(), &table::by_key(tag::PARKED, queue, hash));
            let Some(old) = front.and_then(|(key, seq)| self.job(row::parse(self.rows(), &key, &seq)?)) else {
                return returned;
            };
            self.let_back(&old);
            choosy.push(old.requirements);
        }
        let returned = choosy.len() as u64;
        // Those who came back may all be for workers that are not there, and must not hold back what others can do.
        if !choosy.is_empty() && choosy.iter().all(|required| !required.is_empty()) {
            self.unpark_others(queue, hash, choosy);
        }
        returned
    }

    /// Of the next parked jobs lets one of each kind back that requires something else, up to one that requires nothing.
    fn unpark_others(&mut self, queue: u32, hash: &H16, mut choosy: Vec<BTreeMap<String, String>>) {
        let parked = table::by_key(tag::PARKED, queue, hash);
        let mut next = Vec::new();
        row::walk(self.rows(), &parked, &parked, &mut |key, seq| {
            next.extend(row::parse::<u64>(self.rows(), key, seq));
            next.len() < LOOKED_AT_MAX
        });
        for seq in next {
            let Some(job) = self.job(seq).filter(|job| !choosy.contains(&job.requirements)) else { continue };
            self.let_back(&job);
            if job.requirements.is_empty() {
                return;
            }
            choosy.push(job.requirements);
        }
    }

    /// A parked job goes back to its old place.
    fn let_back(&mut self, parked: &Job) {
        let mut new = parked.clone();
        new.keeping.place = Place::Returned;
        new.keeping.lane = self.lane_for(parked);
        self.write(Some(parked), Some(&new), &Hashes::of(parked));
    }

    /// Writes the record and what follows from it. What comes is counted before what goes, so that
    /// a lane or slot that both need is not dropped between.
    fn write(&mut self, old: Option<&Job>, new: Option<&Job>, hashes: &Hashes) -> Slot {
        let was = old.map(|job| Footprint::of(job, hashes)).unwrap_or_default();
        let is = new.map(|job| Footprint::of(job, hashes)).unwrap_or_default();
        let seq = new.or(old).map_or(0, |job| job.seq);
        self.swap(was.state, is.state, None);
        self.swap_due((old, was.due), (new, is.due));
        self.swap(was.place, is.place, Some(seq));
        self.swap(was.turn, is.turn, None);
        match new {
            Some(job) => self.put_job(job),
            None => self.txn.delete(&table::by_seq(tag::JOB, seq)),
        }
        let in_chain = |row: Option<Key>| row.filter(|row| row.tag() == tag::CHAINED && was.place != is.place);
        if let Some((job, row)) = new.zip(in_chain(is.place)) {
            self.join_chain(job, hashes, &row);
        }
        self.count(old, new, hashes);
        if let Some((job, row)) = old.zip(in_chain(was.place)) {
            self.leave_chain(job, hashes, &row, is.place);
        }
        self.count_flow(old, new);
        self.count_usage(old, new);
        self.count_slot(old, new, hashes)
    }

    fn swap(&mut self, was: Option<Key>, is: Option<Key>, seq: Option<u64>) {
        if was == is {
            return;
        }
        if let Some(key) = was {
            self.txn.delete(&key);
        }
        match (is, seq) {
            (Some(key), Some(seq)) => self.put(key, &seq),
            (Some(key), None) => self.mark(key),
            (None, _) => {}
        }
    }

    fn swap_due(&mut self, (old, was): (Option<&Job>, Option<Key>), (new, is): (Option<&Job>, Option<Key>)) {
        if self.rules < rules::LABELS {
            return self.swap(was, is, None);
        }
        if let Some(key) = was.filter(|_| was != is) {
            self.txn.delete(&key);
        }
        let Some(key) = is else { return };
        match new.and_then(Label::of) {
            label if was == is && label == old.and_then(Label::of) => {}
            None => self.mark(key),
            Some(Label::Removal) => self.txn.put(key, Label::REMOVAL),
            Some(label) => self.put(key, &label),
        }
    }

    fn count(&mut self, old: Option<&Job>, new: Option<&Job>, hashes: &Hashes) {
        let leased = |job: Option<&Job>| job.is_some_and(|job| job.state == JobState::Leased);
        let open = |job: Option<&Job>| job.is_some_and(|job| job.keeping.place.is_open());
        if let Some(job) = new {
            let queue = job.keeping.queue_number;
            self.stats(queue).add(job.state, true);
            if open(new) && !open(old) {
                self.lane_open(queue, job.keeping.lane, job.priority, true);
                self.count_in_key_backlog(job, hashes, true);
                self.wake(queue);
            }
        }
        if let Some(job) = old {
            let queue = job.keeping.queue_number;
            self.stats(queue).add(job.state, false);
            if leased(new) && !leased(old) {
                new.into_iter().for_each(|new| self.lane_leased(new));
            }
            if open(old) && !open(new) {
                self.lane_open(queue, job.keeping.lane, job.priority, false);
                self.count_in_key_backlog(job, hashes, false);
            }
            if leased(old) && !leased(new) {
                let now = self.now();
                self.lane_ended(job, now);
                if let Some(new) = new {
                    self.lease_ended(job, new.state);
                }
                if self.queue(queue).def.config.max_in_flight.is_some() {
                    self.wake(queue);
                    self.tell_home(queue);
                }
            }
        }
    }

    /// Counts what goes through the queue. A lease that ran out says nothing of how long the work takes.
    fn count_flow(&mut self, old: Option<&Job>, new: Option<&Job>) {
        let state = |job: Option<&Job>| job.map(|job| job.state);
        let (was, is) = (state(old), state(new));
        let Some(job) = new.or(old).filter(|_| was != is) else { return };
        let now = self.now();
        let flow = &mut self.queue(job.keeping.queue_number).flow;
        flow.arrived += u64::from(is == Some(JobState::Ready));
        flow.started += u64::from(is == Some(JobState::Leased));
        let Some(old) = old.filter(|old| old.state == JobState::Leased) else { return };
        flow.ended += 1;
        flow.succeeded += u64::from(is == Some(JobState::Succeeded));
        if old.lease_expires_at.is_some_and(|end| now < end) {
            let took = now.saturating_sub(old.started_at.unwrap_or(now));
            flow.served += 1;
            flow.service_ms = flow.service_ms.saturating_add(took);
            flow.service_ms2 = flow.service_ms2.saturating_add(u128::from(took) * u128::from(took));
        }
    }

    /// Counts the job in its concurrency key, and answers how the key stands then.
    fn count_slot(&mut self, old: Option<&Job>, new: Option<&Job>, hashes: &Hashes) -> Slot {
        let Some(key) = new.or(old).and_then(|job| slot_key(job, hashes)) else { return Slot::default() };
        let before: Slot = self.read(&key).unwrap_or_default();
        let mut slot = before;
        for (job, up) in [(new, true), (old, false)] {
            let Some(job) = job else { continue };
            match (job.state, job.keeping.place) {
                (JobState::Leased, _) => step(&mut slot.leased, up),
                (_, Place::Returned) => step(&mut slot.returned, up),
                (_, Place::Parked) => step(&mut slot.parked, up),
                _ => {}
            }
        }
        if slot == Slot::default() {
            if before != slot {
                self.txn.delete(&key);
            }
        } else if before != slot {
            self.put(key, &slot);
        }
        slot
    }

    /// Whether a job gives up a slot, or its claim to one, that the first parked job may now take.
    fn leaves_room(&self, old: &Job, new: Option<&Job>, hashes: &Hashes) -> bool {
        let leased = |job: &Job| job.state == JobState::Leased;
        let claims = |job: &Job| leased(job) || chain::place_of(self.rows(), job, hashes).is_open();
        (leased(old) && !new.is_some_and(leased)) || (!new.is_some_and(claims) && claims(old))
    }
}
