//! When each follower is sent entries. A message costs much the same however little it carries, so small entries are
//! gathered where nobody waits for them.
//!
//! A commit needs a majority, so as many followers as that takes get each entry at once: those that would stand for
//! election first. The others get small entries in rounds, as long as the first ones answer and the leader's own
//! disk keeps up. A message that only carries the commit index waits a moment for an entry that carries it too.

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
use crate::raft_types::alias::{AppendRequest, LogEntry, LogId};

/// Between two rounds of entries.
const ROUND: Duration = Duration::from_millis(10);
/// A commit that no entry carries to a follower waits for one this long.
const COMMIT_HELD_MAX: Duration = Duration::from_millis(10);

/// What a leader has committed is known to each follower that it reaches after this time.
pub(crate) const KNOWN_WITHIN: Duration = ROUND.saturating_add(COMMIT_HELD_MAX);

/// A follower that was silent for so long is taken to have stopped.
const SILENT_MAX: Duration = Duration::from_secs(5);

/// Followers are sent this many bytes without a wait.
const LARGE_BYTES: usize = 64 << 10;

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
    /// The last entry that this node has on disk.
    synced: Option<LogId>,
    /// When what each of them answered last as a follower was sent, and the leader's term.
    heard: BTreeMap<NodeId, (u64, Moment)>,
    /// Whose disks are nearly full.
    low: BTreeSet<NodeId>,
}

impl Followers {
    /// `leader` leads these voters, itself among them.
    pub(super) fn lead(&self, group: GroupId, leader: NodeId, voters: &[NodeId]) {
        let mut others: Vec<NodeId> = voters.iter().copied().filter(|voter| *voter != leader).collect();
        others.sort_by_key(|voter| turn(group, *voter, voters));
        self.inner.lock().voters = others;
    }

    pub(super) fn answered(&self, node: NodeId, has: LogId) {
        self.inner.lock().has.insert(node, has);
    }

    /// This node has the entry on disk.
    pub(super) fn synced(&self, entry: LogId) {
        self.inner.lock().synced = Some(entry);
    }

    /// The node answered, as a follower of this term's leader, what was sent to it then.
    pub(super) fn follows(&self, node: NodeId, term: u64, sent: Moment) {
        let heard = &mut self.inner.lock().heard;
        let last = heard.entry(node).or_insert((term, sent));
        *last = (*last).max((term, sent));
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
        let is_there = |node| inner.heard.get(node).is_some_and(|(_, at)| at.elapsed() < SILENT_MAX);
        let others = inner.voters.iter().filter(|node| is_there(node) && !inner.low.contains(node)).count();
        let is_any_low = is_low || inner.voters.iter().any(|node| inner.low.contains(node));
        !is_any_low || others + usize::from(!is_low) > inner.voters.len().div_ceil(2)
    }

    /// The last moment after which a majority of each of these sets of voters followed `leader` in this term.
    ///
    /// openraft's own clock will not do: it matches answers to requests by log id, so that a late answer to an old request
    /// counts for a new one that carries nothing. A leader that was stopped for a while finds such answers when it goes on.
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
}

/// Entries that went out.
#[derive(Clone, Copy)]
struct Sent {
    at: Instant,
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
        // Entries that are rare are sent at once: there is nothing to gather.
        if let [Some(last), Some(before)] = self.sent
            && last.bytes < LARGE_BYTES
            && last.at < before.at + 2 * ROUND
            && self.followers.do_without(self.node, before.last)
        {
            tokio::time::sleep_until(last.at + ROUND).await;
        }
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
                    self.note(&request);
                    return Some(request);
                }
                // openraft sends an empty probe as the last request of a stream, so the held one must still go out.
                None => return self.held.take().map(|(_, request)| request),
            }
        }
    }

    fn note(&mut self, request: &AppendRequest) {
        let bytes = request.entries.iter().map(size).sum();
        let last = request.entries.last().map(RaftEntry::log_id);
        self.sent = [Some(Sent { at: Instant::now(), bytes, last }), self.sent[0]];
    }
}

