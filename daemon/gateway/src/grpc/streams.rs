//! `bravo.v1.Streams`.

use std::sync::Arc;

use bravo_api::convert::streams as checked;
use bravo_api::problem::status_of;
use bravo_api::proto::{self, streams_server::Streams};
use bravo_model::Refusal;
use futures_util::stream::{self, BoxStream};
use tonic::{Request, Response, Status};

use super::implement::implement;
use super::{Api, call_of, unary, until_over};
use crate::app::App;
use crate::call::Call;
use crate::front::InFlight;
use crate::service::streams::{self, Follow};

pub(super) const EMIT: &str = "/bravo.v1.Streams/Emit";

implement!(
    /// What runs tell those who watch them.
    impl Streams for Api {
        type FollowStream = BoxStream<'static, Result<proto::FollowResponse, Status>>;

        async fn emit(&self, request: Request<proto::EmitRequest>) -> Result<Response<proto::EmitResponse>, Status> {
            let call = call_of(&request)?;
            unary(&call, emit(&self.app, &call, request.into_inner())).await
        }

        async fn follow(&self, request: Request<proto::FollowRequest>) -> Result<Response<Self::FollowStream>, Status> {
            let call = call_of(&request)?;
            let in_flight = request.extensions().get::<InFlight>().cloned();
            let message = request.into_inner();
            let cursor = Some(message.cursor.as_str()).filter(|cursor| !cursor.is_empty());
            let id = message.id.parse().map_err(status_of)?;
            let follow = Follow::start(&self.app, &call, id, ("cursor", cursor)).await.map_err(status_of)?;
            // It only waits from here on.
            if let Some(in_flight) = in_flight {
                in_flight.leave();
            }
            let events = stream::unfold(follow, |follow| async move {
                let mut follow = follow?;
                Some((follow.next().await?, Some(follow)))
            });
            Ok(Response::new(until_over(self, &call, events)))
        }
    }
);

/// `Emit`, by itself or on a worker's stream: a key is the same in both.
pub(super) async fn emit(
    app: &Arc<App>,
    call: &Call,
    request: proto::EmitRequest,
) -> Result<proto::EmitResponse, Refusal> {
    let (call, token) = (call.keyed(EMIT, &request.idempotency_key)?, request.lease_token);
    let (id, events) = checked::emit(request)?;
    streams::emit(app, &call, (id, token), events).await?;
    Ok(proto::EmitResponse {})
}
