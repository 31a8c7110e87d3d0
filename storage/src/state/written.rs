//! The keys that were written to since the newest snapshot, as far as [`super::changes`] lists them.

use std::sync::Arc;

use bravo_model::Key;

use super::changes::Moment;

/// What a closed list counts beside its keys. Each view copies a pointer to each, so they must stay few.
const LIST_OVERHEAD: u64 = 4 << 10;

/// Lists of keys in the order of their writes, each key behind its length.
#[derive(Clone, Default)]
pub(super) struct Written {
    open: Vec<u8>,
    /// Each with the moment that ended it.
    closed: Vec<(Moment, Arc<[u8]>)>,
    closed_bytes: u64,
    /// Those up to this moment are gone.
    forgotten: Moment,
}

impl Written {
    pub(super) fn bytes(&self) -> u64 {
        self.closed_bytes + self.open.len() as u64
    }

    pub(super) fn push(&mut self, key: &Key) {
        self.open.push(key.as_slice().len() as u8);
        self.open.extend_from_slice(key.as_slice());
    }

    /// This moment ends. A clone now shares all keys.
    pub(super) fn close(&mut self, moment: Moment) {
        if !self.open.is_empty() {
            self.closed_bytes = self.bytes() + LIST_OVERHEAD;
            self.closed.push((moment, std::mem::take(&mut self.open).into()));
        }
    }

    pub(super) fn forget_until(&mut self, moment: Moment) {
        self.forgotten = self.forgotten.max(moment);
        self.closed.retain(|(ended, _)| *ended > moment);
        self.closed_bytes = self.closed.iter().map(|(_, keys)| keys.len() as u64 + LIST_OVERHEAD).sum();
    }

    /// The keys of a table in the lists that ended after `moment`, ascending and each once. None if some are forgotten.
    pub(super) fn since(&self, moment: Moment, tag: u8) -> Option<Vec<&[u8]>> {
        if moment < self.forgotten {
            return None;
        }
        let all = self.closed.iter().filter(|(ended, _)| *ended > moment).flat_map(|(_, list)| keys_in(list));
        let mut keys: Vec<_> = all.filter(|key| key.first().copied().unwrap_or(0) == tag).collect();
        keys.sort_unstable();
        keys.dedup();
        Some(keys)
    }
}

fn keys_in(mut list: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = *list.split_off_first()?;
        list.split_off(..usize::from(length))
    })
}
