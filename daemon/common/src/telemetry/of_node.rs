//! Metrics that are read off one node's state. `bravod dev` has several nodes in one process, and what one leads is none of
//! the others' to tell.

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusRecorder};

use super::{METRICS, describe_one, recorder};

/// One node's metrics. Counters last; a gauge is in the answer that it was written for, so the series of an agent that left
/// ends.
pub struct OfNode(PrometheusRecorder);

impl OfNode {
    /// None yet.
    pub fn new() -> Result<Self, BuildError> {
        recorder().map(Self)
    }

    /// What `sample` writes, and all that was counted before.
    pub(super) fn render(&self, sample: impl FnOnce()) -> String {
        let scrape = Scrape { lasting: &self.0, gauges: PrometheusBuilder::new().build_recorder() };
        metrics::with_local_recorder(&scrape, || {
            METRICS.iter().for_each(describe_one);
            sample();
        });
        scrape.gauges.handle().render() + &self.0.handle().render()
    }
}

/// Keeps gauges for one answer, and hands the rest to the node's recorder.
struct Scrape<'a> {
    lasting: &'a PrometheusRecorder,
    gauges: PrometheusRecorder,
}

impl Recorder for Scrape<'_> {
    fn describe_counter(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.lasting.describe_counter(key, unit, description);
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.gauges.describe_gauge(key, unit, description);
    }

    fn describe_histogram(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.lasting.describe_histogram(key, unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.lasting.register_counter(key, metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.gauges.register_gauge(key, metadata)
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        self.lasting.register_histogram(key, metadata)
    }
}
