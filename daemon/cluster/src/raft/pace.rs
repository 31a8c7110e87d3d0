//! When each follower is sent entries. A message costs much the same however little it carries, so small entries are
//! gathered where nobody waits for them.
//!
//! A commit needs a majority, so as many followers as that takes get each entry at once: those that would stand for
//! election first. The others get small entries in rounds, as long as the first ones answer and the leader's own
//! disk keeps up. A message that only carries the commit index waits a moment for an entry that carries it too.
//!
//! Rounds of a follower that nobody reads are skipped, up to a stride, while entries keep coming.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bravo_common::ids::{GroupId, NodeId};
use futures_util::stream::Fuse;
use futures_util::{Stream, StreamExt};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::moment::Moment;
use super::voters::CATCH_UP_ENTRIES;
use crate::raft_types::alias::{AppendRequest, LogEntry, LogId};

/// Between two rounds of entries.
const ROUND: Duration = Duration::from_millis(10);
/// A follower that nobody reads gets entries, or applies them, at least this often.
pub(super) const STRIDE: Duration = Duration::from_millis(40);
/// A stride ends with the round in which it gets so many entries, so that its follower still counts as caught up.
const STRIDE_ENTRIES: u64 = CATCH_UP_ENTRIES / 2;
/// A commit that no entry carries to a follower waits for one this long.
const COMMIT_HELD_MAX: Duration = Duration::from_millis(10);

/// What a follower is told of commits is at most this old.
pub(crate) const KNOWN_WITHIN: Duration = ROUND.saturating_add(COMMIT_HELD_MAX);

/// A follower that was silent for so long is taken to have stopped.
const SILENT_MAX: Duration = Duration::from_secs(5);

/// Followers are sent this many bytes without a wait.
pub(super) const LARGE_BYTES: usize = 64 << 10;

/// A voter's place in the order in which those of a group ask for an election once they hear nothing of its leader.
pub(super) fn turn(group: GroupId, node: NodeId, voters: &[NodeId]) -> usize {
    let count = voters.len().max(1);
    let place = voters.iter().position(|voter| *voter == node).unwrap_or(0);
    (place + count - group as usize % count) % count
}

/// What the followers of one group have, as their leader knows it.
#[derive(Debug, Default)]
pub(super) struct Followers {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// Voters without the leader, in the order of their turns.
    voters: Vec<NodeId>,
    /// The last entry that each of them has on disk.
    has: BTreeMap<NodeId, LogId>,
    /// The last entry that each was sent and has not answered, and since when it has answered none.
    owes: BTreeMap<NodeId, (LogId, Instant)>,
    /// The last entry that this node has on disk.
    synced: Option<LogId>,
    /// Since when.
    synced_at: Option<Instant>,
    /// Whose replicas nobody reads.
    unread: BTreeSet<NodeId>,
    /// When what each of them answered last as a follower was sent, and the leader's term.
    heard: BTreeMap<NodeId, (u64, Moment)>,
    /// Whose disks are nearly full.
    low: BTreeSet<NodeId>,
}

impl Inner {
    fn is_there(&self, node: NodeId) -> bool {
        self.heard.get(&node).is_some_and(|(_, at)| at.elapsed() < SILENT_MAX)
    }
}

impl Followers {
    /// `leader` leads these voters, itself among them.
    pub(super) fn lead(&self, group: GroupId, leader: NodeId, voters: &[NodeId]) {
        let mut others: Vec<NodeId> = voters.iter().copied().filter(|voter| *voter != leader).collect();
        others.sort_by_key(|voter| turn(group, *voter, voters));
        self.inner.lock().voters = others;
    }

    /// The node is sent entries up to this one.
    pub(super) fn sent(&self, node: NodeId, last: LogId) {
        self.inner.lock().owes.entry(node).or_insert_with(|| (last, Instant::now())).0 = last;
    }

