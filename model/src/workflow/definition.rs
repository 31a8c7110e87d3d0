//! What is asked for when a workflow is started: tasks, and what each waits for and does.

use std::cell::Cell;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};

use super::expression::{self, References};
use super::workers::Workers;
use crate::command::When;
use crate::id::Name;
use crate::limits;

/// A workflow as it is asked for. Templates are resolved before it gets here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewWorkflow {
    /// For people.
    pub name: String,
    /// The project it belongs to.
    pub project: Name,
    /// The template that it was made from.
    pub template: Option<TemplateRef>,
    /// JSON text; expressions see it as `input`.
    pub input: Bytes,
    /// When it is too late for the whole.
    pub deadline: Option<When>,
    /// How long it is kept once it is over, in milliseconds.
    pub retention_ms: u64,
    /// What is to be done.
    pub plan: Plan,
}

/// Which version of which template a workflow was made from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TemplateRef {
    /// Its name.
    pub name: Name,
    /// Its version.
    pub version: u32,
    /// What it makes, for the metric: language and framework.
    pub labels: Option<(String, String)>,
}

/// Tasks that make a whole: of a workflow, or of a step that is one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// In any order.
    pub tasks: Vec<NewTask>,
    /// Runs when the workflow has failed and was compensated.
    pub on_failure: Option<Box<NewTask>>,
}

impl Plan {
    /// Whether an input in it is marked as none of expressions.
    pub(crate) fn has_marked(&self) -> bool {
        self.tasks.iter().chain(self.on_failure.as_deref()).any(NewTask::has_marked)
    }

    /// Whether anything is to be done in it after a failure.
    pub(crate) fn cleans_up(&self) -> bool {
        self.on_failure.is_some() || self.tasks.iter().any(NewTask::is_undoable)
    }
}

/// One task as it is asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewTask {
    /// Its name within the workflow.
    pub id: Name,
    /// Tasks that must have ended well, or been skipped, before it begins.
    pub depends_on: Vec<Name>,
    /// What it does.
    pub action: Action,
    /// JSON text whose strings may hold expressions; null if none was given. See also [`expression::as_is`].
    pub input: Bytes,
    /// An expression; the task is skipped if it is false.
    pub when: Option<String>,
    /// An expression that gives a list; the task is done once for each item.
    pub foreach: Option<String>,
    /// Items at once; [`crate::limits::FOREACH_PARALLEL_DEFAULT`] if absent.
    pub max_parallel: Option<u32>,
    /// How long it may take from when it could begin, attempts included.
    pub timeout_ms: Option<u64>,
    /// What undoes it, if the workflow fails later.
    pub compensate: Option<Compensate>,
}

impl NewTask {
    /// Whether it, or a part of the workflow that it is, can be undone.
    pub(crate) fn is_undoable(&self) -> bool {
        self.compensate.is_some() || matches!(&self.action, Action::Workflow { plan, .. } if plan.cleans_up())
    }

    pub(crate) fn has_marked(&self) -> bool {
        expression::is_marked(&self.input)
            || self.compensate.as_ref().is_some_and(|undo| expression::is_marked(&undo.input))
            || matches!(&self.action, Action::Workflow { plan, .. } if plan.has_marked())
    }

    /// How many workflows lie in each other in it.
    pub(crate) fn levels(&self) -> u8 {
        let Action::Workflow { plan, .. } = &self.action else { return 0 };
        plan.tasks.iter().map(Self::levels).max().unwrap_or(0).saturating_add(1)
    }

    /// What all its expressions look at, but those that undo it.
    pub(crate) fn references(&self) -> Result<References, String> {
        let mut references = self.references_of_item()?;
        for bare in [&self.when, &self.foreach].into_iter().flatten() {
            references.merge(expression::references(bare)?);
        }
        Ok(references)
    }

    /// What an item of its list looks at: condition and list are looked at once, for all of them.
    pub(crate) fn references_of_item(&self) -> Result<References, String> {
        let mut references = expression::references_of_json(&self.input)?;
        if let Some(workers) = self.action.job().and_then(|job| job.workers) {
            references.merge(workers.references()?);
        }
        Ok(references)
    }
}

