//! The metrics of `/metrics` as those of OTLP: the same names, labels and buckets, as sums since the start of the process.
//!
//! They are read from the text, since the recorder shows its numbers in no other way, and a second one would count all twice.

use std::collections::BTreeMap;
use std::time::Duration;

use bravo_common::telemetry::{self, METRICS, MetricKind};
use bravo_common::time::wall_clock;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, ResourceMetrics,
    ScopeMetrics, Sum, number_data_point,
};
use prost::Message;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use super::resource::{Origin, attribute};
use super::sender::{Request, Sender, split};

type Labels<'a> = Vec<(&'a str, String)>;

/// The lines of the text by their names.
struct Samples<'a> {
    lines: BTreeMap<&'a str, Vec<(Labels<'a>, f64)>>,
    since_ns: u64,
    at_ns: u64,
}

/// Sends them once in each interval. A request that fails is not tried again: the next one has all that it had.
pub(super) async fn run<F>(mut sender: Sender, origin: Origin, interval: Duration, read: impl Fn() -> F)
where
    F: Future<Output = String>,
{
    let mut ticks = tokio::time::interval_at(Instant::now() + interval, interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let reading = read();
        send(&mut sender, &origin, reading.await).await;
    }
}

/// Sends one reading.
pub(super) async fn send(sender: &mut Sender, origin: &Origin, text: String) {
    for request in requests(origin, &text) {
        sender.send(request, Duration::ZERO, &CancellationToken::new()).await;
    }
}

fn requests(origin: &Origin, text: &str) -> Vec<Request> {
    let request = |metrics: Vec<Metric>| {
        let count = metrics.iter().map(points).sum();
        let scope_metrics = vec![ScopeMetrics { scope: Some(origin.scope.clone()), metrics, ..Default::default() }];
        let all = ResourceMetrics { resource: Some(origin.resource.clone()), scope_metrics, ..Default::default() };
        Request { bytes: ExportMetricsServiceRequest { resource_metrics: vec![all] }.encode_to_vec().into(), count }
    };
    let samples = Samples::read(text);
    let metrics = METRICS.iter().map(|declared| samples.metric(declared)).filter(|metric| points(metric) > 0);
    split(metrics).into_iter().map(request).collect()
}

impl<'a> Samples<'a> {
    fn read(text: &'a str) -> Self {
        let mut lines: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, labels, value) in text.lines().filter(|line| !line.starts_with('#')).filter_map(sample) {
            lines.entry(name).or_default().push((labels, value));
        }
        let started = lines.get("process_start_time_seconds").and_then(|lines| lines.first());
        let since_ns = started.map_or(0, |(_, seconds)| (seconds * 1e3) as u64 * 1_000_000);
        Self { lines, since_ns, at_ns: wall_clock() * 1_000_000 }
    }

    fn metric(&self, declared: &telemetry::Metric) -> Metric {
        let aggregation_temporality = AggregationTemporality::Cumulative.into();
        let data = match declared.kind {
            MetricKind::Gauge => Data::Gauge(Gauge { data_points: self.numbers(declared.name, 0) }),
            MetricKind::Counter => {
                let data_points = self.numbers(declared.name, self.since_ns);
                Data::Sum(Sum { data_points, aggregation_temporality, is_monotonic: true })
            }
            MetricKind::Histogram(_) => {
                Data::Histogram(Histogram { data_points: self.histograms(declared.name), aggregation_temporality })
            }
        };
        let unit = match declared.unit {
            "" => String::new(),
            "seconds" => "s".into(),
            "bytes" => "By".into(),
            things => format!("{{{things}}}"),
        };
        let (name, description) = (declared.name.into(), declared.doc.trim().into());
        Metric { name, description, unit, data: Some(data), ..Metric::default() }
    }

    fn named(&self, name: &str) -> &[(Labels<'a>, f64)] {
        self.lines.get(name).map_or(&[], Vec::as_slice)
    }

    fn numbers(&self, name: &str, since_ns: u64) -> Vec<NumberDataPoint> {
        let point = |(labels, value): &(Labels<'_>, f64)| NumberDataPoint {
            attributes: attributes(labels),
            start_time_unix_nano: since_ns,
            time_unix_nano: self.at_ns,
            value: Some(number_data_point::Value::AsDouble(*value)),
            ..NumberDataPoint::default()
        };
        self.named(name).iter().map(point).collect()
    }

    /// In the text each bucket holds those before it too, and its bound is its last label.
    fn histograms(&self, name: &str) -> Vec<HistogramDataPoint> {
        let mut points = BTreeMap::new();
        for (labels, sum) in self.named(&format!("{name}_sum")) {
            let point = HistogramDataPoint {
                attributes: attributes(labels),
                start_time_unix_nano: self.since_ns,
                time_unix_nano: self.at_ns,
                sum: Some(*sum),
                ..HistogramDataPoint::default()
            };
            points.insert(labels.as_slice(), point);
        }
        for (labels, up_to) in self.named(&format!("{name}_bucket")) {
            let Some(((_, bound), labels)) = labels.split_last() else { continue };
            let Some(point) = points.get_mut(labels) else { continue };
            point.explicit_bounds.extend(bound.parse().ok().filter(|bound: &f64| bound.is_finite()));
            point.bucket_counts.push((*up_to as u64).saturating_sub(point.count));
            point.count = *up_to as u64;
        }
        points.into_values().collect()
    }
}

/// Reads `name{label="value",…} number`.
fn sample(line: &str) -> Option<(&str, Labels<'_>, f64)> {
    let (series, number) = line.rsplit_once(' ')?;
    let (name, mut rest) = series.split_once('{').unwrap_or((series, ""));
    let mut labels = Vec::new();
    while let Some((label, quoted)) = rest.trim_start_matches(',').split_once("=\"") {
        let (mut value, mut letters) = (String::new(), quoted.chars());
        loop {
            match letters.next()? {
                '"' => break,
                '\\' => value.push(letters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped })?),
                plain => value.push(plain),
            }
        }
        labels.push((label, value));
        rest = letters.as_str();
    }
    Some((name, labels, number.parse().ok()?))
}

fn attributes(labels: &[(&str, String)]) -> Vec<KeyValue> {
    labels.iter().map(|(label, value)| attribute(label, Value::StringValue(value.clone()))).collect()
}

fn points(metric: &Metric) -> usize {
    match &metric.data {
        Some(Data::Gauge(Gauge { data_points }) | Data::Sum(Sum { data_points, .. })) => data_points.len(),
        Some(Data::Histogram(histogram)) => histogram.data_points.len(),
        _ => 0,
    }
}
