//! The bytes of commit f5e4d7a, which wrote openraft's own types. They are on disks, and nodes of that build send them.

use std::collections::BTreeMap;
use std::fmt::Write;

use bravo_model::grown::Grown;
use bytes::Bytes;
use openraft::EntryPayload;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::messages::{appended, taken};
use super::*;
use crate::protocol::{Append, AppendAnswer, Condition, Control, ControlAnswer, SnapshotHead, SnapshotStart};
use crate::raft_types::Batch;
use crate::transport::{pack, unpack};

const MEMBERS: &str = r#"{"configs":[[1,2],[2,300]],"nodes":{"1":{"peer":"n1:1","public":"n1:2"},"2":{"peer":"n2:1","public":"n2:2"},"4":{"peer":"n4:1","public":"n4:2"},"300":{"peer":"n300:1","public":"n300:2"}}}"#;
const MEMBERS_SENT: &str = "020201020202ac020401046e313a31046e313a3202046e323a31046e323a3204046e343a31046e343a32ac02066e\
                            3330303a31066e3330303a32";

fn id(term: u64, index: u64) -> alias::LogId {
    LogId { term, index }.into()
}

fn members() -> alias::Membership {
    let member = |id: NodeId| (id, Member { peer: format!("n{id}:1"), public: format!("n{id}:2") });
    let voters = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 300])];
    alias::Membership::new(voters, BTreeMap::from([1, 2, 4, 300].map(member))).unwrap()
}

fn candidate() -> alias::Vote {
    alias::Vote::new(300, 7)
}

fn leader() -> alias::Vote {
    alias::Vote::new_committed(300, 7)
}

fn append(entries: Vec<alias::LogEntry>) -> alias::AppendRequest {
    let (prev_log_id, leader_commit) = (Some(id(299, 1_999)), Some(id(299, 1_500)));
    alias::AppendRequest { vote: leader(), prev_log_id, entries, leader_commit }
}

/// The value has these bytes, and they are read as a value that has them.
fn is_sent_as<T: Serialize + DeserializeOwned>(value: T, hex: &str) {
    for value in [postcard::from_bytes(&postcard::to_vec(&value).unwrap()).unwrap(), value] {
        let mut written = String::new();
        postcard::to_vec(&value).unwrap().iter().for_each(|byte| write!(written, "{byte:02x}").unwrap());
        assert_eq!(written, hex);
    }
}

#[test]
fn votes_and_places_in_the_log_have_the_bytes_of_the_first_release() {
    is_sent_as(Vote::from(candidate()), "ac02010700");
    is_sent_as(Vote::from(leader()), "ac02010701");
    is_sent_as(Some(LogId::from(id(300, 2_002))), "01ac02d20f");
    is_sent_as(None::<LogId>, "00");
    for vote in [candidate(), leader()] {
        assert_eq!(alias::Vote::from(Vote::from(vote)), vote);
    }
    assert!(postcard::from_bytes::<Vote>(&[5, 0, 0]).is_err(), "a vote for nobody");
}

