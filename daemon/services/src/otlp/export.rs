//! The export of one process, from its start to its end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bravo_cluster::Cluster;
use bravo_common::config::Config;
use bravo_common::telemetry::copies::{self, Line};
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::queue::Queue;
use super::requests::Requests;
use super::resource::Origin;
use super::sender::Sender;
use super::settings::Settings;
use super::target::Signal;
use super::traces::Traces;
use super::{Read, logs, metrics};
use crate::Services;

/// How long a process that ends goes on sending what it has.
const CLOSING: Duration = Duration::from_secs(3);
/// How long it waits for its last metrics.
const LAST_READING: Duration = Duration::from_secs(1);

/// What this process sends, and where; by default nothing. Cheap to clone.
#[derive(Clone, Default)]
pub struct Export {
    settings: Arc<Settings>,
    lines: Option<Arc<Queue<VecDeque<Line>>>>,
    /// Those who empty queues. They outlive the nodes, whose last spans and lines they send.
    senders: TaskTracker,
    closing: CancellationToken,
}

impl Export {
    /// Reads the variables. If logs are to be sent, lines are kept from now on, so that the first ones are not missed.
    pub fn new(variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let settings = Arc::new(Settings::read(variables));
        let lines =
            settings.logs.as_ref().map(|(_, batches)| Arc::new(Queue::new(Signal::Logs, *batches, VecDeque::new())));
        if let Some(lines) = lines.clone() {
            copies::hand_to(move |line| lines.add([line].into_iter()));
        }
        Self { settings, lines, ..Self::default() }
    }

    /// Says what is sent and what was not understood, and begins to send log lines as this node's.
    pub fn start(&self, config: &Config) {
        let Settings { traces, metrics, logs, warnings, .. } = &*self.settings;
        for detail in warnings {
            tracing::warn!(detail, "a variable of OpenTelemetry is not understood");
        }
        let targets =
            [traces.as_ref().map(|on| &on.0), metrics.as_ref().map(|on| &on.0), logs.as_ref().map(|on| &on.0)];
        for target in targets.into_iter().flatten() {
            tracing::info!(signal = target.signal.name(), to = target.authority.as_str(), "exporting by OTLP");
        }
        if let (Some((target, _)), Some(lines)) = (logs, self.lines.clone()) {
            let origin = Origin::new(&self.settings, &config.cluster.name, config.node.id);
            let encode = move |lines| logs::requests(&origin, lines);
            self.senders.spawn(Sender::new(target.clone()).drain(lines, encode, self.closing.clone()));
        }
    }

    /// Whether traces are sent.
    pub fn has_traces(&self) -> bool {
        self.settings.traces.is_some()
    }

    /// Sends the spans of the partitions that a node leads.
    pub fn trace(&self, services: &Services) {
        let Some((target, batches)) = &self.settings.traces else { return };
        let requests = Requests::new(&self.origin(&services.cluster), batches.batch_max);
        let queue = Arc::new(Queue::new(Signal::Traces, *batches, requests));
        Traces::start(services, self.settings.sampling, queue.clone());
        self.senders.spawn(Sender::new(target.clone()).drain(queue, |request| vec![request], self.closing.clone()));
    }

    /// Sends a node's metrics, which `read` gives as `/metrics` does. What is returned reads them a last time.
    pub fn measure(&self, cluster: &Cluster, read: Read) -> BoxFuture<'static, ()> {
        let Some((target, interval)) = &self.settings.metrics else { return Box::pin(async {}) };
        let (mut sender, origin, senders) = (Sender::new(target.clone()), self.origin(cluster), self.senders.clone());
        let each = read.clone();
        let sending = metrics::run(Sender::new(target.clone()), self.origin(cluster), *interval, move || each());
        cluster.tasks.spawn_essential("exporting metrics", sending);
        Box::pin(async move {
            if let Ok(text) = tokio::time::timeout(LAST_READING, read()).await {
                senders.spawn(async move { metrics::send(&mut sender, &origin, text).await });
            }
        })
    }

    /// Sends what still waits, if the receiver takes it soon.
    pub async fn close(&self) {
        self.closing.cancel();
        self.senders.close();
        let _ = tokio::time::timeout(CLOSING, self.senders.wait()).await;
    }

    fn origin(&self, cluster: &Cluster) -> Origin {
        Origin::new(&self.settings, &cluster.name, cluster.node)
    }
}
