//! What stands before each handler: who may make the call, how long it may take, and the audit log.

use std::sync::Arc;

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use bravo_model::{Code, Refusal};
use futures_util::FutureExt;
use http::{Method, Uri};

use crate::app::App;
use crate::auth::{access, noted};
use crate::call::Call;
use crate::front::{Endpoint, no_front};
use crate::paths;
use crate::problem::Refused;

/// Routes that do not end when their caller's time is over: they see to that themselves, or carry what may take long.
const UNTIMED: [&str; 7] = [
    paths::QUEUE_LEASE,
    paths::ARTIFACT,
    paths::BACKUP,
    paths::RESTORE,
    paths::LINKED_ANSWER,
    paths::LINKED_STREAM,
    paths::MCP,
];

/// The router's only layer, since each costs a request several allocations. It also tells the front which route answered.
pub(super) async fn layer(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let Some(path) = request.extensions().get::<MatchedPath>().cloned() else { return next.run(request).await };
    let mut response = match request.extensions().get::<Call>().cloned() {
        Some(call) => guarded(&app, path.as_str(), &call, request, |request| next.run(request)).await,
        None => refused(no_front()),
    };
    response.extensions_mut().insert(Endpoint(path));
    response
}

/// Hands the request over if the caller may make the call of this route, and ends it when the caller stops waiting.
/// Not an `async fn`, whose future would keep room for the request.
pub(super) fn guarded<F: Future<Output = Response> + Send + 'static>(
    app: &Arc<App>,
    route: &str,
    call: &Call,
    request: Request,
    handler: impl FnOnce(Request) -> F,
) -> impl Future<Output = Response> {
    let path = request.uri().path().to_owned();
    let Some(access) = access::rest(request.method(), route) else {
        let refused = method_not_allowed(request.method().clone(), request.uri().clone());
        return refused.map(Refused::into_response).left_future();
    };
    let allowed = app.check(access, &call.caller).map(|()| handler(request));
    let until = (!UNTIMED.contains(&route)).then_some(call.deadline);
    let work = async move {
        match (allowed, until) {
            (Ok(answer), Some(until)) => {
                tokio::time::timeout_at(until.into(), answer).await.unwrap_or_else(|_| refused(too_late()))
            }
            (Ok(answer), None) => answer.await,
            (Err(refusal), _) => refused(refusal),
        }
    };
    async move { noted(app, access, call, &path, work, refused).await }.right_future()
}

pub(super) async fn method_not_allowed(method: Method, uri: Uri) -> Refused {
    Refused::from(Refusal::new(Code::MethodNotAllowed, format!("{} cannot be asked with {method}", uri.path())))
}

fn refused(refusal: Refusal) -> Response {
    Refused::from(refusal).into_response()
}

fn too_late() -> Refusal {
    let detail = "the time that the call may take is over; the outcome is unknown: repeat with the same key";
    Refusal::retry_after(Code::DeadlineExceeded, detail, 100)
}
