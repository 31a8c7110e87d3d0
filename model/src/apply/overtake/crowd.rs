//! Whose rows a crowd is made of. The second reader passes these by their labels, wherever they lie among others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::label::{Peers, is_of_timers};

/// Peers and queues that a crowd has at most.
const MEMBERS_MAX: usize = 256;
/// Peers with fewer rows in a sample count only with the rest of their queue.
const PEERS_ROWS_MIN: usize = 8;
/// Nor does that rest count with fewer.
const QUEUE_ROWS_MIN: usize = 2;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Crowd {
    peers: BTreeSet<Peers>,
    /// Those whose part of the crowd is spread over many projects or fairness keys.
    queues: BTreeSet<u32>,
    /// Whether it began as one of removals. These are passed in any case.
    of_removals: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Member {
    Peers(Peers),
    Queue(u32),
}

impl Crowd {
    pub(super) fn of_removals() -> Self {
        Self { of_removals: true, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn has(&self, peers: &Peers) -> bool {
        self.peers.contains(peers)
    }

    pub(super) fn has_queue_of(&self, peers: &Peers) -> bool {
        self.queues.contains(&peers.queue)
    }

    pub(super) fn forget_timers(&mut self) {
        self.peers.retain(|peers| !is_of_timers(peers.queue));
        self.queues.retain(|queue| !is_of_timers(*queue));
    }

    /// Takes in those with the most rows in a sample, until an eighth of it is left. Nobody, if they have less than `least` rows.
    pub(super) fn take_in(&mut self, sample: &[Peers], least: usize) -> bool {
        let mut members: Vec<_> = rows_by_member(sample).into_iter().collect();
        members.sort_by_key(|(_, rows)| Reverse(*rows));
        members.truncate(MEMBERS_MAX.saturating_sub(self.peers.len() + self.queues.len()));
        let mut taken = 0;
        members.retain(|(_, rows)| {
            let is_taken = *rows >= QUEUE_ROWS_MIN && taken < sample.len() - sample.len() / 8;
            taken += if is_taken { *rows } else { 0 };
            is_taken
        });
        if taken < least {
            return false;
        }
        for (member, _) in members {
            match member {
                Member::Peers(peers) => self.peers.insert(peers),
                Member::Queue(queue) => self.queues.insert(queue),
            };
        }
        true
    }
}

fn rows_by_member(sample: &[Peers]) -> BTreeMap<Member, usize> {
    let mut of_peers = BTreeMap::<Peers, usize>::new();
    for peers in sample {
        *of_peers.entry(*peers).or_default() += 1;
    }
    let mut of_members = BTreeMap::new();
    for (peers, rows) in of_peers {
        let member = if rows < PEERS_ROWS_MIN { Member::Queue(peers.queue) } else { Member::Peers(peers) };
        *of_members.entry(member).or_default() += rows;
    }
    of_members
}
