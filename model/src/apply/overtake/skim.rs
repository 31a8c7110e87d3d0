//! Finds the rows that the second reader looks at, and reads no job's record for that.

use super::crowd::Crowd;
use crate::label::{Label, Peers};
use crate::limits;
use crate::rules;
use crate::state::State;
use crate::table::{self, due};
use crate::txn::Key;

/// Rows that the second reader looks at in one tick. The front keeps the other half.
pub(super) const LOOKED_AT_MAX: usize = limits::SWEEP_MAX as usize / 2;
/// Rows that it goes over to find them.
pub(super) const SKIMMED_MAX: usize = 32_000;
/// More rows of the crowd's queues than these are taken for the crowd itself.
const STRAGGLERS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Skimmed {
    /// What is to be looked at, in order.
    pub(super) rows: Vec<Key>,
    /// Whose those are that have a label, and are not of the crowd's queues.
    pub(super) sample: Vec<Peers>,
    /// How many rows were gone over.
    pub(super) count: usize,
    /// The last of them.
    pub(super) last: Option<Key>,
    /// Whether it ended at [`LOOKED_AT_MAX`].
    pub(super) is_full: bool,
    /// Whether it ended at [`SKIMMED_MAX`], still at the time and kind of its first row.
    pub(super) is_all_alike: bool,
    /// Whether it got to the present, and left out no straggler.
    pub(super) is_through: bool,
}

/// What the second reader makes of a row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sight {
    /// It is left to the front.
    Passed,
    /// Of a queue in the crowd, or a timer of its peers: it is looked at if there are few such.
    Straggler,
    /// It is looked at.
    Other,
}

impl Sight {
    pub(super) fn of(key: &Key, label: Option<Label>, crowd: &Crowd) -> Self {
        match (label, table::split_due(key)) {
            (Some(Label::Removal), _) => Self::Passed,
            (Some(Label::Waits(peers)), Some((_, due::JOB, _))) if crowd.has(&peers) => Self::Passed,
            // Timers of workflows and runs have no order to keep among their peers.
            (Some(Label::Waits(peers)), _) if crowd.has(&peers) || crowd.has_queue_of(&peers) => Self::Straggler,
            (_, Some((_, kind, _))) if may_be_awaited(kind) => Self::Other,
            _ => Self::Passed,
        }
    }
}

/// Rows of other kinds only remove things.
pub(super) fn may_be_awaited(kind: u8) -> bool {
    matches!(kind, due::JOB | due::WORKFLOW | due::TASK | due::SCHEDULE | due::WAITS | due::CHILDREN | due::LAGGING)
}

impl State<'_> {
    pub(super) fn skim(&self, from: &Key, crowd: &Crowd) -> Skimmed {
        // Commands still add rows for the present millisecond, anywhere among its others.
        let to = table::due(self.now(), 0, &[]);
        if self.rules < rules::LABELS {
            let rows = self.due_rows(from, &to, LOOKED_AT_MAX);
            return Skimmed {
                count: rows.len(),
                last: rows.last().copied(),
                is_full: rows.len() == LOOKED_AT_MAX,
                rows,
                ..Skimmed::default()
            };
        }
        let (mut found, mut stragglers, mut first) = (Skimmed::default(), Vec::new(), None);
        self.rows().scan(from, &to, &mut |key, value| {
            let label = Label::read(self.rows(), key, value);
            match Sight::of(key, label, crowd) {
                Sight::Straggler if stragglers.len() <= STRAGGLERS_MAX => stragglers.push(*key),
                Sight::Straggler | Sight::Passed => {}
                Sight::Other => {
                    found.rows.push(*key);
                    found.sample.extend(label.and_then(Label::peers));
                }
            }
            first.get_or_insert(*key);
            (found.last, found.count) = (Some(*key), found.count + 1);
            found.rows.len() + stragglers.len() < LOOKED_AT_MAX && found.count < SKIMMED_MAX
        });
        found.is_full = found.rows.len() + stragglers.len() == LOOKED_AT_MAX;
        if stragglers.len() <= STRAGGLERS_MAX {
            found.rows.extend(stragglers);
            found.rows.sort_unstable();
            found.is_through = !found.is_full && found.count < SKIMMED_MAX;
        }
        let time_and_kind = |key: Option<Key>| table::split_due(&key?).map(|(at, kind, _)| (at, kind));
        found.is_all_alike = found.count == SKIMMED_MAX && time_and_kind(first) == time_and_kind(found.last);
        found
    }
}
