//! Which job a lease is given next: the front of the lanes, as far as it is the asker's.
//!
//! ```text
//!   priority ──► class of requirements ──► lane, by virtual time ──► slot ──► first in
//!                skipped unless the         (of one project:          skipped while its
//!                asker has the labels        by OWN instead)          worker may still come
//! ```
//!
//! Only fronts are looked at, a bounded number of them a lease, so that what others wait for is passed by
//! however much there is of it. No priority uses up what the lower ones need to be seen. A lease
//! that has used up its looks ends: it never gives what is only next among what it has still seen.

mod classes;

use std::collections::BTreeMap;

use crate::Time;
use crate::command::{Lease, Sticky};
use crate::limits;
use crate::row::{self, Lane, PRIORITIES, Stats};
use crate::rules;
use crate::table;
use crate::txn::{Key, Read};

/// Where the next job stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Front {
    /// Its priority.
    pub(crate) priority: u8,
    /// Its lane.
    pub(crate) lane: u64,
    /// Its slot in the lane.
    pub(crate) slot: u8,
    /// Jobs of its slot from this place on come after another slot's front.
    pub(crate) before: u64,
    /// Its row in the ready order, and the job that this names.
    pub(crate) row: (Key, Option<u64>),
}

/// Jobs that would be the asker's, were they not kept for the workers that they look for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kept {
    /// When the first of them may go to anybody.
    pub(crate) until: Option<Time>,
    /// The slots of those that require nothing.
    pub(crate) slots: u64,
    /// The slots of those that require something.
    pub(crate) alike: u64,
}

/// What was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The next job.
    Front(Front),
    /// A lane that counts jobs of a priority and has none: damage.
    Empty(u8, u64),
    /// Nothing for this asker.
    Nothing(Kept),
}

/// What one command has seen of a queue for one asker.
pub(crate) struct Sight {
    /// Rows that may still be looked at.
    looks: u32,
    /// Whether the rules let it look classes up by the asker's labels.
    searches: bool,
    /// Rows that may still be looked at for that.
    search_looks: usize,
    /// The classes that those labels make, once they were needed.
    sets: Option<Vec<u64>>,
    /// Classes whose jobs the asker may have, by priority, as far as they were found; found out once a command.
    classes: [Option<Vec<u64>>; PRIORITIES],
    /// Priorities of which there is more than a whole lease sees, and nothing for the asker in what it saw.
    passed: [bool; PRIORITIES],
    /// Whether a job was given.
    has_given: bool,
    /// Whether a job with a sticky key was looked at.
    saw_sticky: bool,
}

impl Sight {
    /// For so many jobs.
    pub(crate) fn new(jobs: u64, rules: u32) -> Self {
        let jobs = u32::try_from(jobs.min(limits::LEASE_JOBS_MAX.into())).unwrap_or(0);
        let looks = limits::LOOKS_MAX + limits::LOOKS_PER_JOB * jobs;
        Self {
            looks,
            searches: rules >= rules::CLASS_SEARCH,
            search_looks: classes::SEARCH_LOOKS,
            sets: None,
            classes: Default::default(),
            passed: [false; PRIORITIES],
            has_given: false,
            saw_sticky: false,
        }
    }

    /// For a look from outside a command. The rules matter only among several lanes.
    fn of_view(rows: &impl Read, stats: &Stats) -> Self {
        Self::new(1, if stats.lanes == 0 { rules::OLDEST } else { rules::of(rows).number })
    }

    /// A job was given.
    pub(crate) fn gave(&mut self) {
        self.has_given = true;
    }

    /// Jobs became ready meanwhile, perhaps of classes that were not there.
    pub(crate) fn forget(&mut self) {
        self.classes = Default::default();
    }
}

