//! What an operator does by the manual while faults go on: members come and go, and the rules are raised.

use bravo_model::rules;
use http::Method;
use serde_json::Value;

use crate::clients::Api;
use crate::cluster::Cluster;
use crate::plan::{STORM, between, one_of, rest};
use crate::verdict::{count, note};
use crate::world::HostId;
use crate::{damage, watch};

/// What befalls the members. A run has one of these at most, so that a majority keeps its disks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// A node is added.
    Growth,
    /// A node is added, and then another one removed.
    Exchange,
    /// A disk is lost, and its node replaced.
    LostDisk,
    /// A bit flips on the disk of a node that is stopped. If it does not come back from that, it is replaced.
    BitAtRest,
    /// The same under a node that runs.
    BitInUse,
    /// A replica gets a row that the others lack.
    StrayRow,
}

impl Change {
    pub(crate) const ALL: [Self; 6] =
        [Self::Growth, Self::Exchange, Self::LostDisk, Self::BitAtRest, Self::BitInUse, Self::StrayRow];
}

async fn some_time_in_the_storm() {
    rest(0..STORM.as_millis() as u64 * 2 / 3).await;
}

/// Does the plan's change of members, however long that takes.
pub(crate) async fn change_members(cluster: &Cluster, api: &Api) -> anyhow::Result<()> {
    let Some(change) = cluster.plan.change else { return Ok(()) };
    some_time_in_the_storm().await;
    let old = one_of(&cluster.hosts());
    note(format_args!("FAULT {change:?} at node {old}"));
    count(&format!("fault {change:?}"));
    match change {
        Change::Growth => api.until_ready(cluster.add()?).await,
        Change::Exchange => {
            api.until_ready(cluster.add()?).await;
            remove(api, old).await;
            cluster.retire(old);
        }
        Change::LostDisk => replace(cluster, api, old).await?,
        Change::BitAtRest => damage::flip_at_rest(cluster, old).await?,
        Change::BitInUse => damage::flip_in_use(cluster, old)?,
        Change::StrayRow => {
            watch::plant_stray_row(old as u64, between(0..u64::from(cluster.plan.partitions) + 1) as u32)
        }
    }
    Ok(())
}

/// Replaces a node that ends again and again over its damaged files.
pub(crate) async fn replace_damaged(cluster: &Cluster, api: &Api) -> anyhow::Result<()> {
    loop {
        if let Some(host) = cluster.hopeless() {
            count("damaged nodes replaced");
            return replace(cluster, api, host).await;
        }
        rest(200..400).await;
    }
}

async fn replace(cluster: &Cluster, api: &Api, old: HostId) -> anyhow::Result<()> {
    cluster.retire(old);
    remove(api, old).await;
    api.until_ready(cluster.add()?).await;
    Ok(())
}

async fn remove(api: &Api, host: HostId) {
    let path = format!("cluster/members/{host}");
    loop {
        let answer = api.insist(Method::DELETE, &path, &Value::Null, None).await;
        if answer.is_ok() || answer.code() == "not_found" {
            return;
        }
        rest(200..600).await;
    }
}

/// Has a cluster that began with older rules go by the newest. A new one does so by itself, once all nodes have answered.
pub(crate) async fn raise_rules(cluster: &Cluster, api: &Api) {
    let mut method = Method::GET;
    if cluster.plan.rules < rules::NEWEST {
        some_time_in_the_storm().await;
        count("rules raised");
        method = Method::POST;
    }
    while api.insist(method.clone(), "cluster/upgrade", &Value::Null, None).await.body["rules"] != rules::NEWEST {
        rest(200..600).await;
    }
}
