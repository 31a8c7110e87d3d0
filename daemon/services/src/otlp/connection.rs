//! One kept connection to a receiver. Both protocols are a POST of the same bytes: gRPC frames them, and has its status elsewhere.

use std::io::Write;

use bytes::buf::Chain;
use bytes::{Buf, Bytes};
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, HOST, TE, USER_AGENT};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::answer::{ANSWER_BYTES_MAX, Failed, judge};
use super::target::Target;

type Error = Box<dyn std::error::Error + Send + Sync>;
/// What stands before a message, and the message, which is not copied for that.
type Framed = Chain<Bytes, Bytes>;

/// Connects when there is something to send.
pub(super) struct Connection {
    target: Target,
    open: Option<Open>,
}

struct Open {
    requests: Requests,
    _ends_tasks: DropGuard,
}

enum Requests {
    Http(http1::SendRequest<Full<Framed>>),
    Grpc(http2::SendRequest<Full<Framed>>),
}

/// Runs the tasks of a connection until it is given up: a receiver that hangs would keep them, and what they were to send.
#[derive(Clone, Default)]
struct Tasks(CancellationToken);

impl<F: Future + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        let given_up = self.0.clone();
        tokio::spawn(async move { drop(given_up.run_until_cancelled(task).await) });
    }
}

impl Connection {
    pub(super) fn new(target: Target) -> Self {
        Self { target, open: None }
    }

    /// A message as it is sent.
    pub(super) async fn body(&self, mut message: Bytes) -> Framed {
        if self.target.is_gzip {
            // This takes milliseconds, for which heartbeats must not wait.
            let packed = tokio::task::spawn_blocking(move || {
                let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
                encoder.write_all(&message).and_then(|()| encoder.finish())
            });
            message = packed.await.ok().and_then(Result::ok).unwrap_or_default().into();
        }
        if !self.target.is_grpc {
            return Bytes::new().chain(message);
        }
        Bytes::from([&[u8::from(self.target.is_gzip)][..], &(message.len() as u32).to_be_bytes()].concat())
            .chain(message)
    }

    /// One try.
    pub(super) async fn send(&mut self, body: &Framed) -> Result<(), Failed> {
        let body = body.first_ref().clone().chain(body.last_ref().clone());
        let detail = match tokio::time::timeout(self.target.timeout, self.exchange(body)).await {
            Ok(Ok(answer)) => return judge(&answer, self.target.is_grpc),
            Ok(Err(error)) => error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")),
            Err(_) => "no answer in time".to_owned(),
        };
        Err(Failed::ForNow { detail, retry_after: None })
    }

    /// The answer, with its trailers among its headers. A connection is kept only after a whole one.
    async fn exchange(&mut self, body: Framed) -> Result<Response<Bytes>, Error> {
        let mut open = match self.open.take().filter(Open::is_open) {
            Some(open) => open,
            None => self.connect().await?,
        };
        let (mut head, body) = open.send(self.request(body)?).await?.into_parts();
        let body = match Limited::new(body, ANSWER_BYTES_MAX).collect().await {
            // Its status says enough, but over gRPC, where that comes last.
            Err(error) if error.is::<LengthLimitError>() && !self.target.is_grpc => {
                return Ok(Response::from_parts(head, Bytes::new()));
            }
            body => body?,
        };
        head.headers.extend(body.trailers().cloned().unwrap_or_default());
        self.open = Some(open);
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    async fn connect(&self) -> Result<Open, Error> {
        let Target { authority, tls, is_grpc, .. } = &self.target;
        let host = authority.host().trim_matches(['[', ']']);
        let port = authority.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
        let stream = TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        let Some(tls) = tls else { return Open::over(stream, *is_grpc).await };
        let name = ServerName::try_from(host.to_owned())?;
        Open::over(TlsConnector::from(tls.clone()).connect(name, stream).await?, *is_grpc).await
    }

    fn request(&self, body: Framed) -> http::Result<Request<Full<Framed>>> {
        let Target { authority, path, tls, is_grpc, is_gzip, timeout, headers, .. } = &self.target;
        let (request, encoding) = if *is_grpc {
            let scheme = if tls.is_some() { "https" } else { "http" };
            let request = Request::post(format!("{scheme}://{authority}{path}")).header(TE, "trailers");
            let request = request.header("grpc-timeout", format!("{}m", timeout.as_millis()));
            (request.header(CONTENT_TYPE, "application/grpc"), "grpc-encoding")
        } else {
            let request = Request::post(path).header(HOST, authority.as_str());
            (request.header(CONTENT_TYPE, "application/x-protobuf"), CONTENT_ENCODING.as_str())
        };
        let request = if *is_gzip { request.header(encoding, "gzip") } else { request };
        let agent = concat!("bravo/", env!("CARGO_PKG_VERSION"));
        let mut request = request.header(USER_AGENT, agent).body(Full::new(body))?;
        request.headers_mut().extend(headers.clone());
        Ok(request)
    }
}

impl Open {
    async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, is_grpc: bool) -> Result<Self, Error> {
        let tasks = Tasks::default();
        let _ends_tasks = tasks.0.clone().drop_guard();
        let requests = if is_grpc {
            let (requests, connection) = http2::handshake(tasks.clone(), TokioIo::new(stream)).await?;
            tasks.execute(connection);
            Requests::Grpc(requests)
        } else {
            let (requests, connection) = http1::handshake(TokioIo::new(stream)).await?;
            tasks.execute(connection);
            Requests::Http(requests)
        };
        Ok(Self { requests, _ends_tasks })
    }

    fn is_open(&self) -> bool {
        match &self.requests {
            Requests::Http(requests) => !requests.is_closed(),
            Requests::Grpc(requests) => !requests.is_closed(),
        }
    }

    async fn send(&mut self, request: Request<Full<Framed>>) -> hyper::Result<Response<Incoming>> {
        match &mut self.requests {
            Requests::Http(sender) => {
                sender.ready().await?;
                sender.send_request(request).await
            }
            Requests::Grpc(sender) => {
                sender.ready().await?;
                sender.send_request(request).await
            }
        }
    }
}
