//! A receiver of OTLP, made of the services and messages of the official protobuf.

use std::convert::Infallible;
use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use opentelemetry_proto::tonic::collector::logs::v1::logs_service_server::{LogsService, LogsServiceServer};
use opentelemetry_proto::tonic::collector::logs::v1::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use opentelemetry_proto::tonic::collector::metrics::v1::metrics_service_server::{
    MetricsService, MetricsServiceServer,
};
use opentelemetry_proto::tonic::collector::metrics::v1::{ExportMetricsServiceRequest, ExportMetricsServiceResponse};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::logs::v1::ResourceLogs;
use opentelemetry_proto::tonic::metrics::v1::ResourceMetrics;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use parking_lot::Mutex;
use prost::Message;
use tokio::net::TcpListener;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Server, ServerTlsConfig};
use tonic::{Code, Request, Response, Status};

/// What it does with spans.
#[derive(Clone, Copy, Default)]
pub(super) enum Mood {
    #[default]
    Takes,
    IsBusy,
    /// Over HTTP: asks for a minute's pause.
    IsSpent,
    /// Over HTTP: takes them, with a long answer.
    Talks,
    Hangs,
    Refuses,
    RefusesOne,
}

/// All that came.
#[derive(Default)]
pub(super) struct Got {
    pub(super) mood: Mood,
    /// Requests with spans, taken or not.
    pub(super) tries: usize,
    /// The path of each request, or over gRPC the signal, and its headers.
    pub(super) heads: Vec<(String, HeaderMap)>,
    pub(super) traces: Vec<ResourceSpans>,
    pub(super) metrics: Vec<ResourceMetrics>,
    pub(super) logs: Vec<ResourceLogs>,
}

#[derive(Clone, Default)]
pub(super) struct Receiver(pub(super) Arc<Mutex<Got>>);

impl Receiver {
    pub(super) fn spans(&self) -> Vec<Span> {
        let got = self.0.lock();
        got.traces.iter().flat_map(|of| &of.scope_spans).flat_map(|of| of.spans.clone()).collect()
    }

    pub(super) async fn grpc(&self, tls: Option<ServerTlsConfig>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut server = tls.map_or_else(Server::builder, |tls| Server::builder().tls_config(tls).unwrap());
        let routes = server
            .add_service(TraceServiceServer::new(self.clone()).accept_compressed(Gzip))
            .add_service(MetricsServiceServer::new(self.clone()).accept_compressed(Gzip))
            .add_service(LogsServiceServer::new(self.clone()).accept_compressed(Gzip));
        tokio::spawn(routes.serve_with_incoming(TcpIncoming::from(listener)));
        address
    }

    pub(super) async fn http(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, this) = (listener.local_addr().unwrap(), self.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let this = this.clone();
                let service = hyper::service::service_fn(move |request| this.clone().post(request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        address
    }

    async fn post(self, request: http::Request<Incoming>) -> Result<http::Response<Full<Bytes>>, Infallible> {
        let (head, body) = request.into_parts();
        let mut body = body.collect().await.map(|body| body.to_bytes().to_vec()).unwrap_or_default();
        if head.headers.get("content-encoding").is_some_and(|coding| coding == "gzip") {
            let packed = std::mem::take(&mut body);
            flate2::read::GzDecoder::new(&packed[..]).read_to_end(&mut body).unwrap();
        }
        self.0.lock().heads.push((head.uri.to_string(), head.headers));
        let mut answer = http::Response::default();
        if head.uri.path().ends_with("metrics") {
            self.0.lock().metrics.extend(ExportMetricsServiceRequest::decode(&body[..]).unwrap().resource_metrics);
        } else if head.uri.path().ends_with("logs") {
            self.0.lock().logs.extend(ExportLogsServiceRequest::decode(&body[..]).unwrap().resource_logs);
        } else {
            match self.take(ExportTraceServiceRequest::decode(&body[..]).unwrap()).await {
                Ok(_) if matches!(self.0.lock().mood, Mood::Talks) => *answer.body_mut() = vec![b' '; 1 << 17].into(),
                Ok(taken) => *answer.body_mut() = taken.encode_to_vec().into(),
                Err(Code::Unavailable) => *answer.status_mut() = StatusCode::SERVICE_UNAVAILABLE,
                Err(Code::ResourceExhausted) => {
                    *answer.status_mut() = StatusCode::TOO_MANY_REQUESTS;
                    answer.headers_mut().insert("retry-after", 60.into());
                }
                Err(_) => *answer.status_mut() = StatusCode::BAD_REQUEST,
            }
        }
        Ok(answer)
    }

    async fn take(&self, request: ExportTraceServiceRequest) -> Result<ExportTraceServiceResponse, Code> {
        let mood = self.0.lock().mood;
        self.0.lock().tries += 1;
        let partial_success = match mood {
            Mood::Takes | Mood::Talks => None,
            Mood::IsSpent => return Err(Code::ResourceExhausted),
            Mood::IsBusy => return Err(Code::Unavailable),
            Mood::Hangs => std::future::pending().await,
            Mood::Refuses => return Err(Code::InvalidArgument),
            Mood::RefusesOne => Some(ExportTracePartialSuccess { rejected_spans: 1, error_message: "too old".into() }),
        };
        self.0.lock().traces.extend(request.resource_spans);
        Ok(ExportTraceServiceResponse { partial_success })
    }

    fn message<T>(&self, signal: &str, request: Request<T>) -> T {
        self.0.lock().heads.push((signal.to_owned(), request.metadata().clone().into_headers()));
        request.into_inner()
    }
}

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl TraceService for Receiver {
    async fn export(&self, request: Request<ExportTraceServiceRequest>) -> Answer<ExportTraceServiceResponse> {
        self.take(self.message("traces", request)).await.map(Response::new).map_err(|code| Status::new(code, "no"))
    }
}

#[tonic::async_trait]
impl MetricsService for Receiver {
    async fn export(&self, request: Request<ExportMetricsServiceRequest>) -> Answer<ExportMetricsServiceResponse> {
        let metrics = self.message("metrics", request).resource_metrics;
        self.0.lock().metrics.extend(metrics);
        Ok(Response::new(ExportMetricsServiceResponse::default()))
    }
}

#[tonic::async_trait]
impl LogsService for Receiver {
    async fn export(&self, request: Request<ExportLogsServiceRequest>) -> Answer<ExportLogsServiceResponse> {
        let logs = self.message("logs", request).resource_logs;
        self.0.lock().logs.extend(logs);
        Ok(Response::new(ExportLogsServiceResponse::default()))
    }
}
