//! Which step brings pods and members together. Nothing is asked or changed here.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bravo_common::ids::NodeId;

/// What there is at one moment.
#[derive(Debug)]
pub(super) struct Look {
    /// Pods that the set is to have.
    pub(super) pods: u32,
    /// Whether they are being restarted one by one.
    pub(super) is_updated: bool,
    /// The fewest and the most that its owner wants.
    pub(super) bounds: RangeInclusive<u32>,
    /// Nodes that there should be by what they use; none before that is known.
    pub(super) recommended: Option<u32>,
    /// The members that are pods of the set.
    pub(super) members: Vec<Seat>,
}

/// A member and its pod.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seat {
    pub(super) node: NodeId,
    /// The number of the pod.
    pub(super) pod: u32,
    /// Whether the node answers.
    pub(super) is_up: bool,
}

/// What is to be done next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// This member goes: its pod is gone, or is another member now.
    Remove(NodeId),
    /// The set is to have so many pods.
    Grow(u32),
    /// The set is to have one pod less.
    Shrink,
}

impl Look {
    pub(super) fn step(&self) -> Option<Step> {
        let wanted = self.wanted();
        let is_replaced = |old: &&Seat| !old.is_up && self.members.iter().any(|new| new.is_up && new.pod == old.pod);
        if let Some(old) = self.members.iter().find(is_replaced) {
            return Some(Step::Remove(old.node));
        }
        // The cluster gives up one pod at a time, so somebody else took these away. Removing their members could lose chunks.
        let highest = self.members.iter().map(|seat| seat.pod).max().unwrap_or(0);
        if highest > self.pods + 1 {
            return Some(Step::Grow(highest.max(wanted)));
        }
        if wanted > self.pods {
            return Some(Step::Grow(wanted));
        }
        if self.is_draining() {
            // One that still answers finishes what it does.
            let gone =
                self.members.iter().filter(|seat| seat.pod > self.pods && !seat.is_up).max_by_key(|seat| seat.pod);
            return gone.map(|seat| Step::Remove(seat.node));
        }
        // Only one node is away at a time.
        let is_calm = !self.is_updated && self.members.iter().all(|seat| seat.is_up);
        (wanted < self.pods && is_calm).then_some(Step::Shrink)
    }

    /// Whether the last pod is still to go, and pods and members are those of an earlier look.
    pub(super) fn confirms_shrink(&self, earlier: &Self) -> bool {
        let nodes = |look: &Self| look.members.iter().map(|seat| seat.node).collect::<BTreeSet<_>>();
        self.step() == Some(Step::Shrink) && self.pods == earlier.pods && nodes(self) == nodes(earlier)
    }

    /// How many pods there should be: an odd number where the load decides, since an even one survives no more losses than
    /// the odd one below it.
    fn wanted(&self) -> u32 {
        let (min, max) = (*self.bounds.start(), *self.bounds.end());
        match self.recommended {
            Some(recommended) if min < max => {
                let odd = recommended.clamp(min, max) | 1;
                if odd <= max { odd } else { odd - 2 }
            }
            _ => self.pods.clamp(min, max),
        }
    }

    /// Whether the owner wants fewer pods, whatever the load.
    pub(super) fn is_told(&self) -> bool {
        self.pods > *self.bounds.end()
    }

    /// Whether there are members that are to have no pod any more.
    pub(super) fn is_draining(&self) -> bool {
        self.members.iter().any(|seat| seat.pod > self.pods)
    }

    /// Whether each pod is a member that answers.
    pub(super) fn is_whole(&self) -> bool {
        (1..=self.pods).all(|pod| self.members.iter().any(|seat| seat.pod == pod && seat.is_up))
    }

