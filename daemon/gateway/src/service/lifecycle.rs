//! Lifecycle rules: put, look at, delete. What is written is known to every partition when it is answered.
//!
//! Partitions keep no trace of a deletion. Rules that were still on their way to one come back until the next comparison.

use std::sync::Arc;

use bravo_api::convert::reads::Freshness;
use bravo_cluster::Repeat;
use bravo_cluster::protocol::queries;
use bravo_common::ids::META_GROUP;
use bravo_model::lifecycle::{Lifecycle, Rule};
use bravo_model::{Code, Command, Envelope, Name, Refusal, Reply};

use super::reads::read as read_group;
use super::wrong_reply;
use crate::app::App;
use crate::call::{Call, hash};

/// Makes or replaces a project's rules.
pub(crate) async fn put(app: &Arc<App>, call: &Call, project: Name, rules: Vec<Rule>) -> Result<Lifecycle, Refusal> {
    call.caller.may_write(&project)?;
    call.names(&project);
    let command = Command::PutLifecycle { project: project.clone(), rules: rules.clone() };
    let version = change(app, call, &project, command).await?;
    Ok(Lifecycle { project, version, rules })
}

/// A project's rules.
pub(crate) async fn read(
    app: &Arc<App>,
    call: &Call,
    project: &Name,
    freshness: Freshness,
) -> Result<Lifecycle, Refusal> {
    if !call.caller.sees(project) {
        return Err(no_rules(project));
    }
    let found = read_group(app, call, META_GROUP, queries::Lifecycle { project: project.clone() }, freshness).await?;
    found.into_iter().next().ok_or_else(|| no_rules(project))
}

fn no_rules(project: &Name) -> Refusal {
    Refusal::new(Code::NotFound, format!("project {project} has no lifecycle rules"))
}

/// Deletes a project's rules; what was moved stays where it is.
pub(crate) async fn delete(app: &Arc<App>, call: &Call, project: Name) -> Result<(), Refusal> {
    call.names(&project);
    if !call.caller.sees(&project) {
        return Err(no_rules(&project));
    }
    change(app, call, &project, Command::DeleteLifecycle(project.clone())).await.map(drop)
}

/// Changes the rules in meta and then in the partitions, which delete artifacts by them. Gives the new version.
async fn change(app: &Arc<App>, call: &Call, project: &Name, command: Command) -> Result<u64, Refusal> {
    let body = hash(&[&Envelope::plain(command.clone()).encode()]);
    let envelope = call.envelope(Some(call.remembered("", body)), command);
    let reply = app.cluster.propose(META_GROUP, &envelope, Repeat::Safe, call.deadline).await?;
    let Reply::Version(version) = reply else { return Err(wrong_reply(&reply)) };
    // The present rules, since this may repeat a call whose own were replaced since.
    let present = app.cluster.read(META_GROUP, queries::Lifecycle { project: project.clone() }, call.deadline).await;
    let none = || Lifecycle { project: project.clone(), version, rules: Vec::new() };
    let present = present.map_err(Refusal::after_a_write)?.pop().unwrap_or_else(none);
    app.cluster.propose_to_all(Command::SetLifecycle(present), call.deadline).await.map_err(Refusal::after_a_write)?;
    Ok(version)
}
