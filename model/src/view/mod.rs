//! The read side: what a leader or any replica can be asked about its tables.
//!
//! ```text
//!   one job      job, payload, result, why, mandate
//!   one answer   kept, is_claimed
//!   many jobs    list, search_jobs           (bounded)
//!   runs         run, journal, waits, pending, questions, questions_of, question, link_secret
//!   workflows    opened, workflow, workflow_input, tasks, item, events, unprepared, workflows,
//!                search_workflows, workflow_metadata, gathered, approvals
//!   queues       queue, queues, load, lanes, lanes_at, lanes_from, deliverable, deliverable_at, offer, held, lendable, loans,
//!                lent, urgency, leasable, next_priority, ready_by_priority, oldest_ready_at
//!   artifacts    artifact, artifacts, chunks, coded, each_version, is_referred, is_whole, lifecycle, lifecycles, moves, put_away,
//!                shard_refs, stays
//!   the clock    now, next_due
//!   meta group   audit, cluster_number, definition, definitions, has_quotas, key, keys, nodes, placement, quota, quotas,
//!                scalings, scaling_events, scaling_memories, scaling_memory, template, templates, webhook, webhooks
//!   partitions   known, subscriptions, usage
//!   all of it    digest, is_paused, is_restoring
//! ```

mod access;
mod ages;
mod approvals;
mod artifact;
mod known;
mod lanes;
mod leasable;
mod list;
mod pending;
mod queue;
mod run;
mod scaling;
mod schedule;
mod search;
mod template;
mod webhook;
mod why;
mod workflow;

pub use access::{audit, has_quotas, key, keys, quota, quotas, usage};
pub use ages::{Ages, oldest_ready_at};
pub use approvals::{Approval, approvals};
pub use artifact::{
    Found, PutAway, artifact, artifacts, chunks, coded, each_version, is_referred, is_whole, lifecycle, lifecycles,
    moves, put_away, put_away_from, shard_refs, stays,
};
pub use known::{Coming, Known, known};
pub use lanes::{LaneLoad, QueueLanes, lane_number, lanes, lanes_at, lanes_from};
pub use leasable::{Leasable, Minimum, leasable};
pub use list::{Page, list};
pub use pending::{Pending, pending};
pub use queue::{
    Limits, Offer, QueueLoad, QueueView, definition, definitions, deliverable, deliverable_at, held, lendable, lent,
    load, loans, next_priority, offer, open_by_priority, queue, queues, ready_by_priority, urgency,
};
pub use run::{OpenQuestion, entry, has_child, journal, link_secret, question, questions, questions_of, run, waits};
pub use scaling::{scaling_events, scaling_memories, scaling_memory, scalings};
pub use schedule::{TicksWanted, schedule, schedule_runs, schedules, ticks_outdated, ticks_wanted};
pub use search::{Order, Paging, search_jobs, search_workflows};
pub use template::{template, template_changes, templates};
pub use webhook::{subscriptions, webhook, webhooks, webhooks_of};
pub use why::{Why, why};
pub use workflow::{ItemView, TaskView, Unprepared, WorkflowFilter, events, item, opened, task_id, task_named, tasks};
pub use workflow::{gathered, unprepared, workflow, workflow_input, workflow_metadata, workflows};

use crate::Time;
use crate::command::{Idempotency, NodeRecord};
use crate::id::Name;
use crate::job::{FailedAttempt, Job, JobState, Payload};
use crate::reply::Reply;
use crate::restore::Restored;
use crate::row::{self, Failures, Meta};
use crate::table::{self, tag};
use crate::txn::{Key, Read, Value};
use crate::unique::UniqueKey;
use crate::workflow::Workflow;

/// The state's clock.
pub fn now(rows: &impl Read) -> Time {
    row::read::<Meta>(rows, &table::meta()).map_or(0, |meta| meta.now)
}

/// Whether a job holds a unique key of a queue: a second one would be answered with it.
pub fn is_claimed(rows: &impl Read, queue: &Name, project: &Name, key: &str) -> bool {
    let Some(number) = row::queue_number(rows, queue) else { return false };
    UniqueKey::new(number, project, key).held(rows, now(rows)).is_some()
}

/// The answer that is kept under an idempotency key; a refusal if another request came with it.
pub fn kept(rows: &impl Read, idempotency: &Idempotency) -> Option<Reply> {
    crate::idempotency::kept(rows, &idempotency.key)?.answer(idempotency, now(rows))
}

/// The placement rules, if there are any (meta group).
pub fn placement(rows: &impl Read) -> Option<crate::placement::RuleSet> {
    row::read(rows, &table::key(tag::PLACEMENT, &[]))
}