fn size(entry: &LogEntry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use openraft::vote::leader_id_std::CommittedLeaderId;

    use super::*;
    use crate::raft::moment::tests::after_suspension;
    use crate::raft_types::Batch;
    use crate::raft_types::alias::Vote;

    fn id(index: u64) -> LogId {
        LogId { leader_id: CommittedLeaderId::new(1), index }
    }

    /// One entry, sent when so much was committed.
    fn request(index: u64, committed: u64) -> AppendRequest {
        let entry = LogEntry { log_id: id(index), payload: EntryPayload::Normal(Batch::encode(1, &[])) };
        let (prev_log_id, leader_commit) = (Some(id(index - 1)), Some(id(committed)));
        AppendRequest { vote: Vote::new_committed(1, 1), prev_log_id, entries: vec![entry], leader_commit }
    }

    #[test]
    fn a_leader_is_followed_since_a_majority_of_each_set_of_voters_got_what_it_answered() {
        let (followers, start) = (Followers::default(), Moment::now() - Duration::from_secs(10));
        let at = |seconds| start + Duration::from_secs(seconds);
        let all = [BTreeSet::from([1, 2, 3])];
        assert_eq!(followers.followed_at(1, 5, &all), None);
        followers.follows(2, 5, at(1));
        assert_eq!(followers.followed_at(1, 5, &all), Some(at(1)));
        followers.follows(3, 5, at(2));
        followers.follows(3, 5, at(0));
        assert_eq!(followers.followed_at(1, 5, &all), Some(at(2)), "a late answer tells nothing new");
        assert_eq!(followers.followed_at(1, 6, &all), None, "that was another term");
        assert_eq!(followers.followed_at(1, 5, &[all[0].clone(), BTreeSet::from([1, 4])]), None, "4 said nothing");
        assert!(followers.followed_at(1, 6, &[BTreeSet::from([1])]).is_some(), "who is alone follows itself");
    }

    #[test]
    fn a_leader_whose_machine_was_suspended_was_followed_before_that() {
        const HOUR: Duration = Duration::from_secs(3_600);
        let followers = Followers::default();
        followers.follows(2, 5, Moment::now());
        let followed = || followers.followed_at(1, 5, &[BTreeSet::from([1, 2, 3])]).unwrap();
        assert!(followed().elapsed() < HOUR);
        after_suspension(HOUR, || assert!(followed().elapsed() >= HOUR));
    }

    #[test]
    fn nothing_new_is_taken_when_too_few_have_room_for_it() {
        let followers = Followers::default();
        assert!(followers.has_room(false));
        assert!(!followers.has_room(true), "who is alone needs its own disk");
        followers.lead(1, 1, &[1, 2, 3]);
        assert!(followers.has_room(false), "that nobody was heard yet says nothing of disks");
        followers.follows(2, 1, Moment::now());
        followers.follows(3, 1, Moment::now());
        assert!(followers.has_room(true), "the two others go on if it stops");
        followers.note_low(2, true);
        assert!(followers.has_room(false));
        assert!(!followers.has_room(true));
        followers.follows(3, 2, Moment::now() - SILENT_MAX);
        assert!(!followers.has_room(false), "the third has stopped, and the second will");
        followers.note_low(2, false);
        assert!(followers.has_room(false));
        followers.note_low(4, true);
        assert!(followers.has_room(false), "it votes no more");
    }

    #[test]
    fn commits_wait_for_no_more_followers_than_they_need() {
        let followers = Followers::default();
        assert!(!followers.do_without(3, None), "nothing is known yet");
        followers.lead(1, 1, &[1, 2, 3]);
        assert!(!followers.do_without(3, Some(id(7))));
        followers.answered(2, id(7));
        assert!(!followers.do_without(3, Some(id(7))), "the leader's own disk is slow");
        followers.synced(id(9));
        assert!(followers.do_without(3, Some(id(7))));
        assert!(!followers.do_without(3, Some(id(8))), "node 2 has stopped to answer");
        followers.answered(3, id(9));
        assert!(!followers.do_without(2, Some(id(7))), "the first does not wait for the second");

        followers.lead(1, 1, &[1, 2, 3, 4, 5]);
        followers.answered(2, id(9));
        assert!(!followers.do_without(3, Some(id(9))));
        assert!(followers.do_without(4, Some(id(9))));
        followers.lead(1, 1, &[1, 2]);
        assert!(!followers.do_without(2, Some(id(9))));
    }

    #[tokio::test]
    async fn who_is_not_needed_gets_entries_in_rounds() {
        let followers = Arc::new(Followers::default());
        followers.lead(1, 1, &[1, 2, 3]);
        followers.answered(2, id(9));
        followers.synced(id(9));
        let began = Instant::now();
        let mut paced = pace(stream::iter((1..4).map(|index| request(index, index - 1))), 3, followers);
        for index in 1..4 {
            let sent = paced.next().await.expect("an entry");
            assert_eq!(sent.entries[0].log_id, id(index));
        }
        // The first two go at once.
        assert!(began.elapsed() >= ROUND);
    }

    #[tokio::test]
    async fn what_only_tells_of_a_commit_is_left_out_if_an_entry_comes_and_else_sent() {
        let told = |committed| AppendRequest { entries: Vec::new(), ..request(9, committed) };
        let input = stream::iter([request(1, 0), told(1), request(2, 1), told(2)]).chain(stream::pending());
        let mut paced = pace(input, 2, Arc::default());
        let mut next = async || {
            let sent = paced.next().await.expect("a request");
            (sent.entries.len(), sent.leader_commit)
        };
        assert_eq!([next().await, next().await, next().await], [(1, Some(id(0))), (1, Some(id(1))), (0, Some(id(2)))]);
    }
}
