//! Calls that are under way when their key is revoked.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use bravo_api::proto::{self, jobs_client::JobsClient};
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::key;
use crate::harness::{call_at, nodes, own_node};

/// Returns when this node refuses the key.
async fn revoke(node: SocketAddr, key: &str) {
    let path = format!("/api/v1/keys/{}", key.split('_').nth(1).unwrap());
    assert_eq!(call_at(node, Method::DELETE, &path, &[], "").await.status, StatusCode::NO_CONTENT);
    while call_at(node, Method::GET, "/api/v1/caller", &[("x-api-key", key)], "").await.status.is_success() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_slow_body_is_refused_if_its_key_was_revoked_meanwhile() {
    let rest = ("/api/v1/jobs", "application/json", &br#"{"queue": "slow-body", "payload": 1}"#[..], ["201", "401"]);
    let grpc = ("/bravo.v1.Cluster/Get", "application/grpc", &[0; 5][..], ["200", "16"]);
    for ((path, media, bytes, expected), is_revoked) in [(rest, false), (rest, true), (grpc, false), (grpc, true)] {
        let key = key(None, &["admin"]).await;
        let (sender, body) = mpsc::channel::<Result<Bytes, Infallible>>(1);
        let request = Request::post(format!("http://{}{path}", nodes()[0])).header("content-type", media);
        let request = request.header("x-api-key", &key).body(Body::from_stream(ReceiverStream::new(body))).unwrap();
        let client = Client::builder(TokioExecutor::new()).http2_only(true).build_http();
        let answer = tokio::spawn(client.request(request));
        // Should the headers take longer than this, they get the same refusal.
        tokio::time::sleep(Duration::from_millis(200)).await;
        if is_revoked {
            revoke(nodes()[0], &key).await;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        let _ = sender.send(Ok(Bytes::from_static(bytes))).await;
        drop(sender);
        let (head, _) = answer.await.unwrap().unwrap().into_parts();
        let status = head.headers.get("grpc-status").map_or(head.status.as_str(), |status| status.to_str().unwrap());
        assert_eq!(status, expected[usize::from(is_revoked)], "{path}");
    }
}

#[tokio::test]
async fn downloads_break_off_when_their_key_is_revoked() {
    const ARTIFACT: &str = "/api/v1/artifacts/p/large";
    let (node, _) = own_node(|_| {}).await;
    let mut content = vec![0; 12 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut content);
    call_at(node, Method::PUT, ARTIFACT, &[("content-type", "text/plain")], content).await.ok();
    for (path, coding) in [(ARTIFACT, "identity"), (ARTIFACT, "zstd"), ("/api/v1/backup", "identity")] {
        let body = json!({"name": "download", "roles": ["admin"]}).to_string();
        let made = call_at(node, Method::POST, "/api/v1/keys", &[], body).await.ok();
        let key = made["key"].as_str().unwrap();
        // The small window keeps most of the bytes at the node until the body is read.
        let client = Client::builder(TokioExecutor::new())
            .http2_only(true)
            .http2_initial_stream_window_size(65_535)
            .build_http();
        let request =
            Request::get(format!("http://{node}{path}")).header("x-api-key", key).header("accept-encoding", coding);
        let answer = client.request(request.body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(answer.status(), StatusCode::OK);
        revoke(node, key).await;
        assert!(answer.into_body().collect().await.is_err(), "{path} as {coding}");
    }
}

#[tokio::test]
async fn an_idle_stream_of_batches_ends_when_its_key_is_revoked() {
    let key = key(None, &["enqueue"]).await;
    let channel = tonic::transport::Channel::from_shared(format!("http://{}", nodes()[0])).unwrap();
    let mut jobs = JobsClient::new(channel.connect().await.unwrap());
    let mut request = tonic::Request::new(tokio_stream::pending::<proto::EnqueueBatch>());
    request.metadata_mut().insert("x-api-key", key.parse().unwrap());
    let mut answers = jobs.enqueue_stream(request).await.unwrap().into_inner();
    revoke(nodes()[0], &key).await;
    let end = tokio::time::timeout(Duration::from_secs(60), answers.message()).await.expect("it ends");
    assert_eq!(end.unwrap_err().code(), tonic::Code::Unauthenticated);
}
