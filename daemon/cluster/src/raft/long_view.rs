//! A group's state for those who read all of it. While a plain view is held, no row can leave memory.

use std::sync::{Arc, Weak};

use bravo_model::Read;
use bravo_storage::damaged::Mark;
use bravo_storage::snapshot::Base;
use bravo_storage::state::Frozen;

use super::group::Group;
use super::machine::Newest;
use super::replica::Replica;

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
        read(&rows).inspect_err(|_| {
            if let Some(why) = base.file.verify().err().and_then(|error| error.damage())
                && let Some(replica) = replica.upgrade()
            {
                replica.set_aside(Mark::Unreadable, &why);
            }
        })
    }
}

impl Group {
    /// This replica's state as it is now.
    pub fn long_view(&self) -> LongView {
        LongView::of(&self.replica, &self.newest)
    }
}
