//! `…/schedules…`: put, look at, pause, delete.

use std::collections::BTreeMap;

use bravo_model::raw::Raw;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Put;
use super::enqueue::EnqueueBody;
use super::jobs::ReadQuery;
use super::workflows::StartWorkflowBody;
use super::{PageQuery, RawJson};
use crate::convert::At;
use crate::proto::put_schedule_request::Target;
use crate::{Refusal, Timestamp, proto};

/// The body of `PUT /api/v1/schedules/{name}`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ScheduleBody {
    /// Five fields, or six with seconds first.
    pub cron: Option<String>,
    /// A name of the IANA time zone database; UTC if absent.
    pub timezone: Option<String>,
    /// `skip`, `queue` or `allow`; `skip` if absent.
    pub overlap: Option<String>,
    /// A tick that is later than this starts nothing.
    pub catch_up_ms: Option<u64>,
    /// Ticks start nothing; as before if absent.
    pub paused: Option<bool>,
    /// The job that a tick starts.
    #[schema(value_type = Option<EnqueueBody>)]
    pub job: Option<RawJson>,
    /// The workflow that a tick starts.
    #[schema(value_type = Option<StartWorkflowBody>)]
    pub workflow: Option<RawJson>,
}

impl Put for ScheduleBody {
    const TOLD: &'static [&'static str] = &[
        "created_at",
        "last_run_at",
        "last_run_id",
        "missed",
        "name",
        "next_run_at",
        "next_runs",
        "queued",
        "runs",
        "skipped",
        "timezone_data",
        "updated_at",
    ];
}

impl ScheduleBody {
    /// The schedule that is asked for.
    pub fn into_message(self, name: String) -> Result<proto::PutScheduleRequest, Refusal> {
        let within = |field: &str, mut refusal: Refusal| {
            refusal.detail.insert_str(0, &format!("{field}."));
            refusal
        };
        let target = match (self.job, self.workflow) {
            (Some(text), None) => {
                let body: EnqueueBody = super::parse(&text.0).map_err(|refusal| within("job", refusal))?;
                Target::Job(body.into_message(At::Root).map_err(|refusal| within("job", refusal))?)
            }
            (None, Some(text)) => {
                let body: StartWorkflowBody = super::parse(&text.0).map_err(|refusal| within("workflow", refusal))?;
                Target::Workflow(body.into_message())
            }
            _ => return Err(At::Root.invalid("job", "exactly one of job and workflow says what a tick starts")),
        };
        Ok(proto::PutScheduleRequest {
            name,
            cron: self.cron.ok_or_else(|| At::Root.invalid("cron", "missing"))?,
            timezone: self.timezone.unwrap_or_default(),
            overlap: self.overlap.unwrap_or_default(),
            catch_up_ms: self.catch_up_ms,
            paused: self.paused,
            target: Some(target),
        })
    }
}

/// What a tick starts as JSON text, to be shown with the schedule: the body of the call that would start it now.
pub fn target_text(target: &Target) -> Result<Bytes, Refusal> {
    let body = match target {
        Target::Job(job) => serde_json::to_vec(&EnqueueBody::from(job.clone())),
        Target::Workflow(workflow) => serde_json::to_vec(&StartWorkflowBody::from(workflow.clone())),
    };
    let text = body.and_then(|body| {
        let mut fields: BTreeMap<&str, Raw<&str>> = serde_json::from_slice(&body)?;
        fields.retain(|_, value| value.get() != "null");
        serde_json::to_vec(&fields)
    });
    text.map(Bytes::from).map_err(|error| At::Root.invalid("target", error))
}

/// A schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleAnswer {
    /// Its name.
    pub name: String,
    /// Five fields, or six with seconds first.
    pub cron: String,
    /// A name of the IANA time zone database.
    pub timezone: String,
    /// The release of the time zone data that its ticks go by, such as `2026f`.
    #[serde(default)]
    pub timezone_data: String,
    /// `skip`, `queue` or `allow`.
    pub overlap: String,
    /// A tick that is later than this starts nothing.
    pub catch_up_ms: u64,
    /// Ticks start nothing.
    pub paused: bool,
    /// The job that a tick starts; absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<RawJson>,
    /// The workflow that a tick starts; absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workflow: Option<RawJson>,
    /// The next tick.
    pub next_run_at: Option<Timestamp>,
    /// The next ticks, five at most.
    pub next_runs: Vec<Timestamp>,
    /// The last tick that started a run.
    pub last_run_at: Option<Timestamp>,
    /// The job or workflow that it started.
    pub last_run_id: Option<String>,
    /// Runs that were started.
    pub runs: u64,
    /// Ticks that started nothing as the run before was not over.
    pub skipped: u64,
    /// Ticks that came too late, or while it was paused.
    pub missed: u64,
    /// Ticks whose runs wait for the ones before.
    pub queued: u32,
    /// When it was made.
    pub created_at: Timestamp,
    /// When it was last changed.
    pub updated_at: Timestamp,
}

impl From<proto::Schedule> for ScheduleAnswer {
    fn from(schedule: proto::Schedule) -> Self {
        let source = RawJson::some(schedule.source);
        let (job, workflow) = if schedule.starts == "job" { (source, None) } else { (None, source) };
        Self {
            name: schedule.name,
            cron: schedule.cron,
            timezone: schedule.timezone,
            timezone_data: schedule.timezone_data,
            overlap: schedule.overlap,
            catch_up_ms: schedule.catch_up_ms,
            paused: schedule.paused,
            job,
            workflow,
            next_run_at: schedule.next_at_ms.first().copied().map(Timestamp),
            next_runs: schedule.next_at_ms.into_iter().map(Timestamp).collect(),
            last_run_at: schedule.last_at_ms.map(Timestamp),
            last_run_id: Some(schedule.last_id).filter(|id| !id.is_empty()),
            runs: schedule.runs,
            skipped: schedule.skipped,
            missed: schedule.missed,
            queued: schedule.queued,
            created_at: Timestamp(schedule.created_at_ms),
            updated_at: Timestamp(schedule.updated_at_ms),
        }
    }
}

/// The query of `GET /api/v1/schedules`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct ListSchedulesQuery {
    /// 1 to 1,000; all if absent.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u32>,
    /// From the last page.
    pub cursor: Option<String>,
    /// `linearizable` or `stale`.
    pub consistency: Option<String>,
    /// How old a stale answer may be.
    pub max_staleness_ms: Option<u64>,
}

impl ListSchedulesQuery {
    /// The page, and how fresh the read must be.
    pub fn into_parts(self) -> Result<(PageQuery, Option<proto::Read>), Refusal> {
        let read = ReadQuery { consistency: self.consistency, max_staleness_ms: self.max_staleness_ms };
        Ok((PageQuery { limit: self.limit, cursor: self.cursor }, read.into_message()?))
    }
}

/// A page of schedules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleListAnswer {
    /// By name.
    pub schedules: Vec<ScheduleAnswer>,
    /// Where the next page starts; null: this was the last.
    pub next_cursor: Option<String>,
    /// How old the answer may be.
    pub as_of: Timestamp,
}

impl From<proto::ListSchedulesResponse> for ScheduleListAnswer {
    fn from(page: proto::ListSchedulesResponse) -> Self {
        Self {
            schedules: page.schedules.into_iter().map(ScheduleAnswer::from).collect(),
            next_cursor: None,
            as_of: Timestamp(page.as_of_ms),
        }
    }
}
