//! `/mcp`: the Model Context Protocol over HTTP, which offers each template to language models as a tool.
//!
//! There are no sessions, so any node answers any request. Clients of 2026-07-28 name their version in each request; earlier
//! ones begin with `initialize`. Both get the same answers, since each passes over the members that it does not know.

mod call;
mod rpc;
mod schema;
mod tools;

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::front::InFlight;
use crate::paths;
use rpc::{Failure, Message, Params, Tag};

/// The versions in which each request stands for itself.
const STATELESS: [&str; 1] = ["2026-07-28"];
/// Those that begin with `initialize`, the newest first.
const WITH_HANDSHAKE: [&str; 3] = ["2025-11-25", "2025-06-18", "2025-03-26"];
const INSTRUCTIONS: &str = "Each tool starts a durable workflow and waits for its result. Where that takes long, the answer \
    has the status running and a workflow_id: do not call the tool again, call bravo_result with that id.";

/// Its route.
pub(crate) fn routes() -> Router<Arc<App>> {
    Router::new().route(paths::MCP, post(serve))
}

async fn serve(
    State(app): State<Arc<App>>,
    call: Call,
    in_flight: InFlight,
    headers: HeaderMap,
    body: Taken,
) -> Response {
    let message = match Message::parse(&body.bytes) {
        Ok(message) => message,
        Err(failure) => return failure.answer(&Value::Null),
    };
    drop(body);
    // Notifications, and answers to requests that this server never makes.
    let (Some(Tag(id)), Some(method)) = (message.id, message.method.as_deref()) else {
        return StatusCode::ACCEPTED.into_response();
    };
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let version = header("mcp-protocol-version").unwrap_or(WITH_HANDSHAKE[0]);
    if !STATELESS.contains(&version) && !WITH_HANDSHAKE.contains(&version) {
        return Failure::version(version, &[&STATELESS[..], &WITH_HANDSHAKE].concat()).answer(&id);
    }
    let params = match Params::parse(message.params) {
        Ok(params) => params,
        Err(failure) => return failure.answer(&id),
    };
    // Proxies may let requests through by these headers, so the body must not say something else.
    let mirrored = [("mcp-method", Some(method)), ("mcp-name", params.name.as_deref())];
    if let Some((name, _)) = mirrored.iter().find(|(name, said)| header(name).is_some_and(|value| Some(value) != *said))
    {
        return Failure::mismatch(name).answer(&id);
    }
    let server = json!({"name": "bravo", "version": env!("CARGO_PKG_VERSION")});
    let result = match method {
        "initialize" => {
            let asked = params.protocol_version.as_deref();
            let agreed = WITH_HANDSHAKE.into_iter().find(|one| Some(*one) == asked).unwrap_or(WITH_HANDSHAKE[0]);
            Ok(
                json!({"protocolVersion": agreed, "capabilities": {"tools": {}}, "serverInfo": server, "instructions": INSTRUCTIONS}),
            )
        }
        "server/discover" => Ok(rpc::uncached(json!({
            "supportedVersions": STATELESS,
            "capabilities": {"tools": {}},
            "instructions": INSTRUCTIONS,
            "_meta": {"io.modelcontextprotocol/serverInfo": server},
        }))),
        "ping" => Ok(json!({})),
        "tools/list" => tools::list(&app, &call, params.cursor).await.map(rpc::uncached),
        "tools/call" => return call::serve(app, call, &in_flight, id, params).await,
        _ => Err(Failure::no_method(method, STATELESS.contains(&version))),
    };
    match result {
        Ok(result) => rpc::answer(&id, &result),
        Err(failure) => failure.answer(&id),
    }
}