/// A job's record.
pub fn job(rows: &impl Read, seq: u64) -> Option<Job> {
    row::job(rows, seq)
}

/// Whose bulk action a job is, if it is one.
pub fn mandate(rows: &impl Read, seq: u64) -> Option<crate::bulk::Mandate> {
    row::read(rows, &table::by_seq(tag::BULK, seq))
}

/// Its attempts that did not succeed, the oldest first: the last [`FAILED_ATTEMPTS_MAX`](crate::limits::FAILED_ATTEMPTS_MAX).
pub fn failed_attempts(rows: &impl Read, seq: u64) -> Vec<FailedAttempt> {
    row::read::<Failures>(rows, &table::by_seq(tag::FAILED, seq)).unwrap_or_default().first
}

/// Whether a row of table JOB is of a job that is final.
pub fn is_job_over(row: &Value) -> bool {
    // The record's beginning: a million jobs may be asked in a row.
    let head = postcard::take_from_bytes::<(u64, &str, &str, JobState)>(row);
    head.is_ok_and(|((_, _queue, _project, state), _)| state.is_final())
}

/// Whether a row of table WORKFLOW is of a workflow that is final.
pub fn is_workflow_over(row: &Value) -> bool {
    row::decode::<Workflow>(row).is_some_and(|workflow| workflow.status.is_final())
}

/// What the worker gets.
pub fn payload(rows: &impl Read, seq: u64) -> Option<Payload> {
    row::read(rows, &payload_key(seq))
}

/// What the worker gave back.
pub fn result(rows: &impl Read, seq: u64) -> Option<Payload> {
    row::read(rows, &result_key(seq))
}

/// Where [`payload`] is, for readers that fetch the row themselves; see [`decode_payload`].
pub fn payload_key(seq: u64) -> Key {
    table::by_seq(tag::PAYLOAD, seq)
}

/// Where [`result`] is.
pub fn result_key(seq: u64) -> Key {
    table::by_seq(tag::RESULT, seq)
}

/// What is in the row of a payload or result.
pub fn decode_payload(value: &Value) -> Option<Payload> {
    row::decode(value)
}

/// Whether the group is being filled from a backup, and not to be used yet.
pub fn is_restoring(rows: &impl Read) -> bool {
    row::read(rows, &table::restored()).is_some_and(|restored: Restored| !restored.is_over)
}

/// Whether nothing in the group is delivered or becomes due, until it is let go on.
pub fn is_paused(rows: &impl Read) -> bool {
    rows.contains(&table::paused())
}

/// Whether the group does nothing by itself.
fn rests(rows: &impl Read) -> bool {
    is_paused(rows) || is_restoring(rows)
}

/// When a tick will next have something to do.
pub fn next_due(rows: &impl Read) -> Option<Time> {
    if rests(rows) {
        return None;
    }
    let (key, _) = row::front(rows, &table::key(tag::DUE, &[]))?;
    table::split_due(&key).map(|(at, _, _)| at)
}

/// The cluster's nodes, by id (meta group).
pub fn nodes(rows: &impl Read) -> Vec<NodeRecord> {
    let prefix = table::key(tag::NODE, &[]);
    let mut nodes = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        nodes.extend(row::parse::<NodeRecord>(rows, key, value));
        true
    });
    nodes
}

/// What tells the cluster from others of its name, once it has it (meta group).
pub fn cluster_number(rows: &impl Read) -> Option<u64> {
    row::read(rows, &table::key(tag::CLUSTER, &[]))
}

/// BLAKE3 over all rows in key order: equal on replicas that applied the same entries.
pub fn digest(rows: &impl Read) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    rows.scan(&Key::new(&[]), &Key::new(&[0xff; Key::BYTES_MAX]), &mut |key, value| {
        let key = key.as_slice();
        hasher.update(&[key.len() as u8]);
        hasher.update(key);
        hasher.update(&(value.len() as u64).to_be_bytes());
        hasher.update(value);
        true
    });
    *hasher.finalize().as_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_over_when_its_state_is_final() {
        for state in JobState::ALL {
            let name = |text| Name::parse("name", text).unwrap();
            let job = Job { seq: u64::MAX, state, queue: name("a-long-queue"), ..Job::new(name("p"), 4) };
            let row = postcard::to_vec(&job).unwrap();
            assert_eq!(is_job_over(&row.into()), state.is_final(), "{state:?}");
        }
        assert!(!is_job_over(&Value::from_static(b"\x05\xff")));
    }
}
