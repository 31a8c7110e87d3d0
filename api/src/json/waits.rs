//! What workflows wait for, and how they are made to go on.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::Timestamp;

/// The body of `POST /api/v1/workflows/{id}/retry`, which may be left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RetryWorkflowBody {
    /// A task that is done anew with all that depends on it, also if it succeeded.
    pub from: Option<String>,
}

/// Why the tasks of a workflow wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkflowWhyAnswer {
    /// Tasks whose dependencies are met and that are not over, in the workflow's order.
    pub tasks: Vec<TaskWhy>,
    /// False if there are more than 200 of them, those of sub-workflows included, and the rest is left out.
    pub complete: bool,
}

/// Why one task waits. Of a task with items or a sub-workflow it is the reason of a part: one that needs somebody, if any
/// that was looked at does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TaskWhy {
    /// The task.
    pub task_id: String,
    /// A job's reason, or `approval`, `workflow_signal`, `workflow_paused`, `timer` or `starting`.
    pub reason: String,
    /// For people.
    pub detail: String,
    /// Where it is known: when that ends.
    pub until: Option<Timestamp>,
    /// The workflow in which the wait is: this one, or a sub-workflow.
    pub workflow_id: String,
    /// The signal that this workflow waits for, of `approval` and `workflow_signal`.
    pub signal: Option<String>,
    /// The job whose reason it is.
    pub job_id: Option<String>,
    /// That job's queue.
    pub queue: Option<String>,
}

/// The query of `GET /api/v1/approvals`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ListApprovalsQuery {
    /// Of this project only.
    pub project_id: Option<String>,
    /// 1 to 1,000; 100 if absent.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
    /// From the last page.
    pub cursor: Option<String>,
    /// `linearizable` or `stale`.
    pub consistency: Option<String>,
    /// How old a stale answer may be.
    pub max_staleness_ms: Option<u64>,
}

/// A page of tasks that wait for an approval. It may be short, even empty, and have a next one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApprovalListAnswer {
    /// Within a page, the one that has waited longest comes first.
    pub approvals: Vec<ApprovalAnswer>,
    /// Where the next page starts; null: this was the last.
    pub next_cursor: Option<String>,
}

/// A task that waits for an approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApprovalAnswer {
    /// The workflow, which may be a sub-workflow.
    pub workflow_id: String,
    /// Its name.
    pub workflow_name: String,
    /// Its project.
    pub project_id: String,
    /// The task; the signal of this name decides it.
    pub task_id: String,
    /// Since when it waits.
    pub asked_at: Timestamp,
    /// When its time is over, if it has a limit.
    pub until: Option<Timestamp>,
}
