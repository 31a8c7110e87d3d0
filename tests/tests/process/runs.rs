//! Runs go on where they were when their workers die and the nodes that lead them are killed: what a journal was
//! acknowledged to have is there for every later worker, and stays as it was.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bravo_tests::process::{Options, Procs, Rest, short_or_long};
use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

const RUNS: usize = 12;
/// Steps that a worker does itself, a pause, a child, and an answer.
const KEYS: [&str; 7] = ["plan", "research", "pause", "draft", "section", "publish", "report"];
const LEASE_MS: u64 = 1_500;

/// What has been acknowledged, by run and key.
type Acknowledged = Arc<Mutex<BTreeMap<(String, String), Value>>>;

#[derive(Clone)]
struct Worker {
    rest: Rest,
    nodes: Vec<SocketAddr>,
    acknowledged: Acknowledged,
    drawn: Arc<AtomicU64>,
    deaths: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
}

impl Worker {
    /// A number that nobody else has; a step that is done twice gives another one.
    fn draw(&self) -> u64 {
        self.drawn.fetch_add(1, Ordering::Relaxed)
    }

    /// Asks under the same key until it is known what became of it.
    async fn post(&self, path: &str, body: Value) -> Value {
        let answer = self.rest.insist(&self.nodes, Method::POST, path, Some(&body)).await.unwrap();
        assert!(answer.is_ok(), "{path} is not done: {answer:?}");
        answer.body
    }

    async fn work(self, queue: &'static str) {
        let ask = json!({"worker_id": queue, "wait_ms": 300, "lease_ms": LEASE_MS});
        for node in self.nodes.iter().cycle() {
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let path = format!("/api/v1/queues/{queue}/lease");
            let answer = self.rest.call(*node, Method::POST, &path, Some(&ask), None, Duration::from_secs(2)).await;
            match answer.ok().and_then(|answer| answer.body["jobs"].get(0).cloned()) {
                Some(job) if queue == "agents" => self.go_on(&job).await,
                Some(job) => drop(self.end(&job, json!(self.draw())).await),
                None => tokio::time::sleep(Duration::from_millis(30)).await,
            }
        }
    }

    async fn end(&self, job: &Value, result: Value) -> Value {
        let ack = json!({"acks": [{"id": job["id"], "lease_token": job["lease_token"], "result": result}]});
        self.post("/api/v1/jobs/ack", ack).await
    }

