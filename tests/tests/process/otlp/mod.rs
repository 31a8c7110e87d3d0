//! What nodes send to a receiver of OpenTelemetry.

mod jobs;
mod receiver;
mod signals;
mod troubles;
mod workflows;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bravo_tests::process::{Options, Procs};
use http::Method;
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::{Value, json};

use receiver::Receiver;

const PATIENCE: Duration = Duration::from_secs(60);
/// The span of the producer.
const CALLER: &str = "00f067aa0ba902b7";

/// Three nodes with one partition, and where they send to.
struct Traced {
    procs: Procs,
    receiver: Receiver,
}

impl Traced {
    /// Sends spans alone, and soon.
    async fn start(protocol: &str, more: &[(&str, &str)]) -> Self {
        let receiver = Receiver::default();
        let address = if protocol == "grpc" { receiver.grpc(None).await } else { receiver.http().await };
        let endpoint = format!("http://{address}/spans");
        let own = [
            ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", endpoint.as_str()),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
            ("OTEL_BSP_SCHEDULE_DELAY", "50"),
        ];
        Self::with(receiver, &[&own, more].concat()).await
    }

    async fn with(receiver: Receiver, variables: &[(&str, &str)]) -> Self {
        let options = Options { partitions: 1, env: vec![owned(variables); 3], ..Options::default() };
        Self { procs: Procs::start(options).await.unwrap(), receiver }
    }

    fn running(&self) -> Vec<SocketAddr> {
        self.procs.nodes.iter().filter(|node| node.runs()).map(|node| node.public).collect()
    }

    async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Value {
        let answer = self.procs.rest.insist(&self.running(), method, &format!("/api/v1/{path}"), body).await.unwrap();
        assert!(answer.is_ok(), "{path}: {answer:?}");
        answer.body
    }

    async fn get(&self, path: &str) -> Value {
        self.call(Method::GET, path, None).await
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        self.call(Method::POST, path, Some(&body).filter(|body| !body.is_null())).await
    }

    async fn enqueue(&self, job: Value) -> String {
        text(&self.post("jobs", job).await["jobs"][0]["id"])
    }

    /// The next job of a queue.
    async fn lease(&self, queue: &str, lease_ms: u64) -> Value {
        let asked = json!({ "worker_id": "ann", "max": 1, "wait_ms": 1_000, "lease_ms": lease_ms });
        let leased = async || self.post(&format!("queues/{queue}/lease"), asked.clone()).await["jobs"].get(0).cloned();
        until("a job", leased).await
    }

    /// Acks, nacks or parks it.
    async fn settle(&self, job: &Value, how: &str, mut body: Value) {
        body["lease_token"] = job["lease_token"].clone();
        body["id"] = job["id"].clone();
        let answer = self.post(&format!("jobs/{how}"), json!({ format!("{how}s"): [body] })).await;
        assert_eq!(answer["results"][0]["ok"], true, "{answer}");
    }

    async fn work(&self, queue: &str) {
        self.settle(&self.lease(queue, 600_000).await, "ack", json!({})).await;
    }

    /// The spans that are about a job or a workflow, once there are so many.
    async fn spans_of(&self, id: &str, count: usize) -> Vec<Span> {
        let is_its = |span: &Span| {
            let said = object(&span.attributes);
            *said.get("messaging.message.id").unwrap_or(&said["workflow.id"]) == id
        };
        let found = || self.receiver.spans().into_iter().filter(is_its).collect::<Vec<_>>();
        let spans = until(id, async || Some(found()).filter(|spans| spans.len() >= count)).await;
        assert_eq!(spans.len(), count, "{:?}", names(&spans));
        spans
    }

    /// The sum of a series over all nodes.
    async fn counted(&self, series: &str) -> u64 {
        let mut sum = 0;
        for node in self.running() {
            let text = self.procs.rest.text(node, "/metrics").await.unwrap();
            sum += text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse::<u64>().ok()).unwrap();
        }
        sum
    }
}

async fn until<T>(what: &str, found: impl AsyncFn() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = found().await {
            return found;
        }
        assert!(Instant::now() < deadline, "in vain: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn owned(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn traceparent(trace: u128, flags: u8) -> String {
    format!("00-{trace:032x}-{CALLER}-{flags:02x}")
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Attributes, of which no two have one key.
fn object(attributes: &[KeyValue]) -> Value {
    let member = |attribute: &KeyValue| {
        let value = match attribute.value.clone().unwrap().value.unwrap() {
            any_value::Value::StringValue(text) => json!(text),
            any_value::Value::IntValue(number) => json!(number),
            any_value::Value::BoolValue(flag) => json!(flag),
            other => panic!("{other:?}"),
        };
        (attribute.key.clone(), value)
    };
    let members: serde_json::Map<_, _> = attributes.iter().map(member).collect();
    assert_eq!(members.len(), attributes.len());
    members.into()
}

/// Their names, with the reason of a wait and the outcome of a lease.
fn names(spans: &[Span]) -> Vec<String> {
    let name = |span: &Span| {
        let said = object(&span.attributes);
        let more = said["bravo.why"].as_str().or(said["bravo.outcome"].as_str()).or(said["workflow.status"].as_str());
        more.map_or_else(|| span.name.clone(), |more| format!("{}: {more}", span.name))
    };
    spans.iter().map(name).collect()
}

/// The message of a span's error.
fn error(span: &Span) -> Option<&str> {
    span.status.as_ref().inspect(|status| assert_eq!(status.code, 2)).map(|status| status.message.as_str())
}
