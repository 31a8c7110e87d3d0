//! The leader compares the replicas of a group, one slice of rows after the other.
//!
//! A view of the state keeps rows from moving to disk, so none is held for longer than one slice takes. Each slice is
//! compared after another entry: the leader names one that no replica has left behind, and nothing is written for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bravo_common::ids::NodeId;
use bravo_model::{Code, Key, Refusal};
use bravo_storage::damaged::Mark;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::pause_for;
use super::verdict::{Verdict, judge};
use crate::protocol::{GetSliceDigest, SetAside, SliceDigest};
use crate::raft::group::Group;
use crate::router::{CallError, Cluster};

/// The rows of one slice.
const SLICE_BYTES: u64 = 1 << 20;
/// The most that another node may ask for.
const SLICE_BYTES_MAX: u64 = 16 << 20;
/// How long a replica waits for the entry.
const ENTRY_PATIENCE: Duration = Duration::from_secs(2);
/// How long the leader waits for a replica.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often one slice is asked for.
const TRIES: u32 = 8;
/// A replica that did not answer is left out of so many slices, so that not each one waits for it.
const LEFT_OUT_SLICES: u32 = 64;
/// What a replica that differs says of itself.
const DIFFERS: &str = "its rows are not those of the majority";

/// How a comparison ended.
pub(super) enum Compared {
    /// A majority has the rows of this node. Those that differ were told so.
    Agreed {
        /// Every member had them, in every slice.
        by_all: bool,
    },
    /// Voters differ, and no majority agrees; says who.
    NoMajority(String),
    /// Too few answered, or this node does not lead any more or is set aside.
    BrokeOff,
}

/// Compares all rows of a group that this node leads.
pub(super) async fn compare(cluster: &Cluster, group: &Group, bytes_per_second: u64) -> Compared {
    let mut pass = Pass { cluster, group, bytes_per_second, ahead: 0, left_out: BTreeMap::new(), by_all: true };
    let mut from = Vec::new();
    loop {
        match pass.slice(&from).await {
            Verdict::Agreed(digest, others) => {
                pass.set_aside(&others).await;
                match digest.next {
                    _ if group.replica.is_set_aside() => return Compared::BrokeOff,
                    Some(next) => from = next,
                    None => return Compared::Agreed { by_all: pass.by_all },
                }
            }
            Verdict::NoMajority(sides) => {
                return Compared::NoMajority(format!("no majority agrees; nodes with equal rows: {sides:?}"));
            }
            Verdict::TooFew => return Compared::BrokeOff,
        }
    }
}

struct Pass<'a> {
    cluster: &'a Cluster,
    group: &'a Group,
    bytes_per_second: u64,
    /// How far behind the end of the log the entry is chosen: a busy group goes on while the calls are under way.
    ahead: u64,
    /// For how many more slices.
    left_out: BTreeMap<NodeId, u32>,
    by_all: bool,
}