/// A look at one queue for one asker.
pub(crate) struct Picker<'a, R: Read + ?Sized> {
    rows: &'a R,
    queue: u32,
    stats: &'a Stats,
    /// Lanes that were changed and are not written yet.
    lanes: Option<&'a BTreeMap<(u32, u64), Option<Lane>>>,
    lease: &'a Lease,
    now: Time,
    sight: &'a mut Sight,
    /// Looks that lower priorities are left.
    reserve: u32,
    /// What is left of the priority was not looked at for want of looks.
    is_short: bool,
    kept: Kept,
}

impl<'a, R: Read + ?Sized> Picker<'a, R> {
    pub(crate) fn new(
        rows: &'a R,
        (queue, stats): (u32, &'a Stats),
        lanes: Option<&'a BTreeMap<(u32, u64), Option<Lane>>>,
        (lease, sight): (&'a Lease, &'a mut Sight),
        now: Time,
    ) -> Self {
        Self { rows, queue, stats, lanes, lease, now, sight, reserve: 0, is_short: false, kept: Kept::default() }
    }

    /// The next job of the highest priority that has one for the asker.
    pub(crate) fn find(mut self) -> Found {
        let (stats, passed) = (self.stats, self.sight.passed);
        let priorities = (0..PRIORITIES as u8).zip(stats.open.iter().zip(&passed));
        let open = priorities.filter_map(|(priority, (jobs, passed))| (*jobs > 0 && !passed).then_some(priority));
        let count = open.clone().count() as u32;
        for (higher, priority) in (0..).zip(open.rev()) {
            // Each priority may use an equal part of what is left.
            self.reserve = self.sight.looks - self.sight.looks / (count - higher);
            if let Some(found) = self.next_of(priority) {
                return found;
            }
            if self.is_short {
                // Looks that were spent on what was given are no reason to give what comes after the rest of it.
                if self.sight.has_given {
                    break;
                }
                self.sight.passed.iter_mut().skip(usize::from(priority)).take(1).for_each(|passed| *passed = true);
                self.is_short = false;
            }
        }
        Found::Nothing(self.kept)
    }

    fn next_of(&mut self, priority: u8) -> Option<Found> {
        if self.stats.lanes > 0 {
            return self.classes(priority);
        }
        self.is_for_asker(&self.stats.lane0).then(|| self.front(priority, 0, false)).flatten()
    }

    /// Of the classes that are the asker's, the lane whose virtual time is lowest.
    fn classes(&mut self, priority: u8) -> Option<Found> {
        // The class without requirements has the number 0: it is always met, wherever the round began.
        let mut best = self.lanes(priority, 0);
        let known = self.sight.classes.get_mut(usize::from(priority)).and_then(Option::take);
        let classes = known.unwrap_or_else(|| self.find_classes(priority));
        for class in &classes {
            best = match (best, self.lanes(priority, *class)) {
                (Some(best), Some(found)) if found.0 < best.0 => Some(found),
                (None, found) => found,
                (best, _) => best,
            };
        }
        if let Some(known) = self.sight.classes.get_mut(usize::from(priority)) {
            *known = Some(classes);
        }
        best.map(|(_, found)| found)
    }

    /// The prefix of the lanes of a class; for an asker who is for one project alone, of the shelf that it is on.
    fn class(&self, priority: u8, class: u64) -> Key {
        match &self.lease.project {
            Some(project) => {
                let whose = table::half(&[project.as_str()]);
                table::own_shelf(self.queue, priority, whose, table::shelf_of(class))
            }
            None => table::next_class(self.queue, priority, class),
        }
    }

    /// The first lane of a class, by virtual time, that has a job for the asker. Its lanes require the same: if
    /// one is not for the asker, none is, unless they are those of a shelf.
    fn lanes(&mut self, priority: u8, class: u64) -> Option<((u64, u64), Found)> {
        let prefix = self.class(priority, class);
        let end = table::after(&prefix);
        let mut from = prefix;
        loop {
            let (key, _) = self.look(&from, &end)?;
            let place = (table::vtime_of(&key), table::last_u64(&key));
            match self.judge(place.1, |lane| (self.is_for_asker(lane), lane.class != 0)) {
                None => return Some((place, Found::Empty(priority, place.1))),
                Some((true, requires)) => {
                    if let Some(found) = self.front(priority, place.1, requires) {
                        return Some((place, found));
                    }
                }
                Some((false, _)) if self.lease.project.is_none() => return None,
                Some((false, _)) if self.sight.searches && class != 0 => {
                    from = self.skip_on_shelf(priority, class, place)?;
                    continue;
                }
                Some((false, _)) => {}
            }
            from = table::after(&key);
        }
    }

    /// Where a project's next lane of a class can be on its shelf, behind a lane of another class: no sooner than the next one
    /// of that class among all projects.
    fn skip_on_shelf(&mut self, priority: u8, class: u64, (vtime, lane): (u64, u64)) -> Option<Key> {
        let from = table::after(&table::next(self.queue, priority, class, vtime, lane));
        let (key, _) = self.look(&from, &table::after(&table::next_class(self.queue, priority, class)))?;
        let whose = table::half(&[self.lease.project.as_ref()?.as_str()]);
        Some(table::own(self.queue, priority, (whose, class), table::vtime_of(&key), table::last_u64(&key)))
    }

    /// What is to be said of a lane; none: it is not there.
    fn judge<T>(&self, lane: u64, say: impl FnOnce(&Lane) -> T) -> Option<T> {
        if lane == 0 {
            return Some(say(&self.stats.lane0));
        }
        match self.lanes.and_then(|lanes| lanes.get(&(self.queue, lane))) {
            Some(lane) => lane.as_ref().map(say),
            None => row::read::<Lane>(self.rows, &table::lane(self.queue, lane)).as_ref().map(say),
        }
    }

    fn is_for_asker(&self, lane: &Lane) -> bool {
        self.lease.project.as_ref().is_none_or(|project| project.as_str() == lane.project) && self.has_labels_for(lane)
    }

    fn has_labels_for(&self, lane: &Lane) -> bool {
        lane.requirements.iter().all(|(label, value)| self.lease.labels.get(label) == Some(value))
    }

    /// The first job of a lane, over its slots.
    fn front(&mut self, priority: u8, lane: u64, requires: bool) -> Option<Found> {
        let prefix = table::ready_lane(self.queue, priority, lane);
        let end = table::after(&prefix);
        let mut from = prefix;
        let (mut first, mut before) = (None::<(Key, Option<u64>)>, u64::MAX);
        let mut is_empty = true;
        while let Some((key, seq)) = self.look(&from, &end) {
            is_empty = false;
            let (slot, place) = (table::slot_of(&key), table::last_u64(&key));
            self.sight.saw_sticky |= slot != 0;
            let seq = row::parse(self.rows, &key, &seq);
            if self.is_free(slot, requires, seq) {
                match first.map(|(best, _)| table::last_u64(&best)) {
                    Some(best) if best < place => before = before.min(place),
                    best => {
                        before = best.map_or(before, |best| before.min(best));
                        first = Some((key, seq));
                    }
                }
            }
            let Some(next) = slot.checked_add(1) else { break };
            from = table::ready_slot(self.queue, priority, lane, next);
        }
        match first {
            // What is first is known when all slots were looked at.
            _ if self.is_short => None,
            Some(row) => Some(Found::Front(Front { priority, lane, slot: table::slot_of(&row.0), before, row })),
            None => is_empty.then_some(Found::Empty(priority, lane)),
        }
    }

    /// Whether the asker may have the front of a slot now. Jobs of a slot became ready in its order, so that
    /// where the front is kept, all behind it are.
    fn is_free(&mut self, slot: u8, requires: bool, seq: Option<u64>) -> bool {
        let Some(Sticky { wait_ms, .. }) = self.lease.sticky.filter(|_| !self.lease.is_sought(slot, requires)) else {
            return true;
        };
        // Without its record nothing is given for it anyway: the lease finds that out.
        let Some(job) = seq.and_then(|seq| row::job(self.rows, seq)) else { return true };
        let until = job.keeping.ready_at.saturating_add(wait_ms.min(limits::STICKY_WAIT_MS_MAX));
        if until <= self.now {
            return true;
        }
        self.kept.until = Some(self.kept.until.map_or(until, |first| first.min(until)));
        let bit = 1u64.checked_shl(u32::from(slot) - 1).unwrap_or(0);
        *(if requires { &mut self.kept.alike } else { &mut self.kept.slots }) |= bit;
        false
    }

    fn look(&mut self, from: &Key, end: &Key) -> Option<(Key, crate::txn::Value)> {
        if self.sight.looks <= self.reserve {
            self.is_short = true;
            return None;
        }
        self.sight.looks -= 1;
        self.rows.first(from, end)
    }
}

/// The class at which a round begins now, never that without requirements: elsewhere each millisecond, and the same on
/// all replicas.
pub(crate) fn begin(now: Time) -> u64 {
    let hash = blake3::hash(&now.to_be_bytes());
    hash.as_bytes().first_chunk().map_or(1, |bytes| u64::from_be_bytes(*bytes)).max(1)
}

/// What a queue has for an asker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offer {
    /// Ready jobs, those of others included; 0: none of them is the asker's now.
    pub ready: u64,
    /// When a job that is kept for another worker may be the asker's, or the queue's rate lets one out.
    pub until: Option<Time>,
    /// The slots of such jobs that require nothing.
    pub slots: u64,
    /// The slots of such jobs that require something.
    pub alike: u64,
    /// How much work over its weight the lane has had that is next for the asker, on the clock of this partition.
    pub front: Option<u64>,
    /// How far the queue's limits leave leases.
    pub limits: Limits,
    /// There is a job for the asker, and the queue's limits let none out now.
    pub is_held_back: bool,
    /// Jobs with sticky keys were looked at, so an asker with other slots may be offered something else.
    pub depends_on_slots: bool,
}

