//! Workflows whose tasks hand their results on, in a queue with a limit that holds across partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{items, text};
use super::{Api, Crew};
use crate::plan::{chance, rest};
use crate::verdict::{broken, count};

const QUEUE: &str = "tasks";
const IN_FLIGHT_MAX: usize = 2;
const LEASE_MS: u64 = 1_000;
/// For so long after it was asked for a lease is certainly live, whatever clocks do.
const SURELY_LIVE: Duration = Duration::from_millis(LEASE_MS * 98 / 100);

pub(super) struct Workflows {
    api: Api,
    /// Ids by name.
    started: Mutex<BTreeMap<String, String>>,
    /// Leases whose workers have not let go, by their results, with the time until which they are certainly live.
    held: Mutex<BTreeMap<String, Instant>>,
    /// The result that was accepted, by workflow and task.
    accepted: Mutex<BTreeMap<(String, String), String>>,
    /// The results of other tasks that tasks were given as input.
    given: Mutex<Vec<(String, String, String)>>,
}

/// `first`, then `left` and `right`, a timer, and `last`.
fn tasks() -> Value {
    let task = |id: &str, after: &[&str], of: &[&str]| {
        let results: BTreeMap<_, _> = of.iter().map(|task| (task, format!("{{{{ tasks.{task}.result }}}}"))).collect();
        json!({ "id": id, "queue": QUEUE, "depends_on": after, "input": { "task": id, "results": results } })
    };
    json!([
        task("first", &[], &[]),
        task("left", &["first"], &["first"]),
        task("right", &["first"], &["first"]),
        { "id": "timer", "depends_on": ["left", "right"], "timer_ms": 200 },
        task("last", &["timer"], &["left", "right"]),
    ])
}

impl Workflows {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        let (started, held, accepted, given) = Default::default();
        Arc::new(Self { api: api.clone(), started, held, accepted, given })
    }

    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        self.api.define(QUEUE, json!({ "max_in_flight": IN_FLIGHT_MAX })).await
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        let producer = self.clone();
        crew.produce(0..1_500, move |number| producer.clone().begin(format!("flow-{number}")));
        for number in 0..=IN_FLIGHT_MAX {
            let worker = self.clone();
            crew.work(0..20, move || worker.clone().work(number));
        }
    }

    async fn begin(self: Arc<Self>, name: String) {
        let body = json!({ "name": name, "tasks": tasks() });
        match self.api.insist(Method::POST, "workflows", &body, Some(&name)).await {
            answer if answer.is_ok() => drop(self.started.lock().insert(name, text(&answer.body["id"]))),
            answer => broken("a workflow is refused", answer.body),
        }
    }

    async fn work(self: Arc<Self>, worker: usize) {
        let live_until = Instant::now() + SURELY_LIVE;
        let Some(job) = self.api.lease(QUEUE, worker, LEASE_MS).await else { return };
        let (workflow, task) = (text(&job["workflow_id"]), text(&job["payload"]["task"]));
        let result = format!("{}#{}", text(&job["id"]), job["lease_token"]);
        self.hold(&result, live_until);
        for (of, given) in job["payload"]["results"].as_object().into_iter().flatten() {
            self.given.lock().push((workflow.clone(), of.clone(), text(given)));
        }
        if chance(0.03) {
            return;
        }
        rest(0..300).await;
        self.held.lock().remove(&result);
        if self.api.under_lease(("ack", "acks"), &job, json!({ "result": result })).await["ok"] == true
            && let Some(before) = self.accepted.lock().insert((workflow.clone(), task.clone()), result.clone())
        {
            broken("a task is done twice", format_args!("{workflow}, {task}: {before} and {result}"));
        }
    }

    fn hold(&self, lease: &str, until: Instant) {
        let mut held = self.held.lock();
        held.insert(lease.to_owned(), until);
        held.retain(|_, until| Instant::now() < *until);
        if held.len() > IN_FLIGHT_MAX {
            broken("more leases than the queue allows", format_args!("{:?}", held.keys()));
        }
    }

    pub(super) async fn until_done(&self) {
        let started = self.started.lock().clone();
        for id in started.values() {
            while self.api.get(&format!("workflows/{id}")).await.body["status"] == "running" {
                rest(300..600).await;
            }
        }
    }

    pub(super) async fn judge(&self) {
        let (started, accepted) = (self.started.lock().clone(), self.accepted.lock().clone());
        for listed in self.api.list("workflows", "").await {
            if started.get(&text(&listed["name"])) != Some(&text(&listed["id"])) {
                broken("two workflows of one key", format_args!("{} is {} too", listed["id"], listed["name"]));
            }
        }
        for id in started.values() {
            count("workflows");
            let workflow = self.api.get(&format!("workflows/{id}")).await.body;
            let is_as_accepted = |task: &Value| {
                task["id"] == "timer" || accepted.get(&(id.clone(), text(&task["id"]))) == Some(&text(&task["result"]))
            };
            if workflow["status"] != "succeeded" || !items(&workflow["tasks"]).iter().all(is_as_accepted) {
                broken("a workflow is lost, or not as its workers left it", format_args!("{id}: {workflow}"));
            }
        }
        for (workflow, task, given) in self.given.lock().iter() {
            if accepted.get(&(workflow.clone(), task.clone())) != Some(given) {
                broken("an input that no task gave", format_args!("{workflow}: {given:?} as the result of {task}"));
            }
        }
    }
}
