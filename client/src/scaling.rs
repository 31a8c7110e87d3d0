//! Calls on the scaling of agents.

use bravo_api::proto;

use crate::client::Repeat;
use crate::net::Link;
use crate::{Client, Error};

impl Client {
    /// Reads how all pools stand, by agent type.
    pub async fn scalings(&self) -> Result<proto::ListScalingResponse, Error> {
        let send = |link: Link, request| async move { link.scaling().list(request).await };
        self.call(proto::ListScalingRequest {}, Repeat::Always, send).await
    }

    /// Reads how one pool stands.
    pub async fn scaling(&self, agent_type: &str) -> Result<proto::ScalingState, Error> {
        let request = proto::GetScalingRequest { agent_type: agent_type.into() };
        self.call(request, Repeat::Always, |link, request| async move { link.scaling().get(request).await }).await
    }

    /// Makes a scaling policy, or replaces it.
    pub async fn put_scaling(&self, policy: proto::ScalingPolicy) -> Result<proto::ScalingState, Error> {
        let request = proto::PutScalingRequest { policy: Some(policy) };
        self.call(request, Repeat::Always, |link, request| async move { link.scaling().put(request).await }).await
    }

    /// Deletes a scaling policy.
    pub async fn delete_scaling(&self, agent_type: &str) -> Result<(), Error> {
        let request = proto::DeleteScalingRequest { agent_type: agent_type.into() };
        let send = |link: Link, request| async move { link.scaling().delete(request).await };
        self.call(request, Repeat::Unsent, send).await.map(drop)
    }

    /// Announces a time in which more jobs come than usual, or replaces the event of that name.
    pub async fn put_scaling_event(&self, event: proto::PutScalingEventRequest) -> Result<proto::ScalingEvent, Error> {
        self.call(event, Repeat::Always, |link, request| async move { link.scaling().put_event(request).await }).await
    }

    /// Reads the events of one type of agents or of all: those that are announced, and past ones with their scores.
    pub async fn scaling_events(&self, agent_type: Option<&str>) -> Result<proto::ListScalingEventsResponse, Error> {
        let request = proto::ListScalingEventsRequest { agent_type: agent_type.unwrap_or_default().into() };
        let send = |link: Link, request| async move { link.scaling().list_events(request).await };
        self.call(request, Repeat::Always, send).await
    }

    /// Withdraws an event, or forgets one that is over.
    pub async fn delete_scaling_event(&self, agent_type: &str, name: &str) -> Result<(), Error> {
        let request = proto::DeleteScalingEventRequest { agent_type: agent_type.into(), name: name.into() };
        let send = |link: Link, request| async move { link.scaling().delete_event(request).await };
        self.call(request, Repeat::Unsent, send).await.map(drop)
    }

    /// Reads the arrivals that are remembered of a type of agents.
    pub async fn scaling_history(&self, agent_type: &str) -> Result<proto::ScalingHistory, Error> {
        let request = proto::GetScalingHistoryRequest { agent_type: agent_type.into() };
        let send = |link: Link, request| async move { link.scaling().get_history(request).await };
        self.call(request, Repeat::Always, send).await
    }

    /// Replaces them by those of elsewhere, which end now.
    pub async fn put_scaling_history(&self, history: proto::ScalingHistory) -> Result<(), Error> {
        let request = proto::PutScalingHistoryRequest { history: Some(history) };
        let send = |link: Link, request| async move { link.scaling().put_history(request).await };
        self.call(request, Repeat::Always, send).await.map(drop)
    }
}