    /// Does what is missing in the journal, until the run waits, its worker dies, or it is over.
    async fn go_on(&self, job: &Value) {
        let id = job["id"].as_str().unwrap();
        let entries = job["journal"]["entries"].as_array().cloned().unwrap_or_default();
        let mut given: BTreeMap<String, Value> = BTreeMap::new();
        for entry in entries {
            given.insert(entry["key"].as_str().unwrap().to_owned(), entry["value"].clone());
        }
        for ((_, key), value) in self.acknowledged.lock().iter().filter(|((of, _), _)| of == id) {
            assert_eq!(
                given.get(key),
                Some(value),
                "{id}: {key} was acknowledged, and the next worker does not have it"
            );
        }
        for key in KEYS {
            if given.contains_key(key) {
                continue;
            }
            if self.draw().is_multiple_of(5) {
                self.deaths.fetch_add(1, Ordering::Relaxed);
                return;
            }
            let held = json!({"id": id, "lease_token": job["lease_token"]});
            let with = |field: &str, value: Value| {
                let mut item = held.clone();
                item[field] = value;
                item
            };
            let answer = match key {
                "pause" => {
                    let waits = json!([{"key": key, "delay_ms": 200}]);
                    self.post("/api/v1/jobs/park", json!({"parks": [with("waits", waits)]})).await
                }
                "publish" => {
                    let waits = json!([{"key": key, "signal": "publish"}]);
                    self.post("/api/v1/jobs/park", json!({"parks": [with("waits", waits)]})).await
                }
                "section" => {
                    let child = json!({"key": key, "job": {"queue": "sections"}});
                    let body = json!({"lease_token": job["lease_token"], "jobs": [child]});
                    let path = format!("/api/v1/jobs/{id}/children");
                    let made = self.rest.insist(&self.nodes, Method::POST, &path, Some(&body)).await.unwrap();
                    if !made.is_ok() {
                        assert_eq!(made.code(), "lease_lost", "{made:?}");
                        return;
                    }
                    let waits = json!([{"key": key, "child": true}]);
                    self.post("/api/v1/jobs/park", json!({"parks": [with("waits", waits)]})).await
                }
                _ => {
                    let entries = json!([{"key": key, "value": self.draw()}]);
                    let sent = entries[0]["value"].clone();
                    let answer =
                        self.post("/api/v1/jobs/journal", json!({"journals": [with("entries", entries)]})).await;
                    if answer["results"][0]["ok"] == json!(true) {
                        // The first one counts, whoever wrote it.
                        let there = &answer["results"][0]["entries"][0]["value"];
                        let value = if there.is_null() { sent } else { there.clone() };
                        let before = self.acknowledged.lock().insert((id.to_owned(), key.to_owned()), value.clone());
                        assert!(before.is_none_or(|before| before == value), "{id}: {key} changed");
                    }
                    answer
                }
            };
            let result = &answer["results"][0];
            if result["ok"] != json!(true) || result["parked"] == json!(true) {
                return;
            }
        }
        self.end(job, json!("done")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_keep_what_they_have_done_while_workers_and_leaders_are_killed() {
    let mut procs = Procs::start(Options::default()).await.unwrap();
    let (rest, nodes) = (procs.rest.clone(), procs.addresses());
    let worker = Worker {
        rest: rest.clone(),
        nodes: nodes.clone(),
        acknowledged: Arc::default(),
        drawn: Arc::new(AtomicU64::new(1)),
        deaths: Arc::default(),
        stop: Arc::default(),
    };
    let mut ids = Vec::new();
    for run in 0..RUNS {
        let job = json!({"queue": "agents", "order_key": format!("project-{run}"), "max_attempts": 100});
        let made = worker.post("/api/v1/jobs", job).await;
        let id = made["jobs"][0]["id"].as_str().unwrap().to_owned();
        worker.post(&format!("/api/v1/jobs/{id}/signals/publish"), json!(run)).await;
        ids.push(id);
    }
    let queues = ["agents", "agents", "agents", "sections"];
    let workers: Vec<_> = queues.into_iter().map(|queue| tokio::spawn(worker.clone().work(queue))).collect();
    for round in 0..short_or_long(2, 20) {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let leader = procs.leader(round as u64 % 2).await.unwrap();
        procs.nodes[leader].kill().unwrap();
        tokio::time::sleep(Duration::from_millis(700)).await;
        procs.start_all().unwrap();
        procs.ready(Duration::from_secs(30)).await.unwrap();
    }
    let until = Instant::now() + Duration::from_secs(120);
    for (run, id) in ids.iter().enumerate() {
        let job = loop {
            let job = rest.insist(&nodes, Method::GET, &format!("/api/v1/jobs/{id}"), None).await.unwrap().body;
            if job["state"] == json!("succeeded") {
                break job;
            }
            assert!(Instant::now() < until, "{job}\n{}", procs.story());
            tokio::time::sleep(Duration::from_millis(100)).await;
        };
        assert_eq!(job["result"], json!("done"));
        let journal = rest.insist(&nodes, Method::GET, &format!("/api/v1/jobs/{id}/journal"), None).await.unwrap().body;
        let entries = journal["entries"].as_array().unwrap();
        let keys: Vec<&str> = entries.iter().map(|entry| entry["key"].as_str().unwrap()).collect();
        assert_eq!(keys, KEYS, "each step once, in order");
        assert_eq!(entries[5]["value"], json!(run), "the answer that came before the question");
        for entry in entries {
            let key = (id.clone(), entry["key"].as_str().unwrap().to_owned());
            let acknowledged = worker.acknowledged.lock().get(&key).cloned();
            assert!(acknowledged.is_none_or(|value| value == entry["value"]), "{key:?} is not what was acknowledged");
        }
    }
    worker.stop.store(true, Ordering::Relaxed);
    for worker in workers {
        worker.await.unwrap();
    }
    assert!(worker.deaths.load(Ordering::Relaxed) > 0, "inconclusive: no worker died");
}
