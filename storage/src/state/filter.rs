//! What a page keeps in place of its keys while rows only come up between them.

use bravo_model::Key;
use fastbloom::BloomFilter;
use rapidhash::v3::rapidhash_v3;

/// A wrong guess costs a read of the page. With these, about one in a thousand is wrong.
const BITS_FOR_A_KEY: usize = 16;
const HASHES: u32 = 6;
/// About as many as a piece takes in additions.
const KEYS_TO_COME: usize = 1_024;

/// Of a key's bytes. Snapshots store it, so it never changes. Guessing it gains no more than asking for a key that is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHash(pub u32);

impl KeyHash {
    /// That of the key with these bytes.
    pub fn of(key: &[u8]) -> Self {
        Self(rapidhash_v3(key) as u32)
    }

    /// Over the 64 bits that a filter takes.
    fn spread(self) -> u64 {
        u64::from(self.0).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// Knows of most other keys that a page does not have them.
#[derive(Clone)]
pub struct Filter(BloomFilter);

impl Filter {
    pub(super) fn of(keys: impl ExactSizeIterator<Item = Key>) -> Self {
        Self::of_hashes(keys.map(|key| KeyHash::of(key.as_slice())))
    }

    pub(crate) fn of_hashes(hashes: impl ExactSizeIterator<Item = KeyHash>) -> Self {
        let bits = (hashes.len() + KEYS_TO_COME) * BITS_FOR_A_KEY;
        let mut filter = BloomFilter::with_num_bits(bits).seed(&0).hashes(HASHES);
        for hash in hashes {
            filter.insert_hash(hash.spread());
        }
        Self(filter)
    }

    pub(super) fn add(&mut self, key: &Key) {
        self.0.insert_hash(KeyHash::of(key.as_slice()).spread());
    }

    pub(super) fn lacks(&self, key: &Key) -> bool {
        !self.0.contains_hash(KeyHash::of(key.as_slice()).spread())
    }

    pub(super) fn bytes(&self) -> u64 {
        (size_of::<Self>() + self.0.num_bits() / 8) as u64
    }
}
