//! Batches whose jobs go to several partitions, sent twice at once and refused in part; and jobs with an order key.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{items, text};
use super::{Api, Crew};
use crate::plan::{chance, rest};
use crate::verdict::{broken, count};

const QUEUE: &str = "batches";
/// Often full, so that batches with a job for it are withdrawn from the other partitions.
const NARROW: &str = "narrow";
const LEASE_MS: u64 = 1_000;

pub(super) struct Batches {
    api: Api,
    /// The ids of each batch that was acknowledged. The first has the order key.
    taken: Mutex<Vec<Vec<String>>>,
    /// By job: when it was leased first, and when the ack that counted was sent.
    times: Mutex<BTreeMap<String, (Instant, Option<Instant>)>>,
}

impl Batches {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        Arc::new(Self { api: api.clone(), taken: Mutex::default(), times: Mutex::default() })
    }

    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        self.api.define(QUEUE, json!({})).await?;
        self.api.define(NARROW, json!({ "max_ready": 1 })).await
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        let producer = self.clone();
        crew.produce(0..500, move |number| producer.clone().enqueue(format!("batch-{number}")));
        for (number, (queue, pause)) in [(QUEUE, 0..20), (QUEUE, 0..20), (NARROW, 0..1_500)].into_iter().enumerate() {
            let worker = self.clone();
            crew.work(pause, move || worker.clone().work(queue, number));
        }
    }

    async fn enqueue(self: Arc<Self>, key: String) {
        let job = |queue: &str, field: &str, value: &str| json!({ "queue": queue, "payload": key, field: value });
        let mut jobs =
            vec![job(QUEUE, "order_key", "line"), job(QUEUE, "unique_key", &key), job(QUEUE, "project_id", "p")];
        jobs.extend(chance(0.4).then(|| job(NARROW, "project_id", "p")));
        let body = json!({ "jobs": jobs });
        let send = async |after: u64| {
            rest(0..after).await;
            let answer = self.api.insist(Method::POST, "jobs", &body, Some(&key)).await;
            items(&answer.body["jobs"]).iter().map(|job| text(&job["id"])).collect::<Vec<_>>()
        };
        let (first, second) = tokio::join!(send(1), send(20));
        if first != second || first.len() != jobs.len() {
            return broken("two answers to one batch", format_args!("{key}: {first:?} and {second:?}"));
        }
        self.taken.lock().push(first);
    }

    async fn work(self: Arc<Self>, queue: &str, worker: usize) {
        let Some(job) = self.api.lease(queue, worker, LEASE_MS).await else { return };
        let id = text(&job["id"]);
        self.times.lock().entry(id.clone()).or_insert((Instant::now(), None));
        rest(0..60).await;
        let sent = Instant::now();
        if self.api.under_lease(("ack", "acks"), &job, json!({})).await["ok"] == true {
            self.times.lock().entry(id).and_modify(|(_, acked)| *acked = Some(sent));
        }
    }

    pub(super) async fn until_done(&self) {
        self.api.until_empty(QUEUE).await;
        self.api.until_empty(NARROW).await;
    }

    pub(super) async fn judge(&self) {
        let (taken, times) = (self.taken.lock().clone(), self.times.lock().clone());
        let mut all = self.api.list("jobs", &format!("queue={QUEUE}")).await;
        all.extend(self.api.list("jobs", &format!("queue={NARROW}")).await);
        for (number, ids) in taken.iter().enumerate() {
            count("batches");
            let jobs: Vec<&Value> = all.iter().filter(|job| ids.contains(&text(&job["id"]))).collect();
            if jobs.len() != ids.len() || jobs.iter().any(|job| job["state"] != "succeeded") {
                broken("a job of a batch is lost", format_args!("batch-{number}: {ids:?}"));
            }
        }
        for pair in taken.windows(2) {
            let [earlier, later] = [&pair[0][0], &pair[1][0]];
            let acked = times.get(earlier).and_then(|(_, acked)| *acked);
            if acked.is_none_or(|acked| times.get(later).is_some_and(|(leased, _)| *leased < acked)) {
                broken("out of order", format_args!("{later} was leased before {earlier} was done"));
            }
        }
    }
}
