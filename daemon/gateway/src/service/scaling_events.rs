//! Events that are announced to scaling.

use std::sync::Arc;

use bravo_api::convert::scaling_events as convert;
use bravo_api::proto;
use bravo_cluster::protocol::queries;
use bravo_common::ids::META_GROUP;
use bravo_model::scaling_event::{Change, ScalingEvent};
use bravo_model::{Code, Command, Name, Refusal, rules};
use bravo_services::scaling::OWN;

use super::scaling::propose;
use crate::app::App;
use crate::call::Call;

/// Announces an event, or replaces the one of that name.
pub(crate) async fn put(
    app: &Arc<App>,
    call: &Call,
    request: proto::PutScalingEventRequest,
) -> Result<proto::ScalingEvent, Refusal> {
    let announced = convert::announcement(&request)?;
    call.names(target(&announced.agent_type, &announced.name));
    if announced.agent_type.as_str() == OWN {
        let detail = format!("agent_type: {OWN} are the nodes themselves, for which no jobs arrive");
        return Err(Refusal::new(Code::InvalidArgument, detail));
    }
    propose(app, call, Command::ScalingEvents(Change::Put(announced.clone()))).await?;
    // It may have kept a score. It is announced also where that cannot be read.
    let kept = all(app, call, Some(&announced.agent_type)).await.unwrap_or_default();
    let kept = kept.into_iter().find(|event| event.announced == announced);
    Ok(convert::told(&kept.unwrap_or(ScalingEvent { announced, score: None }), app.cluster.now(META_GROUP)))
}

/// Withdraws an event.
pub(crate) async fn delete(app: &Arc<App>, call: &Call, agent_type: Name, name: Name) -> Result<(), Refusal> {
    call.names(target(&agent_type, &name));
    propose(app, call, Command::ScalingEvents(Change::Delete { agent_type, name })).await
}

/// The events of one type or of all, by their beginning.
pub(crate) async fn list(
    app: &Arc<App>,
    call: &Call,
    agent_type: Option<&Name>,
) -> Result<proto::ListScalingEventsResponse, Refusal> {
    let as_of_ms = app.cluster.now(META_GROUP);
    let events = all(app, call, agent_type).await?.iter().map(|event| convert::told(event, as_of_ms)).collect();
    Ok(proto::ListScalingEventsResponse { events, as_of_ms })
}

/// The same as they are kept.
pub(super) async fn all(app: &Arc<App>, call: &Call, agent_type: Option<&Name>) -> Result<Vec<ScalingEvent>, Refusal> {
    app.upgrade.until_settled(call.deadline).await;
    // Nodes of earlier versions do not know the query.
    if app.cluster.rules() < rules::SCALING_EVENTS {
        return Ok(Vec::new());
    }
    app.cluster.read(META_GROUP, queries::ScalingEvents { agent_type: agent_type.cloned() }, call.deadline).await
}

/// What the audit log calls an event. Names may hold slashes, and no spaces.
fn target(agent_type: &Name, name: &Name) -> String {
    format!("{agent_type} {name}")
}
