//! What goes wrong. Faults begin at random, overlap, and end by themselves.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::clients::Api;
use crate::cluster::Cluster;
use crate::plan::{STORM, between, chance, one_of, rest};
use crate::verdict::{count, note};
use crate::watch;
use crate::world::{self, HOSTS, HostId, Link};

/// A kind of fault.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Kill,
    KillAll,
    PowerLoss,
    PowerLossOfAll,
    /// In the middle of one of the next syncs in a folder.
    PowerLossInSync,
    /// The process alone ends there, and the power fails when the next one has purged its log behind what it found.
    KillInSync,
    /// In good order.
    Restart,
    Pause,
    Isolation,
    /// A node hears nobody, or nobody hears it.
    OneWay,
    /// Any links, each way for itself.
    SomeLinksCut,
    /// Loss, doubles, and delays that reorder.
    BadLinks,
    ClockJump,
    SlowDisk,
    FullDisk,
    FailedSync,
    LeaderMoved,
    SnapshotStorm,
}

impl Fault {
    pub(crate) const ALL: [Self; 18] = [
        Self::Kill,
        Self::KillAll,
        Self::PowerLoss,
        Self::PowerLossOfAll,
        Self::PowerLossInSync,
        Self::KillInSync,
        Self::Restart,
        Self::Pause,
        Self::Isolation,
        Self::OneWay,
        Self::SomeLinksCut,
        Self::BadLinks,
        Self::ClockJump,
        Self::SlowDisk,
        Self::FullDisk,
        Self::FailedSync,
        Self::LeaderMoved,
        Self::SnapshotStorm,
    ];

    pub(crate) async fn strike(self, cluster: Arc<Cluster>, api: Api) {
        let (hosts, group) = (cluster.hosts(), between(0..u64::from(cluster.plan.partitions) + 1) as u32);
        let host = victim(&hosts, group);
        let time = Duration::from_millis(between(0..one_of(&[300, 2_000, 5_000])));
        note(format_args!("FAULT {self:?} at node {host} for {time:?}"));
        count(&format!("fault {self:?}"));
        let some_of_it = || time.mul_f64(between(0..100) as f64 / 100.0);
        match self {
            Self::Kill => cluster.kill(host, time),
            Self::KillAll => hosts.iter().for_each(|host| cluster.kill(*host, some_of_it())),
            Self::PowerLoss => cluster.lose_power(host, time),
            Self::PowerLossOfAll => hosts.iter().for_each(|host| cluster.lose_power(*host, some_of_it())),
            Self::PowerLossInSync => {
                until_in_sync(host).await;
                cluster.lose_power(host, time);
            }
            Self::KillInSync => {
                with_on(&watch::SNAPSHOT_STORM, until_in_sync(host)).await;
                cluster.kill(host, Duration::ZERO);
                with_on(&watch::PURGES, rest(200..2_000)).await;
                cluster.lose_power(host, time);
            }
            Self::Restart => cluster.stop(host, time),
            Self::Pause => {
                cluster.process(host).inspect(|process| world::when_all_wait(|world| world.pause(*process, time)));
                sleep(time).await;
            }
            Self::Isolation => cut(links(|from, to| from == host || to == host), time).await,
            Self::OneWay if chance(0.5) => cut(links(|from, _| from == host), time).await,
            Self::OneWay => cut(links(|_, to| to == host), time).await,
            Self::SomeLinksCut => cut(links(|_, _| chance(0.3)), time).await,
            Self::BadLinks => {
                let everywhere = chance(0.3);
                spoil(links(|from, to| everywhere || from == host || to == host), cluster.plan.delay, time).await;
            }
            Self::ClockJump => jump(host, time).await,
            Self::SlowDisk => {
                let slow = Duration::from_millis(one_of(&[30, 100, 500]));
                world::with(|world| world.hosts[host].disk.sync_time = slow);
                sleep(time).await;
                world::with(|world| world.hosts[host].disk.sync_time = cluster.plan.sync_time);
            }
            Self::FullDisk => {
                world::with(|world| world.hosts[host].disk.is_full = true);
                sleep(time).await;
                world::with(|world| world.hosts[host].disk.is_full = false);
            }
            Self::FailedSync => {
                world::with(|world| world.hosts[host].disk.will_fail = true);
                sleep(time).await;
                world::with(|world| world.hosts[host].disk.will_fail = false);
            }
            Self::LeaderMoved => {
                let partition = group.checked_sub(1).map_or(json!("meta"), |partition| json!(partition));
                let body = json!({ "partition": partition, "to": one_of(&hosts) });
                api.call(Method::POST, "cluster/transfer", &body, None).await;
            }
            Self::SnapshotStorm => with_on(&watch::SNAPSHOT_STORM, sleep(time)).await,
        }
    }
}

