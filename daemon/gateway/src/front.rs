//! What is the same for every request: its id, who it is from, how large it may be, how many there may
//! be, how long it took.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::MatchedPath;
use axum::response::IntoResponse;
use bravo_api::problem::{named, status_of};
use bravo_common::telemetry::events::{RequestDone, RequestShed, RequestTimes};
use bravo_common::time::wall_clock;
use bravo_model::audit::NewEntry;
use bravo_model::trace::Context;
use bravo_model::{Code, Refusal};
use futures_util::FutureExt;
use http::header::{CONNECTION, CONTENT_TYPE, HOST, ORIGIN};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Version};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tower::ServiceExt;
use uuid::Uuid;

use super::app::App;
use super::auth::access::{self, Access};
use super::auth::{Caller, Found, noted};
use super::call::Call;
use super::paths;
use super::problem::Refused;
use super::rate::{Rates, Standings};
use super::rest::frequent::Frequent;
use super::rest::pack;
use super::{linked, mcp, rest};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
/// Longest request id that is taken over from a caller.
const REQUEST_ID_BYTES_MAX: usize = 128;
/// Answered to anybody at any time: what operators and their machines ask.
const OPEN_PATHS: [&str; 3] = ["/health", "/ready", "/metrics"];
/// Answered to anybody: fixed texts, of which one asks for a key, and what checks a signed link by itself.
const PAGES: [&str; 6] = [
    paths::DASHBOARD,
    paths::DASHBOARD_SCRIPT,
    paths::DASHBOARD_STYLE,
    paths::OPENAPI,
    paths::LINKED_ANSWER,
    paths::LINKED_STREAM,
];
/// As [`OPEN_PATHS`] over gRPC.
const OPEN_SERVICE: &str = "/grpc.health.v1.Health/";

const LEASE: &str = "/bravo.v1.Jobs/Lease";
/// When folders take these rules, all nodes are of a version that knows an idempotency key in quotes for what it is.
const UNQUOTED_KEYS: u32 = 3;
/// How much longer than its call a message over gRPC may be on its way.
const MESSAGE_PATIENCE: Duration = Duration::from_secs(5);

/// The door of the gateway.
pub(crate) struct Front {
    app: Arc<App>,
    rest: Router,
    grpc: Router,
    rates: Rates,
    times: RequestTimes,
}

/// The pattern of the route that answered, for the metric's label.
#[derive(Clone)]
pub(crate) struct Endpoint(pub(crate) MatchedPath);

/// A request's place among those under way; given up early by calls that only wait.
#[derive(Clone)]
pub(crate) struct InFlight(Arc<Mutex<Option<OwnedSemaphorePermit>>>);

impl InFlight {
    /// The request waits from here on.
    pub(crate) fn leave(&self) {
        self.0.lock().take();
    }
}

impl Front {
    /// Over the services' routes.
    pub(crate) fn new(app: Arc<App>, grpc: Router) -> Self {
        let rest = rest::router(app.clone(), linked::routes().merge(mcp::routes()));
        let rates = Rates::new(&app.rate_limits);
        Self { app, rest, grpc, rates, times: RequestTimes::default() }
    }

