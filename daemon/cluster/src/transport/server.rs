//! The accepting side: reads the streams that peers open and answers on them.

use std::collections::VecDeque;
use std::sync::{Arc, Once};
use std::time::Duration;

use bravo_common::ids::{GroupId, NodeId};
use bravo_common::tasks::Tasks;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, FuturesUnordered};
use futures_util::{FutureExt, StreamExt};
use quinn::{Incoming, RecvStream, SendStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::dialling::{Dialling, OUTGROWN, OUTGROWN_DETAIL, REMOVED};
use super::frame::{Body, FrameReader};
use super::mux::{HEADER_BYTES, StreamKind, Traffic};
use super::{carried, mux, tls};
use crate::protocol::{Append, AppendAnswer, Control, ControlAnswer, Request, Response, version};

/// Calls of one stream that are worked on at a time; further ones wait in the stream.
const CALLS_MAX: usize = 4_096;
/// The same of chunks, which are large.
const CHUNKS_MAX: usize = 8;
/// Answers that wait to be written; while there are so many, no further call of the stream is read.
const ANSWERS_MAX: usize = 1_024;
/// Append requests of one stream that are worked on at a time.
const APPENDS_MAX: usize = 64;
/// A handshake that takes longer is given up.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// What a node does for its peers.
pub trait Service: Send + Sync + 'static {
    /// Whether this node may talk to us.
    fn knows(&self, peer: NodeId) -> bool;
    /// Ready when a node that might talk to us may not any more.
    fn removed(self: Arc<Self>, peer: NodeId) -> BoxFuture<'static, ()>;
    /// A vote, heartbeat or transfer.
    fn control(self: Arc<Self>, peer: NodeId, call: Control) -> BoxFuture<'static, ControlAnswer>;
    /// Forwarded work.
    fn request(self: Arc<Self>, peer: NodeId, request: Request) -> BoxFuture<'static, Response>;
    /// The leader's clock, seen with an append.
    fn leader_time(&self, group: GroupId, now: bravo_model::Time);
    /// Feeds append requests to the group and gives its answers in order, ending after an error.
    fn appends(&self, group: GroupId, requests: ReceiverStream<Append>) -> Option<BoxStream<'static, AppendAnswer>>;
    /// Receives and installs a snapshot; the answer's bytes go back on the stream.
    fn snapshot(self: Arc<Self>, group: GroupId, stream: RecvStream) -> BoxFuture<'static, anyhow::Result<Bytes>>;
}

/// Serves one connection until it closes.
pub(super) async fn serve_connection(incoming: Incoming, service: Arc<dyn Service>, own: Arc<Dialling>, tasks: Tasks) {
    let from = incoming.remote_address();
    let Ok(Ok(connection)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, async { incoming.await }).await else {
        tracing::debug!(%from, "a peer's handshake failed");
        return;
    };
    let peer = match tls::peer_node(&connection) {
        Ok(peer) => peer,
        Err(error) => {
            tracing::warn!(%from, %error, "refused a peer");
            connection.close(2u32.into(), b"no node certificate");
            return;
        }
    };
    if version::of(&connection) < own.least() {
        tracing::warn!(peer, "refused a node that runs an earlier version than the cluster was upgraded to");
        connection.close(OUTGROWN.into(), OUTGROWN_DETAIL);
        return;
    }
    tasks.spawn_request(own.clone().end_when_outgrown(connection.clone()));
    // Streams are let in when they are opened: with the connection, those of a node that is removed end as well.
    let mut removed = service.clone().removed(peer);
    let told = Arc::new(Once::new());
    loop {
        tokio::select! {
            stream = connection.accept_bi() => {
                let Ok(stream) = stream else { return };
                tasks.spawn_request(serve_stream(peer, stream, service.clone(), own.clone(), told.clone()));
            }
            () = &mut removed => {
                tracing::info!(peer, "closed the connection of a node that is no member any more");
                connection.close(REMOVED.into(), b"not a member any more");
                return;
            }
        }
    }
}

