//! What must hold of replicas at each step, looked at from inside of their nodes.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bravo_cluster::Cluster;
use bravo_cluster::raft::group::Group;
use bravo_common::ids::{GroupId, NodeId};
use bravo_model::{Key, Read, Txn, invariant};
use parking_lot::Mutex;

use crate::verdict::{broken, count};

/// Votes and leaders change without an entry, so they are looked at this often as well.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// All rows are checked after entries whose index is a multiple of this.
pub(crate) static ROWS_EVERY: AtomicU64 = AtomicU64::new(1);
/// All replicas make a snapshot at each look, and purge their logs.
pub(crate) static SNAPSHOT_STORM: AtomicBool = AtomicBool::new(false);
/// They purge their logs at each look, behind the snapshots that they have.
pub(crate) static PURGES: AtomicBool = AtomicBool::new(false);

/// The replica that is yet to get a row of its own.
static STRAY: Mutex<Option<(NodeId, GroupId)>> = Mutex::new(None);

/// What any node was seen to have, in any of its lives.
struct Seen {
    /// Who led in each term.
    leaders: BTreeMap<(GroupId, u64), NodeId>,
    /// The term of the entry that was applied at each index.
    terms: BTreeMap<(GroupId, u64), u64>,
    /// The rows after it.
    rows: BTreeMap<(GroupId, u64), blake3::Hash>,
    /// The term of each node's last durable vote.
    votes: BTreeMap<(GroupId, NodeId), u64>,
}

static SEEN: Mutex<Seen> = Mutex::new(Seen {
    leaders: BTreeMap::new(),
    terms: BTreeMap::new(),
    rows: BTreeMap::new(),
    votes: BTreeMap::new(),
});

/// Watches a node's replicas until it stops.
pub(crate) fn start(cluster: &Arc<Cluster>) {
    for group in cluster.groups() {
        cluster.tasks.spawn_essential("the simulation's watch", watch(cluster.node, group.clone()));
    }
}

/// The node that was last seen to lead a group.
pub(crate) fn leader(group: GroupId) -> Option<NodeId> {
    SEEN.lock().leaders.range((group, 0)..(group + 1, 0)).next_back().map(|(_, node)| *node)
}

/// Has a replica differ from the others, by a row that no command reads.
pub(crate) fn plant_stray_row(node: NodeId, group: GroupId) {
    *STRAY.lock() = Some((node, group));
}

/// Behind the keys of all tables.
fn stray_key() -> Key {
    Key::new(&[0xff, 0xff])
}

async fn watch(node: NodeId, group: Group) {
    let (mut applied, mut last) = (group.replica.watch_applied(), None);
    loop {
        if STRAY.lock().take_if(|at| *at == (node, group.replica.group)).is_some() {
            group.replica.state.write().put(stray_key(), vec![1].into());
        }
        look_at_raft(node, &group);
        look_at_rows(node, &group, &mut last);
        let is_storm = SNAPSHOT_STORM.load(Ordering::Relaxed);
        if is_storm {
            let _ = group.raft.trigger().snapshot().await;
        }
        if is_storm || PURGES.load(Ordering::Relaxed) {
            let _ = group.raft.trigger().purge_log(group.log_status().snapshot).await;
            tokio::time::sleep(LOOK_EVERY).await;
        }
        let _ = tokio::time::timeout(LOOK_EVERY, applied.changed()).await;
    }
}

/// Notes a value, which must be the one that was noted before, if any. True if there was none.
fn agree<V: PartialEq + Debug + Copy>(
    rule: &str,
    all: &mut BTreeMap<(GroupId, u64), V>,
    at: (GroupId, u64),
    value: V,
) -> bool {
    let before = all.insert(at, value);
    if let Some(before) = before.filter(|before| *before != value) {
        broken(rule, format_args!("group {}, at {}: {before:?} and {value:?}", at.0, at.1));
    }
    before.is_none()
}

fn look_at_raft(node: NodeId, group: &Group) {
    let (id, metrics, mut seen) = (group.replica.group, group.metrics(), SEEN.lock());
    if metrics.state.is_leader() && agree("two leaders in a term", &mut seen.leaders, (id, metrics.current_term), node)
    {
        count("elections");
    }
    if let Some(entry) = metrics.last_applied {
        agree("two entries applied at an index", &mut seen.terms, (id, entry.index), entry.leader_id.term);
    }
    // Before that, openraft has not said what it found on disk.
    if metrics.last_log_index.is_some() {
        let term = metrics.vote.leader_id.term;
        if let Some(before) = seen.votes.insert((id, node), term).filter(|before| *before > term) {
            broken("a vote is forgotten", format_args!("node {node}, group {id}: term {term} after {before}"));
        }
    }
}

/// Rows are also checked when they came from a snapshot or many entries at once, as after a start.
fn look_at_rows(node: NodeId, group: &Group, last: &mut Option<u64>) {
    let (id, state, every) = (group.replica.group, group.replica.state.read(), ROWS_EVERY.load(Ordering::Relaxed));
    let index = state.applied();
    let is_due =
        last.replace(index).is_none_or(|last| index != last && (index % every == 0 || index.abs_diff(last) > every));
    if !is_due || index == 0 {
        return;
    }
    let mut rows = blake3::Hasher::new();
    state.scan(&Key::new(&[]), &stray_key(), &mut |key, value| {
        rows.update(key.as_slice()).update(&value.len().to_le_bytes()).update(value);
        true
    });
    if state.health().is_err() {
        // Rows could not be read, and the node is about to end over that.
        return;
    }
    let is_new = agree("replicas differ", &mut SEEN.lock().rows, (id, index), rows.finalize());
    count(if is_new { "states checked" } else { "states compared" });
    for violation in if is_new && !state.contains(&stray_key()) { invariant::check(&*state) } else { Vec::new() } {
        broken(violation.name, format_args!("node {node}, group {id}, at {index}: {}", violation.detail));
    }
}
