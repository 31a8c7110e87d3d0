//! What this node does for its peers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use bravo_common::ids::{GroupId, NodeId};
use bravo_model::grown::Grown;
use bravo_model::{Code, Refusal, Time};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt};
use quinn::RecvStream;
use tokio_stream::wrappers::ReceiverStream;

use crate::protocol::{Append, AppendAnswer, Control, ControlAnswer, Request, Response};
use crate::raft::group::Group;
use crate::raft::intake;
use crate::raft::strides::Stride;
use crate::raft_types::alias;
use crate::raft_types::stored::messages::{AppendRequest, appended};
use crate::router::Cluster;
use crate::transport;
use crate::transport::server::Service;

/// While the node starts: how often a connection looks for the members to go by.
const START_LOOK: Duration = Duration::from_secs(1);

/// Peers are served from the moment the socket is bound; the groups follow when they have recovered.
#[derive(Default)]
pub(crate) struct PeerService {
    cluster: OnceLock<Arc<Cluster>>,
    snapshots: OnceLock<std::path::PathBuf>,
    is_new: AtomicBool,
}

impl PeerService {
    /// This node's disk is empty, and it takes part in nothing until that is known to be no loss.
    pub(crate) fn begins_anew(&self) {
        self.is_new.store(true, Ordering::Relaxed);
    }

    /// From now on peers are answered: the groups run.
    pub(crate) fn ready(&self, cluster: Arc<Cluster>, snapshots: std::path::PathBuf) {
        let _ = self.snapshots.set(snapshots);
        let _ = self.cluster.set(cluster);
    }

    fn is(&self, node: NodeId) -> bool {
        self.cluster.get().is_some_and(|cluster| cluster.node == node)
    }

    fn group(&self, group: GroupId) -> Option<&Group> {
        self.cluster.get()?.group(group)
    }

    async fn receive(&self, id: GroupId, stream: RecvStream) -> anyhow::Result<Bytes> {
        let group = self.group(id).context("the group does not run here")?;
        let folder = self.snapshots.get().context("the node is starting")?;
        Ok(transport::pack(&group.receive_snapshot(folder, stream).await?)?)
    }
}

impl Service for PeerService {
    fn knows(&self, peer: NodeId) -> bool {
        self.cluster.get().is_none_or(|cluster| cluster.knows(peer))
    }

