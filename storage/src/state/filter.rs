//! What a page keeps in place of its keys while rows only come up between them.

use bravo_model::Key;
use fastbloom::BloomFilter;
use rapidhash::v3::rapidhash_v3;

/// A wrong guess costs a read of the page. With these, about one in a thousand is wrong.
const BITS_FOR_A_KEY: usize = 16;
const HASHES: u32 = 6;
/// About as many as a piece takes in additions.
const KEYS_TO_COME: usize = 1_024;

/// Knows of most other keys that a page does not have them.
///
/// The hash has a fixed seed, so that a simulation repeats. Guessing it gains no more than asking for a key that is there.
#[derive(Clone)]
pub struct Filter(BloomFilter);

impl Filter {
    pub(super) fn of(keys: impl ExactSizeIterator<Item = Key>) -> Self {
        Self::of_hashes(keys.map(|key| rapidhash_v3(key.as_slice())))
    }

    /// By the bytes of the keys, in any order.
    pub(crate) fn of_bytes<'a>(keys: impl ExactSizeIterator<Item = &'a [u8]>) -> Self {
        Self::of_hashes(keys.map(rapidhash_v3))
    }

    fn of_hashes(hashes: impl ExactSizeIterator<Item = u64>) -> Self {
        let bits = (hashes.len() + KEYS_TO_COME) * BITS_FOR_A_KEY;
        let mut filter = BloomFilter::with_num_bits(bits).seed(&0).hashes(HASHES);
        for hash in hashes {
            filter.insert_hash(hash);
        }
        Self(filter)
    }

    pub(super) fn add(&mut self, key: &Key) {
        self.0.insert_hash(rapidhash_v3(key.as_slice()));
    }

    pub(super) fn lacks(&self, key: &Key) -> bool {
        !self.0.contains_hash(rapidhash_v3(key.as_slice()))
    }

    pub(super) fn bytes(&self) -> u64 {
        (size_of::<Self>() + self.0.num_bits() / 8) as u64
    }
}
