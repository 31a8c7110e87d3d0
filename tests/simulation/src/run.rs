//! One seed, in a process of its own: faults under load, then calm, in which all that was acknowledged must come to its end.

use std::fmt;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use bravo_common::config::Config;
use bravo_common::telemetry::Telemetry;
use bravo_model::planted::Bug;
use bravo_model::rules;
use futures_util::future::join_all;
use http::Method;
use rand::RngExt;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::clients::{Api, Clients};
use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::verdict::{self, broken, note};
use crate::{faults, founding, operator, watch, world};

/// The file with all that happened, in the run's folder.
pub(crate) const JOURNAL: &str = "journal";
/// And that with its [`verdict::Verdict`].
pub(crate) const VERDICT: &str = "verdict";

/// How long each step may take when nothing is broken any more.
const PATIENCE: Duration = Duration::from_secs(90);
/// How long clients go on in the calm.
const CALM: Duration = Duration::from_secs(1);

/// What to run.
#[derive(Clone, Copy)]
pub(crate) struct Order {
    pub(crate) seed: u64,
    pub(crate) bug: Option<Bug>,
    pub(crate) rows_every: u64,
    /// The run ends when the cluster is founded.
    pub(crate) is_founding: bool,
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bug = Bug::ALL.iter().position(|bug| Some(*bug) == self.bug).unwrap_or(Bug::ALL.len());
        write!(f, "{} {bug} {} {}", self.seed, self.rows_every, u8::from(self.is_founding))
    }
}

impl FromStr for Order {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let numbers: Vec<u64> = text.split(' ').map(str::parse).collect::<Result<_, _>>()?;
        let [seed, bug, rows_every, founding] = numbers[..] else { anyhow::bail!("no order: {text}") };
        Ok(Self { seed, bug: Bug::ALL.get(bug as usize).copied(), rows_every, is_founding: founding == 1 })
    }
}

/// Runs a seed in the working folder, and leaves its journal and verdict there.
pub(crate) fn run(order: Order) -> anyhow::Result<ExitCode> {
    order.bug.inspect(|bug| bug.plant());
    watch::ROWS_EVERY.store(order.rows_every, Ordering::Relaxed);
    // The addresses of the first thread's stack depend on the environment.
    let thread = std::thread::Builder::new().stack_size(16 << 20).spawn(move || simulate(order))?;
    thread.join().ok().context("the simulation itself panicked")??;
    Ok(ExitCode::SUCCESS)
}

fn simulate(order: Order) -> anyhow::Result<()> {
    world::begin(order.seed, std::fs::File::create(JOURNAL)?);
    std::panic::set_hook(Box::new(|panic| match world::is_simulated() {
        true => broken("panic", panic.to_string().replace('\n', " ")),
        false => eprintln!("{panic}"),
    }));
    let telemetry = Telemetry::init(&Config::default())?;
    // The first histogram compares the processor's counter with the clock, for as long as it sees fit.
    metrics::histogram!("bravo_log_fsync_seconds").record(0.0);
    world::with(|world| world.rewind());
    let plan = Plan::draw();
    note(format_args!("{plan:?}"));
    world::with(|world| {
        world.datagram_bytes = plan.datagram_bytes;
        world.links.as_flattened_mut().iter_mut().for_each(|link| link.delay = plan.delay);
        for host in &mut world.hosts[world::CLIENTS + 1..] {
            (host.disk.sync_time, host.clock.drift) = (plan.sync_time, world.dice.random_range(-500..500));
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let cluster = Arc::new(Cluster::new(plan, telemetry)?);
        let (api, first_finding) = (Api::new(&cluster), until(verdict::is_broken));
        let clients = Clients::new(&cluster.plan, &api);
        tokio::select! {
            ended = story(&cluster, &api, &clients, order.is_founding) => ended.unwrap_or_else(|error| broken("no progress", format_args!("{error:#}"))),
            Err(error) = operator::replace_damaged(&cluster, &api) => return Err(error),
            () = cluster.supervise() => {}
            () = first_finding => {}
        }
        anyhow::Ok(())
    })?;
    let verdict = serde_json::to_vec(&verdict::verdict())?;
    std::mem::forget(runtime);
    world::end();
    Ok(std::fs::write(VERDICT, verdict)?)
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(Duration::from_millis(100)).await;
    }
}

async fn in_time<T>(what: &str, work: impl Future<Output = T>) -> anyhow::Result<T> {
    note(format_args!("NOW {what}"));
    timeout(PATIENCE, work).await.ok().with_context(|| format!("{what}: not within {PATIENCE:?}"))
}

async fn story(cluster: &Arc<Cluster>, api: &Api, clients: &Clients, is_founding: bool) -> anyhow::Result<()> {
    let all_are_ready = || join_all(cluster.hosts().into_iter().map(|host| api.until_ready(host)));
    if is_founding || cluster.plan.has_rough_start {
        in_time("a majority gets over faults at the start", founding::disturb(cluster, api)).await?;
    }
    in_time("the cluster is formed", all_are_ready()).await?;
    in_time("queues are defined", clients.prepare()).await??;
    if is_founding {
        if cluster.plan.rules == rules::NEWEST {
            in_time("the newest rules hold", operator::raise_rules(cluster, api)).await?;
        }
        return in_time("all replicas have the same digests", same_digests(cluster, api)).await;
    }
    let operated = async {
        let raised = async {
            operator::raise_rules(cluster, api).await;
            clients.start_newer();
        };
        tokio::join!(operator::change_members(cluster, api), raised).0
    };
    clients.start();
    in_time("faults come and go, and the operator gets done", async {
        tokio::join!(faults::storm(cluster, api), operated).1
    })
    .await??;
    in_time("all nodes are ready", all_are_ready()).await?;
    sleep(CALM).await;
    in_time("all work ends", clients.finish()).await?;
    in_time("all is read back", clients.judge()).await?;
    in_time("all replicas have the same digests", same_digests(cluster, api)).await
}

/// By the cluster's own means, as an operator would ask.
async fn same_digests(cluster: &Cluster, api: &Api) {
    same_answers(cluster, api, "cluster/digest").await;
    same_answers(cluster, api, "cluster/digest?full=true").await;
}

async fn same_answers(cluster: &Cluster, api: &Api, path: &str) {
    loop {
        let all = api.insist(Method::GET, path, &Value::Null, None).await.body;
        let groups = all["partitions"].as_array().into_iter().flatten().chain([&all["meta"]]);
        let replicas: Vec<&[Value]> =
            groups.map(|group| group["replicas"].as_array().map_or(&[][..], Vec::as_slice)).collect();
        let differ = replicas.iter().any(|of| of.iter().any(|replica| replica["digest"] != of[0]["digest"]));
        if differ && !cluster.plan.has_stray_row() {
            return broken("replicas differ", all);
        }
        if !differ && replicas.iter().all(|of| of.len() == cluster.hosts().len()) {
            return;
        }
        sleep(Duration::from_secs(1)).await;
    }
}
