//! What administrators do to queues, each time to a new one. What was answered holds at once in all partitions.

use std::sync::Arc;

use futures_util::future::join_all;
use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{items, text};
use super::{Api, Crew};
use crate::plan::{between, rest};
use crate::verdict::{broken, count};

const LETTERS: &str = "letters";
/// The state of a job that is not found.
const REMOVED: &str = "";

pub(super) struct Queues {
    api: Api,
    /// Jobs, and the states that they are to have in the end.
    expected: Mutex<Vec<(String, &'static str)>>,
    /// The jobs that do bulk actions.
    bulks: Mutex<Vec<String>>,
    /// Paused queues that were to be deleted. All partitions must agree on whether they were.
    deleted: Mutex<Vec<String>>,
}

impl Queues {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        let (expected, bulks, deleted) = Default::default();
        Arc::new(Self { api: api.clone(), expected, bulks, deleted })
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        for client in 0..2 {
            let this = self.clone();
            crew.produce(0..1_500, move |number| this.clone().act(format!("queue-{client}-{number}")));
        }
    }

    async fn act(self: Arc<Self>, queue: String) {
        count("queues acted on");
        match between(0..7) {
            0 => self.pause(&queue).await,
            1 => self.drain(&queue).await,
            2 => self.purge(&queue).await,
            3 => self.delete(&queue).await,
            4 => self.let_die(&queue).await,
            5 => self.purge_once(&queue).await,
            _ => self.cancel_in_bulk(&queue).await,
        }
    }

    async fn fill(&self, key: &str, job: Value, state: &'static str) {
        let ids = self.api.spread(key, job).await;
        self.expected.lock().extend(ids.into_iter().map(|id| (id, state)));
    }

    async fn order(&self, queue: &str, what: &str) {
        self.api.must(Method::POST, &format!("queues/{queue}/{what}"), &Value::Null, queue).await;
    }

    async fn pause(&self, queue: &str) {
        self.fill(queue, json!({ "queue": queue }), "ready").await;
        self.order(queue, "pause").await;
        if let Some(job) = self.api.lease(queue, 0, 1_000).await {
            broken("a lease from a paused queue", format_args!("{} of {queue}", job["id"]));
        }
    }

    async fn drain(&self, queue: &str) {
        self.fill(queue, json!({ "queue": queue }), "ready").await;
        self.order(queue, "drain").await;
        let answer = self.api.call(Method::POST, "jobs", &json!({ "queue": queue }), None).await;
        if let Some(answer) = answer.filter(|answer| answer.is_ok()) {
            broken("a drained queue takes a job", format_args!("{queue}: {}", answer.body));
        }
    }

    /// A repetition under the same key leaves later jobs alone.
    async fn purge(&self, queue: &str) {
        self.fill(queue, json!({ "queue": queue }), REMOVED).await;
        self.order(queue, "purge").await;
        self.fill(&format!("{queue}-later"), json!({ "queue": queue }), "ready").await;
        self.order(queue, "purge").await;
    }

    /// Without a key the count is right too, also if a node repeats the purge at a new leader.
    async fn purge_once(&self, queue: &str) {
        self.api.spread(queue, json!({ "queue": queue })).await;
        let answer = self.api.call(Method::POST, &format!("queues/{queue}/purge"), &Value::Null, None).await;
        if let Some(answer) = answer.filter(|answer| answer.body["purged"] != Api::SPREAD) {
            broken("a purge is miscounted", format_args!("{queue}: {}", answer.body));
        }
    }

    /// While jobs come.
    async fn delete(&self, queue: &str) {
        let path = format!("queues/{queue}");
        self.api.must(Method::PUT, &path, &json!({}), queue).await;
        for id in self.api.spread(&format!("{queue}-over"), json!({ "queue": queue })).await {
            self.api.must(Method::POST, &format!("jobs/{id}/cancel"), &Value::Null, &id).await;
        }
        self.order(queue, "pause").await;
        let jobs = async {
            rest(0..30).await;
            self.fill(queue, json!({ "queue": queue }), "ready").await;
        };
        tokio::join!(self.api.insist(Method::DELETE, &path, &Value::Null, None), jobs);
        self.deleted.lock().push(queue.to_owned());
    }

    async fn judge_deleted(&self, queue: &str) {
        // A deletion that was cut off is undone when definitions are compared next.
        rest(6_000..7_000).await;
        let found = self.api.get(&format!("queues/{queue}?consistency=linearizable")).await.body;
        let (path, body) = (format!("queues/{queue}/lease"), json!({ "worker_id": queue, "wait_ms": 1_000 }));
        let mut leased = 0;
        for _ in 0..Api::SPREAD {
            leased += items(&self.api.insist(Method::POST, &path, &body, None).await.body["jobs"]).len();
        }
        if leased != if found["paused"] == true { 0 } else { Api::SPREAD } {
            broken("a queue is deleted in part", format_args!("{leased} leases of {found}"));
        }
    }

    async fn let_die(&self, queue: &str) {
        self.api.must(Method::PUT, &format!("queues/{queue}"), &json!({ "dead_letter": LETTERS }), queue).await;
        self.fill(queue, json!({ "queue": queue, "ttl_ms": 500 }), "dead").await;
    }

    async fn cancel_in_bulk(&self, queue: &str) {
        let job = |fate: &str| json!({ "queue": queue, "metadata": { "attributes": { "fate": fate } } });
        self.fill(&format!("{queue}-other"), job("stays"), "ready").await;
        self.fill(queue, job("goes"), "cancelled").await;
        let filter = format!("queue = {queue} and attributes.fate = goes");
        let body = json!({ "action": "cancel", "kind": "jobs", "filter": filter });
        let bulk = self.api.must(Method::POST, "bulk", &body, queue).await;
        self.bulks.lock().push(text(&bulk["id"]));
        self.fill(&format!("{queue}-later"), job("goes"), "ready").await;
    }

    async fn state(&self, id: &str) -> String {
        text(&self.api.get(&format!("jobs/{id}")).await.body["state"])
    }

    pub(super) async fn judge(&self) {
        let (expected, bulks) = (self.expected.lock().clone(), self.bulks.lock().clone());
        let dying = || expected.iter().filter(|(_, state)| *state == "dead").map(|(id, _)| id);
        for (id, end) in bulks.iter().map(|id| (id, "succeeded")).chain(dying().map(|id| (id, "dead"))) {
            while self.state(id).await != end {
                rest(500..1_000).await;
            }
        }
        for (id, expected) in &expected {
            let state = self.state(id).await;
            if state != *expected {
                broken("an action took the wrong jobs", format_args!("{id} is {state:?}, not {expected}"));
            }
        }
        let deleted = self.deleted.lock().clone();
        join_all(deleted.iter().map(|queue| self.judge_deleted(queue))).await;
        let letters = self.api.list("jobs", &format!("queue={LETTERS}")).await;
        for id in dying() {
            let copies = letters.iter().filter(|copy| copy["metadata"]["dead_letter_of"] == **id).count();
            if copies != 1 {
                broken("not one dead letter", format_args!("{id} has {copies}"));
            }
        }
    }
}
