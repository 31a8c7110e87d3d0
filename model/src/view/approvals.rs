//! Tasks that wait for an approval. Those of workflows from before their index are found among all that wait for a signal.

use crate::approval;
use crate::row;
use crate::table::{self, tag};
use crate::txn::{Key, Read};
use crate::workflow::{Action, NewTask, Task, Workflow};
use crate::{Name, Time};

/// Waits that one read looks at.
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
    let waits = waits_after(rows, project, Key::new(after.get(..Key::BYTES_MAX).unwrap_or(after)));
    let mut found = Vec::new();
    for (looked_at, key) in (1..).zip(&waits) {
        found.extend(approval(rows, key).filter(|found| project.is_none_or(|own| *own == found.workflow.project)));
        if looked_at < waits.len() && (found.len() >= limit || looked_at == LOOKS_MAX) {
            return (found, Some(key.as_slice().to_vec()));
        }
    }
    (found, None)
}

/// The next rows, one more than a read looks at: all waits of the workflows from before the index, and then that.
fn waits_after(rows: &impl Read, project: Option<&Name>, last: Key) -> Vec<Key> {
    let (all, index) = (table::key(tag::WAITS, &[]), table::approvals(project));
    let unindexed_end = approval::first_indexed(rows).map_or(table::after(&all), |seq| table::by_seq(tag::WAITS, seq));
    let (from, from_index) = match (last.tag(), table::waiting_task(&last)) {
        (tag::WAITS, _) => (table::after(&last), index),
        (tag::APPROVAL, Some(at)) => (unindexed_end, table::after(&table::approval(project, at.workflow, at.task))),
        _ => (all, index),
    };
    let mut waits = Vec::new();
    for (from, to) in [(from, unindexed_end), (from_index, table::after(&index))] {
        if from < to && waits.len() <= LOOKS_MAX {
            rows.scan(&from, &to, &mut |key, _| {
                waits.push(*key);
                waits.len() <= LOOKS_MAX
            });
        }
    }
    waits
}

fn approval(rows: &impl Read, wait: &Key) -> Option<Approval> {
    let at = table::waiting_task(wait)?;
    let seq = at.workflow;
    let spec: NewTask = row::read(rows, &table::of_workflow(tag::SPEC, seq, &[at.task]))?;
    if spec.action != Action::Approval {
        return None;
    }
    let task: Task = row::read(rows, &table::of_task(tag::TASK, at))?;
    Some(Approval { workflow: super::workflow(rows, seq)?, task: spec.id, since: task.started_at?, until: task.due })
}