impl Pass<'_> {
    async fn slice(&mut self, from: &[u8]) -> Verdict<SliceDigest> {
        self.left_out.retain(|_, slices| {
            *slices -= 1;
            *slices > 0
        });
        let mut verdict = Verdict::TooFew;
        for _ in 0..TRIES {
            if !self.group.replica.is_leader() || self.group.replica.is_set_aside() {
                return Verdict::TooFew;
            }
            let metrics = self.group.metrics();
            let membership = metrics.membership_config.membership();
            let members: Vec<NodeId> = membership.nodes().map(|(node, _)| *node).collect();
            let (digests, was_late) = self.ask(&members, metrics.last_log_index.unwrap_or(0), from).await;
            let own = digests.get(&self.cluster.node);
            pause_for(own.map_or(SLICE_BYTES, |own| own.bytes), self.bytes_per_second).await;
            if was_late || own.is_none() {
                // Without an answer of its own the entry never came: the group has become quiet.
                self.ahead = if was_late { 4 * self.ahead + 1 } else { 0 };
                continue;
            }
            self.ahead -= self.ahead.div_ceil(8);
            verdict = judge(membership.get_joint_config(), &digests);
            let silent: Vec<NodeId> = members.into_iter().filter(|node| !digests.contains_key(node)).collect();
            if silent.is_empty() || matches!(verdict, Verdict::Agreed(..)) {
                for node in silent {
                    self.by_all = false;
                    self.left_out.entry(node).or_insert(LEFT_OUT_SLICES);
                }
                break;
            }
            self.left_out.clear();
        }
        verdict
    }

    /// The digests of those that answer, and whether the call came too late for one.
    async fn ask(&self, members: &[NodeId], last: u64, from: &[u8]) -> (BTreeMap<NodeId, SliceDigest>, bool) {
        let (group, index) = (self.group.replica.group, last + self.ahead);
        let mut calls = Vec::new();
        for node in members.iter().copied().filter(|node| !self.left_out.contains_key(node)) {
            let call = self.cluster.call(node, GetSliceDigest { group, index, from: from.into(), bytes: SLICE_BYTES });
            calls.push(async move { Some((node, timeout(PATIENCE, call).await.ok()?.ok()?)) });
        }
        let answers: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
        let was_late = answers.iter().any(|(_, digest)| digest.is_none());
        (answers.into_iter().filter_map(|(node, digest)| Some((node, digest?))).collect(), was_late)
    }

    /// A node that does not get this is told again by the next comparison.
    async fn set_aside(&mut self, nodes: &[NodeId]) {
        let replica = &self.group.replica;
        for &node in nodes {
            self.by_all = false;
            if node != self.cluster.node {
                replica.note_set_aside(node);
                let _ = timeout(PATIENCE, self.cluster.call(node, SetAside { group: replica.group, node })).await;
            }
        }
        // This node comes last, since the others believe only their leader.
        if nodes.contains(&self.cluster.node) {
            replica.set_aside(Mark::Differs, DIFFERS);
        }
    }
}

/// Answers for this node's replicas.
pub(super) fn answer(cluster: &Arc<Cluster>) {
    cluster.answer(cluster, async |cluster: Arc<Cluster>, _, call: GetSliceDigest| {
        digest(cluster.known_group(call.group)?, call).await
    });
    cluster.answer(cluster, async |cluster: Arc<Cluster>, from, SetAside { group, node }| {
        let replica = &cluster.known_group(group)?.replica;
        match (node == cluster.node, node == from) {
            (true, false) if replica.leader() == Some(from) => replica.set_aside(Mark::Differs, DIFFERS),
            (false, true) => replica.note_set_aside(node),
            _ => {}
        }
        Ok(())
    });
}

async fn digest(group: &Group, call: GetSliceDigest) -> Result<Option<SliceDigest>, CallError> {
    if call.from.len() > Key::BYTES_MAX || !(1..=SLICE_BYTES_MAX).contains(&call.bytes) {
        return Err(Refusal::new(Code::InvalidArgument, "there is no such slice").into());
    }
    // It is part of no majority, so those that are set aside for their rows stay a minority.
    if group.replica.differs() {
        return Err(Refusal::new(Code::Conflict, "this replica is set aside").into());
    }
    let unknown = |error: &dyn ToString| CallError::Unknown(error.to_string());
    let view = timeout(ENTRY_PATIENCE, group.view_at(call.index)).await.map_err(|error| unknown(&error))?;
    let Some(view) = view.map_err(|error| unknown(&error))? else { return Ok(None) };
    let made = tokio::task::spawn_blocking(move || view.digest_from(&Key::new(&call.from), call.bytes)).await;
    let made = made.map_err(|error| unknown(&error))?.map_err(|error| {
        group.replica.set_aside(Mark::Unreadable, &error.to_string());
        unknown(&error)
    })?;
    Ok(Some(SliceDigest { hash: made.hash, bytes: made.bytes, next: made.next.map(|key| key.as_slice().into()) }))
}
