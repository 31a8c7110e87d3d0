//! Calls to the nodes over REST, each written into the journal.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bravo_tests::process::{Answer, Rest};
use futures_util::future::join_all;
use http::Method;
use serde_json::{Value, json};

use crate::cluster::{Cluster, public};
use crate::plan::{one_of, rest};
use crate::verdict::{broken, count, note};
use crate::world::HostId;

/// How long a call may take.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);

/// A client of the whole cluster; cheap to clone.
#[derive(Clone)]
pub(crate) struct Api {
    pub(super) rest: Rest,
    pub(super) cluster: Arc<Cluster>,
}

impl Api {
    /// The jobs of [`Self::spread`].
    pub(super) const SPREAD: usize = 3;

    pub(crate) fn new(cluster: &Arc<Cluster>) -> Self {
        Self { rest: Rest::default(), cluster: cluster.clone() }
    }

    pub(super) fn any_node(&self) -> SocketAddr {
        public(one_of(&self.cluster.hosts()))
    }

    /// Asks a node once. None: it could not say, so that the call may have been done or not.
    pub(super) async fn call_at(
        &self,
        node: SocketAddr,
        method: Method,
        path: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Option<Answer> {
        let (asked, body) =
            (format!("{method} {node} {path} {:.300}", body.to_string()), Some(body).filter(|body| !body.is_null()));
        let answer = self.rest.call(node, method, &format!("/api/v1/{path}"), body, key, PATIENCE).await;
        match &answer {
            Ok(answer) => note(format_args!("{asked} -> {} {:.600}", answer.status, answer.body.to_string())),
            Err(error) => note(format_args!("{asked} -> Unknown({error:#})")),
        }
        count("calls");
        answer.ok().filter(|answer| answer.status < 500 && answer.status != 429)
    }

    /// The same at any node.
    pub(crate) async fn call(&self, method: Method, path: &str, body: &Value, key: Option<&str>) -> Option<Answer> {
        self.call_at(self.any_node(), method, path, body, key).await
    }

    /// Asks again under the same key until a node says yes or no.
    pub(crate) async fn insist(&self, method: Method, path: &str, body: &Value, key: Option<&str>) -> Answer {
        loop {
            if let Some(answer) = self.call(method.clone(), path, body, key).await {
                return answer;
            }
            rest(50..300).await;
        }
    }

    /// The same for what must not be refused. Gives the answer's body.
    pub(super) async fn must(&self, method: Method, path: &str, body: &Value, key: &str) -> Value {
        let answer = self.insist(method, path, body, Some(key)).await;
        if !answer.is_ok() {
            broken("a sound call is refused", format_args!("{path}: {}", answer.body));
        }
        answer.body
    }

    /// Enqueues a job a few times under different keys, which lead to different partitions. Gives the ids.
    pub(super) async fn spread(&self, key: &str, job: Value) -> Vec<String> {
        let one = async |n| text(&self.must(Method::POST, "jobs", &job, &format!("{key}-{n}")).await["jobs"][0]["id"]);
        join_all((0..Self::SPREAD).map(one)).await
    }

    pub(super) async fn get(&self, path: &str) -> Answer {
        self.insist(Method::GET, path, &Value::Null, None).await
    }

    /// All items of a list, as the leaders have them.
    pub(super) async fn list(&self, what: &str, query: &str) -> Vec<Value> {
        let (mut all, mut cursor) = (Vec::new(), String::new());
        loop {
            let page = self.get(&format!("{what}?limit=1000&consistency=linearizable&{query}{cursor}")).await.body;
            all.extend(items(&page[what]));
            let Some(next) = page["next_cursor"].as_str() else { return all };
            cursor = format!("&cursor={next}");
        }
    }

    /// Defines a queue whose jobs do not die of faults alone.
    pub(super) async fn define(&self, queue: &str, mut body: Value) -> anyhow::Result<()> {
        body["max_attempts"] = json!(1_000);
        body["backoff"] = json!({ "initial_ms": 10, "factor": 1, "max_ms": 100 });
        let answer = self.insist(Method::PUT, &format!("queues/{queue}"), &body, None).await;
        anyhow::ensure!(answer.is_ok(), "defining the queue {queue}: {answer:?}");
        Ok(())
    }

    /// Waits until all jobs of a queue have ended.
    pub(super) async fn until_empty(&self, queue: &str) {
        loop {
            let counts = self.get(&format!("queues/{queue}?consistency=linearizable")).await.body;
            if ["ready", "scheduled", "blocked", "leased"].iter().all(|state| counts[state] == 0) {
                return;
            }
            rest(300..600).await;
        }
    }

    /// One job, if there is one soon.
    pub(super) async fn lease(&self, queue: &str, worker: usize, lease_ms: u64) -> Option<Value> {
        let body = json!({ "worker_id": format!("{queue}-{worker}"), "wait_ms": 1_000, "lease_ms": lease_ms });
        let answer = self.call(Method::POST, &format!("queues/{queue}/lease"), &body, None).await;
        let job = answer.and_then(|answer| items(&answer.body["jobs"]).pop());
        if job.is_none() {
            rest(50..200).await;
        }
        job
    }

    /// Acknowledges, journals or parks under a job's lease. Gives the item's result, which says yes or no for certain.
    pub(super) async fn under_lease(&self, (call, list): (&str, &str), job: &Value, mut item: Value) -> Value {
        (item["id"], item["lease_token"]) = (job["id"].clone(), job["lease_token"].clone());
        let (path, body) = (format!("jobs/{call}"), json!({ list: [item] }));
        loop {
            let result = self.insist(Method::POST, &path, &body, None).await.body["results"][0].clone();
            // A job that was withdrawn is not found.
            if result["ok"] == true || result["code"] == "lease_lost" || result["code"] == "not_found" {
                return result;
            }
            rest(50..300).await;
        }
    }

    /// Waits until a node is ready, or is not meant to run any more.
    pub(crate) async fn until_ready(&self, host: HostId) {
        while self.cluster.hosts().contains(&host) {
            match self.rest.get(public(host), "/ready").await {
                Ok(answer) if answer.is_ok() => return,
                Ok(answer) => note(format_args!("node {host} is not ready: {}", answer.body)),
                Err(error) => note(format_args!("node {host} does not answer: {error:#}")),
            }
            rest(200..400).await;
        }
    }
}

pub(super) fn items(list: &Value) -> Vec<Value> {
    list.as_array().cloned().unwrap_or_default()
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
