//! Bodies of requests as they come in: who stops sending in the middle of one is not waited for, and who is answered in
//! the middle of one is heard out for a moment.

use std::error::Error as _;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bravo_common::telemetry::events::Evicted;
use bravo_model::{Code, Refusal};
use bytes::Bytes;
use http::header::EXPECT;
use http::{Request, Version};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::Sleep;

/// Calls over gRPC in whose streams callers send when they have something to send.
const SILENT_METHODS: [&str; 4] = [
    "/bravo.v1.Jobs/Work",
    "/bravo.v1.Jobs/EnqueueStream",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

/// What is read of a body that nobody wants any more: as much as its sender may have sent without being asked for more.
const REST_BYTES_MAX: usize = 1 << 20;
/// And no longer than this.
const REST_PATIENCE: Duration = Duration::from_secs(3);

/// Nothing of the body came for too long.
#[derive(Debug, thiserror::Error)]
#[error("nothing of the body came for {} ms (limits.read_timeout_ms)", .0.as_millis())]
pub(super) struct Silent(Duration);

/// The body of a request, given up when nothing of it comes.
pub(super) struct Coming {
    /// None: it is over.
    inner: Option<Incoming>,
    /// What is left of it is read when the answer came before.
    is_heard_out: bool,
    patience: Option<Duration>,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Coming {
    /// The same request with its body under watch, unless it is a stream that may be silent.
    pub(super) fn watch(request: Request<Incoming>, patience: Duration) -> Request<Self> {
        let patience = (!SILENT_METHODS.contains(&request.uri().path())).then_some(patience);
        // Whoever waits to be asked for the body has sent nothing of it.
        let waits = request.version() < Version::HTTP_2 && request.headers().contains_key(EXPECT);
        let is_heard_out = patience.is_some() && !waits;
        request.map(|inner| Self { inner: Some(inner), is_heard_out, patience, timer: None })
    }
}

/// A stream or connection whose body is dropped is reset, and clients that are still sending it then lose the answer that
/// came before. So what is left is read while the answer is on its way.
impl Drop for Coming {
    fn drop(&mut self) {
        let rest = self.inner.take().filter(|inner| !inner.is_end_stream());
        let Some(rest) = rest.filter(|_| self.is_heard_out) else { return };
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(tokio::time::timeout(REST_PATIENCE, read_away(rest)));
        }
    }
}

async fn read_away(mut rest: Incoming) {
    let mut bytes = 0;
    while let Some(Ok(frame)) = rest.frame().await {
        bytes += frame.data_ref().map_or(0, Bytes::len);
        if bytes > REST_BYTES_MAX {
            return;
        }
    }
}

impl Body for Coming {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        // All that was announced has come. hyper would tell of the end a turn later, which costs each request two timers.
        this.inner.take_if(|inner| inner.size_hint().exact() == Some(0) && inner.is_end_stream());
        let Some(inner) = &mut this.inner else { return Poll::Ready(None) };
        if let Poll::Ready(frame) = Pin::new(inner).poll_frame(cx) {
            this.timer = None;
            if !matches!(frame, Some(Ok(_))) {
                this.inner = None;
            }
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        let Some(patience) = this.patience else { return Poll::Pending };
        let timer = this.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(patience)));
        if timer.as_mut().poll(cx).is_pending() {
            return Poll::Pending;
        }
        Evicted { reason: "read" }.emit();
        Poll::Ready(Some(Err(Box::new(Silent(patience)))))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.as_ref().map_or_else(|| SizeHint::with_exact(0), Incoming::size_hint)
    }
}

/// Why a body did not come whole.
pub(super) fn refusal(error: &axum::Error) -> Refusal {
    let mut cause = error.source();
    while let Some(inner) = cause {
        if inner.is::<Silent>() {
            return Refusal::new(Code::DeadlineExceeded, inner.to_string());
        }
        cause = inner.source();
    }
    Refusal::new(Code::InvalidArgument, format!("body: {error}"))
}
