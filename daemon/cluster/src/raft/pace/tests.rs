use futures_util::stream;
use openraft::vote::leader_id_std::CommittedLeaderId;

use super::*;
use crate::raft::moment::tests::after_suspension;
use crate::raft_types::Batch;
use crate::raft_types::alias::Vote;

pub(in crate::raft) fn id(index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId::new(1), index }
}

/// One entry, sent when so much was committed.
pub(in crate::raft) fn request(index: u64, committed: u64) -> AppendRequest {
    let entry = LogEntry { log_id: id(index), payload: EntryPayload::Normal(Batch::encode(1, &[])) };
    let (prev_log_id, leader_commit) = (Some(id(index - 1)), Some(id(committed)));
    AppendRequest { vote: Vote::new_committed(1, 1), prev_log_id, entries: vec![entry], leader_commit }
}

#[test]
fn a_follower_is_stalled_from_its_last_answer_on_while_it_owes_entries() {
    let (followers, moment) = (Followers::default(), Duration::from_millis(2));
    followers.sent(2, id(5));
    std::thread::sleep(moment);
    followers.sent(2, id(6));
    assert!(followers.stalled_for(2) >= moment && followers.stalled_for(3).is_zero());
    let before = Instant::now();
    followers.answered(2, id(5), false);
    std::thread::sleep(moment);
    let stalled = followers.stalled_for(2);
    assert!(stalled >= moment && stalled <= before.elapsed());
    followers.answered(2, id(6), false);
    assert!(followers.stalled_for(2).is_zero());
    followers.sent(2, id(7));
    followers.took_snapshot(2);
    std::thread::sleep(moment);
    assert!(followers.stalled_for(2).is_zero(), "in a quiet group no entry may follow");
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
    followers.answered(2, id(7), false);
    assert!(!followers.do_without(3, Some(id(7))), "the leader's own disk is slow");
    followers.synced(id(9));
    assert!(followers.do_without(3, Some(id(7))));
    assert!(!followers.do_without(3, Some(id(8))), "node 2 has stopped to answer");
    followers.answered(3, id(9), false);
    assert!(!followers.do_without(2, Some(id(7))), "the first does not wait for the second");

    followers.lead(1, 1, &[1, 2, 3, 4, 5]);
    followers.answered(2, id(9), false);
    assert!(!followers.do_without(3, Some(id(9))));
    assert!(followers.do_without(4, Some(id(9))));
    followers.lead(1, 1, &[1, 2]);
    assert!(!followers.do_without(2, Some(id(9))));
}

#[tokio::test]
async fn who_is_not_needed_gets_entries_in_rounds() {
    let followers = Arc::new(Followers::default());
    followers.lead(1, 1, &[1, 2, 3]);
    followers.answered(2, id(9), false);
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

/// For how many rounds node 3 is left to wait. Unless `change` says otherwise, it is unread and was sent entry 5 after a stride,
/// and the busy leader and node 2 have entry 9.
async fn rounds_if(change: impl FnOnce(&Followers, &mut Sent)) -> u32 {
    let (followers, now) = (Arc::new(Followers::default()), Instant::now());
    followers.lead(1, 1, &[1, 2, 3]);
    followers.answered(2, id(9), false);
    followers.answered(3, id(5), true);
    followers.synced(id(9));
    // Always a moment ago, however slow the machine is.
    followers.inner.lock().synced_at = Some(now + Duration::from_secs(3_600));
    let mut last = Sent { at: now, rounds: 4, bytes: 2 * LARGE_BYTES, last: Some(id(5)) };
    let before = Sent { at: now - STRIDE, last: Some(id(1)), ..last };
    change(&followers, &mut last);
    let sent = [Some(last), Some(before)];
    let rounds = Pace { input: stream::pending().fuse(), node: 3, followers, sent, held: None }.gather().await;
    assert!(rounds == 1 || now.elapsed() >= ROUND * rounds);
    rounds
}

#[tokio::test]
async fn who_is_neither_needed_nor_read_gets_entries_in_strides() {
    assert_eq!(ROUND * rounds_if(|_, _| {}).await, STRIDE);
    assert_eq!(rounds_if(|followers, _| followers.answered(3, id(5), false)).await, 1, "it is read");
    assert_eq!(rounds_if(|_, last| last.bytes *= 2).await, 1, "entries are large");
}

#[tokio::test]
async fn a_stride_ends_early_when_the_leader_writes_no_more_or_the_first_follower_falls_behind() {
    assert_eq!(rounds_if(|followers, last| followers.inner.lock().synced_at = Some(last.at)).await, 1);
    assert_eq!(rounds_if(|followers, _| followers.answered(2, id(4), false)).await, 1);
    assert_eq!(rounds_if(|followers, _| followers.answered(2, id(8), false)).await, 2);
}

#[tokio::test]
async fn a_stride_ends_before_its_follower_would_count_as_behind() {
    let rounds_with = |entries: u64| {
        rounds_if(move |followers, _| {
            followers.answered(2, id(5 + entries), false);
            followers.inner.lock().synced = Some(id(5 + entries));
        })
    };
    assert_eq!(ROUND * rounds_with(STRIDE_ENTRIES - 1).await, STRIDE);
    assert_eq!(rounds_with(STRIDE_ENTRIES).await, 1);
}
