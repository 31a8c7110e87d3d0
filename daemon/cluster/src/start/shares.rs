//! The memory of each group while it recovers. Once all run, `raft::maintenance` shares it by need.
//!
//! A large group may have had nearly all of it before. With an equal share it would have no room for the filters of its pieces,
//! and read a piece for each new key of its log. So small groups recover first, and large ones get what those did not need.

use bravo_common::ids::GroupId;
use parking_lot::Mutex;

pub(super) struct Shares {
    /// No group gets less.
    equal_bytes: u64,
    /// Of each group's snapshot.
    sizes_mib: Vec<u64>,
    left: Mutex<Left>,
}

/// Memory that nobody has taken, and the size of the groups that are still to take some.
struct Left {
    bytes: u64,
    size_mib: u64,
}

impl Shares {
    /// For groups whose snapshots have so many bytes.
    pub(super) fn new(memory_bytes: u64, sizes: impl Iterator<Item = u64>) -> Self {
        let sizes_mib: Vec<_> = sizes.map(|bytes| bytes >> 20).collect();
        let left = Mutex::new(Left { bytes: memory_bytes, size_mib: sizes_mib.iter().sum() });
        Self { equal_bytes: memory_bytes / sizes_mib.len() as u64, sizes_mib, left }
    }

    /// The groups in the order in which they are to take their shares.
    pub(super) fn order(&self) -> Vec<GroupId> {
        let mut groups: Vec<GroupId> = (0..).take(self.sizes_mib.len()).collect();
        groups.sort_by_key(|group| self.sizes_mib[*group as usize]);
        groups
    }

    /// Once for each group.
    pub(super) fn take(&self, group: GroupId) -> u64 {
        let (size_mib, mut left) = (self.sizes_mib[group as usize], self.left.lock());
        let share = self.equal_bytes.max(left.bytes / left.size_mib.max(1) * size_mib);
        *left = Left { bytes: left.bytes.saturating_sub(share), size_mib: left.size_mib - size_mib };
        share
    }

    /// A group has recovered without so much of its share.
    pub(super) fn give_back(&self, bytes: u64) {
        self.left.lock().bytes += bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shares of 1,200 bytes, if the groups need so much.
    fn shares(sizes_mib: [u64; 4], needs: [u64; 4]) -> [u64; 4] {
        let (shares, mut taken) = (Shares::new(1_200, sizes_mib.iter().map(|mib| mib << 20)), [0; 4]);
        for group in shares.order() {
            let share = shares.take(group);
            shares.give_back(share.saturating_sub(needs[group as usize]));
            taken[group as usize] = share;
        }
        taken
    }

    #[test]
    fn large_groups_get_what_small_ones_did_not_need() {
        assert_eq!(shares([10, 0, 0, 0], [5_000, 0, 100, 0]), [1_100, 300, 300, 300]);
        assert_eq!(shares([0, 20, 0, 10], [0, 5_000, 0, 5_000]), [300, 800, 300, 400]);
    }

    #[test]
    fn groups_that_all_need_more_get_equal_shares() {
        for sizes_mib in [[0; 4], [5; 4], [100, 0, 7, 1]] {
            assert_eq!(shares(sizes_mib, [5_000; 4]), [300; 4]);
        }
    }
}
