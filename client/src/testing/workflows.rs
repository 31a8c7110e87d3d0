//! Workflows that runs start. The model does them as it does in a real cluster; only templates are the test's.

use bravo_api::json::RawJson;
use bravo_api::{Code, Refusal, convert, proto};
use bravo_model::command::When;
use bravo_model::limits;
use bravo_model::view::{self, WorkflowFilter};
use bravo_model::workflow::{NewWorkflow, Plan, Status};
use bytes::Bytes;

use super::memory::State;

impl State {
    /// The workflow that is asked for.
    pub(super) fn workflow(&self, request: proto::StartWorkflowRequest) -> Result<NewWorkflow, Refusal> {
        let proto::StartWorkflowRequest { name, template, tasks, input, on_failure, .. } = request;
        let unknown = || {
            Refusal::new(
                Code::InvalidArgument,
                format!("the test has no template {template:?}: see TestCluster::template"),
            )
        };
        let tasks =
            if template.is_empty() { tasks } else { self.templates.get(&template).ok_or_else(unknown)?.clone() };
        let on_failure = Some(on_failure).filter(|text| !text.is_empty()).map(RawJson);
        Ok(NewWorkflow {
            name,
            project: convert::workflows::project("")?,
            template: None,
            input: if input.is_empty() { Bytes::from_static(b"null") } else { input },
            deadline: request.deadline_ms.map(When::In),
            retention_ms: request.retention_ms.unwrap_or(limits::HORIZON_MS_MAX),
            plan: plan(&RawJson(tasks), on_failure.as_ref())?,
        })
    }

    /// When a workflow that runs may go on by itself. The model does not say whose timer is next, so this is that of anything.
    pub(super) fn next_for_workflows(&self) -> Option<u64> {
        let running = WorkflowFilter { status: Some(Status::Running), ..WorkflowFilter::default() };
        view::next_due(&self.rows).filter(|_| !view::workflows(&self.rows, &running, None, 1).0.is_empty())
    }
}

#[cfg(feature = "test-workflows")]
fn plan(tasks: &RawJson, on_failure: Option<&RawJson>) -> Result<Plan, Refusal> {
    use bravo_api::workflow::{Parts, plan};
    plan(tasks, on_failure, &Parts::new()).map_err(|rejection| rejection.refusal)
}

#[cfg(not(feature = "test-workflows"))]
fn plan(_tasks: &RawJson, _on_failure: Option<&RawJson>) -> Result<Plan, Refusal> {
    Err(Refusal::new(
        Code::InvalidArgument,
        "workflows in a TestCluster need the feature test-workflows of bravo-client",
    ))
}
