//! The service of streams.

use std::time::Duration;

use bravo_api::convert::streams;
use bravo_api::problem::status_of;
use bravo_api::proto;
use bravo_api::proto::follow_response::Event;
use bravo_api::proto::streams_server::Streams;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tonic::{Request, Response, Status};

use super::jobs::Answered;
use super::memory::{Node, State};

/// How long a reader waits before it hears that there is nothing new.
const WAIT: Duration = Duration::from_secs(10);

#[tonic::async_trait]
impl Streams for Node {
    type FollowStream = BoxStream<'static, Result<proto::FollowResponse, Status>>;

    async fn emit(&self, request: Request<proto::EmitRequest>) -> Answered<proto::EmitResponse> {
        let (id, events) = streams::emit(request.into_inner()).map_err(status_of)?;
        self.state.lock().told.entry(id.to_string()).or_default().extend(events);
        self.changed.send_replace(());
        Ok(Response::new(proto::EmitResponse {}))
    }

    /// Ends behind the events that are there, and the reader asks again. So time skips only while a test waits for an event,
    /// and not while it answers the question that the last one announced.
    async fn follow(&self, request: Request<proto::FollowRequest>) -> Answered<Self::FollowStream> {
        let proto::FollowRequest { id, cursor } = request.into_inner();
        let from: usize = cursor.parse().unwrap_or(0);
        let has_more = |state: &State| state.told.get(&id).is_some_and(|told| told.len() > from);
        let job = self.0.wait_for(&id, WAIT, has_more).await.map_err(status_of)?;
        let told = self.state.lock().told.get(&id).and_then(|told| told.get(from..)).unwrap_or_default().to_vec();
        let end = job.state.0.is_final().then(|| Event::Ended(proto::JobState::from(job.state.0).into()));
        let last = proto::FollowResponse { cursor: (from + told.len()).to_string(), event: end };
        let events = told.into_iter().zip(from + 1..).map(|(emitted, place)| proto::FollowResponse {
            cursor: place.to_string(),
            event: Some(Event::Emitted(emitted)),
        });
        Ok(Response::new(stream::iter(events.chain([last]).map(Ok)).boxed()))
    }
}
