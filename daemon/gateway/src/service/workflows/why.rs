//! Why the tasks of a workflow wait. Items and sub-workflows are followed down to the job, signal or timer that holds them.

use std::sync::Arc;

use bravo_api::Timestamp;
use bravo_api::convert::reads::Freshness;
use bravo_api::json::{TaskWhy, WorkflowWhyAnswer};
use bravo_cluster::protocol::queries;
use bravo_model::workflow::{Action, NewTask, Status, Task, TaskState, WorkflowId};
use bravo_model::{Code, JobId, Refusal};

use super::{group, no_workflow};
use crate::app::App;
use crate::call::Call;
use crate::service::jobs::{self, Workers};
use crate::service::reads::own_replica;

/// Tasks and items that one call finds reasons for.
const LOOKS_MAX: usize = 200;
/// Items of a task that are looked at, of those that are ready and of those that run.
const ITEMS_MAX: u32 = 4;
/// Reasons that pass without anybody's help.
const PASSING: [&str; 6] = ["not_waiting", "behind", "scheduled", "timer", "child", "starting"];

/// One reason for each task that does not wait for others.
pub(crate) async fn why(
    app: &Arc<App>,
    call: &Call,
    id: WorkflowId,
    freshness: Freshness,
) -> Result<WorkflowWhyAnswer, Refusal> {
    own_replica(app, call, group(app, id)?, freshness).await?;
    let mut search = Search { app, call, workers: Workers::new(), looks: 0 };
    let tasks = search.workflow(id).await?.ok_or_else(|| no_workflow(id))?;
    Ok(WorkflowWhyAnswer { tasks, complete: search.looks <= LOOKS_MAX })
}

/// Reads this node's replica, which has all parts of the workflow.
struct Search<'a> {
    app: &'a Arc<App>,
    call: &'a Call,
    workers: Workers,
    looks: usize,
}

impl Search<'_> {
    /// None: the caller has no such workflow.
    async fn workflow(&mut self, id: WorkflowId) -> Result<Option<Vec<TaskWhy>>, Refusal> {
        let (mut whys, mut from) = (Vec::new(), Some(0));
        while let Some(place) = from.filter(|_| self.looks <= LOOKS_MAX) {
            let query = queries::Workflow { seq: id.seq, from: place };
            let found = self.app.cluster.read_stale(group(self.app, id)?, query).await?;
            let Some(found) = found.filter(|found| self.call.caller.sees(&found.workflow.project)) else {
                return Ok(None);
            };
            let is_paused = found.workflow.status == Status::Paused;
            for view in &found.tasks {
                whys.extend(self.task(id, is_paused, &view.spec, &view.task).await?);
            }
            from = found.next;
        }
        Ok(Some(whys))
    }

    /// The reason of a task or an item; none if it is over or waits for others, or enough were looked at.
    async fn task(
        &mut self,
        id: WorkflowId,
        is_paused: bool,
        spec: &NewTask,
        task: &Task,
    ) -> Result<Option<TaskWhy>, Refusal> {
        if !matches!(task.state, TaskState::Ready | TaskState::Running) {
            return Ok(None);
        }
        self.looks += 1;
        if self.looks > LOOKS_MAX {
            return Ok(None);
        }
        let why = |reason: &str, detail: &str| TaskWhy {
            task_id: spec.id.to_string(),
            reason: reason.into(),
            detail: detail.into(),
            until: None,
            workflow_id: id.to_string(),
            signal: None,
            job_id: None,
            queue: None,
        };
        let until = task.due.map(Timestamp);
        let found = match (&spec.action, task.job, task.child) {
            _ if task.items.is_some() => most_pressing(Box::pin(self.items(id, is_paused, spec)).await?),
            (_, _, Some(seq)) => {
                most_pressing(Box::pin(self.workflow(WorkflowId { seq, ..id })).await?.unwrap_or_default())
            }
            (_, Some(seq), _) => {
                let job = JobId { partition: id.partition, seq };
                match jobs::reason(self.app, self.call, job, Freshness::Stale { max_ms: None }, &self.workers).await {
                    Ok(of_job) => Some(TaskWhy {
                        until: of_job.until_at_ms.map(Timestamp),
                        job_id: Some(job.to_string()),
                        queue: spec.action.job().map(|job| job.queue.to_string()),
                        ..why(&of_job.reason, &of_job.detail)
                    }),
                    Err(refusal) if refusal.code == Code::NotFound => None,
                    Err(refusal) => return Err(refusal),
                }
            }
            _ if task.state == TaskState::Ready => None,
            (Action::Approval, ..) => {
                let detail = format!("it waits for the approval of {}", spec.id);
                Some(TaskWhy { until, signal: Some(spec.id.to_string()), ..why("approval", &detail) })
            }
            (Action::Signal(name), ..) => {
                let detail = format!("it waits for the signal {name}");
                Some(TaskWhy { until, signal: Some(name.clone()), ..why("workflow_signal", &detail) })
            }
            (Action::Timer(_), ..) => Some(TaskWhy { until, ..why("timer", "it waits for its timer") }),
            _ => None,
        };
        Ok(Some(match found {
            Some(found) if !(is_paused && found.reason == "paused") => {
                TaskWhy { task_id: spec.id.to_string(), ..found }
            }
            _ if is_paused => why("workflow_paused", "its workflow is paused; resume it"),
            _ => why("starting", "it is about to begin"),
        }))
    }

    /// The reasons of the first items that are under way.
    async fn items(&mut self, id: WorkflowId, is_paused: bool, spec: &NewTask) -> Result<Vec<TaskWhy>, Refusal> {
        let mut whys = Vec::new();
        for state in [TaskState::Running, TaskState::Ready].map(Some) {
            let query = queries::Items { seq: id.seq, task: spec.id.clone(), state, from: 0, limit: ITEMS_MAX };
            let found = self.app.cluster.read_stale(group(self.app, id)?, query).await?;
            for item in found.map(|found| found.items).unwrap_or_default() {
                whys.extend(self.task(id, is_paused, spec, &item.task).await?);
            }
        }
        Ok(whys)
    }
}

/// The first reason that needs somebody, or else the first.
fn most_pressing(whys: Vec<TaskWhy>) -> Option<TaskWhy> {
    whys.into_iter().min_by_key(|why| PASSING.contains(&why.reason.as_str()))
}