/// Makes faults for a while, and waits until all are over.
pub(crate) async fn storm(cluster: &Arc<Cluster>, api: &Api) {
    let (until, mut faults) = (Instant::now() + STORM, JoinSet::new());
    while Instant::now() < until {
        faults.spawn(one_of(&cluster.plan.faults).strike(cluster.clone(), api.clone()));
        rest(0..cluster.plan.lull_ms).await;
    }
    if cluster.plan.loses_a_minority {
        without_a_minority(cluster, api).await;
    }
    faults.join_all().await;
}

/// Keeps as many nodes down as the cluster can do without, until the others are ready and answer a linearizable read.
pub(crate) async fn without_a_minority(cluster: &Cluster, api: &Api) {
    let (mut hosts, mut away) = (cluster.hosts(), Vec::new());
    for _ in 0..(hosts.len() - 1) / 2 {
        let host = victim(&hosts, 0);
        hosts.retain(|other| *other != host);
        cluster.keep_down(host, true);
        away.push(host);
    }
    note(format_args!("FAULT nodes {away:?} stay down"));
    count("minorities kept down");
    // Until the others have noticed, they are ready by what they heard before.
    sleep(Duration::from_secs(2)).await;
    join_all(hosts.into_iter().map(|host| api.until_ready(host))).await;
    api.insist(Method::GET, "queues?consistency=linearizable", &Value::Null, None).await;
    away.into_iter().for_each(|host| cluster.keep_down(host, false));
}

/// Any of these nodes, and the leader of a group more often.
fn victim(hosts: &[HostId], group: u32) -> HostId {
    let leader = watch::leader(group).map(|node| node as HostId).filter(|host| hosts.contains(host));
    leader.filter(|_| chance(0.5)).unwrap_or_else(|| one_of(hosts))
}

async fn with_on(switch: &AtomicBool, meanwhile: impl Future<Output = ()>) {
    switch.store(true, Ordering::Relaxed);
    meanwhile.await;
    switch.store(false, Ordering::Relaxed);
}

fn links(mut is_among: impl FnMut(HostId, HostId) -> bool) -> Vec<(HostId, HostId)> {
    let all = (1..HOSTS).flat_map(|from| (1..HOSTS).map(move |to| (from, to)));
    all.filter(|(from, to)| from != to && is_among(*from, *to)).collect()
}

fn change(links: &[(HostId, HostId)], change: impl Fn(&mut Link)) {
    world::with(|world| links.iter().for_each(|(from, to)| change(&mut world.links[*from][*to])));
}

async fn cut(links: Vec<(HostId, HostId)>, time: Duration) {
    change(&links, |link| link.cuts += 1);
    sleep(time).await;
    change(&links, |link| link.cuts -= 1);
}

async fn spoil(links: Vec<(HostId, HostId)>, usual: Duration, time: Duration) {
    let (loss, delay) = (one_of(&[0.0, 0.05, 0.3]), Duration::from_millis(one_of(&[1, 20, 150])));
    change(&links, |link| *link = Link { loss, delay, doubled: 0.1, ..*link });
    sleep(time).await;
    change(&links, |link| *link = Link { delay: usual, cuts: link.cuts, ..Link::default() });
}

/// One wall clock at a time: the cluster's time follows the majority.
async fn jump(host: HostId, time: Duration) {
    let ahead_ms = one_of(&[-600_000, -3_000, 3_000, 600_000]);
    if world::with(|world| world.hosts.iter().all(|host| host.clock.ahead_ms == 0)) {
        world::with(|world| world.hosts[host].clock.ahead_ms = ahead_ms);
        sleep(time).await;
        world::with(|world| world.hosts[host].clock.ahead_ms = 0);
    }
}

/// Waits for one of a host's next syncs in some folder, which is held up, or for three seconds.
async fn until_in_sync(host: HostId) {
    let trap = (one_of(&["log", "snapshot", "snapshot", "blobs"]), between(0..4));
    world::with(|world| world.hosts[host].disk.trap = Some(trap));
    let until = Instant::now() + Duration::from_secs(3);
    while Instant::now() < until && world::with(|world| world.hosts[host].disk.trap.is_some()) {
        sleep(Duration::from_millis(20)).await;
    }
    world::with(|world| world.hosts[host].disk.trap = None);
}
