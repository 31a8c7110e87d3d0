//! What handlers take out of a request. Each refusal is a problem.

use axum::extract::{FromRequestParts, Path, Query};
use bravo_api::convert::reads::Freshness;
use bravo_api::json::ReadQuery;
use bravo_model::artifact::ArtifactPath;
use bravo_model::workflow::WorkflowId;
use bravo_model::{Code, JobId, Name, Refusal};
use http::Uri;
use http::request::Parts;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::front::{InFlight, no_front};
use crate::problem::Refused;
use crate::service::artifacts::Place;

impl<S: Send + Sync> FromRequestParts<S> for Call {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refused> {
        parts.extensions.get::<Self>().cloned().ok_or_else(|| no_front().into())
    }
}

impl<S: Send + Sync> FromRequestParts<S> for InFlight {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refused> {
        parts.extensions.get::<Self>().cloned().ok_or_else(|| no_front().into())
    }
}

/// Declares what stands for the one variable part of a path, and how its text is read.
macro_rules! in_path {
    ($($(#[$doc:meta])* $type:ident($value:ty) = $read:expr;)*) => {
        $(
            $(#[$doc])*
            pub(crate) struct $type(pub(crate) $value);

            impl<S: Send + Sync> FromRequestParts<S> for $type {
                type Rejection = Refused;

                async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refused> {
                    let read: fn(&str) -> Result<$value, Refusal> = $read;
                    Ok(Self(read(&segment(parts, state).await?)?))
                }
            }
        )*
    };
}

in_path! {
    /// The job in the path; one that cannot be is not found.
    Job(JobId) = |text| text.parse();
    /// The workflow in the path; one that cannot be is not found.
    Workflow(WorkflowId) = |text| text.parse();
    /// The queue in the path.
    Queue(Name) = |text| Name::parse("queue", text);
    /// The schedule in the path.
    Schedule(Name) = |text| Name::parse("schedule", text);
    /// The template in the path.
    Template(Name) = |text| Name::parse("template", text);
    /// The type of agents in the path.
    AgentType(Name) = |text| Name::parse("agent_type", text);
    /// The webhook in the path.
    Webhook(Name) = |text| Name::parse("webhook", text);
    /// The project in the path.
    Project(Name) = |text| Name::parse("project_id", text);
}

/// The project and the artifact in the path.
pub(crate) struct Artifact(pub(crate) Place);

impl<S: Send + Sync> FromRequestParts<S> for Artifact {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refused> {
        let invalid = |detail| Refused::from(Refusal::new(Code::InvalidArgument, detail));
        let path = Path::<(String, String)>::from_request_parts(parts, state).await;
        let Path((project, path)) = path.map_err(|error| invalid(error.body_text()))?;
        Ok(Self(Place { project: Name::parse("project_id", &project)?, path: ArtifactPath::parse(&path)? }))
    }
}

/// The type of agents and its event in the path.
pub(crate) struct PoolEvent {
    pub(crate) agent_type: Name,
    pub(crate) name: Name,
}

impl<S: Send + Sync> FromRequestParts<S> for PoolEvent {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refused> {
        let path = Path::<(String, String)>::from_request_parts(parts, state).await;
        let Path((agent_type, name)) = path.map_err(|error| Refusal::new(Code::InvalidArgument, error.body_text()))?;
        Ok(Self { agent_type: Name::parse("agent_type", &agent_type)?, name: Name::parse("name", &name)? })
    }
}

async fn segment<S: Send + Sync>(parts: &mut Parts, state: &S) -> Result<String, Refused> {
    let path = Path::<String>::from_request_parts(parts, state).await;
    path.map(|Path(text)| text).map_err(|error| Refused::from(Refusal::new(Code::InvalidArgument, error.body_text())))
}

/// The query, refused by name where it is wrong. A parameter without a value is none.
pub(crate) struct Asked<T>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Asked<T> {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refused> {
        let is_said = |part: &&str| !part.split_once('=').map_or(*part, |(_, value)| value).is_empty();
        let said: Vec<&str> = parts.uri.query().unwrap_or_default().split('&').filter(is_said).collect();
        let uri = Uri::try_from(format!("/?{}", said.join("&"))).unwrap_or_else(|_| parts.uri.clone());
        match Query::try_from_uri(&uri) {
            Ok(Query(query)) => Ok(Self(query)),
            Err(error) => {
                let text = error.body_text();
                let detail = text.strip_prefix("Failed to deserialize query string: ").unwrap_or(&text);
                Err(Refused::from(Refusal::new(Code::InvalidArgument, format!("query: {detail}"))))
            }
        }
    }
}

impl Asked<ReadQuery> {
    /// How fresh the read must be.
    pub(crate) fn freshness(self) -> Result<Freshness, Refusal> {
        Ok(self.0.into_message()?.into())
    }
}