    /// The node has taken a snapshot, in place of the entries that it was sent.
    pub(super) fn took_snapshot(&self, node: NodeId) {
        self.inner.lock().owes.remove(&node);
    }

    /// For how long the node has answered none of the entries that it owes. One whose disk hangs still answers heartbeats.
    pub(super) fn stalled_for(&self, node: NodeId) -> Duration {
        self.inner.lock().owes.get(&node).map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }

    /// The node has this entry on disk, and said whether anybody reads its replica.
    pub(super) fn answered(&self, node: NodeId, has: LogId, is_unread: bool) {
        let mut inner = self.inner.lock();
        inner.has.insert(node, has);
        match inner.owes.get_mut(&node) {
            Some((last, since)) if *last > has => *since = Instant::now(),
            _ => drop(inner.owes.remove(&node)),
        }
        if is_unread {
            inner.unread.insert(node)
        } else {
            inner.unread.remove(&node)
        };
    }

    /// This node has the entry on disk.
    pub(super) fn synced(&self, entry: LogId) {
        let mut inner = self.inner.lock();
        (inner.synced, inner.synced_at) = (Some(entry), Some(Instant::now()));
    }

    /// The node answered, as a follower of this term's leader, what was sent to it then.
    pub(super) fn follows(&self, node: NodeId, term: u64, sent: Moment) {
        let heard = &mut self.inner.lock().heard;
        let last = heard.entry(node).or_insert((term, sent));
        *last = (*last).max((term, sent));
    }

    /// Whether the node has answered lately.
    pub(super) fn is_there(&self, node: NodeId) -> bool {
        self.inner.lock().is_there(node)
    }

    /// The node said whether its disk is nearly full.
    pub(super) fn note_low(&self, node: NodeId, is_low: bool) {
        let low = &mut self.inner.lock().low;
        if is_low {
            low.insert(node)
        } else {
            low.remove(&node)
        };
    }

    /// Whether a majority has room for what is new, the leader among them unless its disk `is_low`. If any disk is nearly
    /// full, who says nothing may have stopped for that.
    pub(super) fn has_room(&self, is_low: bool) -> bool {
        let inner = self.inner.lock();
        if !is_low && inner.low.is_empty() {
            return true;
        }
        let others = inner.voters.iter().filter(|node| inner.is_there(**node) && !inner.low.contains(node)).count();
        let is_any_low = is_low || inner.voters.iter().any(|node| inner.low.contains(node));
        !is_any_low || others + usize::from(!is_low) > inner.voters.len().div_ceil(2)
    }

    /// The last moment after which a majority of each of these sets of voters followed `leader` in this term.
    ///
    /// openraft's own clock will not do: it stops while the machine is suspended.
    pub(super) fn followed_at(&self, leader: NodeId, term: u64, configs: &[BTreeSet<NodeId>]) -> Option<Moment> {
        let inner = self.inner.lock();
        let heard = |node: &NodeId| match inner.heard.get(node) {
            _ if *node == leader => Some(Moment::now()),
            Some((of, at)) if *of == term => Some(*at),
            _ => None,
        };
        let majority = |voters: &BTreeSet<NodeId>| {
            let mut times: Vec<Option<Moment>> = voters.iter().map(heard).collect();
            times.sort_unstable_by(|a, b| b.cmp(a));
            times.get(voters.len() / 2).copied().flatten()
        };
        configs.iter().map(majority).min().flatten()
    }

    /// Whether the leader and the voters whose turn is before that of `node` are a majority that has this entry on disk, so
    /// that commits need not wait for `node`.
    fn do_without(&self, node: NodeId, entry: Option<LogId>) -> bool {
        let inner = self.inner.lock();
        let needed = inner.voters.len().div_ceil(2);
        let before = inner.voters.iter().take_while(|voter| **voter != node);
        let have = before.filter(|voter| inner.has.get(voter).copied() >= entry).count();
        needed > 0 && have + usize::from(inner.synced >= entry) > needed
    }

