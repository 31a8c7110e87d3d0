//! Remembering where a search ended, since the next one mostly ends near it.

use std::sync::atomic::{AtomicUsize, Ordering};

/// A place that is worth trying first. Readers on several threads overwrite it, so it is always checked.
#[derive(Default)]
pub(super) struct Hint(AtomicUsize);

impl Hint {
    #[inline]
    pub(super) fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    #[inline]
    pub(super) fn set(&self, place: usize) {
        self.0.store(place, Ordering::Relaxed);
    }
}

impl Clone for Hint {
    fn clone(&self) -> Self {
        Self(self.get().into())
    }
}
