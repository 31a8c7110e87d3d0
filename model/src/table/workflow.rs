//! Keys of workflows, their tasks, and schedules.

use super::{H16, due, h16, half, key, tag};
use crate::Time;
use crate::id::Name;
use crate::txn::Key;
use crate::workflow::{Status, TaskRef};

/// A table of a workflow's parts: SPEC, EDGE, EVENT, TASK, ITEM, OUTPUT, HELD, RUNNING, or a prefix of one.
pub(crate) fn of_workflow(tag: u8, workflow: u64, parts: &[u32]) -> Key {
    let mut bytes = [0; 8];
    for (place, part) in bytes.as_chunks_mut().0.iter_mut().zip(parts) {
        *place = part.to_be_bytes();
    }
    key(tag, &[&workflow.to_be_bytes(), &bytes[..parts.len().min(2) * 4]])
}

/// TASK, ITEM, OUTPUT, HELD, RUNNING, UNPREPARED.
pub(crate) fn of_task(tag: u8, at: TaskRef) -> Key {
    of_workflow(tag, at.workflow, &[at.task, at.item])
}

/// A task in the key of one of its rows.
pub(crate) fn task_of(key: &Key) -> Option<TaskRef> {
    task_in(key.as_slice().get(1..)?)
}

fn task_in(bytes: &[u8]) -> Option<TaskRef> {
    let (workflow, rest) = bytes.split_first_chunk::<8>()?;
    let (task, rest) = rest.split_first_chunk::<4>()?;
    let (item, _) = rest.split_first_chunk::<4>()?;
    let [task, item] = [task, item].map(|bytes| u32::from_be_bytes(*bytes));
    Some(TaskRef { workflow: u64::from_be_bytes(*workflow), task, item })
}

/// The last four bytes of a key, as a number (a dependent, an event).
pub(crate) fn last_u32(key: &Key) -> u32 {
    key.as_slice().last_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

/// TASK_BY_ID; the prefix of SIGNAL and WAITS.
pub(crate) fn named(tag: u8, workflow: u64, name: &str) -> Key {
    key(tag, &[&workflow.to_be_bytes(), &h16(&[name])])
}

/// SIGNAL and WAITS.
pub(crate) fn of_signal(tag: u8, workflow: u64, name: &str, n: u32) -> Key {
    key(tag, &[&workflow.to_be_bytes(), &h16(&[name]), &n.to_be_bytes()])
}

/// The prefix of APPROVAL for a project, or for all.
pub(crate) fn approvals(project: Option<&Name>) -> Key {
    key(tag::APPROVAL, &[&project.map_or(0, |project| half(&[project.as_str()])).to_be_bytes()])
}

/// APPROVAL.
pub(crate) fn approval(project: Option<&Name>, workflow: u64, task: u32) -> Key {
    key(tag::APPROVAL, &[&approvals(project).as_slice()[1..], &workflow.to_be_bytes(), &task.to_be_bytes()])
}

/// The task in a key of WAITS or APPROVAL.
pub(crate) fn waiting_task(key: &Key) -> Option<TaskRef> {
    let workflow = key.as_slice().get(if key.tag() == tag::APPROVAL { 9 } else { 1 }..)?.first_chunk()?;
    Some(TaskRef::whole(u64::from_be_bytes(*workflow), last_u32(key)))
}

/// BY_STATUS; newest first.
pub(crate) fn by_status(status: Status, workflow: u64) -> Key {
    key(tag::BY_STATUS, &[&[status as u8], &(!workflow).to_be_bytes()])
}

/// BY_PROJECT and BY_TEMPLATE; newest first.
pub(crate) fn by_owner(tag: u8, owner: &str, status: Status, workflow: u64) -> Key {
    key(tag, &[&h16(&[owner]), &[status as u8], &(!workflow).to_be_bytes()])
}

/// DUE of a workflow.
pub(crate) fn due_workflow(at: Time, workflow: u64) -> Key {
    due(at, due::WORKFLOW, &workflow.to_be_bytes())
}

/// DUE of a task.
pub(crate) fn due_task(time: Time, at: TaskRef) -> Key {
    let what = [&at.workflow.to_be_bytes()[..], &at.task.to_be_bytes(), &at.item.to_be_bytes()].concat();
    due(time, due::TASK, &what)
}

/// DUE of a schedule.
pub(crate) fn due_schedule(at: Time, hash: &H16) -> Key {
    due(at, due::SCHEDULE, hash)
}

/// SCHEDULE_RUN; newest first.
pub(crate) fn schedule_run(hash: &H16, number: u64) -> Key {
    key(tag::SCHEDULE_RUN, &[hash, &(!number).to_be_bytes()])
}

/// The task in the rest of a DUE key.
pub(crate) fn due_task_of(what: &[u8]) -> Option<TaskRef> {
    task_in(what)
}
