use openraft::EntryPayload;

use super::*;
use crate::raft::pace::tests::{id, request};
use crate::raft_types::Batch;

/// A stride after entry 3 whose time does not run out, however slow the machine is.
fn stride() -> Stride {
    Stride { began: Instant::now() + Duration::from_secs(3_600), ..Stride::after(Some(id(3))) }
}

fn of_bytes(bytes: usize) -> AppendRequest {
    let mut request = request(9, 8);
    request.entries[0].payload = EntryPayload::Normal(Batch(vec![0; bytes].into()));
    request
}

#[test]
fn an_unread_follower_takes_each_entry_at_once_and_their_commits_when_the_stride_is_over() {
    let mut stride = stride();
    for index in 5..9 {
        let passed = stride.pass(request(index, index - 1), true);
        assert_eq!((passed.entries[0].log_id, passed.leader_commit), (id(index), Some(id(3))));
    }
    let now = Instant::now();
    stride.began = now - STRIDE;
    assert_eq!(stride.pass(request(9, 8), true).leader_commit, Some(id(8)));
    assert!(stride.began >= now && stride.bytes == 0);
}

#[test]
fn a_commit_that_no_request_may_follow_is_never_held() {
    assert_eq!(stride().pass(request(9, 9), true).leader_commit, Some(id(9)));
    let empty = AppendRequest { entries: Vec::new(), ..request(9, 8) };
    assert_eq!(stride().pass(empty, true).leader_commit, Some(id(8)));
}

#[test]
fn no_more_is_committed_than_the_request_says() {
    assert_eq!(stride().pass(request(9, 2), true).leader_commit, Some(id(2)));
}

#[test]
fn a_reader_a_large_entry_or_many_bytes_end_a_stride() {
    assert_eq!(stride().pass(request(9, 8), false).leader_commit, Some(id(8)));
    assert_eq!(stride().pass(of_bytes(LARGE_BYTES), true).leader_commit, Some(id(8)));
    let mut stride = stride();
    let held = (0..99).take_while(|_| stride.pass(of_bytes(STRIDE_BYTES_MAX / 8), true).leader_commit == Some(id(3)));
    assert_eq!(held.count(), 8);
}

#[test]
fn a_read_counts_for_a_while() {
    let ago = |ago| LastRead(Mutex::new(Instant::now().checked_sub(ago)));
    assert!(ago(Duration::ZERO).is_recent());
    assert!(!ago(READ_FOR).is_recent());
}

#[tokio::test]
async fn a_pause_lets_other_tasks_run_and_a_long_one_is_the_last() {
    let mut pauses = Pauses::new();
    pauses.last -= PAUSE_AFTER;
    assert!(pauses.is_due());
    let busy = tokio::spawn(async { std::thread::sleep(PAUSES_MAX) });
    pauses.take().await;
    assert!(busy.is_finished());
    pauses.last -= PAUSE_AFTER;
    assert!(!pauses.is_due());
}
