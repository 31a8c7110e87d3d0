//! Runs that do a step, wait for a signal, and do another. All workers must be told the same result of each step.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{items, text};
use super::fence::Fence;
use super::{Api, Crew};
use crate::plan::{chance, rest};
use crate::verdict::{broken, count};

const QUEUE: &str = "runs";
const LEASE_MS: u64 = 1_000;
const STEPS: [&str; 3] = ["before", "signal", "after"];

pub(super) struct Runs {
    api: Api,
    fence: Fence,
    started: Mutex<Vec<String>>,
    /// What any worker was told to be in a journal, by run and key.
    journals: Mutex<BTreeMap<(String, String), Value>>,
}

impl Runs {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        Arc::new(Self {
            api: api.clone(),
            fence: Fence::default(),
            started: Mutex::default(),
            journals: Mutex::default(),
        })
    }

    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        self.api.define(QUEUE, json!({})).await
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        let producer = self.clone();
        crew.produce(0..800, move |number| producer.clone().begin(format!("run-{number}")));
        for number in 0..3 {
            let worker = self.clone();
            crew.work(0..20, move || worker.clone().work(number));
        }
    }

    /// The signal comes before the run waits for it, or after, or at that moment.
    async fn begin(self: Arc<Self>, name: String) {
        let answer =
            self.api.insist(Method::POST, "jobs", &json!({ "queue": QUEUE, "payload": name }), Some(&name)).await;
        let id = text(&answer.body["jobs"][0]["id"]);
        self.started.lock().push(id.clone());
        rest(0..400).await;
        let (path, key) = (format!("jobs/{id}/signals/go"), format!("{name}-go"));
        let answer = self.api.insist(Method::POST, &path, &json!(id), Some(&key)).await;
        if !answer.is_ok() {
            broken("a signal is refused", format_args!("{id}: {}", answer.body));
        }
    }

    async fn work(self: Arc<Self>, worker: usize) {
        let known = self.journals.lock().clone();
        let Some(job) = self.api.lease(QUEUE, worker, LEASE_MS).await else { return };
        let (id, token) = (text(&job["id"]), job["lease_token"].as_u64().unwrap_or_default());
        self.fence.leased(&id, token);
        let mut journal = self.learn(&id, &job["journal"]["entries"]);
        if let Some(((_, key), _)) = known.iter().find(|((run, key), _)| *run == id && !journal.contains_key(key)) {
            broken("a step is forgotten", format_args!("{id} comes without {key} under token {token}"));
        }
        for step in STEPS {
            if !journal.contains_key(step) {
                let Some(value) = self.step(&job, step).await else { return };
                journal.insert(step.to_owned(), value);
            }
        }
        self.api.under_lease(("ack", "acks"), &job, json!({ "result": journal })).await;
    }

    /// The result of a step; none if the worker has the run no more.
    async fn step(&self, job: &Value, step: &str) -> Option<Value> {
        let (id, token) = (text(&job["id"]), job["lease_token"].as_u64().unwrap_or_default());
        if chance(0.05) {
            self.fence.hang(&id, token).await
        } else {
            rest(0..80).await
        }
        let (own, is_passed) = (json!(format!("{step}#{token}")), self.fence.is_passed(&id, token));
        let result = match step {
            "signal" => {
                self.api.under_lease(("park", "parks"), job, json!({ "waits": [{ "key": step, "signal": "go" }] }))
            }
            _ => self.api.under_lease(
                ("journal", "journals"),
                job,
                json!({ "entries": [{ "key": step, "value": own }] }),
            ),
        };
        let result = result.await;
        if result["ok"] != true || result["parked"] == true {
            return None;
        }
        if is_passed {
            broken("a step under an old token", format_args!("{id}: {own}"));
        }
        // An entry that was there before stands, and comes with the answer.
        let there = Some(&result["entries"]).filter(|there| !items(there).is_empty());
        self.learn(&id, there.unwrap_or(&json!([{ "key": step, "value": own }]))).remove(step)
    }

    fn learn(&self, id: &str, entries: &Value) -> BTreeMap<String, Value> {
        let entries: BTreeMap<_, _> =
            items(entries).iter().map(|entry| (text(&entry["key"]), entry["value"].clone())).collect();
        for (key, value) in &entries {
            let before = self.journals.lock().insert((id.to_owned(), key.clone()), value.clone());
            if let Some(before) = before.filter(|before| before != value) {
                broken("a step has two results", format_args!("{id}, {key}: {before} and {value}"));
            }
        }
        entries
    }

    pub(super) async fn until_done(&self) {
        self.api.until_empty(QUEUE).await;
    }

    pub(super) async fn judge(&self) {
        let (started, journals) = (self.started.lock().clone(), self.journals.lock().clone());
        for id in started {
            count("runs");
            let run = self.api.get(&format!("jobs/{id}")).await.body;
            let is_as_told =
                |step: &&str| journals.get(&(id.clone(), (*step).to_owned())) == Some(&run["result"][step]);
            if run["state"] != "succeeded" || run["result"]["signal"] != id || !STEPS.iter().all(is_as_told) {
                broken("a run is lost, or not as its workers left it", format_args!("{id}: {run}"));
            }
        }
    }
}
