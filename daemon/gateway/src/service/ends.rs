//! Reads that wait for the end of a job or a workflow. They watch this node's replica; whoever asks reads at the leader then.

use std::time::{Duration, Instant};

use bravo_cluster::raft::replica::Replica;
use bravo_common::ids::GroupId;
use bravo_model::workflow::WorkflowId;
use bravo_model::{JobId, Refusal, view};

use super::{jobs, workflows};
use crate::app::App;
use crate::call::Call;

/// Of a call's time so much is left for the read that follows, or a quarter of a short one.
const MARGIN: Duration = Duration::from_millis(500);

/// Waits until the job is over, or for so long.
pub(crate) async fn of_job(app: &App, call: &Call, id: JobId, longest: Duration) -> Result<(), Refusal> {
    let is_over = |replica: &Replica| view::job(&*replica.state.read(), id.seq).is_some_and(|job| job.state.is_final());
    wait(app, call, jobs::group(app, id)?, longest, is_over).await
}

/// The same for a workflow.
pub(crate) async fn of_workflow(app: &App, call: &Call, id: WorkflowId, longest: Duration) -> Result<(), Refusal> {
    let is_over =
        |replica: &Replica| view::workflow(&*replica.state.read(), id.seq).is_some_and(|found| found.status.is_final());
    wait(app, call, workflows::group(app, id)?, longest, is_over).await
}

async fn wait(
    app: &App,
    call: &Call,
    group: GroupId,
    longest: Duration,
    is_over: impl Fn(&Replica) -> bool,
) -> Result<(), Refusal> {
    let _place = app.place_to_wait(&call.caller)?;
    let Some(group) = app.cluster.group(group) else { return Ok(()) };
    let left = call.deadline.saturating_duration_since(Instant::now());
    let until = tokio::time::Instant::now() + longest.min(left - MARGIN.min(left / 4));
    let mut applied = group.replica.watch_applied();
    loop {
        applied.borrow_and_update();
        if is_over(&group.replica) {
            return Ok(());
        }
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return Ok(()) },
            () = tokio::time::sleep_until(until) => return Ok(()),
            () = app.drain.cancelled() => return Ok(()),
        }
    }
}
