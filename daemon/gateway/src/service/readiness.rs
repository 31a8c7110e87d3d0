//! Whether this node can serve: it knows a leader for every group and has caught up with it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bravo_cluster::raft::group::Group;
use bravo_common::ids::META_GROUP;
use bravo_model::{Code, Refusal, view};
use serde::Serialize;

use crate::app::App;

/// A follower that heard nothing for this long does not know whether its leader still leads.
const SILENCE_MS_MAX: u64 = 3_000;
/// A leader that no majority answered for this long does not know whether it still leads.
const QUORUM_SILENCE_MAX: Duration = Duration::from_secs(3);
/// Entries that a follower may be behind.
const BEHIND_MAX: u64 = 4_096;

/// The answer to `/ready`.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Readiness {
    status: &'static str,
    /// Groups that keep the node from being ready, and why.
    waiting: Vec<Waiting>,
}

#[derive(Debug, Serialize, utoipa::ToSchema)]
struct Waiting {
    group: String,
    reason: &'static str,
}

impl Readiness {
    /// Whether the node can serve.
    pub(crate) fn is_ready(&self) -> bool {
        self.status == "ready"
    }
}

/// Looks at every group.
pub(crate) fn look(app: &App) -> Readiness {
    if app.leaves.load(Ordering::Relaxed) {
        return Readiness { status: "draining", waiting: Vec::new() };
    }
    if app.cluster.is_excluded() {
        let reason = "this node is no member of the cluster";
        return Readiness { status: "not_ready", waiting: vec![Waiting { group: "meta".into(), reason }] };
    }
    let waiting: Vec<Waiting> = app.cluster.groups().iter().filter_map(|group| judge(app, group)).collect();
    Readiness { status: if waiting.is_empty() { "ready" } else { "not_ready" }, waiting }
}

/// Whether no partition can be reached from here, so that whoever waits for jobs had better ask another node.
pub(crate) fn is_cut_off(app: &App) -> bool {
    let mut partitions = app.cluster.groups().iter().filter(|group| group.replica.group != META_GROUP);
    partitions.all(|group| silent(app, group).is_some())
}

/// What such a caller is told.
pub(crate) fn cut_off() -> Refusal {
    Refusal::retry_after(Code::NoLeader, "this node reaches no partition; ask another one", 100)
}

/// Why the group cannot be reached.
pub(super) fn silent(app: &App, group: &Group) -> Option<&'static str> {
    // All nodes see a handover at once, and a load balancer would have none left.
    if group.led_just_now().is_some() {
        return None;
    }
    if group.replica.leader().is_none() {
        return Some("no leader is known");
    }
    if app.cluster.silent_ms(group.replica.group) > SILENCE_MS_MAX {
        return Some("nothing was heard of the leader lately");
    }
    let is_silent = group.quorum_silence().is_some_and(|silence| silence > QUORUM_SILENCE_MAX);
    (group.replica.is_leader() && is_silent).then_some("no majority answers")
}

fn judge(app: &App, group: &Group) -> Option<Waiting> {
    let name = if group.replica.group == META_GROUP { "meta".into() } else { group.replica.partition.to_string() };
    let because = |reason| Some(Waiting { group: name, reason });
    if group.replica.is_set_aside() && !group.replica.is_leader() {
        return because("it is damaged, and not repaired yet");
    }
    if let Some(reason) = silent(app, group) {
        return because(reason);
    }
    if view::is_restoring(&*group.replica.state.read()) {
        return because("it is being restored from a backup");
    }
    let committed = group.log_status().committed_by_leader;
    // Who never had all that its leader had committed cannot tell how old its lists are, also if little is missing.
    let knows_its_age = app.cluster.staleness_ms(group.replica.group) < u64::MAX;
    if !knows_its_age || group.replica.applied() + BEHIND_MAX < committed {
        return because("it has not caught up");
    }
    if group.replica.group == META_GROUP && !app.cluster.has_number() {
        return because("this node has not yet noted which cluster it belongs to");
    }
    None
}