/// How far the limits of a queue (`max_in_flight`, `rate_limit`) leave leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Limits {
    /// It has none.
    #[default]
    None,
    /// They hold here, and leave so many.
    Here(u64),
    /// They hold at the queue's home, which is another partition.
    Elsewhere,
}

/// What a queue has for an asker whose limits let some jobs out; see [`crate::view::offer`].
pub(crate) fn offer(rows: &impl Read, (number, stats): (u32, &Stats), lease: &Lease, ready: u64, now: Time) -> Offer {
    let mut sight = Sight::of_view(rows, stats);
    let offer = match Picker::new(rows, (number, stats), None, (lease, &mut sight), now).find() {
        Found::Front(Front { lane: 0, .. }) => Offer { ready, front: Some(stats.lane0.vtime), ..Offer::default() },
        Found::Front(Front { lane, .. }) => {
            let lane = row::read::<Lane>(rows, &table::lane(number, lane));
            Offer { ready, front: lane.map(|lane| lane.vtime), ..Offer::default() }
        }
        Found::Empty(..) => Offer { ready, ..Offer::default() },
        Found::Nothing(Kept { until, slots, alike }) => Offer { until, slots, alike, ..Offer::default() },
    };
    Offer { depends_on_slots: sight.saw_sticky, ..offer }
}

/// Whether a queue has a job of this priority for the asker, whatever its limits let out.
pub(crate) fn has_job(rows: &impl Read, queue: (u32, &Stats), priority: u8, asker: &Lease, now: Time) -> bool {
    let mut sight = Sight::of_view(rows, queue.1);
    Picker::new(rows, queue, None, (asker, &mut sight), now).next_of(priority).is_some()
}

#[cfg(test)]
mod tests;
