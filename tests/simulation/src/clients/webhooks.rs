//! Webhooks that are made under faults: each event after the answer arrives, and always under the same id.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use http::{HeaderValue, Method, Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::text;
use super::{Api, Crew};
use crate::plan::rest;
use crate::verdict::{broken, count, note};
use crate::world;

const QUEUE: &str = "watched";
const DELIVERIES: &str = "bravo.webhooks";
const EVENTS: [&str; 2] = ["job.enqueued", "job.cancelled"];

/// A job, and what happened to it.
type Event = (String, String);

pub(super) struct Webhooks {
    api: Api,
    expected: Mutex<Vec<Event>>,
    /// With their `webhook-id`.
    arrived: Mutex<BTreeMap<Event, HeaderValue>>,
}

fn receiver() -> SocketAddr {
    (world::address(world::CLIENTS), 8_080).into()
}

fn event(delivered: &Value) -> Event {
    (text(&delivered["data"]["job_id"]), text(&delivered["type"]))
}

impl Webhooks {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        Arc::new(Self { api: api.clone(), expected: Mutex::default(), arrived: Mutex::default() })
    }

    pub(super) async fn prepare(self: &Arc<Self>) -> anyhow::Result<()> {
        let listener = tokio::net::TcpListener::bind(receiver()).await?;
        let this = self.clone();
        let service = service_fn(move |request| this.clone().receive(request));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
            }
        });
        Ok(())
    }

    async fn receive(self: Arc<Self>, request: Request<Incoming>) -> anyhow::Result<Response<String>> {
        let id = &request.headers()["webhook-id"].clone();
        let body: Value = serde_json::from_slice(&request.into_body().collect().await?.to_bytes())?;
        count("deliveries to webhooks");
        note(format_args!("delivered as {id:?}: {body}"));
        if let Some(other) = self.arrived.lock().insert(event(&body), id.clone()).filter(|other| other != id) {
            broken("an event under two ids", format_args!("{:?}: {other:?} and {id:?}", event(&body)));
        }
        rest(0..100).await;
        Ok(Response::default())
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        let this = self.clone();
        crew.produce(0..1_500, move |number| this.clone().watch(format!("watched-{number}")));
    }

    async fn watch(self: Arc<Self>, project: String) {
        let webhook = json!({ "url": format!("http://{}/", receiver()), "events": EVENTS });
        self.api.must(Method::PUT, &format!("webhooks/all?project_id={project}"), &webhook, &project).await;
        for id in self.api.spread(&project, json!({ "queue": QUEUE, "project_id": project })).await {
            self.api.must(Method::POST, &format!("jobs/{id}/cancel"), &Value::Null, &id).await;
            self.expected.lock().extend(EVENTS.map(|name| (id.clone(), name.to_owned())));
        }
    }

    fn missing(&self) -> Vec<Event> {
        self.expected.lock().iter().filter(|event| !self.arrived.lock().contains_key(event)).cloned().collect()
    }

    /// Waits for deliveries that are under way. One that is put off may come minutes later, and counts as kept.
    pub(super) async fn judge(&self) {
        self.expected.lock().iter().for_each(|_| count("events for webhooks"));
        while !self.missing().is_empty() {
            let counts = self.api.get(&format!("queues/{DELIVERIES}?consistency=linearizable")).await.body;
            let jobs = |state: &str| counts[state].as_u64().unwrap_or(0) as usize;
            if jobs("ready") + jobs("leased") == 0 {
                if self.missing().len() > jobs("scheduled") {
                    broken("an event is not delivered", format_args!("{:?}", self.missing()));
                }
                return;
            }
            rest(500..1_000).await;
        }
    }
}
