//! What an operator does by the manual while faults go on: members come and go, and the rules are raised.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bravo_model::rules;
use http::Method;
use serde_json::Value;

use crate::clients::Api;
use crate::cluster::{Cluster, folder};
use crate::plan::{STORM, between, one_of, rest};
use crate::verdict::{count, note};
use crate::world::{self, HostId};

/// How the members change. A run has one change at most, so that a majority keeps its disks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// A node is added.
    Growth,
    /// A node is added, and then another one removed.
    Exchange,
    /// A disk is lost, and its node replaced.
    LostDisk,
    /// A bit flips on a disk. If the node does not come back from that, it is replaced.
    FlippedBit,
}

impl Change {
    pub(crate) const ALL: [Self; 4] = [Self::Growth, Self::Exchange, Self::LostDisk, Self::FlippedBit];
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
        Change::FlippedBit => flip_a_bit(cluster, old).await?,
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

/// At rest, after an orderly stop: damage to the last write before a crash cannot be told from a write that was torn.
async fn flip_a_bit(cluster: &Cluster, host: HostId) -> anyhow::Result<()> {
    while !cluster.has_stopped(host) {
        if cluster.process(host).is_some() {
            cluster.stop(host, Duration::from_millis(300));
        }
        rest(20..21).await;
    }
    let files: Vec<PathBuf> =
        ["log", "snapshot", "blobs"].iter().flat_map(|name| files(&folder(host).join(name))).collect();
    let path = one_of(&files);
    let mut bytes = std::fs::read(&path)?;
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or_default();
    let at = between(0..used as u64 + 1) as usize;
    note(format_args!("a bit of byte {at} flips in {}", path.display()));
    bytes[at] ^= 1 << between(0..8);
    std::fs::write(path, bytes)?;
    world::with(|world| world.hosts[host].disk.mount(&folder(host)));
    cluster.excuse(host);
    Ok(())
}

/// All files below a folder that are not empty, by name.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    let all = paths.into_iter().flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] });
    all.filter(|path| path.metadata().is_ok_and(|about| about.len() > 0)).collect()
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
