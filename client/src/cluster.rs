//! Calls on the cluster.

use bravo_api::json::{Group, UpgradeAnswer, WorkersAnswer};
use bravo_api::proto;
use http::Request;
use tonic::body::Body;

use crate::client::Repeat;
use crate::rest::{Tries, json};
use crate::{Client, Code, Error};

impl Client {
    /// The cluster as the node that answers knows it.
    pub async fn cluster(&self) -> Result<proto::ClusterView, Error> {
        let request = proto::GetClusterRequest {};
        self.call(request, Repeat::Always, |link, request| async move { link.cluster().get(request).await }).await
    }

    /// Returns if a node is alive, whether or not it knows a leader, and whoever asks.
    pub async fn ping(&self) -> Result<(), Error> {
        self.read("/health").await.map(drop)
    }

    /// Digests of the replicas' states, each group's at one applied index.
    pub async fn digest(&self, at: Option<u64>) -> Result<proto::DigestResponse, Error> {
        let request = proto::DigestRequest { at };
        self.call(request, Repeat::Always, |link, request| async move { link.cluster().digest(request).await }).await
    }

    /// The same, but replicas read all of their rows. That takes long with a large backlog.
    pub async fn full_digest(&self) -> Result<proto::DigestResponse, Error> {
        let send = |link: crate::net::Link, request| async move { link.cluster().full_digest(request).await };
        match self.call(proto::FullDigestRequest {}, Repeat::Always, send).await {
            // While a cluster has a node of an earlier version, each digest reads all rows.
            Err(error) if error.code() == Some(Code::MethodNotAllowed) => self.digest(None).await,
            answer => answer,
        }
    }

    /// The agents that the nodes heard of in the last minute.
    pub async fn workers(&self) -> Result<WorkersAnswer, Error> {
        json(self.read("/api/v1/workers").await?.1).await
    }

    /// Adds a node: learner, then voter.
    pub async fn add_member(&self, id: u64, peer: &str, public: &str) -> Result<proto::Node, Error> {
        let request = proto::AddMemberRequest { id, peer: peer.into(), public: public.into() };
        let send = |link: crate::net::Link, request| async move { link.cluster().add_member(request).await };
        self.call(request, Repeat::Unsent, send).await
    }

    /// Removes a node.
    pub async fn remove_member(&self, id: u64) -> Result<(), Error> {
        let request = proto::RemoveMemberRequest { id };
        let send = |link: crate::net::Link, request| async move { link.cluster().remove_member(request).await };
        self.call(request, Repeat::Unsent, send).await.map(drop)
    }

    /// Moves the leadership of a group to another node.
    pub async fn transfer(&self, group: Group, to: u64) -> Result<(), Error> {
        let request = proto::TransferRequest { group: Some(group.into()), to };
        let send = |link: crate::net::Link, request| async move { link.cluster().transfer(request).await };
        self.call(request, Repeat::Unsent, send).await.map(drop)
    }

    /// The rules that put projects on partitions.
    pub async fn placement(&self) -> Result<proto::Placement, Error> {
        let send = |link: crate::net::Link, request| async move { link.cluster().get_placement(request).await };
        self.call(proto::GetPlacementRequest {}, Repeat::Always, send).await
    }

    /// Replaces these rules. They apply to new jobs and workflows; nothing is moved.
    pub async fn put_placement(&self, request: proto::PutPlacementRequest) -> Result<proto::Placement, Error> {
        // A repetition would not find the version that it has replaced itself.
        let repeat = if request.version.is_some() { Repeat::Unsent } else { Repeat::Always };
        let send = |link: crate::net::Link, request| async move { link.cluster().put_placement(request).await };
        self.call(request, repeat, send).await
    }

    /// How far an upgrade is: whether all nodes run a version whose new parts the cluster does not use yet.
    pub async fn upgrading(&self) -> Result<UpgradeAnswer, Error> {
        json(self.read("/api/v1/cluster/upgrade").await?.1).await
    }

    /// Has the cluster use what all nodes know. From then on no node can go back to the version before.
    pub async fn upgrade(&self) -> Result<UpgradeAnswer, Error> {
        let mut tries = Tries::default();
        loop {
            match self.ask(Request::post("/api/v1/cluster/upgrade"), Body::empty(), &tries.moved).await {
                Ok((_, answer)) => return json(answer).await,
                Err(error) => tries.again(self, error).await?,
            }
        }
    }
}
