//! Receivers that are busy, hang or refuse.

use serde_json::json;

use super::receiver::{Mood, Receiver};
use super::{PATIENCE, Traced, until};

const SENT: &str = r#"bravo_otlp_sent_total{signal="traces"}"#;
const FULL: &str = r#"bravo_otlp_dropped_total{signal="traces",reason="queue_full"}"#;
const REJECTED: &str = r#"bravo_otlp_dropped_total{signal="traces",reason="rejected"}"#;

#[tokio::test(flavor = "multi_thread")]
async fn work_goes_on_whatever_the_receiver_does_and_each_span_is_sent_or_counted_as_lost() {
    for protocol in ["grpc", "http/protobuf"] {
        let variables = [("OTEL_BSP_MAX_QUEUE_SIZE", "8"), ("OTEL_EXPORTER_OTLP_TIMEOUT", "3000")];
        let traced = Traced::start(protocol, &variables).await;
        let got = &traced.receiver.0;
        let job = async || {
            let id = traced.enqueue(json!({ "queue": "q" })).await;
            traced.work("q").await;
            id
        };
        let settled = async |spans| {
            let counts =
                async || [traced.counted(SENT).await, traced.counted(FULL).await, traced.counted(REJECTED).await];
            until("all are counted", async || Some(counts().await).filter(|all| all.iter().sum::<u64>() == spans)).await
        };

        for mood in [Mood::IsBusy, Mood::Hangs] {
            got.lock().mood = mood;
            got.lock().tries = 0;
            let id = job().await;
            until("a second try", async || (got.lock().tries > 1).then_some(())).await;
            got.lock().mood = Mood::Takes;
            traced.spans_of(&id, 4).await;
        }
        assert_eq!(settled(8).await, [8, 0, 0]);
        let said: String = traced.procs.nodes.iter().map(|node| node.said()).collect();
        assert!(said.contains("receiver does not take all") && said.contains("receiver takes all again"));

        got.lock().mood = Mood::Refuses;
        job().await;
        assert_eq!(settled(12).await, [8, 0, 4]);

        got.lock().mood = Mood::RefusesOne;
        got.lock().tries = 0;
        job().await;
        let [_, _, rejected] = settled(16).await;
        assert_eq!(rejected, 4 + got.lock().tries as u64);

        got.lock().mood = Mood::Hangs;
        for _ in 0..20 {
            job().await;
        }
        got.lock().mood = Mood::Takes;
        let [_, full, _] = settled(96).await;
        assert!(full >= 32, "{full}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_answer_counts_and_a_long_pause_loses_nothing() {
    let mut traced = Traced::start("http/protobuf", &[]).await;
    let got = traced.receiver.0.clone();
    got.lock().mood = Mood::Talks;
    traced.enqueue(json!({ "queue": "q" })).await;
    traced.work("q").await;
    until("all are counted", async || (traced.counted(SENT).await == 4).then_some(())).await;

    got.lock().mood = Mood::IsSpent;
    got.lock().tries = 0;
    let id = traced.enqueue(json!({ "queue": "q" })).await;
    traced.work("q").await;
    until("a try", async || (got.lock().tries > 0).then_some(())).await;
    got.lock().mood = Mood::Takes;
    // A node that stops tries once more, whatever its pause.
    stop(&mut traced).await;
    traced.spans_of(&id, 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_sends_its_metrics() {
    let receiver = Receiver::default();
    let endpoint = format!("http://{}/metrics", receiver.http().await);
    let variables = [("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", &*endpoint), ("OTEL_METRIC_EXPORT_INTERVAL", "3600000")];
    let mut traced = Traced::with(receiver, &variables).await;
    assert!(traced.receiver.0.lock().metrics.is_empty());
    stop(&mut traced).await;
    assert!(!traced.receiver.0.lock().metrics.is_empty());
}

async fn stop(traced: &mut Traced) {
    traced.procs.nodes.iter().for_each(|node| node.terminate().unwrap());
    for node in &mut traced.procs.nodes {
        node.ended(PATIENCE).await.unwrap().expect("it does not stop");
    }
}
