//! A group's state for those who read all of it. While a plain view is held, no row can leave memory.

use std::sync::{Arc, Weak};

use bravo_model::{Read, rules};
use bravo_storage::damaged::Mark;
use bravo_storage::snapshot::Base;
use bravo_storage::state::{Frozen, RowSum};

use super::group::Group;
use super::machine::Newest;
use super::replica::Replica;

/// What a digest reads of a state beyond memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// The rows for which its snapshot has no sum.
    Changes,
    /// Every row.
    All,
}

/// The state of one moment.
pub struct LongView {
    rows: Frozen,
    /// The newest snapshot at that moment, if rows are to be read from it.
    base: Option<Base>,
    is_beyond_memory: bool,
    /// It keeps the views of its markers.
    replica: Weak<Replica>,
}

impl LongView {
    pub(super) fn of(replica: &Arc<Replica>, newest: &Newest) -> Self {
        let is_disk_fit = !replica.is_set_aside() && !replica.disk_space.is_tight();
        let mut state = replica.state.write();
        let is_beyond_memory = state.spilled_pages() > 0;
        // A state that fits into memory is soon read.
        let base = newest.lock().clone().filter(|_| is_disk_fit && is_beyond_memory);
        Self { rows: state.freeze(), base, is_beyond_memory, replica: Arc::downgrade(replica) }
    }

    pub(super) fn is_beyond_memory(&self) -> bool {
        self.is_beyond_memory
    }

    /// For reading a few rows.
    pub fn peek(&self) -> &impl Read {
        &self.rows
    }

    /// For reading all of them. If that fails and the snapshot is damaged, the replica is set aside for repair. Blocks.
    pub fn read<T, E>(self, read: impl FnOnce(&Frozen) -> Result<T, E>) -> Result<T, E> {
        let Self { mut rows, base, replica, .. } = self;
        let Some(base) = base else { return read(&rows) };
        match base.detach(&rows) {
            Ok(detached) => rows = detached,
            Err(error) => {
                let group = replica.upgrade().map(|replica| replica.group);
                tracing::warn!(group, %error, "what changes during this backup or digest stays in memory")
            }
        }
        read(&rows).inspect_err(|_| set_aside_if_damaged(&replica, &base))
    }

    /// The same on all replicas, however much each reads. None if that fails, or as soon as `is_needless`. Blocks.
    pub(super) fn digest_unless(self, reading: Reading, is_needless: impl Fn() -> bool) -> Option<[u8; 32]> {
        if rules::of(&self.rows).number < rules::ROW_SUMS {
            return self.read(|rows| rows.digest_unless(is_needless)).ok()?;
        }
        let base = self.base.as_ref().filter(|_| reading == Reading::Changes);
        // Reading all rows meets the same error again, and deals with it.
        let Some((base, summands)) = base.and_then(|base| Some((base, base.summands(&self.rows).ok()?))) else {
            return self.read(|rows| rows.sum_unless(is_needless)).ok()?.map(RowSum::digest);
        };
        drop(self.rows);
        let sum = summands.sum_unless(is_needless).inspect_err(|_| set_aside_if_damaged(&self.replica, base));
        sum.ok()?.map(RowSum::digest)
    }
}

fn set_aside_if_damaged(replica: &Weak<Replica>, base: &Base) {
    if let Some(why) = base.file.verify().err().and_then(|error| error.damage())
        && let Some(replica) = replica.upgrade()
    {
        replica.set_aside(Mark::Unreadable, &why);
    }
}

impl Group {
    /// This replica's state as it is now.
    pub fn long_view(&self) -> LongView {
        LongView::of(&self.replica, &self.newest)
    }
}