/// `own` is what this node says to its peers; `told` once the connection's peer was refused: one that was removed and still
/// runs asks again and again.
async fn serve_stream(
    peer: NodeId,
    (send, mut receive): (SendStream, RecvStream),
    service: Arc<dyn Service>,
    own: Arc<Dialling>,
    told: Arc<Once>,
) {
    let mut header = [0; HEADER_BYTES];
    if receive.read_exact(&mut header).await.is_err() {
        return;
    }
    let Some((kind, group, cluster)) = StreamKind::parse(header) else {
        return tracing::warn!(peer, kind = header[0], "a stream of an unknown kind");
    };
    let is_foreign = own.is_foreign(cluster, kind);
    if is_foreign && cluster != 0 {
        told.call_once(|| {
            let detail =
                "if it stays refused, a second one of this name was founded while nodes of the first were down; \
                      see \"Replace a node\"";
            tracing::error!(peer, detail, "refused a node that belongs to another cluster");
        });
    }
    match kind {
        // A node of another cluster may still say hello, which is how it learns that.
        kind if kind != StreamKind::Client && is_foreign => {}
        // A stranger may say hello and ask to join; the service refuses it the rest.
        kind if kind != StreamKind::Client && !service.knows(peer) => {
            told.call_once(|| tracing::warn!(peer, ?kind, "refused a node that is not a member"));
        }
        StreamKind::Control => {
            let _ = send.set_priority(3);
            let handle = move |body: Bytes| {
                let service = service.clone();
                async move {
                    let answer = match super::unpack(&body) {
                        Ok(call) => service.control(peer, call).await,
                        Err(_) => ControlAnswer::Unavailable("this version does not know what is asked".to_owned()),
                    };
                    super::pack(&answer).ok().map(Body::from)
                }
                .boxed()
            };
            serve_calls(send, receive, kind, handle).await;
        }
        StreamKind::Client | StreamKind::Chunks => {
            let handle = move |body: Bytes| {
                let service = service.clone();
                async move {
                    let answer = match carried::unpack(&body) {
                        Ok(request) if is_foreign && !matches!(request, Request::Hello(_)) => return None,
                        Ok(request) => service.request(peer, request).await,
                        Err(_) => Response::Unsupported,
                    };
                    carried::pack_answer(answer).ok()
                }
                .boxed()
            };
            serve_calls(send, receive, kind, handle).await;
        }
        StreamKind::Append => {
            let _ = send.set_priority(2);
            serve_appends(group, send, receive, service).await;
        }
        StreamKind::Snapshot => serve_snapshot(group, send, receive, service).await,
    }
}

/// Answers calls in whatever order they finish.
async fn serve_calls(
    send: SendStream,
    receive: RecvStream,
    kind: StreamKind,
    handle: impl Fn(Bytes) -> BoxFuture<'static, Option<Body>>,
) {
    let calls_max = if kind == StreamKind::Chunks { CHUNKS_MAX } else { CALLS_MAX };
    let traffic = if kind == StreamKind::Client { Traffic::AnswersToForwarded } else { Traffic::Other };
    let (answers, queued) = mpsc::channel(ANSWERS_MAX);
    let writer = tokio::spawn(mux::write_frames(send, queued, traffic));
    let mut reader = FrameReader::new(receive);
    let mut calls = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some((id, answer)) = calls.next(), if !calls.is_empty() => {
                let Some(answer) = answer else { break };
                if answers.send((id, answer)).await.is_err() {
                    break;
                }
            }
            frame = reader.next(), if calls.len() < calls_max => {
                let Ok(Some((id, body))) = frame else { break };
                let call = handle(body);
                calls.push(async move { (id, call.await) });
            }
        }
    }
    drop(answers);
    let _ = writer.await;
}

/// Feeds a group's append requests to openraft, pipelined, and answers in order.
async fn serve_appends(group: GroupId, send: SendStream, receive: RecvStream, service: Arc<dyn Service>) {
    let (answers, queued) = mpsc::channel(ANSWERS_MAX);
    let writer = tokio::spawn(mux::write_frames(send, queued, Traffic::Other));
    let mut reader = FrameReader::new(receive);
    'sessions: loop {
        let (requests, stream) = mpsc::channel(APPENDS_MAX);
        let Some(mut results) = service.appends(group, ReceiverStream::new(stream)) else { break };
        let mut ids = VecDeque::new();
        loop {
            tokio::select! {
                biased;
                result = results.next(), if !ids.is_empty() => {
                    let Some(result) = result else { break };
                    let Some(id) = ids.pop_front() else { break };
                    let refused = !matches!(result, Ok((Ok(_), _)));
                    let Ok(body) = super::pack(&result) else { break 'sessions };
                    if answers.send((id, body.into())).await.is_err() {
                        break 'sessions;
                    }
                    if refused {
                        break;
                    }
                }
                frame = reader.next(), if ids.len() < APPENDS_MAX => {
                    let Ok(Some((id, body))) = frame else { break 'sessions };
                    let Ok(append) = super::unpack::<Append>(&body) else { break 'sessions };
                    service.leader_time(group, append.now);
                    ids.push_back(id);
                    if requests.send(append).await.is_err() {
                        break;
                    }
                }
            }
        }
        // Requests pipelined behind a refused one are refused too, and the leader starts again from there.
        for id in ids {
            let Ok(body) = super::pack::<AppendAnswer>(&Err("an earlier append was refused".into())) else {
                break 'sessions;
            };
            if answers.send((id, body.into())).await.is_err() {
                break 'sessions;
            }
        }
    }
    drop(answers);
    let _ = writer.await;
}

async fn serve_snapshot(group: GroupId, mut send: SendStream, receive: RecvStream, service: Arc<dyn Service>) {
    match service.snapshot(group, receive).await {
        Ok(answer) => {
            if send.write_all(&answer).await.is_ok() {
                let _ = send.finish();
                let _ = send.stopped().await;
            }
        }
        Err(error) => {
            tracing::warn!(group, error = %format!("{error:#}"), "a snapshot was not installed");
            let _ = send.reset(1u32.into());
        }
    }
}
