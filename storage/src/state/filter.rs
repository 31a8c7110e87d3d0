//! What a page keeps in place of its keys while rows only come up between them.

use bravo_model::Key;
use fastbloom::BloomFilter;

/// A wrong guess costs a read of the page. With these, about one in a thousand is wrong.
const BITS_FOR_A_KEY: usize = 16;
const HASHES: u32 = 6;
/// About as many as a piece takes in additions.
const KEYS_TO_COME: usize = 1_024;

/// Knows of most other keys that a page does not have them.
#[derive(Clone)]
pub(super) struct Filter(BloomFilter);

impl Filter {
    pub(super) fn of(keys: impl ExactSizeIterator<Item = Key>) -> Self {
        let bits = (keys.len() + KEYS_TO_COME) * BITS_FOR_A_KEY;
        // With a fixed seed, so that a simulation repeats. Guessing it gains no more than asking for a key that is there.
        let mut filter = Self(BloomFilter::with_num_bits(bits).seed(&0).hashes(HASHES));
        keys.for_each(|key| filter.add(&key));
        filter
    }

    pub(super) fn add(&mut self, key: &Key) {
        self.0.insert(key.as_slice());
    }

    pub(super) fn lacks(&self, key: &Key) -> bool {
        !self.0.contains(key.as_slice())
    }

    pub(super) fn bytes(&self) -> u64 {
        (size_of::<Self>() + self.0.num_bits() / 8) as u64
    }
}
