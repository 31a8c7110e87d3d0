//! The calls of the REST interface that the library makes.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bravo_api::{Code, Problem, Refusal};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use percent_encoding::percent_decode_str;
use tonic::body::Body;
use tower::Service;

use super::memory::Memory;

/// Takes calls of the REST interface out of those of gRPC.
#[derive(Clone)]
pub(super) struct Layer(pub(super) Arc<Memory>);

#[derive(Clone)]
pub(super) struct Front<S> {
    memory: Arc<Memory>,
    grpc: S,
}

impl<S> tower::Layer<S> for Layer {
    type Service = Front<S>;

    fn layer(&self, grpc: S) -> Front<S> {
        Front { memory: self.0.clone(), grpc }
    }
}

impl<S> Service<Request<Body>> for Front<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.grpc.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if !request.uri().path().starts_with("/api/") {
            return self.grpc.call(request).boxed();
        }
        let memory = self.memory.clone();
        async move { Ok(answer(memory, request).await.unwrap_or_else(refused)) }.boxed()
    }
}

async fn answer(memory: Arc<Memory>, request: Request<Body>) -> Result<Response<Body>, Refusal> {
    let (head, body) = request.into_parts();
    let wrong = |error: &dyn std::fmt::Display| Refusal::new(Code::InvalidArgument, error.to_string());
    let body = body.collect().await.map_err(|error| wrong(&error))?.to_bytes();
    let path = head.uri.path().trim_start_matches("/api/v1/").to_owned();
    let query = head.uri.query().unwrap_or_default();
    let number =
        |name: &str| query.split('&').find_map(|part| part.strip_prefix(name)?.strip_prefix('=')?.parse().ok());
    let segments: Vec<String> =
        path.split('/').map(|part| percent_decode_str(part).decode_utf8_lossy().into()).collect();
    let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
    match (head.method, &segments[..]) {
        (Method::GET, ["jobs", id]) => {
            let wait = Duration::from_millis(number("wait_ms").unwrap_or(0));
            json(&memory.wait_for(id, wait, |_| false).await?)
        }
        (Method::PUT, ["artifacts", project, ..]) => {
            let mut state = memory.state.lock();
            let versions = state.artifacts.entry(path.clone()).or_default();
            if versions.last() != Some(&body) {
                versions.push(body.clone());
            }
            json(&serde_json::json!({
                "project_id": project, "path": segments[2..].join("/"), "version": versions.len(), "size": body.len(),
                "etag": format!("\"{}\"", versions.len()), "blake3": blake3::hash(&body).to_string(),
            }))
        }
        (Method::GET, ["artifacts", _, ..]) => {
            let state = memory.state.lock();
            let versions = state.artifacts.get(&path).map_or(&[][..], Vec::as_slice);
            let version =
                number("version").map_or(versions.len(), |version: u64| usize::try_from(version).unwrap_or(0));
            let bytes = version.checked_sub(1).and_then(|index| versions.get(index));
            let bytes = bytes.ok_or_else(|| Refusal::new(Code::NotFound, "there is no such artifact"))?;
            let response = Response::builder().header("x-version", version).header("content-length", bytes.len());
            response.body(full(bytes.clone())).map_err(|error| wrong(&error))
        }
        (method, _) => Err(Refusal::new(Code::NotFound, format!("a cluster in memory has no {method} {path}"))),
    }
}

fn json(answer: &impl serde::Serialize) -> Result<Response<Body>, Refusal> {
    let text = serde_json::to_vec(answer).map_err(|error| Refusal::new(Code::Internal, error.to_string()))?;
    Ok(Response::new(full(text.into())))
}

fn refused(refusal: Refusal) -> Response<Body> {
    let status = StatusCode::from_u16(refusal.code.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let text = serde_json::to_vec(&Problem::from(refusal)).unwrap_or_default();
    let mut response = Response::new(full(text.into()));
    *response.status_mut() = status;
    response
}

fn full(bytes: Bytes) -> Body {
    Body::new(Full::new(bytes))
}
