//! Placement rules: put, look at, and those that this node follows.

use std::sync::Arc;

use bravo_api::convert::placement as convert;
use bravo_api::convert::reads::Freshness;
use bravo_api::proto;
use bravo_cluster::protocol::queries;
use bravo_cluster::{Cluster, Repeat};
use bravo_common::ids::META_GROUP;
use bravo_model::placement::{Rule, RuleSet};
use bravo_model::{Code, Command, Envelope, Refusal, Reply, rules, view};
use parking_lot::RwLock;

use super::reads::own_replica;
use super::spread::spread;
use super::wrong_reply;
use crate::app::App;
use crate::call::{Call, hash};

/// The rules as this node's replica of meta has them, with the applied index that they were read at.
#[derive(Default)]
pub(crate) struct PlacementRules(RwLock<(u64, Option<Arc<RuleSet>>)>);

impl PlacementRules {
    /// None if there are no rules. Cheap unless something in meta has changed.
    pub(crate) fn get(&self, cluster: &Cluster) -> Option<Arc<RuleSet>> {
        let meta = &cluster.group(META_GROUP)?.replica;
        let applied = meta.applied();
        {
            let known = self.0.read();
            if known.0 == applied {
                return known.1.clone();
            }
        }
        let mut known = self.0.write();
        if known.0 != applied {
            *known = (applied, view::placement(&*meta.state.read()).map(Arc::new));
        }
        known.1.clone()
    }
}

/// The rule of a project, if it names partitions.
pub(crate) fn placing<'a>(rules: &'a RuleSet, project: &str) -> Option<&'a Rule> {
    rules.of(project).filter(|rule| !rule.partitions.is_empty())
}

/// The rules as they are now.
pub(crate) async fn read(app: &Arc<App>, call: &Call) -> Result<proto::Placement, Refusal> {
    let meta = own_replica(app, call, META_GROUP, Freshness::Linearizable).await?;
    let kept = view::placement(&*meta.state.read());
    Ok(convert::told(kept.unwrap_or_default()))
}

/// Replaces the rules, and returns when the nodes that can be reached follow the new ones.
pub(crate) async fn put(
    app: &Arc<App>,
    call: &Call,
    request: proto::PutPlacementRequest,
) -> Result<proto::Placement, Refusal> {
    let rules = convert::rules(request.rules, app.cluster.partitions())?;
    app.upgrade.until_settled(call.deadline).await;
    // Meta alone would take them while partitions still refuse the plans that follow from them.
    if app.cluster.rules() < rules::PLACEMENT {
        let detail =
            "not every node knows placement yet: install the same version on all, then run bravo cluster upgrade";
        return Err(Refusal::new(Code::Conflict, detail));
    }
    let command = Command::PutPlacement { rules: rules.clone(), expected: request.version };
    let body = hash(&[&Envelope::plain(command.clone()).encode()]);
    let envelope = call.envelope(Some(call.remembered("", body)), command);
    let version = match app.cluster.propose(META_GROUP, &envelope, Repeat::Safe, call.deadline).await? {
        Reply::Version(version) => version,
        other => return Err(wrong_reply(&other)),
    };
    call.names(format_args!("version {version}"));
    if let Ok(index) = app.cluster.read(META_GROUP, queries::Applied, call.deadline).await {
        spread(app, queries::Applied, |applied| *applied >= index).await;
    }
    Ok(convert::told(RuleSet { version, rules }))
}
