//! Metrics, logs, and the variables that say where all goes.

use std::collections::BTreeSet;
use std::time::Duration;

use bravo_api::certs;
use bravo_common::telemetry::{METRICS, MetricKind};
use bravo_common::time::wall_clock;
use opentelemetry_proto::tonic::common::v1::{InstrumentationScope, any_value};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value::AsDouble;
use opentelemetry_proto::tonic::metrics::v1::{Metric, ResourceMetrics};
use opentelemetry_proto::tonic::resource::v1::Resource;
use serde_json::json;
use tonic::transport::{Certificate, Identity, ServerTlsConfig};

use super::receiver::Receiver;
use super::{PATIENCE, Traced, object, owned, until};

const COMMON: [(&str, &str); 7] = [
    ("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20secret, x-team = a"),
    ("OTEL_EXPORTER_OTLP_LOGS_HEADERS", "x-team=b"),
    ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
    ("OTEL_SERVICE_NAME", "jobs"),
    ("OTEL_RESOURCE_ATTRIBUTES", "service.name=other,site=Z%C3%BCrich%2C1"),
    ("OTEL_METRIC_EXPORT_INTERVAL", "500"),
    ("OTEL_BLRP_SCHEDULE_DELAY", "50"),
];

#[tokio::test(flavor = "multi_thread")]
async fn all_three_signals_go_over_http_to_the_paths_under_one_endpoint() {
    let (receiver, began) = (Receiver::default(), wall_clock());
    let endpoint = format!("http://{}/otlp/", receiver.http().await);
    let traced = Traced::with(receiver, &[&COMMON[..], &[("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint)]].concat()).await;
    look_at_all(traced, began, "/otlp/v1/", ["application/x-protobuf", "content-encoding"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_three_signals_go_over_grpc_with_certificates_on_both_sides() {
    let (receiver, began, folder) = (Receiver::default(), wall_clock(), tempfile::tempdir().unwrap());
    let (dir, hosts) = (folder.path(), ["127.0.0.1".to_owned()]);
    let authority = certs::init_ca(dir).unwrap().cert;
    let (server, client) = (certs::node_cert(dir, 8, &hosts).unwrap(), certs::node_cert(dir, 9, &hosts).unwrap());
    let read = |path| std::fs::read(path).unwrap();
    let tls = ServerTlsConfig::new()
        .identity(Identity::from_pem(read(&server.cert), read(&server.key)))
        .client_ca_root(Certificate::from_pem(read(&authority)));
    let endpoint = receiver.grpc(Some(tls)).await.to_string();
    let own = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", authority.to_str().unwrap()),
        ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", client.cert.to_str().unwrap()),
        ("OTEL_EXPORTER_OTLP_CLIENT_KEY", client.key.to_str().unwrap()),
    ];
    let traced = Traced::with(receiver, &[&COMMON[..], &own].concat()).await;
    look_at_all(traced, began, "", ["application/grpc", "grpc-encoding"]).await;
}

async fn look_at_all(mut traced: Traced, began: u64, prefix: &str, [content_type, coding]: [&str; 2]) {
    let id = traced.enqueue(json!({ "queue": "q" })).await;
    traced.enqueue(json!({ "queue": "q" })).await;
    traced.work("q").await;
    traced.spans_of(&id, 4).await;
    look_at_metrics(&traced, began).await;
    // What a node says last is sent too.
    traced.procs.nodes[0].terminate().unwrap();
    assert!(traced.procs.nodes[0].ended(PATIENCE).await.unwrap().unwrap().success());
    assert!(!traced.procs.nodes[0].said().contains("secret"));

    let got = traced.receiver.0.lock();
    let paths: BTreeSet<_> = got.heads.iter().map(|(path, _)| path.clone()).collect();
    assert_eq!(paths, ["traces", "metrics", "logs"].map(|signal| format!("{prefix}{signal}")).into());
    for (path, headers) in &got.heads {
        let said = |name| headers.get(name).map(|value| value.to_str().unwrap());
        let own = if path.ends_with("logs") { [None, Some("b")] } else { [Some("Bearer secret"), Some("a")] };
        assert_eq!([said("authorization"), said("x-team")], own);
        assert_eq!([said("content-type"), said(coding)], [Some(content_type), Some("gzip")]);
        assert_eq!(said("user-agent"), Some(concat!("bravo/", env!("CARGO_PKG_VERSION"))));
    }
    for of in &got.traces {
        node_of(of.resource.as_ref(), of.scope_spans[0].scope.as_ref());
    }
    let first = got.logs.iter().filter(|of| node_of(of.resource.as_ref(), of.scope_logs[0].scope.as_ref()) == 1);
    let lines: Vec<_> = first.flat_map(|of| &of.scope_logs[0].log_records).collect();
    let place = |message: &str| {
        let body = Some(any_value::Value::StringValue(message.into()));
        lines.iter().position(|line| line.body.as_ref().unwrap().value == body).unwrap()
    };
    assert!(place("starting") == 0 && place("serving") < place("stopping"));
    let line = lines[place("stopping")];
    assert_eq!(object(&line.attributes), json!({ "node": 1, "bravo.module": "bravo_daemon::run" }));
    assert_eq!((line.severity_number, line.severity_text.as_str()), (9, "INFO"));
    assert!((began..=wall_clock()).contains(&(line.time_unix_nano / 1_000_000)));
    assert_eq!(line.observed_time_unix_nano, line.time_unix_nano);
}

/// The node that sent something, once all that it says of itself is looked at.
fn node_of(resource: Option<&Resource>, scope: Option<&InstrumentationScope>) -> u64 {
    let (said, version) = (object(&resource.unwrap().attributes), env!("CARGO_PKG_VERSION"));
    let node = super::text(&said["bravo.node"]);
    let expected = json!({
        "service.name": "jobs", "service.version": version, "service.instance.id": format!("faults-{node}"),
        "bravo.cluster": "faults", "bravo.node": node, "site": "Zürich,1",
    });
    assert_eq!(said, expected);
    assert_eq!(
        scope,
        Some(&InstrumentationScope { name: "bravo".into(), version: version.into(), ..Default::default() })
    );
    node.parse().unwrap()
}

async fn look_at_metrics(traced: &Traced, began: u64) {
    let named = |of: &ResourceMetrics, name: &str| -> Option<Metric> {
        of.scope_metrics[0].metrics.iter().find(|metric| metric.name == name).cloned()
    };
    let has_acked = |of: &&ResourceMetrics| match named(of, "bravo_jobs_acked_total").and_then(|metric| metric.data) {
        Some(Data::Sum(sum)) => sum.data_points.iter().any(|point| point.value == Some(AsDouble(1.0))),
        _ => false,
    };
    let all = until("metrics", async || traced.receiver.0.lock().metrics.iter().find(has_acked).cloned()).await;
    node_of(all.resource.as_ref(), all.scope_metrics[0].scope.as_ref());
    let are_sound = |since: u64, at: u64| began * 1_000_000 <= since && since < at && at <= wall_clock() * 1_000_000;
    for metric in &all.scope_metrics[0].metrics {
        let declared = METRICS.iter().find(|declared| declared.name == metric.name).unwrap();
        assert_eq!(metric.description, declared.doc.trim());
        match (declared.kind, metric.data.as_ref().unwrap()) {
            (MetricKind::Gauge, Data::Gauge(gauge)) => {
                assert!(gauge.data_points.iter().all(|point| are_sound(began * 1_000_000, point.time_unix_nano)));
            }
            (MetricKind::Counter, Data::Sum(sum)) => {
                assert_eq!((sum.is_monotonic, sum.aggregation_temporality), (true, 2));
                assert!(
                    sum.data_points.iter().all(|point| are_sound(point.start_time_unix_nano, point.time_unix_nano))
                );
            }
            (MetricKind::Histogram(buckets), Data::Histogram(histogram)) => {
                assert_eq!(histogram.aggregation_temporality, 2);
                for point in &histogram.data_points {
                    assert!(are_sound(point.start_time_unix_nano, point.time_unix_nano));
                    assert_eq!(point.explicit_bounds, buckets.bounds());
                    assert_eq!(point.bucket_counts.len(), buckets.bounds().len() + 1);
                    assert_eq!(point.bucket_counts.iter().sum::<u64>(), point.count);
                    assert_eq!(point.attributes.len(), declared.labels.len());
                    let lower = [0.0].iter().chain(buckets.bounds()).zip(&point.bucket_counts);
                    assert!(point.sum.unwrap() >= lower.map(|(bound, count)| bound * *count as f64).sum::<f64>());
                }
            }
            other => panic!("{other:?}"),
        }
    }
    let units = ["bravo_queue_jobs", "bravo_log_fsync_seconds", "bravo_disk_free_bytes", "bravo_build_info"];
    assert_eq!(units.map(|name| named(&all, name).unwrap().unit), ["{jobs}", "s", "By", ""]);
    let Some(Data::Gauge(jobs)) = named(&all, "bravo_queue_jobs").unwrap().data else { panic!("no gauge") };
    let ready = jobs.data_points.iter().find(|at| object(&at.attributes) == json!({ "queue": "q", "state": "ready" }));
    assert_eq!(ready.unwrap().value, Some(AsDouble(1.0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_switched_off_or_not_understood_is_not_sent_and_the_node_serves() {
    let receiver = Receiver::default();
    let endpoint = format!("http://{}", receiver.http().await);
    let mut procs = bravo_tests::process::Procs::prepare(Default::default()).await.unwrap();
    let variables: [&[_]; 3] = [
        &[("OTEL_SDK_DISABLED", "TRUE")],
        &[
            ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/json"),
            ("OTEL_EXPORTER_OTLP_METRICS_HEADERS", "secret"),
            ("OTEL_LOGS_EXPORTER", "console"),
        ],
        &[("OTEL_TRACES_EXPORTER", "none"), ("OTEL_METRICS_EXPORTER", "none"), ("OTEL_BLRP_MAX_QUEUE_SIZE", "-1")],
    ];
    for (node, own) in procs.nodes.iter_mut().zip(variables) {
        node.env = owned(&[own, &[("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint)]].concat());
    }
    procs.start_all().unwrap();
    procs.ready(PATIENCE).await.unwrap();
    let mut traced = Traced { procs, receiver };
    traced.enqueue(json!({ "queue": "q" })).await;
    traced.work("q").await;
    traced.procs.nodes.iter().for_each(|node| node.terminate().unwrap());
    for node in &mut traced.procs.nodes {
        assert!(node.ended(PATIENCE + Duration::from_secs(60)).await.unwrap().is_some());
    }
    let got = traced.receiver.0.lock();
    assert!(!got.logs.is_empty() && got.heads.iter().all(|(path, _)| path == "/v1/logs"));
    assert!(got.logs.iter().all(|of| object(&of.resource.as_ref().unwrap().attributes)["bravo.node"] == "3"));
    let said: Vec<_> = traced.procs.nodes.iter().map(|node| node.said()).collect();
    for warning in
        ["TRACES_PROTOCOL: http/protobuf or grpc", "METRICS_HEADERS: name=value", "LOGS_EXPORTER: otlp or none"]
    {
        assert!(said[1].contains(warning), "{warning}");
    }
    assert!(!said[1].contains("secret") && said[2].contains("OTEL_BLRP_MAX_QUEUE_SIZE: a number"));
}
