//! What runs tell those who watch them, from any node.

use std::net::SocketAddr;

use bravo_api::proto;
use bravo_api::proto::emitted::What;
use bravo_api::proto::follow_response::Event as Told;
use bravo_api::proto::streams_client::StreamsClient;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::access::{ask_with, key};
use crate::events::{Event, Stream};
use crate::grpc::channel;
use crate::harness::{Answer, call_at, empty_cluster, nodes, until_spread};

/// A run that a worker holds, at one of the nodes.
struct Held {
    nodes: Vec<SocketAddr>,
    id: String,
    token: u64,
}

impl Held {
    async fn new(nodes: &[SocketAddr], queue: &str) -> Self {
        let job = json!({"queue": queue, "project_id": "told"}).to_string();
        let id = call_at(nodes[0], Method::POST, "/api/v1/jobs", &[], job).await.ok()["jobs"][0]["id"].take();
        let mut held = Self { nodes: nodes.to_vec(), id: id.as_str().unwrap().into(), token: 0 };
        held.lease(queue).await;
        held
    }

    async fn lease(&mut self, queue: &str) {
        let asked = json!({"worker_id": "w", "wait_ms": 10_000}).to_string();
        let leased = self.post(0, &format!("/api/v1/queues/{queue}/lease"), asked).await.ok();
        assert_eq!(leased["jobs"][0]["id"], self.id.as_str());
        self.token = leased["jobs"][0]["lease_token"].as_u64().unwrap();
    }

    async fn post(&self, node: usize, path: &str, body: String) -> Answer {
        call_at(self.nodes[node], Method::POST, path, &[], body).await
    }

    fn path(&self) -> String {
        format!("/api/v1/jobs/{}/stream", self.id)
    }

    /// The worker tells it at this node.
    async fn emit(&self, node: usize, events: Value) -> Answer {
        self.post(node, &self.path(), json!({"lease_token": self.token, "events": events}).to_string()).await
    }

    async fn ack(&self) {
        let ack = json!({"acks": [{"id": self.id, "lease_token": self.token}]}).to_string();
        assert_eq!(self.post(0, "/api/v1/jobs/ack", ack).await.ok()["results"][0]["ok"], true);
    }

    async fn watch(&self, node: usize, last: Option<&str>) -> Stream {
        Stream::at(self.nodes[node], &self.path(), last).await
    }
}

fn said(event: &Event) -> String {
    let text = |name: &str| event.data[name].as_str().unwrap_or_default().to_owned();
    match event.name.as_str() {
        "data" => text("data"),
        "end" => format!("end {}", text("state")),
        name => name.to_owned(),
    }
}

/// What is told up to the end.
async fn rest(mut stream: Stream) -> Vec<String> {
    let mut all = Vec::new();
    while all.last().is_none_or(|last: &String| !last.starts_with("end")) {
        all.push(said(&stream.next().await));
    }
    all
}

#[tokio::test]
async fn what_a_run_tells_is_heard_at_every_node_and_goes_on_at_another_one() {
    let run = Held::new(nodes(), "told").await;
    let mut watching = [run.watch(0, None).await, run.watch(1, None).await, run.watch(2, None).await];
    run.emit(0, json!([{"step": "s", "reset": true}, {"step": "s", "data": "a"}])).await.ok();
    let mut last = String::new();
    for stream in &mut watching {
        let reset = stream.next().await;
        assert_eq!((reset.name.as_str(), &reset.data), ("reset", &json!({"step": "s"})));
        let event = stream.next().await;
        assert_eq!((event.name.as_str(), &event.data), ("data", &json!({"step": "s", "data": "a"})));
        last = event.id;
    }
    run.emit(1, json!([{"step": "s", "data": "b"}])).await.ok();
    run.emit(2, json!([{"step": "s", "data": "c"}])).await.ok();
    let [back, late] = [run.watch(1, Some(&last)).await, run.watch(2, None).await];
    run.ack().await;
    assert_eq!(rest(back).await, ["b", "c", "end succeeded"]);
    assert_eq!(rest(late).await, ["reset", "a", "b", "c", "end succeeded"]);
    for stream in watching {
        assert_eq!(rest(stream).await, ["b", "c", "end succeeded"]);
    }
    let mut over = run.watch(0, Some(&last)).await;
    assert_eq!((said(&over.next().await), said(&over.next().await)), ("b".into(), "c".into()));
    let end = over.next().await;
    let again = call_at(nodes()[1], Method::GET, &run.path(), &[("last-event-id", end.id.as_str())], "").await;
    assert_eq!(again.status, StatusCode::NO_CONTENT, "browsers come back until they hear this");
}

#[tokio::test]
async fn only_who_holds_a_run_tells_something_in_its_name() {
    let run = Held::new(nodes(), "told-fenced").await;
    let late = Held { nodes: nodes().to_vec(), id: run.id.clone(), token: run.token + 1 };
    let event = || json!([{"step": "s", "data": 1}]);
    assert_eq!(late.emit(0, event()).await.code(), "lease_lost");
    let foreign = key(Some("others"), &["work"]).await;
    let body = json!({"lease_token": run.token, "events": event()}).to_string();
    assert_eq!(ask_with(&foreign, Method::POST, &run.path(), &[], body).await.code(), "not_found");
    assert_eq!(ask_with(&foreign, Method::GET, &run.path(), &[], "").await.code(), "not_found");
    assert_eq!(run.emit(0, json!([])).await.code(), "invalid_argument");
    assert_eq!(run.emit(0, json!([{"step": "s", "date": 1}])).await.code(), "invalid_argument");
    let strange = call_at(nodes()[0], Method::GET, &run.path(), &[("last-event-id", "x")], "").await;
    assert_eq!(strange.code(), "invalid_argument");
    run.ack().await;
    assert_eq!(run.emit(0, event()).await.code(), "lease_lost");
    assert_eq!(rest(run.watch(2, None).await).await, ["end succeeded"], "nothing of all this was told");
}