    /// Answers one request of a connection from `peer`.
    pub(crate) async fn answer(&self, peer: IpAddr, mut request: Request<Body>) -> Response<Body> {
        let began = Instant::now();
        let (method, version) = (request.method().clone(), request.version());
        let id = request_id(request.headers());
        let is_grpc = is_grpc(request.headers());
        // Copied, since a clone of the URI would keep hyper from using its read buffer again.
        let path = &*request.uri().path().to_owned();
        let accepts = if is_grpc { None } else { pack::accepts(request.headers()) };
        let (mut standings, mut endpoint) = (Standings::default(), None);
        // The branches are boxed, since this future is copied several times for each request.
        let mut response = match self.admit(peer, &mut request, &mut standings).await {
            Ok((call, in_flight)) if is_grpc => Box::pin(self.serve_grpc(carrying(request, call, &in_flight))).await,
            Ok((call, in_flight)) => {
                let response = match Frequent::of(&method, path) {
                    Some(frequent) => {
                        endpoint = Some(frequent.route());
                        Box::pin(frequent.answer(&self.app, &call, in_flight.clone(), request)).await
                    }
                    None => Box::pin(route(self.rest.clone(), carrying(request, call, &in_flight))).await,
                };
                pack::packed(accepts, &method, response).await
            }
            Err(refusal) => {
                if refusal.code == Code::Unauthenticated {
                    self.app.audit.write_later(NewEntry {
                        actor: format!("address:{}", self.rates.client(peer, request.headers())),
                        action: "authenticate".into(),
                        target: format!("{method} {path}"),
                        result: refusal.code.as_str().into(),
                    });
                }
                refused(refusal, is_grpc)
            }
        };
        let routed = response.extensions_mut().remove::<Endpoint>();
        let endpoint = match is_grpc {
            true => access::grpc(path).and_then(Access::grpc),
            false => endpoint.or(routed.as_ref().map(|routed| routed.0.as_str())),
        };
        let request_id = id.to_str().unwrap_or_default();
        RequestDone { method: &method, endpoint, status: response.status(), took: began.elapsed(), request_id }
            .emit(&self.times);
        standings.tell(response.headers_mut());
        response.headers_mut().insert(REQUEST_ID, id);
        // A connection that is kept would be closed later, perhaps just when its next request is on the way.
        if version == Version::HTTP_11 && self.app.leaves.load(Ordering::Relaxed) {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    /// Has the call done, if its caller may make it.
    async fn serve_grpc(&self, request: Request<Body>) -> Response<Body> {
        let Some(call) = request.extensions().get::<Call>().cloned() else { return refused(no_front(), true) };
        let Some(access) = access::grpc(request.uri().path()) else {
            return refused(Refusal::new(Code::MethodNotAllowed, "there is no such call"), true);
        };
        let (path, allowed, routes) =
            (request.uri().path().to_owned(), self.app.check(access, &call.caller), self.grpc.clone());
        // Calls see to it themselves, from when their message is there. Leases wait for longer.
        let until = (path != LEASE).then(|| call.deadline + MESSAGE_PATIENCE);
        let work = async move {
            match (allowed, until) {
                (Ok(()), None) => with_a_code(route(routes, request).await),
                // A message that trickles in, or an answer that nobody gives, ends with the call's time.
                (Ok(()), Some(until)) => {
                    let late = |_| refused(Refusal::new(Code::DeadlineExceeded, "the call took too long"), true);
                    let answer = tokio::time::timeout_at(until.into(), route(routes, request)).await;
                    answer.map_or_else(late, with_a_code)
                }
                (Err(refusal), _) => refused(refusal, true),
            }
        };
        noted(&self.app, access, &call, &path, work, |refusal| refused(refusal, true)).await
    }

    /// Refuses what must not get further; finds what the handlers need to know.
    async fn admit(
        &self,
        peer: IpAddr,
        request: &mut Request<Body>,
        standings: &mut Standings,
    ) -> Result<(Call, InFlight), Refusal> {
        let headers = request.headers();
        let lines: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
        let bytes = lines + request.uri().path_and_query().map_or(0, |path| path.as_str().len());
        let limit = self.app.limits.header_bytes_max;
        if bytes as u64 > limit {
            let detail = format!("header lines of {bytes} bytes, at most {limit} are taken");
            return Err(Refusal::new(Code::HeadersTooLarge, detail));
        }
        if !matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS) && is_of_another_site(request) {
            let detail =
                "a page of another site may change nothing here, whatever certificate or network its reader has";
            return Err(Refusal::new(Code::PermissionDenied, detail));
        }
        let path = request.uri().path();
        let open = OPEN_PATHS.contains(&path) || path.starts_with(OPEN_SERVICE);
        let caller = if open {
            Caller::anybody()
        } else {
            let found = match PAGES.contains(&path) {
                true => Ok(Found::Caller(Caller::anybody())),
                false => self.app.door.look(&self.app.cluster, headers, request.extensions()),
            };
            // A wrong key is no key, and one that is not known here may be wrong: whoever tries some out is counted
            // by its address, before the leader is asked.
            let known = match &found {
                Ok(Found::Caller(caller)) => caller.known(),
                _ => None,
            };
            let counted;
            (*standings, counted) = self.rates.count(peer, headers, known);
            counted?;
            match found? {
                Found::Caller(caller) => caller,
                Found::New(key) => Box::pin(self.app.door.ask(&self.app.cluster, &key)).await?,
            }
        };
        let permit = if open { None } else { Some(self.enter()?) };
        let in_flight = InFlight(Arc::new(Mutex::new(permit)));
        let mut call = Call::read(headers, path, &self.app.limits, caller)?;
        if self.app.has_traces.load(Ordering::Relaxed) {
            call.context = context(headers);
        }
        // A node of an earlier version takes the quotes for a part of the key, and who repeats a call may come to any.
        let call = if self.app.upgrade.build().folder >= UNQUOTED_KEYS { call.unquoted() } else { call };
        Ok((call, in_flight))
    }

    fn enter(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        self.app.in_flight.clone().try_acquire_owned().map_err(|_| {
            RequestShed { reason: "limits.requests_in_flight_max" }.emit();
            Refusal::retry_after(Code::Shed, "this node works on as many requests as it may", 100)
        })
    }
}

/// Whether a browser asks for a page that did not come from here. Others than browsers say nothing of the kind.
fn is_of_another_site<T>(request: &Request<T>) -> bool {
    let said = |name: HeaderName| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    match (said(FETCH_SITE), said(ORIGIN)) {
        (Some(site), _) => !matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => {
            let host = said(HOST).or(request.uri().authority().map(|authority| authority.as_str()));
            origin.split_once("://").map(|(_, host)| host) != host
        }
        (None, None) => false,
    }
}

/// The request with what handlers behind a router take out of it.
fn carrying(mut request: Request<Body>, call: Call, in_flight: &InFlight) -> Request<Body> {
    request.extensions_mut().insert(call);
    request.extensions_mut().insert(in_flight.clone());
    request
}

/// Of a request that lacks what [`carrying`] adds.
pub(crate) fn no_front() -> Refusal {
    Refusal::new(Code::Internal, "the request did not come through the front")
}

fn refused(refusal: Refusal, is_grpc: bool) -> Response<Body> {
    if is_grpc { status_of(refusal).into_http() } else { Refused::from(refusal).into_response() }
}

/// What the gRPC library refused by itself gets the code that Bravo has for it.
fn with_a_code(mut answer: Response<Body>) -> Response<Body> {
    if let Some(status) = tonic::Status::from_header_map(answer.headers()).filter(|status| status.details().is_empty())
    {
        // It has no header that would not fit.
        let _ = named(status).add_header(answer.headers_mut());
    }
    answer
}

fn route(routes: Router, request: Request<Body>) -> impl Future<Output = Response<Body>> {
    routes.oneshot(request).map(|Ok(response)| response)
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// The caller's id if it is a decent one, else that of the trace that the request is a part of, else a new one.
fn request_id(headers: &HeaderMap) -> HeaderValue {
    let decent = |value: &&HeaderValue| {
        let bytes = value.as_bytes();
        (1..=REQUEST_ID_BYTES_MAX).contains(&bytes.len()) && bytes.iter().all(|byte| byte.is_ascii_graphic())
    };
    // `Uuid::now_v7` would make a system call for its random bytes.
    let new = || uuid::Builder::from_unix_timestamp_millis(wall_clock(), &rand::random()).into_uuid();
    let made = || HeaderValue::from_str(new().hyphenated().encode_lower(&mut Uuid::encode_buffer()));
    let given = headers.get(REQUEST_ID).filter(decent).cloned().or_else(|| trace_id(headers));
    given.map_or_else(made, Ok).unwrap_or(HeaderValue::from_static("none"))
}

/// The id of the caller's trace.
fn trace_id(headers: &HeaderMap) -> Option<HeaderValue> {
    HeaderValue::try_from(format!("{:032x}", context(headers)?.trace)).ok()
}

/// The caller's span, as W3C's Trace Context has it.
fn context(headers: &HeaderMap) -> Option<Context> {
    let parent = headers.get(TRACEPARENT)?.to_str().ok()?;
    let states: Vec<_> = headers.get_all("tracestate").iter().filter_map(|state| state.to_str().ok()).collect();
    Context::parse(parent, Some(&states.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_another_site_is_told_by_its_browser() {
        let asks = |headers: &[(&str, &str)]| {
            let mut request = Request::post("/api/v1/queues/q/purge").header("host", "bravo:7700");
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            is_of_another_site(&request.body(()).unwrap())
        };
        assert!(asks(&[("origin", "https://evil.example")]) && asks(&[("origin", "null")]));
        assert!(asks(&[("sec-fetch-site", "cross-site")]) && asks(&[("sec-fetch-site", "same-site")]));
        assert!(!asks(&[]) && !asks(&[("origin", "http://bravo:7700")]));
        // A proxy may have given the node another name than its readers know.
        assert!(!asks(&[("sec-fetch-site", "same-origin"), ("origin", "https://jobs.example")]));
    }

    #[test]
    fn a_request_without_an_id_goes_by_that_of_its_trace() {
        const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
        let id_of = |traceparent: String, id: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            headers.insert("traceparent", HeaderValue::from_str(&traceparent).unwrap());
            headers.extend(id.map(|id| (REQUEST_ID, HeaderValue::from_static(id))));
            request_id(&headers)
        };
        assert_eq!(id_of(format!("00-{TRACE}-00f067aa0ba902b7-01"), None), TRACE);
        assert_eq!(id_of(format!("01-{TRACE}-00f067aa0ba902b7-01-later"), None), TRACE);
        assert_eq!(id_of(format!("00-{TRACE}-00f067aa0ba902b7-01"), Some("own")), "own");
        let zeros = "0".repeat(32);
        for bad in
            [TRACE.to_owned(), format!("00-{TRACE}-0-01"), format!("00-{zeros}-00f067aa0ba902b7-01"), "no".into()]
        {
            assert_eq!(id_of(bad, None).len(), 36);
        }
    }

    #[test]
    fn a_decent_request_id_is_taken_over() {
        let id_of = |value: &[u8]| {
            let mut headers = HeaderMap::new();
            headers.insert(REQUEST_ID, HeaderValue::from_bytes(value).unwrap());
            request_id(&headers)
        };
        assert_eq!(id_of(b"abc-1"), "abc-1");
        for bad in [&b""[..], b"a b", b"\xff", &[b'x'; 200]] {
            assert_eq!(id_of(bad).len(), 36);
        }
    }
}
