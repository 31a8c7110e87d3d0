//! gRPC: services that translate; what a call does is in `service`.

mod cluster;
mod enqueue_stream;
mod events;
mod implement;
mod jobs;
mod keda;
mod queues;
mod runs;
mod scaling;
mod schedules;
mod search;
mod streams;
mod templates;
mod webhooks;
mod work;
mod workflows;

use std::sync::Arc;

use axum::Router;
use bravo_api::keda::external_scaler_server::ExternalScalerServer;
use bravo_api::problem::{Rejection, status_of};
use bravo_api::proto::cluster_server::ClusterServer;
use bravo_api::proto::events_server::EventsServer;
use bravo_api::proto::jobs_server::JobsServer;
use bravo_api::proto::queues_server::QueuesServer;
use bravo_api::proto::runs_server::RunsServer;
use bravo_api::proto::scaling_server::ScalingServer;
use bravo_api::proto::schedules_server::SchedulesServer;
use bravo_api::proto::search_server::SearchServer;
use bravo_api::proto::streams_server::StreamsServer;
use bravo_api::proto::templates_server::TemplatesServer;
use bravo_api::proto::webhooks_server::WebhooksServer;
use bravo_api::proto::workflows_server::WorkflowsServer;
use bravo_api::{FILE_DESCRIPTOR_SET, MESSAGE_BYTES_MAX};
use bravo_common::telemetry::events::RequestShed;
use bravo_model::{Code, Refusal};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use prost::Message;
use tokio::sync::SemaphorePermit;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::server::HealthReporter;

use super::app::App;
use super::call::{Call, hash};

/// What is watched by `grpc.health.v1`: the node as a whole and each service.
const SERVICES: [&str; 14] = [
    "",
    "bravo.v1.Jobs",
    "bravo.v1.Runs",
    "bravo.v1.Streams",
    "bravo.v1.Queues",
    "bravo.v1.Cluster",
    "bravo.v1.Templates",
    "bravo.v1.Workflows",
    "bravo.v1.Search",
    "bravo.v1.Schedules",
    "bravo.v1.Webhooks",
    "bravo.v1.Events",
    "bravo.v1.Scaling",
    "externalscaler.ExternalScaler",
];

/// A service that takes and gives messages packed. The bound of a message counts when it is unpacked.
macro_rules! packs {
    ($service:expr, $bytes_max:expr) => {
        $service
            .max_decoding_message_size($bytes_max)
            .accept_compressed(CompressionEncoding::Gzip)
            .accept_compressed(CompressionEncoding::Zstd)
            .send_compressed(CompressionEncoding::Zstd)
            .send_compressed(CompressionEncoding::Gzip)
    };
}

/// The services of one gateway.
#[derive(Clone)]
struct Api {
    app: Arc<App>,
}

/// All services, and the reporter of their health.
pub(crate) fn router(app: Arc<App>) -> anyhow::Result<(Router, HealthReporter)> {
    let (reporter, health) = tonic_health::server::health_reporter();
    let max = usize::try_from(app.limits.request_body_bytes_max).unwrap_or(MESSAGE_BYTES_MAX).min(MESSAGE_BYTES_MAX);
    let api = Api { app };
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let routes = Routes::new(packs!(JobsServer::new(api.clone()), max).max_encoding_message_size(MESSAGE_BYTES_MAX))
        .add_service(packs!(RunsServer::new(api.clone()), max))
        .add_service(packs!(StreamsServer::new(api.clone()), max))
        .add_service(packs!(QueuesServer::new(api.clone()), max))
        .add_service(packs!(ClusterServer::new(api.clone()), max))
        .add_service(packs!(TemplatesServer::new(api.clone()), max))
        .add_service(packs!(WebhooksServer::new(api.clone()), max))
        .add_service(packs!(ScalingServer::new(api.clone()), max))
        .add_service(packs!(ExternalScalerServer::new(api.clone()), max))
        .add_service(packs!(EventsServer::new(api.clone()), max))
        .add_service(packs!(SearchServer::new(api.clone()), max))
        .add_service(packs!(SchedulesServer::new(api.clone()), max))
        .add_service(packs!(WorkflowsServer::new(api), max).max_encoding_message_size(usize::MAX))
        .add_service(bounded(health))
        .add_service(reflection().build_v1()?)
        // Python's client, and older ones of other languages, know no other version.
        .add_service(reflection().build_v1alpha()?);
    Ok((routes.prepare().into_axum_router(), reporter))
}

/// Health checks are small.
fn bounded<H: Health>(health: HealthServer<H>) -> HealthServer<H> {
    health.max_decoding_message_size(64 << 10)
}

