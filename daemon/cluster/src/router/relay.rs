//! Relays calls through a third node when the link between two nodes is cut.

use std::sync::Arc;

use bravo_common::ids::NodeId;
use futures_util::future::BoxFuture;
use rand::seq::IndexedRandom;

use super::Cluster;
use crate::protocol::{Relay, Request, Response};
use crate::transport::{Peer, TransportError};

impl Cluster {
    /// Asks a node that this one cannot reach.
    pub(super) async fn request_by_another(&self, to: NodeId, request: Request) -> Result<Response, TransportError> {
        let others = self.other_members().filter(|id| *id != to);
        let others: Vec<Arc<Peer>> = others.filter_map(|id| self.reachable(id)).collect();
        let unreachable = |detail| TransportError::Unreachable { node: to, detail };
        let Some(other) = others.choose(&mut rand::rng()) else {
            return Err(unreachable("nor is any other node".into()));
        };
        let relay = Relay { from: self.node, to, request: Box::new(request) };
        match other.request(relay.into()).await? {
            Response::Unreachable(detail) => Err(unreachable(detail)),
            answer => Ok(answer),
        }
    }

    /// Passes on what another node asks of a third one.
    pub(super) fn relay(&self, relay: Relay) -> BoxFuture<'_, Response> {
        Box::pin(async move {
            let Some(peer) = self.reachable(relay.to) else {
                return Response::Unreachable(format!("node {} does not reach it either", self.node));
            };
            match peer.request(relay.into()).await {
                Ok(answer) => answer,
                Err(error @ TransportError::Unreachable { .. }) => Response::Unreachable(error.to_string()),
                Err(error) => Response::Unknown(error.to_string()),
            }
        })
    }

    /// A member that this node can talk to itself, as far as it knows.
    pub(super) fn reachable(&self, node: NodeId) -> Option<Arc<Peer>> {
        let peer = self.transport.peer(node, &self.members.address(node)?);
        (!peer.is_cut_off()).then_some(peer)
    }
}
