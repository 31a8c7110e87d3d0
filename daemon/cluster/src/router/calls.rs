//! Calls between nodes: who is asked, and who answers here.
//!
//! Each part of the node says once which calls it answers ([`Cluster::answer`]). What this node asks of itself goes the same
//! way as what others ask of it.

use std::collections::HashMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bravo_common::ids::NodeId;
use bravo_common::telemetry::events::RequestShed;
use bravo_model::{Code, Refusal};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::RwLock;

use super::Cluster;
use crate::protocol::{Call, CallKind, Request, Response};
use crate::raft::proposer::ProposeError;
use crate::transport::TransportError;

/// Longest wait for what each node knows.
const ALL_PATIENCE: Duration = Duration::from_millis(500);

/// Why a call has no reply.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CallError {
    /// The node does not lead the group; nothing was done. Carries who does, if known.
    #[error("the node does not lead")]
    NotLeader(Option<NodeId>),
    /// The node refused; nothing was done.
    #[error("{0}")]
    Refused(Refusal),
    /// It may or may not have been done.
    #[error("{0}")]
    Unknown(String),
    /// There was no answer.
    #[error(transparent)]
    Transport(#[from] TransportError),
}

impl CallError {
    /// What came in place of a reply.
    pub(crate) fn of(node: NodeId, response: Response) -> Self {
        match response {
            Response::NotLeader(leader) => Self::NotLeader(leader),
            Response::Refused(refusal) => Self::Refused(refusal),
            Response::Unknown(detail) => Self::Unknown(detail),
            Response::Unsupported => Self::Transport(TransportError::Unsupported(node)),
            other => Self::Unknown(wrong_reply(&other)),
        }
    }
}

impl From<Refusal> for CallError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ProposeError> for CallError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader(leader) => Self::NotLeader(leader),
            ProposeError::Overloaded => Self::Refused(Refusal::retry_after(Code::Shed, error.to_string(), 100)),
            ProposeError::NoRoom => {
                RequestShed { reason: "storage.disk_reserve_bytes" }.emit();
                Self::Refused(Refusal::retry_after(Code::Shed, error.to_string(), 1_000))
            }
            ProposeError::Harmful(detail) => Self::Refused(Refusal::new(Code::Conflict, detail)),
            ProposeError::Unknown(detail) => Self::Unknown(detail),
        }
    }
}

impl From<CallError> for Response {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NotLeader(leader) => Self::NotLeader(leader),
            CallError::Refused(refusal) => Self::Refused(refusal),
            CallError::Unknown(detail) => Self::Unknown(detail),
            CallError::Transport(error) => Self::Unknown(error.to_string()),
        }
    }
}

type Handler = Arc<dyn Fn(NodeId, Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// Who answers which call on this node.
#[derive(Default)]
pub(super) struct Handlers(RwLock<HashMap<CallKind, Handler>>);

impl Cluster {
    /// From now on `owner` answers calls of this kind, for as long as it lives. It is told who asks.
    pub fn answer<C: Call, S: Send + Sync + 'static, F>(
        &self,
        owner: &Arc<S>,
        answer: impl Fn(Arc<S>, NodeId, C) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<C::Reply, CallError>> + Send + 'static,
    {
        // A weak reference, since the owner holds the cluster and both would live for ever.
        let owner = Arc::downgrade(owner);
        let handler = move |from, request| -> BoxFuture<'static, Response> {
            let Some((owner, call)) = owner.upgrade().zip(C::from_request(request)) else {
                return Box::pin(ready(Response::NotLeader(None)));
            };
            // An async block would have room for this future twice.
            Box::pin(answer(owner, from, call).map(|answer| answer.map_or_else(Response::from, C::into_response)))
        };
        self.handlers.0.write().insert(C::KIND, Arc::new(handler));
    }

    /// Answers what a node (this one or a peer) asks of this node.
    pub fn respond(&self, from: NodeId, request: Request) -> BoxFuture<'_, Response> {
        let handler = self.handlers.0.read().get(&request.kind()).cloned();
        match (request, handler) {
            (Request::Relay(relay), _) => self.relay(relay),
            (request, Some(handler)) => handler(from, request),
            (_, None) => Box::pin(ready(Response::Unsupported)),
        }
    }

    /// Calls one node, this one included.
    pub async fn call<C: Call>(&self, node: NodeId, call: C) -> Result<C::Reply, CallError> {
        let response = self.request(node, call.into()).await?;
        C::from_response(response).map_err(|other| CallError::of(node, other))
    }

    /// Calls all members, this node included; none of one that does not reply in time.
    pub async fn call_all<C: Call>(&self, call: C) -> Vec<(NodeId, Option<C::Reply>)> {
        let calls = self.members().into_keys().map(|node| {
            let reply = tokio::time::timeout(ALL_PATIENCE, self.call(node, call.clone()));
            async move { (node, reply.await.ok().and_then(Result::ok)) }
        });
        join_all(calls).await
    }

    /// Not an `async fn`, whose future would keep room for the request.
    pub(super) fn request(
        &self,
        node: NodeId,
        request: Request,
    ) -> impl Future<Output = Result<Response, TransportError>> {
        if node == self.node {
            self.respond(node, request).map(Ok).left_future()
        } else {
            self.request_peer(node, request).right_future()
        }
    }

    fn request_peer(&self, node: NodeId, request: Request) -> BoxFuture<'_, Result<Response, TransportError>> {
        Box::pin(async move {
            let unreachable = || TransportError::Unreachable { node, detail: "it is not a member".into() };
            let address = self.members.address(node).ok_or_else(unreachable)?;
            let peer = self.transport.peer(node, &address);
            if peer.is_cut_off() {
                Box::pin(self.request_by_another(node, request)).await
            } else {
                peer.request(request).await
            }
        })
    }
}

pub(super) fn wrong_reply(response: &Response) -> String {
    format!("a peer answered with the wrong kind: {response:?}")
}