#[test]
fn members_have_the_text_of_the_first_release_and_no_voter_is_without_an_address() {
    let read: Membership = serde_json::from_str(MEMBERS).unwrap();
    assert_eq!(alias::Membership::from(read.clone()), members());
    assert_eq!(serde_json::to_string(&read).unwrap(), MEMBERS);
    assert!(serde_json::from_str::<Membership>(r#"{"configs":[[1]],"nodes":{}}"#).is_err());
    // A group that is not formed yet has none.
    let none = Membership::from(alias::Membership::default());
    assert_eq!(serde_json::to_string(&none).unwrap(), r#"{"configs":[],"nodes":{}}"#);
    assert_eq!(serde_json::from_str::<Membership>(r#"{"configs":[],"nodes":{}}"#).unwrap(), none);
}

#[test]
fn calls_have_the_bytes_of_the_first_release() {
    let ask = |leadership_transfer| {
        let (vote, last_log_id) = (candidate().into(), Some(LogId { term: 299, index: 2_001 }));
        messages::VoteRequest { vote, last_log_id, leadership_transfer }
    };
    let transfer = alias::TransferRequest::new(leader(), 2, Some(id(300, 2_002)));
    is_sent_as(Control::Vote(3, ask(false)), "0003ac0201070001ab02d10f00");
    is_sent_as(Control::PreVote(3, ask(true)), "0103ac0201070001ab02d10f01");
    is_sent_as(Control::Heartbeat(3, append(Vec::new()).into(), 77), "0203ac0201070101ab02cf0f0001ab02dc0b4d");
    is_sent_as(Control::Transfer(3, transfer.into()), "0303ac020107010201ac02d20f");
    let entries = vec![
        alias::LogEntry { log_id: id(299, 2_000), payload: EntryPayload::Blank },
        alias::LogEntry {
            log_id: id(299, 2_001),
            payload: EntryPayload::Normal(Batch::encode(5, &[Bytes::from_static(b"cmd")])),
        },
        alias::LogEntry { log_id: id(300, 2_002), payload: EntryPayload::Membership(members()) },
    ];
    let commands = "1001050000000000000003000000636d64";
    let hex = format!("ac0201070101ab02cf0f03ab02d00f00ab02d10f01{commands}ac02d20f02{MEMBERS_SENT}01ab02dc0b4d");
    is_sent_as(Append { request: append(entries).into(), now: 77 }, &hex);
}

#[test]
fn a_handover_ends_the_lease_of_the_leader_of_the_term_before_and_no_other() {
    let ends = |term, leadership_transfer| {
        let vote = Vote { term, candidate: 2, is_leader: false };
        messages::VoteRequest { vote, last_log_id: None, leadership_transfer }
            .taken_at(leader())
            .leadership_transfer_from
    };
    assert_eq!(ends(301, true), Some(leader()));
    assert_eq!([ends(301, false), ends(302, true), ends(300, true), ends(0, true)], [None; 4]);
}

#[test]
fn answers_have_the_bytes_of_the_first_release() {
    let condition = Condition { wall: 1_000, is_low: true };
    let voted = alias::VoteResponse::new(candidate(), Some(id(299, 2_001)), true);
    is_sent_as(ControlAnswer::Vote(voted.into(), condition), "00ac020107000101ab02d10fe80701");
    for (result, hex) in [
        (Ok(Some(id(299, 2_001))), "010001ab02d10fe80701"),
        (Err(alias::AppendError::Conflict { log_id: id(299, 2_001), hint: None }), "010100ab02d10fe80701"),
        (Err(alias::AppendError::HigherVote(candidate())), "010101ac02010700e80701"),
    ] {
        assert_eq!(taken(appended(result.clone())), result);
        is_sent_as(ControlAnswer::Append(appended(result), condition), hex);
    }
    is_sent_as(AppendAnswer::Ok((Ok(None), condition.into())), "000000e80701");
    // Nodes of that release read a condition, and nothing behind it.
    let unread = pack(&AppendAnswer::Ok((Ok(None), Grown { first: condition, new: true }))).unwrap();
    is_sent_as(unpack::<Result<(messages::AppendResult, Condition), String>>(&unread).unwrap(), "000000e80701");
    assert!(unpack::<AppendAnswer>(&unread).unwrap().unwrap().1.new);
}

#[test]
fn a_snapshot_is_described_as_by_the_first_release() {
    let last_membership = alias::StoredMembership::new(Some(id(300, 2_002)), members());
    let meta = alias::SnapshotMeta { last_log_id: Some(id(300, 2_002)), last_membership };
    let hex = format!("ac0201070101ac02d20f01ac02d20f{MEMBERS_SENT}00");
    let head = || SnapshotHead { vote: leader().into(), meta: meta.clone().into() };
    is_sent_as(head(), &hex);
    is_sent_as(SnapshotStart::from(head()), &hex);
    // Nodes of that release read a head, and nothing behind it.
    let with_size = postcard::to_vec(&Grown { first: head(), new: 5u64 << 30 }).unwrap();
    is_sent_as(postcard::from_bytes::<SnapshotHead>(&with_size).unwrap(), &hex);
    assert_eq!(postcard::from_bytes::<SnapshotStart>(&with_size).unwrap().new, Grown::from(5 << 30));
    assert_eq!(postcard::to_vec(&SnapshotStart { first: head(), new: Grown::from(5 << 30) }).unwrap(), with_size);
    let resumed = postcard::to_vec(&SnapshotStart { first: head(), new: Grown { first: 0, new: 9 } }).unwrap();
    assert_eq!(postcard::from_bytes::<SnapshotStart>(&resumed).unwrap().new, Grown { first: 0, new: 9 });
    assert_eq!(alias::SnapshotMeta::from(SnapshotMeta::from(meta.clone())), meta);
    let place = r#"{"leader_id":300,"index":2002}"#;
    let text = format!(r#"{{"applied":{place},"membership":{{"log_id":{place},"membership":{MEMBERS}}}}}"#);
    assert_eq!(String::from_utf8(crate::raft::machine::write_meta(&meta).unwrap()).unwrap(), text);
}
