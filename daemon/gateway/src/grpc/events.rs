//! `bravo.v1.Events`.

use bravo_api::problem::status_of;
use bravo_api::proto::{self, events_server::Events};
use futures_util::stream::{self, BoxStream};
use tonic::{Request, Response, Status};

use super::implement::implement;
use super::{Api, call_of, until_over};
use crate::front::InFlight;
use crate::service::events::Watch;

implement!(
    /// What happens, as a stream.
    impl Events for Api {
        type WatchStream = BoxStream<'static, Result<proto::WatchResponse, Status>>;

        async fn watch(&self, request: Request<proto::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
            let call = call_of(&request)?;
            let in_flight = request.extensions().get::<InFlight>().cloned();
            let message = request.into_inner();
            let cursor = Some(message.cursor.as_str()).filter(|cursor| !cursor.is_empty());
            let watch = Watch::start(&self.app, &call.caller, &message.queue, &message.project_id, ("cursor", cursor));
            let watch = watch.await.map_err(status_of)?;
            // It only waits from here on.
            if let Some(in_flight) = in_flight {
                in_flight.leave();
            }
            let events = stream::unfold(watch, |mut watch| async move { Some((watch.next().await?, watch)) });
            Ok(Response::new(until_over(self, &call, events)))
        }
    }
);
