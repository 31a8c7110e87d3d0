//! Keys of jobs, and of the queues, lanes and slots that they are in.

use super::{H16, due, key, tag};
use crate::Time;
use crate::job::JobState;
use crate::limits;
use crate::txn::Key;

/// A table whose key is a queue's number: QUEUE, STATS, LOANS; and the prefix of all others of a queue.
pub fn by_queue(tag: u8, queue: u32) -> Key {
    key(tag, &[&queue.to_be_bytes()])
}

/// A table whose key is a queue's number and a hash: SLOT, HEAD, CHAIN, UNIQUE, RELEASED; the prefix of PARKED and TURN.
pub fn by_key(tag: u8, queue: u32, hash: &H16) -> Key {
    key(tag, &[&queue.to_be_bytes(), hash])
}

/// STATE.
pub fn state(queue: u32, state: JobState, seq: u64) -> Key {
    key(tag::STATE, &[&queue.to_be_bytes(), &[state as u8], &seq.to_be_bytes()])
}

/// The prefix of STATE for one state.
pub(crate) fn in_state(queue: u32, state: JobState) -> Key {
    key(tag::STATE, &[&queue.to_be_bytes(), &[state as u8]])
}

/// The priority as it stands in keys: the highest first.
pub(crate) fn rank(priority: u8) -> u8 {
    limits::PRIORITY_MAX.saturating_sub(priority)
}

/// READY.
pub fn ready(queue: u32, priority: u8, lane: u64, slot: u8, ready_seq: u64) -> Key {
    let [rank, lane, place] = [&[rank(priority)][..], &lane.to_be_bytes(), &ready_seq.to_be_bytes()];
    key(tag::READY, &[&queue.to_be_bytes(), rank, lane, &[slot], place])
}

/// The prefix of READY for one slot of one lane of one priority.
pub(crate) fn ready_slot(queue: u32, priority: u8, lane: u64, slot: u8) -> Key {
    key(tag::READY, &[&queue.to_be_bytes(), &[rank(priority)], &lane.to_be_bytes(), &[slot]])
}

/// The slot in a READY key: the byte before the place.
pub(crate) fn slot_of(key: &Key) -> u8 {
    let bytes = key.as_slice();
    bytes.len().checked_sub(9).and_then(|at| bytes.get(at)).copied().unwrap_or(0)
}

/// The prefix of READY for one lane of one priority.
pub(crate) fn ready_lane(queue: u32, priority: u8, lane: u64) -> Key {
    key(tag::READY, &[&queue.to_be_bytes(), &[rank(priority)], &lane.to_be_bytes()])
}

/// PARKED.
pub fn parked(queue: u32, hash: &H16, priority: u8, ready_seq: u64) -> Key {
    key(tag::PARKED, &[&queue.to_be_bytes(), hash, &[rank(priority)], &ready_seq.to_be_bytes()])
}

/// KEY_BACKLOG. `among` stands for a lane or class.
pub(crate) fn key_backlog(queue: u32, hash: &H16, priority: u8, among: u64) -> Key {
    key(tag::KEY_BACKLOG, &[&queue.to_be_bytes(), &hash[..12], &[rank(priority)], &among.to_be_bytes()])
}

/// CHAINED, of the chain with this key in CHAIN.
pub(crate) fn chained(chain: &Key, ready_seq: u64) -> Key {
    key(tag::CHAINED, &[chain_name(chain), &ready_seq.to_be_bytes()])
}

/// The prefix of CHAINED for one chain.
pub(crate) fn chained_in(chain: &Key) -> Key {
    key(tag::CHAINED, &[chain_name(chain)])
}

/// CHAIN, of a key in CHAINED.
pub(crate) fn chain_of(chained: &Key) -> Key {
    key(tag::CHAIN, &[chain_name(chained)])
}

/// The queue's number and the hash in a CHAIN or CHAINED key.
fn chain_name(key: &Key) -> &[u8] {
    key.as_slice().get(1..=size_of::<u32>() + size_of::<H16>()).unwrap_or_default()
}

