//! Plain jobs, judged by the checker of the tests on real processes; and reads, which must not be older than any answer
//! before them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bravo_tests::process::{Call, End, Final, Finals, Leased, Recorder, Said, Task, check};
use futures_util::future::join_all;
use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{PATIENCE, text};
use super::fence::Fence;
use super::{Api, Crew, restore};
use crate::cluster::public;
use crate::plan::{between, chance, rest};
use crate::verdict::{broken, count, note};

const QUEUE: &str = "jobs";
const LEASE_MS: u64 = 1_000;
/// A run in which fewer jobs were done says nothing.
const ACKED_MIN: usize = 10;

pub(super) struct Jobs {
    api: Api,
    recorder: Recorder,
    fence: Fence,
    /// The job of which something was learned last, and whether that is its success.
    news: Mutex<Option<(String, bool)>>,
}

impl Jobs {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        let recorder = Recorder { patience: PATIENCE, ..Recorder::new(&api.rest, QUEUE) };
        Arc::new(Self { api: api.clone(), recorder, fence: Fence::default(), news: Mutex::default() })
    }

    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        self.api.define(QUEUE, json!({})).await
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        for client in 0..3 {
            let (producer, worker) = (self.clone(), self.clone());
            crew.produce(0..400, move |number| producer.clone().enqueue(format!("t{client}-{number}")));
            crew.work(0..50, move || worker.clone().work(client));
        }
        let reader = self.clone();
        crew.produce(100..500, move |_| {
            tokio::spawn(reader.clone().read());
            async {}
        });
    }

    async fn enqueue(self: Arc<Self>, tag: String) {
        // A unique key alone would not make a repetition safe: it is free again when its job is over.
        let is_repeated = chance(0.7);
        let task = Task {
            key: is_repeated.then(|| format!("k-{tag}")),
            unique: (is_repeated && chance(0.3)).then(|| format!("u-{tag}")),
            delay_ms: if chance(0.2) { between(100..2_000) } else { 0 },
            padding: between(0..400) as usize,
            tag,
        };
        loop {
            let end = self.recorder.enqueue(self.api.any_node(), &task).await;
            told(&task.tag, &end);
            if let End::Ok(Said::Enqueued { id, .. }) = end {
                *self.news.lock() = Some((id.clone(), false));
                if chance(0.05) {
                    rest(0..100).await;
                    told(&format!("cancel {id}"), &self.recorder.cancel(self.api.any_node(), &id).await);
                }
                return;
            }
            if !is_repeated {
                return;
            }
            rest(20..200).await;
        }
    }

    async fn work(self: Arc<Self>, worker: usize) {
        let jobs = self.recorder.lease(self.api.any_node(), &format!("w{worker}"), 4, 1_000, LEASE_MS).await;
        if jobs.is_empty() {
            rest(50..200).await;
        }
        for job in &jobs {
            note(format_args!("worker {worker} has {job:?}"));
            self.fence.leased(&job.id, job.token);
        }
        for job in jobs {
            match between(0..100) {
                0..3 => note(format_args!("worker {worker} forgets {}", job.id)),
                3..6 => told(&format!("nack {}", job.id), &self.recorder.nack(self.api.any_node(), &job, 20).await),
                6..10 => {
                    let this = self.clone();
                    tokio::spawn(async move {
                        this.fence.hang(&job.id, job.token).await;
                        this.ack(&job).await;
                    });
                }
                luck => {
                    if luck < 16 {
                        let end = self.recorder.extend(self.api.any_node(), &job, LEASE_MS).await;
                        told(&format!("extend {}", job.id), &end);
                    }
                    rest(0..50).await;
                    self.ack(&job).await;
                }
            }
        }
    }

    async fn ack(&self, job: &Leased) {
        let (result, is_passed) = (format!("{}#{}", job.id, job.token), self.fence.is_passed(&job.id, job.token));
        for _ in 0..3 {
            let end = self.recorder.ack(self.api.any_node(), job, &result).await;
            told(&format!("ack {result}"), &end);
            match end {
                End::Ok(_) if is_passed => return broken("an ack under an old token", result),
                End::Ok(_) => return *self.news.lock() = Some((job.id.clone(), true)),
                End::Failed(_) => return,
                End::Open | End::Unknown(_) => {}
            }
        }
    }

    /// Asks all nodes for what was learned last.
    async fn read(self: Arc<Self>) {
        let Some((id, has_succeeded)) = self.news.lock().take() else { return };
        let path = format!("jobs/{id}");
        let ask = |host| self.api.call_at(public(host), Method::GET, &path, &Value::Null, None);
        for answer in join_all(self.api.cluster.hosts().into_iter().map(ask)).await.into_iter().flatten() {
            if !answer.is_ok() || has_succeeded && answer.body["state"] != "succeeded" {
                broken("a stale read", format_args!("{id}: {} {}", answer.status, answer.body["state"]));
            }
        }
    }

    pub(super) async fn until_done(&self) {
        self.api.until_empty(QUEUE).await;
    }

    pub(super) async fn judge(&self) {
        let ops = self.recorder.history.ops();
        let mut ids: BTreeSet<String> =
            self.api.list("jobs", &format!("queue={QUEUE}")).await.iter().map(|job| text(&job["id"])).collect();
        let mut enqueues: BTreeMap<&str, usize> = BTreeMap::new();
        for op in &ops {
            if let Call::Enqueue { tag, .. } = &op.call {
                *enqueues.entry(tag).or_default() += 1;
            }
            if let End::Ok(Said::Enqueued { id, .. }) = &op.end {
                ids.insert(id.clone());
            }
        }
        let mut finals = Finals::new();
        for id in ids {
            let answer = self.api.get(&format!("jobs/{id}")).await;
            let job = &answer.body;
            let (attempt, result) = (job["attempt"].as_u64().unwrap_or(0), job["result"].as_str().map(str::to_owned));
            let job = Final { tag: text(&job["metadata"]["tag"]), state: text(&job["state"]), attempt, result };
            finals.extend(answer.is_ok().then_some((id, job)));
        }
        check(&ops, &finals).into_iter().for_each(|violation| broken(violation.rule, violation.detail));
        for (id, job) in &finals {
            count("jobs");
            match enqueues.get_mut(job.tag.as_str()) {
                Some(0) => broken("more jobs than calls", format_args!("{id} ({})", job.tag)),
                calls => calls.into_iter().for_each(|calls| *calls -= 1),
            }
        }
        let backup = self.api.cluster.plan.config().backup;
        if backup.is_on()
            && let Err(error) = restore::judge(&backup, &self.recorder.history).await
        {
            broken("the backup cannot be restored", format_args!("{error:#}"));
        }
        if self.recorder.history.acked() < ACKED_MIN {
            broken("too little was done", format_args!("{} acks", self.recorder.history.acked()));
        }
    }
}

fn told(call: &str, end: &End) {
    count("calls");
    note(format_args!("{call} -> {end:?}"));
}
