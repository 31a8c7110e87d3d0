//! A hash of many rows that can be made of those of their parts.

use std::iter::Sum;
use std::ops::{Add, AddAssign};

use rapidhash::v3::{RapidSecrets, rapidhash_v3, rapidhash_v3_seeded};

/// The sum of the hashes of some rows. It does not depend on how they are cut into pieces, which differs between replicas.
/// Snapshots store it, so it never changes. It tells accidents, not forgeries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowSum(u64);

impl RowSum {
    /// That of one row.
    pub fn of(key: &[u8], value: &[u8]) -> Self {
        Self(rapidhash_v3_seeded(value, &RapidSecrets::seed_cpp(rapidhash_v3(key))))
    }

    /// As long as other digests.
    pub fn digest(self) -> [u8; 32] {
        blake3::hash(&self.to_bytes()).into()
    }

    pub(crate) fn to_bytes(self) -> [u8; 8] {
        self.0.to_le_bytes()
    }

    pub(crate) fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(u64::from_le_bytes(bytes))
    }
}

impl Add for RowSum {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }
}

impl AddAssign for RowSum {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl Sum for RowSum {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), Add::add)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_row_has_the_hash_that_snapshots_have_stored() {
        let sums = [0, 5, 100, 1_000].map(|bytes| RowSum::of(b"key", &vec![7; bytes]).0);
        assert_eq!(
            sums,
            [782_736_784_651_277_253, 1_870_459_693_583_621_412, 14_881_575_035_769_803_771, 454_970_637_747_195_285]
        );
    }

    #[test]
    fn rows_that_are_swapped_moved_or_missing_give_other_sums() {
        let tables: [&[(&str, &str)]; 8] = [
            &[],
            &[("", "")],
            &[("a", "")],
            &[("", "a")],
            &[("a", "1")],
            &[("a1", "")],
            &[("a", "1"), ("b", "2")],
            &[("a", "2"), ("b", "1")],
        ];
        let sum = |rows: &[(&str, &str)]| -> RowSum {
            rows.iter().map(|(key, value)| RowSum::of(key.as_bytes(), value.as_bytes())).sum()
        };
        assert_eq!(BTreeSet::from(tables.map(|rows| sum(rows).digest())).len(), tables.len());
    }
}
