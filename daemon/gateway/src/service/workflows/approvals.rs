//! The tasks of all workflows that wait for an approval, one partition after the other.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bravo_api::Timestamp;
use bravo_api::convert::reads::page_limit;
use bravo_api::json::{ApprovalAnswer, ApprovalListAnswer, ListApprovalsQuery, ReadQuery};
use bravo_common::ids::partition_group;
use bravo_model::view::{self, Approval};
use bravo_model::workflow::WorkflowId;
use bravo_model::{Code, Name, Refusal};

use crate::app::App;
use crate::call::Call;
use crate::service::reads::{or_stale, own_replica};

/// A page of approvals: of a project, or of all that the caller sees.
pub(crate) async fn approvals(
    app: &Arc<App>,
    call: &Call,
    query: ListApprovalsQuery,
) -> Result<ApprovalListAnswer, Refusal> {
    let ListApprovalsQuery { project_id, limit, cursor, consistency, max_staleness_ms } = query;
    let freshness = or_stale(ReadQuery { consistency, max_staleness_ms }.into_message()?.into());
    let limit = page_limit(limit)?;
    let (first, mut after) = cursor.map_or(Ok((0, Vec::new())), |cursor| place(&cursor))?;
    let mut project = project_id.map(|text| Name::parse("project_id", &text)).transpose()?;
    let mut page = ApprovalListAnswer::default();
    if !call.caller.narrow(&mut project) {
        return Ok(page);
    }
    for partition in first..app.cluster.partitions() {
        let room = limit - page.approvals.len();
        if room == 0 {
            page.next_cursor = Some(cursor_of(partition, &[]));
            break;
        }
        let replica = own_replica(app, call, partition_group(partition), freshness).await?;
        let (found, next) = view::approvals(&*replica.state.read(), project.as_ref(), &after, room);
        page.approvals.extend(found.into_iter().map(|approval| shown(partition, approval)));
        if let Some(next) = next {
            page.next_cursor = Some(cursor_of(partition, &next));
            break;
        }
        after.clear();
    }
    page.approvals.sort_by_key(|approval| approval.asked_at);
    Ok(page)
}

fn cursor_of(partition: u16, after: &[u8]) -> String {
    format!("{partition}.{}", URL_SAFE_NO_PAD.encode(after))
}

fn place(cursor: &str) -> Result<(u16, Vec<u8>), Refusal> {
    let read = |(partition, after): (&str, &str)| partition.parse().ok().zip(URL_SAFE_NO_PAD.decode(after).ok());
    cursor
        .split_once('.')
        .and_then(read)
        .ok_or_else(|| Refusal::new(Code::InvalidArgument, "cursor: not one of this list"))
}

fn shown(partition: u16, Approval { workflow, task, since, until }: Approval) -> ApprovalAnswer {
    ApprovalAnswer {
        workflow_id: WorkflowId { partition, seq: workflow.seq }.to_string(),
        workflow_name: workflow.name,
        project_id: workflow.project.into(),
        task_id: task.into(),
        asked_at: Timestamp(since),
        until: until.map(Timestamp),
    }
}
