//! What workflows wait for: the reason of each task of one, and the approvals of all.

use std::sync::Arc;

use axum::extract::State;
use bravo_api::json::{ApprovalListAnswer, ListApprovalsQuery, ReadQuery, WorkflowWhyAnswer};

use super::extract::{Asked, Workflow};
use crate::app::App;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::workflows;

/// Say why each task of a workflow waits, down into its items and sub-workflows.
#[utoipa::path(
    get,
    path = paths::WORKFLOW_WHY,
    tag = "workflows",
    operation_id = "whyWorkflow",
    params(("id" = String, Path, description = "The workflow."), ReadQuery),
    responses((status = 200, description = "One reason for each task.", body = WorkflowWhyAnswer)),
)]
pub(super) async fn why(
    State(app): State<Arc<App>>,
    call: Call,
    Workflow(id): Workflow,
    query: Asked<ReadQuery>,
) -> Answered {
    problem::ok(&workflows::why(&app, &call, id, query.freshness()?).await?)
}

/// List the tasks that wait for an approval, also those of sub-workflows.
#[utoipa::path(
    get,
    path = paths::APPROVALS,
    tag = "workflows",
    operation_id = "listApprovals",
    params(ListApprovalsQuery),
    responses((status = 200, description = "A page.", body = ApprovalListAnswer)),
)]
pub(super) async fn approvals(
    State(app): State<Arc<App>>,
    call: Call,
    Asked(query): Asked<ListApprovalsQuery>,
) -> Answered {
    problem::ok(&workflows::approvals(&app, &call, query).await?)
}