    /// Pods that come when the set grows, and of which nobody is a member: a disk that is there was that of a removed one.
    pub(super) fn newcomers(&self, pods: u32) -> impl Iterator<Item = u32> {
        (self.pods + 1..=pods).filter(|pod| !self.members.iter().any(|seat| seat.pod == *pod))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// So many pods that are all members, each under the number of its pod.
    fn look(pods: u32, bounds: RangeInclusive<u32>, recommended: u32) -> Look {
        let seat = |pod: u32| Seat { node: pod.into(), pod, is_up: true };
        let members = (1..=pods).map(seat).collect();
        Look { pods, is_updated: false, bounds, recommended: Some(recommended), members }
    }

    #[test]
    fn the_set_grows_to_an_odd_number_within_its_bounds() {
        let grown = |bounds, recommended| look(3, bounds, recommended).step();
        assert_eq!(grown(3..=20, 3), None);
        assert_eq!(grown(3..=20, 4), Some(Step::Grow(5)));
        assert_eq!(grown(3..=20, 20), Some(Step::Grow(19)));
        assert_eq!(grown(3..=4, 4), None, "four survive no more than three");
        assert_eq!(grown(4..=4, 3), Some(Step::Grow(4)), "its owner says so");
        assert_eq!(Look { recommended: None, ..look(5, 3..=20, 0) }.step(), None, "nobody looked at the load yet");
    }

    #[test]
    fn one_node_goes_at_a_time_and_the_next_when_the_one_before_it_is_removed() {
        let mut seen = look(5, 3..=3, 3);
        assert!(seen.is_told());
        assert_eq!(seen.step(), Some(Step::Shrink));
        seen.pods = 4;
        assert_eq!(seen.step(), None, "the fifth drains");
        seen.members[4].is_up = false;
        assert_eq!(seen.step(), Some(Step::Remove(5)), "whoever leads now");
        seen.members.pop();
        assert_eq!(seen.step(), Some(Step::Shrink));
    }

    #[test]
    fn no_node_goes_while_another_one_is_away() {
        let mut seen = look(5, 3..=20, 3);
        assert!(!seen.is_told());
        seen.members[1].is_up = false;
        assert_eq!(seen.step(), None);
        seen.members[1].is_up = true;
        assert_eq!(seen.step(), Some(Step::Shrink));
        seen.is_updated = true;
        assert_eq!(seen.step(), None, "the next one is about to restart");
    }

    #[test]
    fn a_pod_that_joined_with_an_empty_disk_takes_the_place_of_the_member_that_it_was() {
        let mut seen = look(3, 3..=3, 3);
        seen.members[1].is_up = false;
        assert_eq!(seen.step(), None, "it restarts");
        seen.members.push(Seat { node: 77, pod: 2, is_up: true });
        assert_eq!(seen.step(), Some(Step::Remove(2)));
    }

    #[test]
    fn pods_that_somebody_took_away_come_back_with_their_disks() {
        let mut seen = look(5, 5..=5, 3);
        seen.pods = 3;
        seen.members.remove(3);
        assert_eq!(seen.step(), Some(Step::Grow(5)));
        assert_eq!(seen.newcomers(5).collect::<Vec<_>>(), [4], "the disk of the fifth is a member's");
        assert!(seen.is_whole() && !look(4, 4..=4, 3).newcomers(4).any(|_| true));
    }

    #[test]
    fn several_pods_that_were_taken_away_at_once_come_back_although_fewer_are_wanted() {
        for (bounds, recommended, pods) in [(3..=20, 3, 7), (3..=3, 3, 7), (6..=6, 3, 7), (3..=20, 9, 9)] {
            let mut seen = Look { pods: 4, ..look(7, bounds, recommended) };
            seen.members.iter_mut().for_each(|seat| seat.is_up = seat.pod <= 4);
            assert_eq!(seen.step(), Some(Step::Grow(pods)), "{seen:?}");
            assert!(seen.newcomers(pods).all(|pod| pod > 7), "members keep their disks");
        }
    }

    #[test]
    fn no_node_goes_if_the_cluster_changed_while_chunks_were_checked() {
        let confirms = |change: fn(&mut Look)| {
            let mut fresh = look(5, 3..=20, 3);
            change(&mut fresh);
            fresh.confirms_shrink(&look(5, 3..=20, 3))
        };
        assert!(confirms(|fresh| fresh.members.reverse()));
        assert!(!confirms(|fresh| fresh.members[1].is_up = false));
        assert!(!confirms(|fresh| fresh.members[1].node = 77));
        assert!(!confirms(|fresh| fresh.is_updated = true));
        assert!(!confirms(|fresh| fresh.recommended = Some(5)));
        assert!(!confirms(|fresh| fresh.bounds = 5..=5));
        assert!(!confirms(|fresh| fresh.pods = 6));
    }
}
