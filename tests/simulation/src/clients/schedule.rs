//! A schedule for each second, which catches up on all that it misses: each tick starts one job.

use std::time::{SystemTime, UNIX_EPOCH};

use http::Method;
use serde_json::json;

use super::Api;
use crate::plan::STORM;
use crate::verdict::{broken, count};

const QUEUE: &str = "ticks";
/// How far the newest tick may be ahead of the true time.
const EARLY_MS_MAX: u64 = 1_000;
/// And behind. When all nodes start anew and clocks disagree the cluster goes by the one that is behind, so that it may miss
/// the time for which it was down, and catches up slowly.
const LATE_MS_MAX: u64 = STORM.as_millis() as u64 + 5_000;

pub(super) struct Schedule {
    api: Api,
}

impl Schedule {
    pub(super) fn new(api: &Api) -> Self {
        Self { api: api.clone() }
    }

    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        let job = json!({ "queue": QUEUE, "payload": {} });
        let body = json!({ "cron": "* * * * * *", "overlap": "allow", "catch_up_ms": 3_600_000, "job": job });
        let answer = self.api.insist(Method::PUT, "schedules/each-second", &body, None).await;
        anyhow::ensure!(answer.is_ok(), "defining the schedule: {answer:?}");
        Ok(())
    }

    pub(super) async fn judge(&self) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
        let jobs = self.api.list("jobs", &format!("queue={QUEUE}")).await;
        let mut ticks: Vec<u64> = jobs.iter().filter_map(|job| job["metadata"]["scheduled_at_ms"].as_u64()).collect();
        ticks.sort_unstable();
        ticks.iter().for_each(|_| count("ticks"));
        if let Some(pair) = ticks.windows(2).find(|pair| pair[1] != pair[0] + 1_000) {
            broken("a tick came twice or never", format_args!("{pair:?}"));
        }
        if ticks.last().is_none_or(|last| !(now - LATE_MS_MAX..now + EARLY_MS_MAX).contains(last)) {
            broken("a schedule is out of time", format_args!("its last tick is {:?} at {now}", ticks.last()));
        }
    }
}
