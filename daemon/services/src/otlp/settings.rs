//! What the variables `OTEL_*` ask for.
//!
//! They are often set for all programs of a machine or a pod. So one that is not understood is a warning and does not keep the
//! node from starting: its default counts, or the signal stays off if there is no telling where or how to send it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::queue::Batches;
use super::target::{self, Signal, Target};

/// No wait is longer than a day.
const MS_MAX: u64 = 86_400_000;
/// No queue is longer.
const ITEMS_MAX: u64 = 1 << 22;

/// All of them.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) traces: Option<(Target, Batches)>,
    /// With the time between two exports.
    pub(super) metrics: Option<(Target, Duration)>,
    pub(super) logs: Option<(Target, Batches)>,
    pub(super) sampling: Sampling,
    /// Attributes of the resource that go over Bravo's own.
    pub(super) resource: BTreeMap<String, String>,
    pub(super) warnings: Vec<String>,
}

/// See [`bravo_model::trace::Sampler`].
#[derive(Clone, Copy, Default)]
pub(super) struct Sampling {
    pub(super) follows_parent: bool,
    pub(super) ratio: f64,
}

impl Settings {
    pub(super) fn read(variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let set = variables.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
        let set = set.filter(|(name, value)| name.starts_with("OTEL_") && !value.is_empty()).collect();
        let mut reader = Reader { set, warnings: Vec::new() };
        if reader.word("OTEL_SDK_DISABLED").as_deref() == Some("true") {
            return Self::default();
        }
        // A node makes a thousand times the spans of a usual program, and what waits is lost if it crashes.
        let traces = reader.target(Signal::Traces).map(|to| (to, reader.batches("BSP", 65_536, 4_096)));
        let logs = reader.target(Signal::Logs).map(|to| (to, reader.batches("BLRP", 2_048, 512)));
        let metrics = reader.target(Signal::Metrics).map(|to| (to, reader.time("OTEL_METRIC_EXPORT_INTERVAL", 60_000)));
        if traces.is_none() && metrics.is_none() && logs.is_none() {
            return Self { warnings: reader.warnings, ..Self::default() };
        }
        let (sampling, resource) = (reader.sampling(), reader.resource());
        Self { traces, metrics, logs, sampling, resource, warnings: reader.warnings }
    }
}

struct Reader {
    set: BTreeMap<String, String>,
    warnings: Vec<String>,
}

impl Reader {
    /// Where a signal goes, if it has an endpoint or is asked for by name.
    fn target(&mut self, signal: Signal) -> Option<Target> {
        let name = format!("OTEL_{}_EXPORTER", signal.name().to_uppercase());
        match self.word(&name).as_deref() {
            None => drop(signal.variable(&self.set, "ENDPOINT")?),
            Some(named) if named.split(',').any(|one| one.trim() == "otlp") => {}
            Some("none") => return None,
            Some(_) => {
                self.warnings.push(format!("{name}: otlp or none; no {} are sent", signal.name()));
                return None;
            }
        }
        let timeout = signal.variable(&self.set, "TIMEOUT").map(|(name, _)| name).unwrap_or_default();
        let timeout = self.time(&timeout, 10_000);
        let refused = |why| self.warnings.push(format!("{why}; no {} are sent", signal.name()));
        Target::read(signal, &self.set, timeout).map_err(refused).ok()
    }

    fn batches(&mut self, processor: &str, waiting_max: u64, batch_max: u64) -> Batches {
        let waiting_max = self.number(&format!("OTEL_{processor}_MAX_QUEUE_SIZE"), waiting_max, ITEMS_MAX);
        let batch_max = self.number(&format!("OTEL_{processor}_MAX_EXPORT_BATCH_SIZE"), batch_max, ITEMS_MAX);
        let delay = self.time(&format!("OTEL_{processor}_SCHEDULE_DELAY"), 1_000);
        Batches { waiting_max: waiting_max as usize, batch_max: batch_max.min(waiting_max) as usize, delay }
    }

    fn sampling(&mut self) -> Sampling {
        let name = self.word("OTEL_TRACES_SAMPLER").unwrap_or_else(|| "parentbased_always_on".into());
        let root = name.strip_prefix("parentbased_");
        let ratio = match root.unwrap_or(&name) {
            "always_on" => 1.0,
            "always_off" => 0.0,
            "traceidratio" => self.ratio(),
            _ => {
                self.warnings.push(format!("OTEL_TRACES_SAMPLER: {name:?} is not known; parentbased_always_on counts"));
                return Sampling { follows_parent: true, ratio: 1.0 };
            }
        };
        Sampling { follows_parent: root.is_some(), ratio }
    }

    fn ratio(&mut self) -> f64 {
        let Some(text) = self.set.get("OTEL_TRACES_SAMPLER_ARG") else { return 1.0 };
        text.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio)).unwrap_or_else(|| {
            self.warnings.push("OTEL_TRACES_SAMPLER_ARG: a number from 0 to 1; 1 counts".into());
            1.0
        })
    }

    fn resource(&mut self) -> BTreeMap<String, String> {
        let given = self.set.get("OTEL_RESOURCE_ATTRIBUTES").map_or("", String::as_str);
        let mut attributes = BTreeMap::from_iter(target::pairs(given).unwrap_or_else(|| {
            self.warnings.push("OTEL_RESOURCE_ATTRIBUTES: key=value, with commas between; none counts".into());
            Vec::new()
        }));
        attributes.extend(self.set.get("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name.clone())));
        attributes
    }

    fn word(&self, name: &str) -> Option<String> {
        self.set.get(name).map(|word| word.to_ascii_lowercase())
    }

    fn time(&mut self, name: &str, default_ms: u64) -> Duration {
        Duration::from_millis(self.number(name, default_ms, MS_MAX))
    }

    fn number(&mut self, name: &str, default: u64, max: u64) -> u64 {
        let Some(text) = self.set.get(name) else { return default };
        text.parse().ok().filter(|number| (1..=max).contains(number)).unwrap_or_else(|| {
            self.warnings.push(format!("{name}: a number from 1 to {max}; {default} counts"));
            default
        })
    }
}