/// Tells who watches whether this node serves.
pub(crate) async fn report(reporter: &HealthReporter, serves: bool) {
    let status = if serves { tonic_health::ServingStatus::Serving } else { tonic_health::ServingStatus::NotServing };
    for service in SERVICES {
        reporter.set_service_status(service, status).await;
    }
}

/// Tells who watches that this node takes its leave, and ends their streams: it would wait for them.
pub(crate) async fn farewell(mut reporter: HealthReporter) {
    report(&reporter, false).await;
    for service in SERVICES {
        reporter.clear_service_status(service).await;
    }
}

/// What the front noted of a request.
fn call_of<T>(request: &Request<T>) -> Result<Call, Status> {
    let missing = || status_of(Refusal::new(Code::Internal, "the request did not come through the front"));
    request.extensions().get::<Call>().cloned().ok_or_else(missing)
}

/// Bytes of one answer: clients take no more unless they are told otherwise.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// Answers one message, in time.
async fn unary<T: Message>(call: &Call, work: impl Future<Output = Result<T, Refusal>>) -> Result<Response<T>, Status> {
    unary_or_all_wrong(call, async { work.await.map_err(Rejection::from) }).await
}

/// Answers one message, in time; a refusal tells all that is wrong.
async fn unary_or_all_wrong<T: Message>(
    call: &Call,
    work: impl Future<Output = Result<T, Rejection>>,
) -> Result<Response<T>, Status> {
    match tokio::time::timeout_at(call.deadline.into(), work).await {
        Ok(Ok(answer)) if answer.encoded_len() > ANSWER_BYTES_MAX => {
            let bytes = answer.encoded_len();
            let detail =
                format!("the answer has {bytes} bytes, gRPC takes {ANSWER_BYTES_MAX}: ask for less, or by REST");
            Err(status_of(Refusal::new(Code::PayloadTooLarge, detail)))
        }
        Ok(Ok(answer)) => Ok(Response::new(answer)),
        Ok(Err(refusal)) => Err(status_of(refusal)),
        Err(_) => Err(status_of(Refusal::retry_after(
            Code::DeadlineExceeded,
            "the time that the call may take is over; the outcome is unknown: repeat with the same key",
            100,
        ))),
    }
}

/// What a stream tells, until there is no more of it. One that ends for another reason says why: the node takes its
/// leave, or the caller's key does not hold any more.
fn until_over<T: Send + 'static>(
    api: &Api,
    call: &Call,
    told: impl Stream<Item = T> + Send + 'static,
) -> BoxStream<'static, Result<T, Status>> {
    let (app, caller) = (api.app.clone(), call.caller.clone());
    let why = async move {
        let leaves = app.drain.is_cancelled().then(leaves);
        leaves.or_else(|| app.door.holds(&app.cluster, &caller).err()).map(|refusal| Err(status_of(refusal)))
    };
    told.map(Ok).chain(stream::once(why).filter_map(std::future::ready)).boxed()
}

/// Lets in a request that came on a stream: its caller's key still holds, and it has a place among those under way.
fn enter<'a>(app: &'a App, call: &Call) -> Result<SemaphorePermit<'a>, Refusal> {
    app.door.holds(&app.cluster, &call.caller)?;
    app.in_flight.try_acquire().map_err(|_| {
        RequestShed { reason: "limits.requests_in_flight_max" }.emit();
        Refusal::retry_after(Code::Shed, "this node works on as many requests as it may", 100)
    })
}

/// What such a request is answered when its time is over.
fn late() -> Refusal {
    Refusal::retry_after(Code::DeadlineExceeded, "no answer in time; the outcome is unknown", 100)
}

/// Why a node ends a stream that its caller did not end.
fn leaves() -> Refusal {
    Refusal::retry_after(Code::Shed, "this node is stopping; go on at another one", 100)
}

/// The hash of what is asked: messages encode the same way every time.
fn digest(message: &impl Message) -> [u8; 16] {
    hash(&[&message.encode_to_vec()])
}

#[cfg(test)]
mod tests {
    use tonic_health::pb::HealthCheckRequest;
    use tonic_health::server::HealthService;

    use super::*;

    #[tokio::test]
    async fn who_watches_the_health_of_a_node_that_stops_does_not_keep_it() {
        let reporter = HealthReporter::new();
        report(&reporter, true).await;
        let service = HealthService::from_health_reporter(reporter.clone());
        let asked = HealthCheckRequest { service: "bravo.v1.Jobs".into() };
        let watch = service.watch(Request::new(asked)).await.unwrap().into_inner();
        let told = tokio::spawn(watch.map(|answer| answer.unwrap().status).collect::<Vec<i32>>());
        tokio::task::yield_now().await;
        farewell(reporter).await;
        let [serving, not_serving] = [1, 2];
        assert_eq!(told.await.unwrap(), [serving, not_serving]);
    }
}
