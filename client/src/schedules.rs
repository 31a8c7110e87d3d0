//! Calls on schedules.

use bravo_api::json::{BackfillAnswer, ScheduleRunAnswer, ScheduleRunListAnswer};
use bravo_api::{Timestamp, proto};
use serde_json::json;

use crate::client::Repeat;
use crate::net::Link;
use crate::rest::{encoded, json};
use crate::{Client, Error};

impl Client {
    /// Makes a schedule, or replaces it.
    pub async fn put_schedule(&self, request: proto::PutScheduleRequest) -> Result<proto::PutScheduleResponse, Error> {
        self.call(request, Repeat::Always, |link, request| async move { link.schedules().put(request).await }).await
    }

    /// Reads a schedule.
    pub async fn schedule(&self, name: &str) -> Result<proto::Schedule, Error> {
        let request = proto::GetScheduleRequest { name: name.into(), read: None };
        self.call(request, Repeat::Always, |link, request| async move { link.schedules().get(request).await }).await
    }

    /// Reads all schedules, by name.
    pub async fn schedules(&self) -> Result<proto::ListSchedulesResponse, Error> {
        let request = proto::ListSchedulesRequest { read: None };
        self.call(request, Repeat::Always, |link, request| async move { link.schedules().list(request).await }).await
    }

    /// Lets ticks start nothing.
    pub async fn pause_schedule(&self, name: &str) -> Result<proto::Schedule, Error> {
        let send = |link: Link, request| async move { link.schedules().pause(request).await };
        self.call(named(name), Repeat::Always, send).await
    }

    /// Ends a pause.
    pub async fn resume_schedule(&self, name: &str) -> Result<proto::Schedule, Error> {
        let send = |link: Link, request| async move { link.schedules().resume(request).await };
        self.call(named(name), Repeat::Always, send).await
    }

    /// Reads a page of the runs that a schedule started, newest first.
    pub async fn schedule_runs(&self, name: &str, cursor: Option<&str>) -> Result<ScheduleRunListAnswer, Error> {
        let at = format!("/api/v1/schedules/{}/runs?cursor={}", encoded(name), encoded(cursor.unwrap_or_default()));
        json(self.read(&at).await?.1).await
    }

    /// Starts a run of a schedule now.
    pub async fn run_schedule(&self, name: &str) -> Result<ScheduleRunAnswer, Error> {
        self.post(&format!("/api/v1/schedules/{}/runs", encoded(name)), &json!({})).await
    }

    /// Starts a run for each tick from one time to another, or to now, that has none in the schedule's history.
    pub async fn backfill_schedule(
        &self,
        name: &str,
        from: Timestamp,
        to: Option<Timestamp>,
    ) -> Result<BackfillAnswer, Error> {
        self.post(&format!("/api/v1/schedules/{}/backfill", encoded(name)), &json!({"from": from, "to": to})).await
    }

    /// Deletes a schedule; what it started goes on.
    pub async fn delete_schedule(&self, name: &str) -> Result<(), Error> {
        let send = |link: Link, request| async move { link.schedules().delete(request).await };
        self.call(named(name), Repeat::Unsent, send).await.map(drop)
    }
}

fn named(name: &str) -> proto::ScheduleRequest {
    proto::ScheduleRequest { name: name.into() }
}