/// What a task does. Logs and rows have the numbers of these: a new one goes to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Action {
    /// A job for the workers of a queue.
    Job {
        /// The queue (agent type).
        queue: Name,
        /// Overrides the queue's.
        max_attempts: Option<u32>,
        /// 0 to 9.
        priority: u8,
    },
    /// A workflow of its own. The task's input is its input, and its tasks' results by id are the task's result.
    Workflow {
        /// The template it was resolved from.
        template: Option<TemplateRef>,
        /// What is to be done.
        #[serde(deserialize_with = "inner_plan")]
        plan: Plan,
        /// How long it may take.
        deadline_ms: Option<u64>,
        /// A JSON object whose members its input has unless others are given; empty: none.
        defaults: Bytes,
    },
    /// Waits for a signal, whose payload is the task's result.
    Signal(String),
    /// Waits so many milliseconds.
    Timer(u64),
    /// Waits for the signal of the task's own name. `false`, or an object whose `approved` is false, rejects.
    Approval,
    /// As [`Action::Job`], for workers that are chosen.
    JobFor {
        /// The queue (agent type).
        queue: Name,
        /// Overrides the queue's.
        max_attempts: Option<u32>,
        /// 0 to 9.
        priority: u8,
        /// Who may have it.
        workers: Workers,
    },
}

/// Reads a plan within a plan. A few bytes make a level, so without a bound a small input could overflow the stack. The bound
/// is far above [`limits::WORKFLOW_DEPTH_MAX`], whose excess is refused in better words.
fn inner_plan<'de, D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
    thread_local!(static LEVELS_LEFT: Cell<u8> = const { Cell::new(4 * limits::WORKFLOW_DEPTH_MAX) });
    let left = LEVELS_LEFT.get();
    LEVELS_LEFT.set(left.checked_sub(1).ok_or_else(|| serde::de::Error::custom("too many workflows in each other"))?);
    let plan = Plan::deserialize(from);
    LEVELS_LEFT.set(left);
    plan
}

impl Action {
    /// The job that it is, if it is one.
    pub fn job(&self) -> Option<TaskJob<'_>> {
        let (queue, max_attempts, priority, workers) = match self {
            Self::Job { queue, max_attempts, priority } => (queue, max_attempts, priority, None),
            Self::JobFor { queue, max_attempts, priority, workers } => (queue, max_attempts, priority, Some(workers)),
            Self::Workflow { .. } | Self::Signal(_) | Self::Timer(_) | Self::Approval => return None,
        };
        Some(TaskJob { queue, max_attempts: *max_attempts, priority: *priority, workers })
    }
}

/// A task as a job.
#[derive(Clone, Copy, Debug)]
pub struct TaskJob<'a> {
    /// The queue (agent type).
    pub queue: &'a Name,
    /// Overrides the queue's.
    pub max_attempts: Option<u32>,
    /// 0 to 9.
    pub priority: u8,
    /// Who may have it; none: anybody.
    pub workers: Option<&'a Workers>,
}

impl<'a> TaskJob<'a> {
    /// One for any worker of a queue.
    pub(crate) const fn of(queue: &'a Name) -> Self {
        Self { queue, max_attempts: None, priority: limits::PRIORITY_DEFAULT, workers: None }
    }
}

/// A job that undoes a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Compensate {
    /// The queue (agent type).
    pub queue: Name,
    /// As [`NewTask::input`].
    pub input: Bytes,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A plan without tasks within so many plans, each with one task `t`.
    fn nested(levels: usize) -> Vec<u8> {
        let (before, behind) = ([1, 1, b't', 0, 1, 0], [0; 9]);
        [before.repeat(levels), vec![0, 0], behind.repeat(levels)].concat()
    }

    #[test]
    fn plans_in_each_other_are_read_to_a_bound() {
        assert!(postcard::from_bytes::<Plan>(&nested(100_000)).is_err());
        let plan: Plan = postcard::from_bytes(&nested(32)).expect("the bound is whole again after a refusal");
        assert_eq!(plan.tasks[0].levels(), 32);
    }
}
