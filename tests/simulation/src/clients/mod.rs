//! Clients of each kind of work. They judge what they are told at once where they can, and the rest at the end.

mod api;
mod artifacts;
mod batches;
mod fence;
mod jobs;
mod queues;
mod restore;
mod runs;
mod schedule;
mod webhooks;
mod workflows;

use std::ops::Range;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use self::api::Api;
use self::artifacts::Artifacts;
use self::batches::Batches;
use self::jobs::Jobs;
use self::queues::Queues;
use self::runs::Runs;
use self::schedule::Schedule;
use self::webhooks::Webhooks;
use self::workflows::Workflows;
use crate::plan::{Plan, rest};

/// The clients that a plan has.
pub(crate) struct Clients {
    crew: Crew,
    jobs: Arc<Jobs>,
    batches: Option<Arc<Batches>>,
    workflows: Option<Arc<Workflows>>,
    runs: Option<Arc<Runs>>,
    schedule: Option<Schedule>,
    artifacts: Option<Arc<Artifacts>>,
    webhooks: Option<Arc<Webhooks>>,
    queues: Option<Arc<Queues>>,
}

/// Those who bring work, and those who do it.
#[derive(Default)]
struct Crew {
    producers: TaskTracker,
    enough: CancellationToken,
    workers: TaskTracker,
    all_done: CancellationToken,
}

impl Crew {
    /// Brings one piece of work after the other, by number, with pauses of so many milliseconds.
    fn produce<F>(&self, pause: Range<u64>, one: impl Fn(u64) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.producers.spawn(repeat(self.enough.clone(), pause, one));
    }

    /// Does something again and again until all work has ended.
    fn work<F>(&self, pause: Range<u64>, once: impl Fn() -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.workers.spawn(repeat(self.all_done.clone(), pause, move |_| once()));
    }
}

async fn repeat<F: Future<Output = ()>>(until: CancellationToken, pause: Range<u64>, one: impl Fn(u64) -> F) {
    let mut number = 0;
    while !until.is_cancelled() {
        one(number).await;
        number += 1;
        rest(pause.clone()).await;
    }
}

impl Clients {
    pub(crate) fn new(plan: &Plan, api: &Api) -> Self {
        Self {
            crew: Crew::default(),
            jobs: Jobs::new(api),
            batches: plan.has_batches.then(|| Batches::new(api)),
            workflows: plan.has_workflows.then(|| Workflows::new(api)),
            runs: plan.has_runs.then(|| Runs::new(api)),
            schedule: plan.has_schedule.then(|| Schedule::new(api)),
            artifacts: plan.has_artifacts.then(|| Artifacts::new(api)),
            webhooks: plan.has_webhooks.then(|| Webhooks::new(api)),
            queues: plan.has_queues.then(|| Queues::new(api)),
        }
    }

    /// Defines what the work needs.
    pub(crate) async fn prepare(&self) -> anyhow::Result<()> {
        self.jobs.prepare().await?;
        if let Some(batches) = &self.batches {
            batches.prepare().await?;
        }
        if let Some(workflows) = &self.workflows {
            workflows.prepare().await?;
        }
        if let Some(runs) = &self.runs {
            runs.prepare().await?;
        }
        if let Some(schedule) = &self.schedule {
            schedule.prepare().await?;
        }
        if let Some(webhooks) = &self.webhooks {
            webhooks.prepare().await?;
        }
        if let Some(artifacts) = &self.artifacts {
            artifacts.prepare().await;
        }
        Ok(())
    }

    /// Starts what any rules have.
    pub(crate) fn start(&self) {
        self.jobs.start(&self.crew);
        self.workflows.iter().for_each(|workflows| workflows.start(&self.crew));
        self.artifacts.iter().for_each(|artifacts| artifacts.start(&self.crew));
    }

    /// Starts what needs newer rules.
    pub(crate) fn start_newer(&self) {
        self.batches.iter().for_each(|batches| batches.start(&self.crew));
        self.runs.iter().for_each(|runs| runs.start(&self.crew));
        self.webhooks.iter().for_each(|webhooks| webhooks.start(&self.crew));
        self.queues.iter().for_each(|queues| queues.start(&self.crew));
    }

    /// Brings no more work, and waits until all that was brought has ended.
    pub(crate) async fn finish(&self) {
        self.crew.enough.cancel();
        self.crew.producers.close();
        self.crew.producers.wait().await;
        self.jobs.until_done().await;
        if let Some(batches) = &self.batches {
            batches.until_done().await;
        }
        if let Some(workflows) = &self.workflows {
            workflows.until_done().await;
        }
        if let Some(runs) = &self.runs {
            runs.until_done().await;
        }
        self.crew.all_done.cancel();
        self.crew.workers.close();
        self.crew.workers.wait().await;
    }

    /// Reads everything back, and holds it against what clients were told.
    pub(crate) async fn judge(&self) {
        self.jobs.judge().await;
        if let Some(batches) = &self.batches {
            batches.judge().await;
        }
        if let Some(workflows) = &self.workflows {
            workflows.judge().await;
        }
        if let Some(runs) = &self.runs {
            runs.judge().await;
        }
        if let Some(schedule) = &self.schedule {
            schedule.judge().await;
        }
        if let Some(artifacts) = &self.artifacts {
            artifacts.judge().await;
        }
        if let Some(webhooks) = &self.webhooks {
            webhooks.judge().await;
        }
        if let Some(queues) = &self.queues {
            queues.judge().await;
        }
    }
}
