//! Which of the digests of one slice is right.

use std::collections::{BTreeMap, BTreeSet};

use bravo_common::ids::NodeId;

/// What the digests say.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict<D> {
    /// A majority of the voters has this digest, and these nodes have another.
    Agreed(D, Vec<NodeId>),
    /// Voters differ, and no majority of them agrees. These are the nodes with equal digests.
    NoMajority(Vec<Vec<NodeId>>),
    /// Those that answered agree, but are no majority.
    TooFew,
}

/// Judges by the voters, of which there are two sets while they change. Learners are compared, and do not count.
pub(super) fn judge<D: Clone + Eq>(voters: &[BTreeSet<NodeId>], digests: &BTreeMap<NodeId, D>) -> Verdict<D> {
    let holders = |digest: &D| -> Vec<NodeId> {
        digests.iter().filter(|(_, other)| *other == digest).map(|(node, _)| *node).collect()
    };
    let is_majority = |nodes: &[NodeId]| {
        let is_most = |set: &BTreeSet<NodeId>| 2 * nodes.iter().filter(|node| set.contains(node)).count() > set.len();
        !voters.is_empty() && voters.iter().all(is_most)
    };
    if let Some(right) = digests.values().find(|digest| is_majority(&holders(digest))) {
        let others = digests.iter().filter(|(_, digest)| *digest != right).map(|(node, _)| *node);
        return Verdict::Agreed(right.clone(), others.collect());
    }
    let of_voters = digests.iter().filter(|(node, _)| voters.iter().any(|set| set.contains(node)));
    let sides: BTreeSet<Vec<NodeId>> = of_voters.map(|(_, digest)| holders(digest)).collect();
    if sides.len() > 1 { Verdict::NoMajority(sides.into_iter().collect()) } else { Verdict::TooFew }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 1 has the first digest, and so on; `-` does not answer.
    fn of(voters: &[&[NodeId]], digests: &str) -> Verdict<char> {
        let voters: Vec<_> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        judge(&voters, &(1..).zip(digests.chars()).filter(|(_, digest)| *digest != '-').collect())
    }

    #[test]
    fn only_a_majority_of_all_voters_says_what_is_right() {
        let three: &[&[NodeId]] = &[&[1, 2, 3]];
        assert_eq!(of(three, "aa-"), Verdict::Agreed('a', vec![]));
        assert_eq!(of(three, "baa"), Verdict::Agreed('a', vec![1]));
        assert_eq!(of(three, "ab-"), Verdict::NoMajority(vec![vec![1], vec![2]]));
        assert_eq!(of(three, "a--"), Verdict::TooFew);
        assert_eq!(of(&[&[1, 2, 3, 4]], "aabb"), Verdict::NoMajority(vec![vec![1, 2], vec![3, 4]]));
        assert_eq!(of(&[], "a"), Verdict::TooFew);
    }

    #[test]
    fn learners_are_judged_and_do_not_count_and_changing_voters_need_both_majorities() {
        assert_eq!(of(&[&[1, 2, 3]], "aabbb"), Verdict::Agreed('a', vec![3, 4, 5]));
        assert_eq!(of(&[&[1, 2, 3]], "a--aa"), Verdict::TooFew);
        assert_eq!(of(&[&[1, 2, 3], &[3, 4, 5]], "aabbb"), Verdict::NoMajority(vec![vec![1, 2], vec![3, 4, 5]]));
    }
}