/// TURN.
pub fn turn(queue: u32, hash: &H16, seq: u64) -> Key {
    key(tag::TURN, &[&queue.to_be_bytes(), hash, &seq.to_be_bytes()])
}

/// LANE.
pub fn lane(queue: u32, lane: u64) -> Key {
    key(tag::LANE, &[&queue.to_be_bytes(), &lane.to_be_bytes()])
}

/// The prefix of NEXT for one class of one priority.
pub(crate) fn next_class(queue: u32, priority: u8, class: u64) -> Key {
    key(tag::NEXT, &[&queue.to_be_bytes(), &[rank(priority)], &class.to_be_bytes()])
}

/// The priority in the key of a NEXT or OWN row, as it stands there.
pub(crate) fn rank_of(key: &Key) -> u8 {
    key.as_slice().get(5).copied().unwrap_or(0)
}

/// NEXT.
pub fn next(queue: u32, priority: u8, class: u64, vtime: u64, lane: u64) -> Key {
    let [class, vtime, lane] = [class, vtime, lane].map(u64::to_be_bytes);
    key(tag::NEXT, &[&queue.to_be_bytes(), &[rank(priority)], &class, &vtime, &lane])
}

/// The prefix of OWN for one shelf of one project at one priority.
pub(crate) fn own_shelf(queue: u32, priority: u8, whose: u64, shelf: u8) -> Key {
    key(tag::OWN, &[&queue.to_be_bytes(), &[rank(priority)], &whose.to_be_bytes(), &[shelf]])
}

/// OWN.
pub fn own(queue: u32, priority: u8, (whose, class): (u64, u64), vtime: u64, lane: u64) -> Key {
    let [whose, vtime, lane] = [whose, vtime, lane].map(u64::to_be_bytes);
    key(tag::OWN, &[&queue.to_be_bytes(), &[rank(priority)], &whose, &[shelf_of(class)], &vtime, &lane])
}

/// The shelf of a class in OWN, where a key has no room for the class: 0 is that without requirements, and the others
/// share 255, in their order.
pub(crate) fn shelf_of(class: u64) -> u8 {
    if class == 0 { 0 } else { class.to_be_bytes()[0].max(1) }
}

/// The shelf in an OWN key.
pub(crate) fn shelf_in(key: &Key) -> u8 {
    key.as_slice().get(14).copied().unwrap_or(0)
}

/// The prefix of IDLE for a queue.
pub(crate) fn idle_queue(queue: u32) -> Key {
    key(tag::IDLE, &[&queue.to_be_bytes()])
}

/// The prefix of IDLE for one class.
pub(crate) fn idle_class(queue: u32, class: u64) -> Key {
    key(tag::IDLE, &[&queue.to_be_bytes(), &class.to_be_bytes()])
}

/// IDLE.
pub fn idle(queue: u32, class: u64, vtime: u64, lane: u64) -> Key {
    let [class, vtime, lane] = [class, vtime, lane].map(u64::to_be_bytes);
    key(tag::IDLE, &[&queue.to_be_bytes(), &class, &vtime, &lane])
}

/// The class in a NEXT or IDLE key: the eight bytes before the virtual time.
pub(crate) fn class_of(key: &Key) -> u64 {
    let bytes = key.as_slice();
    bytes.len().checked_sub(16).and_then(|end| bytes[..end].last_chunk()).map_or(0, |b| u64::from_be_bytes(*b))
}

/// The virtual time in a NEXT, OWN or IDLE key: the eight bytes before the lane.
pub(crate) fn vtime_of(key: &Key) -> u64 {
    let bytes = key.as_slice();
    bytes.len().checked_sub(8).and_then(|end| bytes[..end].last_chunk()).map_or(0, |b| u64::from_be_bytes(*b))
}

/// DUE of a job.
pub fn due_job(at: Time, seq: u64) -> Key {
    due(at, due::JOB, &seq.to_be_bytes())
}

/// DUE of a unique window.
pub fn due_unique(at: Time, queue: u32, hash: &H16) -> Key {
    key(tag::DUE, &[&at.to_be_bytes(), &[due::UNIQUE], &queue.to_be_bytes(), hash])
}