#[tokio::test]
async fn when_another_node_comes_to_lead_who_watches_hears_that_something_is_missed_and_then_goes_on() {
    let (nodes, cluster) = empty_cluster().await;
    until_spread(nodes[0]).await;
    // A limit keeps the queue's jobs in one partition.
    call_at(nodes[0], Method::PUT, "/api/v1/queues/told-on", &[], json!({"max_in_flight": 10}).to_string()).await.ok();
    let run = Held::new(&nodes, "told-on").await;
    let mut unwatched = Held::new(&nodes, "told-on").await;
    unwatched.emit(0, json!([{"step": "s", "data": "lost"}])).await.ok();
    let mut watching = [run.watch(0, None).await, run.watch(1, None).await, run.watch(2, None).await];
    run.emit(0, json!([{"step": "s", "data": "a"}])).await.ok();
    for stream in &mut watching {
        assert_eq!(said(&stream.next().await), "a");
    }
    let partition: u16 = run.id.parse::<bravo_api::JobId>().unwrap().partition;
    let group = bravo_common::ids::partition_group(partition);
    let leader = cluster.group(group).unwrap().replica.leader().unwrap();
    let to = leader % 3 + 1;
    let body = json!({"partition": partition, "to": to}).to_string();
    run.post(0, "/api/v1/cluster/transfer", body).await.ok();
    for stream in &mut watching {
        assert_eq!(said(&stream.next().await), "missed");
    }
    run.emit(1, json!([{"step": "s", "data": "b"}])).await.ok();
    run.ack().await;
    for stream in watching {
        assert_eq!(rest(stream).await, ["b", "end succeeded"]);
    }
    assert_eq!(rest(run.watch(0, None).await).await, ["missed", "b", "end succeeded"]);

    let nack = json!({"nacks": [{"id": unwatched.id, "lease_token": unwatched.token, "retry_in_ms": 0}]});
    unwatched.post(0, "/api/v1/jobs/nack", nack.to_string()).await.ok();
    unwatched.lease("told-on").await;
    assert_eq!(said(&unwatched.watch(0, None).await.next().await), "missed", "a new lease does not hide the loss");
}

#[tokio::test]
async fn the_same_is_told_and_heard_over_grpc() {
    let run = Held::new(nodes(), "told-grpc").await;
    let (mut worker, mut watcher) = (StreamsClient::new(channel(0).await), StreamsClient::new(channel(1).await));
    let asked = proto::FollowRequest { id: run.id.clone(), cursor: String::new() };
    let mut heard = watcher.follow(asked.clone()).await.unwrap().into_inner();
    let event = |what| proto::Emitted { step: "s".into(), what: Some(what) };
    let events = vec![event(What::Reset(true)), event(What::Data("[1.0]".into()))];
    let emit = proto::EmitRequest {
        id: run.id.clone(),
        lease_token: run.token,
        events: events.clone(),
        idempotency_key: "once".into(),
    };
    worker.emit(emit.clone()).await.unwrap();
    worker.emit(emit).await.unwrap();
    run.ack().await;
    let mut all = Vec::new();
    while let Some(message) = heard.message().await.unwrap() {
        all.push(message);
    }
    let ended = Told::Ended(proto::JobState::Succeeded.into());
    let [first, second]: [proto::Emitted; 2] = events.try_into().unwrap();
    let told: Vec<Told> = all.iter().filter_map(|message| message.event.clone()).collect();
    assert_eq!(told, [Told::Emitted(first), Told::Emitted(second.clone()), ended.clone()]);
    let cursor = all[0].cursor.clone();
    let mut back = watcher.follow(proto::FollowRequest { cursor, ..asked }).await.unwrap().into_inner();
    for event in [Told::Emitted(second), ended] {
        assert_eq!(back.message().await.unwrap().unwrap().event, Some(event));
    }
    assert_eq!(back.message().await.unwrap(), None);
}

#[tokio::test]
async fn a_step_that_a_later_lease_does_in_silence_is_reset_and_one_that_was_done_is_not() {
    let mut run = Held::new(nodes(), "told-silent").await;
    let write = async |run: &Held, key: &str| {
        let journal = json!({"id": run.id, "lease_token": run.token, "entries": [{"key": key, "value": 1}]});
        let written = run.post(1, "/api/v1/jobs/journal", json!({"journals": [journal]}).to_string()).await.ok();
        assert_eq!(written["results"][0]["ok"], true);
    };
    let mut early = run.watch(1, None).await;
    run.emit(0, json!([{"step": "done", "data": "a"}, {"step": "cut", "data": "b"}])).await.ok();
    write(&run, "done").await;
    let nack = json!({"nacks": [{"id": run.id, "lease_token": run.token, "retry_in_ms": 0}]});
    run.post(0, "/api/v1/jobs/nack", nack.to_string()).await.ok();
    run.lease("told-silent").await;
    write(&run, "cut").await;
    assert_eq!((said(&early.next().await), said(&early.next().await)), ("a".into(), "b".into()));
    let reset = early.next().await;
    assert_eq!((reset.name.as_str(), &reset.data), ("reset", &json!({"step": "cut"})));
    run.ack().await;
    assert_eq!(rest(early).await, ["end succeeded"]);
    assert_eq!(rest(run.watch(2, None).await).await, ["a", "b", "reset", "end succeeded"]);
}
