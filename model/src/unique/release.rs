//! Letting go of unique keys in the order of their table.
//!
//! Keys are hashes, so jobs that end one after the other have their rows far apart. In a table beyond memory each would cost a
//! read of a piece, and have it written again. So a release is first noted in RELEASED, where every reader of the key finds it.
//! A sweep goes round through these notes, and carries out those of one piece together.

use serde::{Deserialize, Serialize};

use super::{UNTIL_REMOVED, UniqueKey};
use crate::Time;
use crate::job::JobState;
use crate::row::{self, Unique};
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::Read;

// These three decide what is written, so other values need new rules.

/// There is one note at most for so many keys. So none is left when the last key is free.
const KEYS_FOR_A_NOTE: u64 = 16;
/// As many as one job can have.
const RELEASES_OF_A_NOTE_MAX: usize = 3;
/// Notes that one step of the sweep carries out.
const STEP: usize = 64;

/// What may free a key. It does nothing to a later job that has claimed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Release {
    /// The job is final.
    Final { seq: u64 },
    /// The job is removed or withdrawn in this state.
    Gone { seq: u64, state: JobState },
    /// The window with this end is over.
    Window { until: Time },
}

impl Release {
    /// What it leaves of a row. A job that ended leaves its answer for the rest of its window.
    fn leaves(self, unique: Unique, now: Time) -> Option<Unique> {
        match self {
            Self::Final { seq } if seq == unique.seq && unique.until.is_none() => None,
            Self::Window { until } if unique.until == Some(until) => None,
            Self::Gone { seq, state } if seq == unique.seq => {
                let is_open = unique.until.is_some_and(|until| until > now && until != UNTIL_REMOVED);
                (is_open && state.is_final()).then_some(Unique { ended: Some(state), ..unique })
            }
            _ => Some(unique),
        }
    }
}

/// What is left of a row after these.
pub(crate) fn after(unique: Unique, releases: &[Release], now: Time) -> Option<Unique> {
    releases.iter().try_fold(unique, |unique, release| release.leaves(unique, now))
}

/// The releases of a key that are still to be carried out, the oldest first.
pub(super) fn noted(rows: &(impl Read + ?Sized), key: UniqueKey) -> Vec<Release> {
    row::read(rows, &key.in_table(tag::RELEASED)).unwrap_or_default()
}

/// How many keys and notes a partition has, and where the sweep is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// Keys of jobs up to this one may be older than the tally, and are not in it.
    after_seq: u64,
    pub(crate) keys: u64,
    pub(crate) notes: u64,
    sweep: UniqueKey,
}

impl Tally {
    pub(crate) fn counts(&self, unique: &Unique) -> bool {
        unique.seq > self.after_seq
    }

    pub(crate) fn notes_max(&self) -> u64 {
        self.keys / KEYS_FOR_A_NOTE
    }

    /// A row came or went.
    pub(super) fn step(&mut self, unique: &Unique, up: bool) {
        if self.counts(unique) {
            row::step(&mut self.keys, up);
        }
    }
}

impl State<'_> {
    /// Makes a change to keys or notes, and sweeps if there are too many notes then. Older rules have no tally, and so no notes.
    pub(super) fn tallied(&mut self, change: impl FnOnce(&mut Self, &mut Tally)) {
        if self.rules < rules::NOTED_RELEASES {
            return change(self, &mut Tally::default());
        }
        let key = table::key(tag::UNIQUES, &[]);
        let mut tally = self.read(&key).unwrap_or(Tally { after_seq: self.meta.last_seq, ..Tally::default() });
        change(self, &mut tally);
        if tally.notes > tally.notes_max() {
            self.sweep_notes(&mut tally);
        }
        self.put(key, &tally);
    }

    /// Among few keys it is carried out at once.
    pub(super) fn note_release(&mut self, key: UniqueKey, release: Release) {
        self.tallied(|state, tally| {
            if tally.notes_max() == 0 {
                return state.carry_out(key, &[release], tally);
            }
            let mut releases = noted(state.rows(), key);
            if releases.is_empty() {
                row::step(&mut tally.notes, true);
            }
            if releases.len() >= RELEASES_OF_A_NOTE_MAX {
                state.carry_out(key, &std::mem::take(&mut releases), tally);
            }
            releases.push(release);
            state.put(key.in_table(tag::RELEASED), &releases);
        });
    }

    /// Carries out the note of a key, if it has one.
    pub(super) fn settle_note(&mut self, key: UniqueKey, tally: &mut Tally) {
        let releases = noted(self.rows(), key);
        if !releases.is_empty() {
            self.carry_out(key, &releases, tally);
            self.txn.delete(&key.in_table(tag::RELEASED));
            row::step(&mut tally.notes, false);
        }
    }

    fn sweep_notes(&mut self, tally: &mut Tally) {
        let (first, here) = (table::key(tag::RELEASED, &[]), tally.sweep.in_table(tag::RELEASED));
        let mut keys = Vec::with_capacity(STEP);
        for (from, to) in [(here, table::after(&first)), (first, here)] {
            if keys.len() < STEP {
                self.rows().scan(&from, &to, &mut |key, _| {
                    keys.extend(UniqueKey::of_row(key));
                    keys.len() < STEP
                });
            }
        }
        for key in keys {
            self.settle_note(key, tally);
            tally.sweep = key;
        }
    }

    fn carry_out(&mut self, key: UniqueKey, releases: &[Release], tally: &mut Tally) {
        let Some(unique) = self.read(&key.in_table(tag::UNIQUE)) else { return };
        match after(unique, releases, self.now()) {
            Some(left) if left == unique => {}
            Some(left) => self.put(key.in_table(tag::UNIQUE), &left),
            None => {
                // The tick that ended a window has removed its DUE.
                let is_due = |until: &Time| !releases.contains(&Release::Window { until: *until });
                self.unclaim(key, &Unique { until: unique.until.filter(is_due), ..unique }, tally);
            }
        }
    }
}