    fn removed(self: Arc<Self>, peer: NodeId) -> BoxFuture<'static, ()> {
        async move {
            let cluster = loop {
                match self.cluster.get() {
                    Some(cluster) => break cluster,
                    None => tokio::time::sleep(START_LOOK).await,
                }
            };
            cluster.members.removed(peer).await;
        }
        .boxed()
    }

    fn control(self: Arc<Self>, _peer: NodeId, call: Control) -> BoxFuture<'static, ControlAnswer> {
        async move {
            let id = match &call {
                Control::Vote(id, _)
                | Control::PreVote(id, _)
                | Control::Heartbeat(id, ..)
                | Control::Transfer(id, _) => *id,
            };
            let Some(group) = self.group(id) else {
                return ControlAnswer::Unavailable("the group does not run here yet".into());
            };
            let answer = match call {
                Control::Vote(_, request) => group.raft.vote(request.taken_at(group.vote())).await.map(|response| {
                    if response.vote_granted {
                        group.replica.hear();
                    }
                    ControlAnswer::Vote(response.into(), group.replica.condition())
                }),
                Control::PreVote(_, request) => group
                    .raft
                    .pre_vote(request.taken_at(group.vote()))
                    .await
                    .map(|response| ControlAnswer::Vote(response.into(), group.replica.condition())),
                Control::Heartbeat(_, request, now) => heartbeat(group, request, now).await,
                Control::Transfer(_, request) => group
                    .raft
                    .handle_transfer_leader(request.into())
                    .await
                    .map(|_| ControlAnswer::Transfer(true))
                    .map_err(Into::into),
            };
            answer.unwrap_or_else(|error| ControlAnswer::Unavailable(error.to_string()))
        }
        .boxed()
    }

    fn request(self: Arc<Self>, peer: NodeId, request: Request) -> BoxFuture<'static, Response> {
        async move {
            // A relayed request counts as one of the node that first sent it.
            let (peer, request) = match request {
                Request::Relay(relay) if self.is(relay.to) && self.knows(peer) => (relay.from, *relay.request),
                request => (peer, request),
            };
            match self.cluster.get() {
                Some(_) if !self.knows(peer) && !matches!(request, Request::Hello(_) | Request::Join(_)) => {
                    // The removed node's own callers did nothing wrong, and may ask another node.
                    let detail = format!("node {peer} is no member of the cluster");
                    Response::Refused(Refusal::retry_after(Code::NoLeader, detail, 1_000))
                }
                Some(cluster) => cluster.respond(peer, request).await,
                None if self.is_new.load(Ordering::Relaxed) && matches!(request, Request::Hello(_)) => {
                    Response::Unformed
                }
                None => Response::NotLeader(None),
            }
        }
        .boxed()
    }

    fn leader_time(&self, group: GroupId, now: Time) {
        if let Some(group) = self.group(group)
            && !group.replica.is_leader()
        {
            group.replica.hear();
            group.replica.clock.follow(now);
        }
    }

    fn appends(&self, group: GroupId, requests: ReceiverStream<Append>) -> Option<BoxStream<'static, AppendAnswer>> {
        let group = self.group(group)?;
        let (replica, mut stride) = (group.replica.clone(), Stride::after(None));
        let requests = requests.map(move |Append { request, now }| {
            replica.hear_of(request.vote.candidate, committed(&request), now);
            stride.pass(request.into(), replica.is_unread())
        });
        let answers = group.raft.stream_append(intake::as_applied(requests, group.replica.clone()));
        let replica = group.replica.clone();
        let answer = move |answer: Result<_, _>| match answer {
            Ok(result) => Ok((appended(result), Grown { first: replica.condition(), new: replica.is_unread() })),
            Err(fatal) => Err(ToString::to_string(&fatal)),
        };
        Some(answers.map(answer).boxed())
    }

    fn snapshot(self: Arc<Self>, group: GroupId, stream: RecvStream) -> BoxFuture<'static, anyhow::Result<Bytes>> {
        async move { self.receive(group, stream).await }.boxed()
    }
}

/// The last entry that is committed. A new leader does not know that until it has committed one of its own.
fn committed(request: &AppendRequest) -> Option<u64> {
    request.leader_commit.filter(|last| last.term == request.vote.term).map(|last| last.index)
}

type RaftFailure = openraft::errors::RaftError<crate::raft_types::TypeConfig>;

async fn heartbeat(group: &Group, request: AppendRequest, now: Time) -> Result<ControlAnswer, RaftFailure> {
    let (leader, committed) = (request.vote.candidate, committed(&request));
    let result = group.raft.append_entries(request.into()).await?;
    if !matches!(result, Err(alias::AppendError::HigherVote(_))) && !group.replica.is_leader() {
        group.replica.hear();
        group.replica.clock.follow(now);
        group.replica.hear_of(leader, committed, now);
    }
    Ok(ControlAnswer::Append(appended(result), group.replica.condition()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::stored::{LogId, Vote};

    #[test]
    fn a_follower_is_not_current_by_the_word_of_a_leader_that_has_committed_nothing_yet() {
        let told = |leader_commit| {
            let vote = Vote { term: 3, candidate: 1, is_leader: true };
            committed(&AppendRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit })
        };
        assert_eq!(told(None), None);
        assert_eq!(told(Some(LogId { term: 2, index: 7 })), None);
        assert_eq!(told(Some(LogId { term: 3, index: 9 })), Some(9));
    }
}
