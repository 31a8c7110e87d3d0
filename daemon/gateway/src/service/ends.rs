//! Reads that wait for the end of a job or a workflow, within the time of their call.

use std::time::{Duration, Instant};

use bravo_cluster::protocol::AwaitEnd;
use bravo_model::workflow::WorkflowId;
use bravo_model::{JobId, Refusal};

use super::{jobs, workflows};
use crate::app::App;
use crate::call::Call;

/// Of a call's time so much is left for the read that follows, or a quarter of a short one.
const MARGIN: Duration = Duration::from_millis(500);

/// Waits until the job is over, or for so long.
pub(crate) async fn of_job(app: &App, call: &Call, id: JobId, wait_ms: u64) -> Result<(), Refusal> {
    wait(app, call, AwaitEnd { group: jobs::group(app, id)?, seq: id.seq, is_workflow: false, wait_ms }).await
}

/// The same for a workflow.
pub(crate) async fn of_workflow(app: &App, call: &Call, id: WorkflowId, wait_ms: u64) -> Result<(), Refusal> {
    wait(app, call, AwaitEnd { group: workflows::group(app, id)?, seq: id.seq, is_workflow: true, wait_ms }).await
}

async fn wait(app: &App, call: &Call, end: AwaitEnd) -> Result<(), Refusal> {
    let _place = app.place_to_wait(&call.caller)?;
    let left = call.deadline.saturating_duration_since(Instant::now());
    let wait_ms = end.wait_ms.min((left - MARGIN.min(left / 4)).as_millis() as u64);
    app.drain.run_until_cancelled(app.ends.wait(AwaitEnd { wait_ms, ..end }, call.caller.project.as_ref())).await;
    // The key may have been revoked meanwhile.
    app.door.holds(&app.cluster, &call.caller)
}
