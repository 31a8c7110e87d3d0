//! Tasks that wait for an approval. They are found among those that wait for a signal, which have a table.

use crate::row;
use crate::table::{self, tag};
use crate::txn::{Key, Read};
use crate::workflow::{Action, NewTask, Task, TaskRef, Workflow};
use crate::{Name, Time};

/// Waits for signals that one read looks at.
const LOOKS_MAX: usize = 1_000;

/// A task that waits for an approval.
#[derive(Clone, Debug, PartialEq)]
pub struct Approval {
    /// The workflow, which may be a part of another one.
    pub workflow: Workflow,
    /// The task.
    pub task: Name,
    /// Since when it waits.
    pub since: Time,
    /// When it has taken too long.
    pub until: Option<Time>,
}

/// Approvals of a project or of all, those of older workflows first, behind a place; and the place where it goes on, if it
/// may. There may be few, even none, before that place.
pub fn approvals(
    rows: &impl Read,
    project: Option<&Name>,
    after: &[u8],
    limit: usize,
) -> (Vec<Approval>, Option<Vec<u8>>) {
    let prefix = table::key(tag::WAITS, &[]);
    let last = Key::new(after.get(..Key::BYTES_MAX).unwrap_or(after));
    let from = if last.tag() == tag::WAITS { table::after(&last) } else { prefix };
    let mut waits = Vec::new();
    row::walk(rows, &from, &prefix, &mut |key, _| {
        waits.push(*key);
        waits.len() <= LOOKS_MAX
    });
    let mut found = Vec::new();
    for (looked_at, key) in (1..).zip(&waits) {
        found.extend(approval(rows, key).filter(|found| project.is_none_or(|own| *own == found.workflow.project)));
        if looked_at < waits.len() && (found.len() >= limit || looked_at == LOOKS_MAX) {
            return (found, Some(key.as_slice().to_vec()));
        }
    }
    (found, None)
}

fn approval(rows: &impl Read, wait: &Key) -> Option<Approval> {
    let seq = u64::from_be_bytes(*wait.as_slice().get(1..)?.first_chunk()?);
    let at = TaskRef::whole(seq, table::last_u32(wait));
    let spec: NewTask = row::read(rows, &table::of_workflow(tag::SPEC, seq, &[at.task]))?;
    if spec.action != Action::Approval {
        return None;
    }
    let task: Task = row::read(rows, &table::of_task(tag::TASK, at))?;
    Some(Approval { workflow: super::workflow(rows, seq)?, task: spec.id, since: task.started_at?, until: task.due })
}
