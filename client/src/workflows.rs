//! Calls on workflows.

use std::time::Duration;

use bravo_api::json::WorkflowStatusAnswer;
use bravo_api::{convert, proto};
use bytes::Bytes;
use tonic::Streaming;

use crate::client::Repeat;
use crate::large::folder_of;
use crate::net::Link;
use crate::rest::encoded;
use crate::{Client, Error};

impl Client {
    /// Starts a workflow. Tries again under one idempotency key, so that no second one is started. Of an input above 1 MiB,
    /// the largest members are kept as artifacts, which expressions can only hand on.
    pub async fn start_workflow(
        &self,
        mut request: proto::StartWorkflowRequest,
    ) -> Result<proto::WorkflowStatusResponse, Error> {
        if request.idempotency_key.is_empty() {
            request.idempotency_key = crate::random_id().to_string();
        }
        let folder = folder_of(&request.idempotency_key);
        request.input = self.fit_members(&request.project_id, &folder, request.input).await?;
        self.call(request, Repeat::Always, |link, request| async move { link.workflows().start(request).await }).await
    }

    /// Reads a workflow with its tasks as it is stored: for values above 1 MiB see [`whole_workflow`](Self::whole_workflow).
    pub async fn workflow(&self, id: &str) -> Result<proto::Workflow, Error> {
        let request = proto::GetWorkflowRequest { id: id.into(), read: None };
        self.call(request, Repeat::Always, |link, request| async move { link.workflows().get(request).await }).await
    }

    /// Reads a workflow with its tasks when it is over: `succeeded`, `failed` or `cancelled`. For a bound put it into
    /// [`tokio::time::timeout`].
    pub async fn wait_workflow(&self, id: &str) -> Result<proto::Workflow, Error> {
        let mut after = 0;
        loop {
            // The stream ends with the workflow, or with the node that sends it.
            let mut events = self.workflow_events(id, after).await?;
            while let Ok(Some(event)) = events.message().await {
                after = event.id;
            }
            let workflow = self.workflow(id).await?;
            if convert::workflows::status(workflow.status).is_some_and(|status| status.is_final()) {
                return self.with_whole_results(workflow).await;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Reads a page of workflows, newest first.
    pub async fn workflows(&self, list: proto::ListWorkflowsRequest) -> Result<proto::ListWorkflowsResponse, Error> {
        self.call(list, Repeat::Always, |link, request| async move { link.workflows().list(request).await }).await
    }

    /// Reads one task with its result. [`workflow`](Self::workflow) leaves results out that have more than 2.5 MiB together.
    pub async fn workflow_task(&self, id: &str, task_id: &str) -> Result<proto::Task, Error> {
        let request = proto::GetTaskRequest { id: id.into(), task_id: task_id.into(), read: None };
        let send = |link: Link, request| async move { link.workflows().get_task(request).await };
        let mut task = self.call(request, Repeat::Always, send).await?;
        self.make_result_whole(id, &mut task.result).await?;
        Ok(task)
    }

    /// Reads a page of the items of a task that is done for each item of a list.
    pub async fn workflow_items(&self, list: proto::ListItemsRequest) -> Result<proto::ListItemsResponse, Error> {
        let send = |link: Link, request| async move { link.workflows().list_items(request).await };
        self.call(list, Repeat::Always, send).await
    }

    /// Ends a workflow now.
    pub async fn cancel_workflow(&self, id: &str) -> Result<proto::WorkflowStatusResponse, Error> {
        let send = |link: Link, request| async move { link.workflows().cancel(request).await };
        self.call(named(id), Repeat::Always, send).await
    }

    /// Lets nothing new begin.
    pub async fn pause_workflow(&self, id: &str) -> Result<proto::WorkflowStatusResponse, Error> {
        self.call(named(id), Repeat::Always, |link, request| async move { link.workflows().pause(request).await }).await
    }

    /// Ends a pause.
    pub async fn resume_workflow(&self, id: &str) -> Result<proto::WorkflowStatusResponse, Error> {
        let send = |link: Link, request| async move { link.workflows().resume(request).await };
        self.call(named(id), Repeat::Always, send).await
    }

    /// Goes on with a failed or cancelled workflow from what did not succeed.
    pub async fn retry_workflow(&self, id: &str) -> Result<proto::WorkflowStatusResponse, Error> {
        self.call(named(id), Repeat::Unsent, |link, request| async move { link.workflows().retry(request).await }).await
    }

    /// Goes on with a workflow that is over from a task, which is done anew with all that depends on it.
    pub async fn retry_workflow_from(&self, id: &str, task: &str) -> Result<proto::WorkflowStatusResponse, Error> {
        let (at, body) = (format!("/api/v1/workflows/{}/retry", encoded(id)), serde_json::json!({"from": task}));
        let WorkflowStatusAnswer { id, status } = self.post(&at, &body).await?;
        Ok(proto::WorkflowStatusResponse { id, status: proto::WorkflowStatus::from(status.0).into() })
    }

    /// Tells a workflow something (JSON text; empty: null) that a task waits for, or will.
    pub async fn signal_workflow(
        &self,
        id: &str,
        name: &str,
        payload: impl Into<Bytes>,
    ) -> Result<proto::WorkflowStatusResponse, Error> {
        let idempotency_key = crate::random_id().to_string();
        let payload = self.fit_workflow_signal(id, &idempotency_key, payload.into()).await?;
        let request = proto::SignalWorkflowRequest { id: id.into(), name: name.into(), payload, idempotency_key };
        self.call(request, Repeat::Always, |link, request| async move { link.workflows().signal(request).await }).await
    }

    /// Adds tasks to a running workflow under the lease of one of its tasks' jobs. Tasks that are there already,
    /// exactly so, are left alone.
    pub async fn add_tasks(&self, request: proto::AddTasksRequest) -> Result<proto::WorkflowStatusResponse, Error> {
        let send = |link: Link, request| async move { link.workflows().add_tasks(request).await };
        self.call(request, Repeat::Always, send).await
    }

    /// Follows a workflow from the event behind `after` on. The stream ends with the workflow, or with the
    /// node that sends it: go on from the last event seen.
    pub async fn workflow_events(&self, id: &str, after: u32) -> Result<Streaming<proto::WorkflowEvent>, Error> {
        let request = proto::WorkflowEventsRequest { id: id.into(), after };
        self.call(request, Repeat::Always, |link, request| async move { link.workflows().events(request).await }).await
    }
}

fn named(id: &str) -> proto::WorkflowRequest {
    proto::WorkflowRequest { id: id.into() }
}