    /// The leader's newest entry, if more are likely to follow it and nobody reads the replica of `node`.
    fn newest_unread_by(&self, node: NodeId) -> Option<LogId> {
        let inner = self.inner.lock();
        let is_busy = inner.synced_at.is_some_and(|at| at.elapsed() < ROUND / 2);
        inner.synced.filter(|_| is_busy && inner.unread.contains(&node))
    }
}

/// Entries that went out.
#[derive(Clone, Copy)]
struct Sent {
    at: Instant,
    /// They were gathered for so many rounds, at least one.
    rounds: u32,
    bytes: usize,
    last: Option<LogId>,
}

/// One follower's requests on their way.
struct Pace<S> {
    input: Fuse<S>,
    node: NodeId,
    followers: Arc<Followers>,
    /// The entries that went out last, and those before them.
    sent: [Option<Sent>; 2],
    /// A request that only tells of a commit, and until when it waits for one with entries.
    held: Option<(Instant, AppendRequest)>,
}

/// Lets requests to a follower through at their pace. openraft matches answers to requests by log id, so one may be left
/// out if what comes after it tells the same.
pub(super) fn pace<S>(
    input: S,
    node: NodeId,
    followers: Arc<Followers>,
) -> impl Stream<Item = AppendRequest> + Send + Unpin + 'static
where
    S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
{
    let pace = Pace { input: input.fuse(), node, followers, sent: [None; 2], held: None };
    Box::pin(futures_util::stream::unfold(pace, async |mut pace| Some((pace.next().await?, pace))))
}

impl<S: Stream<Item = AppendRequest> + Unpin> Pace<S> {
    async fn next(&mut self) -> Option<AppendRequest> {
        let rounds = self.gather().await;
        loop {
            let request = match &self.held {
                None => self.input.next().await,
                Some((until, _)) => match tokio::time::timeout_at(*until, self.input.next()).await {
                    Ok(request) => request,
                    Err(_) => return self.held.take().map(|(_, request)| request),
                },
            };
            match request {
                Some(request) if request.entries.is_empty() => {
                    let until = self.held.take().map_or_else(|| Instant::now() + COMMIT_HELD_MAX, |(until, _)| until);
                    self.held = Some((until, request));
                }
                Some(request) => {
                    self.held = None;
                    self.note(&request, rounds);
                    return Some(request);
                }
                // openraft sends an empty probe as the last request of a stream, so the held one must still go out.
                None => return self.held.take().map(|(_, request)| request),
            }
        }
    }

    /// Waits while commits do without this follower; for how many rounds, at least one.
    async fn gather(&mut self) -> u32 {
        let mut rounds = 1;
        // Entries that are rare are sent at once: there is nothing to gather.
        if let [Some(last), Some(before)] = self.sent
            && last.bytes < LARGE_BYTES * last.rounds as usize
            && last.at < before.at + ROUND * (last.rounds + 1)
            && self.followers.do_without(self.node, before.last)
        {
            tokio::time::sleep_until(last.at + ROUND).await;
            let mut a_round_old = last.last;
            while ROUND * rounds < STRIDE
                && self.followers.do_without(self.node, a_round_old)
                && let Some(newest) = self.followers.newest_unread_by(self.node)
                && last.last.is_some_and(|sent| newest.index < sent.index + STRIDE_ENTRIES)
            {
                (rounds, a_round_old) = (rounds + 1, Some(newest));
                tokio::time::sleep_until(last.at + ROUND * rounds).await;
            }
        }
        rounds
    }

    fn note(&mut self, request: &AppendRequest, rounds: u32) {
        let bytes = request.entries.iter().map(size).sum();
        let last = request.entries.last().map(RaftEntry::log_id);
        self.sent = [Some(Sent { at: Instant::now(), rounds, bytes, last }), self.sent[0]];
    }
}

/// Bytes of its commands.
pub(super) fn size(entry: &LogEntry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

#[cfg(test)]
pub(super) mod tests;
