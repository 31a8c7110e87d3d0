//! Refreshes the gauges that are read off the state when somebody asks for the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use bravo_cluster::protocol::QueueCounts;
use bravo_cluster::query;
use bravo_cluster::raft::group::Group;
use bravo_common::ids::{META_GROUP, group_name};
use bravo_common::telemetry::samples::{AgentSample, BackupSample, BreakerSample, Flows, PartitionSample, QueueSample};
use bravo_model::{JobState, Name, view};

use super::readiness;
use crate::app::App;

/// Counts what goes through queues from the moment on at which this node comes to lead their partitions.
pub(crate) fn follow_leaders(app: &Arc<App>) {
    for group in app.cluster.job_groups() {
        let (app, group, mut leader) = (app.clone(), group.clone(), group.replica.watch_leader());
        begin_flows(&app, &group);
        let name = format!("counting jobs of {}", group_name(group.replica.group));
        app.cluster.tasks.clone().spawn_essential(name, async move {
            while leader.changed().await.is_ok() {
                begin_flows(&app, &group);
            }
        });
    }
}

fn begin_flows(app: &App, group: &Group) {
    if group.replica.is_leader() {
        let flows = view::queues(&*group.replica.state.read()).into_iter().map(|queue| (queue.name, queue.flow));
        app.flows.begin(group.replica.partition.into(), flows.collect());
    }
}

/// All metrics of this node, in Prometheus' text format.
pub(crate) async fn text(app: Arc<App>) -> String {
    // Anybody may ask, and each time all queues are counted: one after the other.
    let own = app.metrics.lock().await;
    app.telemetry.render(&own, || refresh(&app))
}

/// Writes the gauges of partitions, queues, breakers, agents and backups.
fn refresh(app: &App) {
    let mut queues: BTreeMap<Name, Vec<(JobState, u64)>> = BTreeMap::new();
    let mut led: BTreeMap<u32, Flows> = BTreeMap::new();
    let mut oldest: BTreeMap<Name, u64> = BTreeMap::new();
    for group in app.cluster.groups() {
        partition(app, group);
        if group.replica.group == META_GROUP || !group.replica.is_leader() {
            continue;
        }
        let flows = led.entry(group.replica.partition.into()).or_default();
        for queue in query::queues(&group.replica) {
            flows.insert(queue.name.clone(), queue.flow);
            let jobs = by_state(&queue);
            let waited = queue.oldest_ready_at.map_or(0, |at| queue.now.saturating_sub(at));
            let oldest = oldest.entry(queue.name.clone()).or_default();
            *oldest = waited.max(*oldest);
            queues.entry(queue.name).or_default().extend(jobs);
        }
    }
    app.flows.publish(led);
    let definitions = app.definitions.get(&app.cluster);
    let agent_type = |name: &Name| definitions.get(name)?.config.agent_type.clone();
    let type_of = |queue: &Name| agent_type(queue).unwrap_or_else(|| queue.clone());
    let known: Vec<Name> = queues.keys().map(type_of).collect();
    BreakerSample { known: &known, open: &app.dispatch.balance.types_held() }.emit();
    app.gauges.publish(queues.into_iter().map(|(name, jobs)| QueueSample {
        agent_type: agent_type(&name).map(String::from),
        oldest_ready_ms: oldest.get(&name).copied().unwrap_or(0),
        queue: name.into(),
        jobs,
    }));
    agents(app, type_of);
    BackupSample { completed_at: app.backups.completed_at(), restorable_at: app.backups.restorable_at() }.emit();
}

fn agents(app: &App, type_of: impl Fn(&Name) -> Name) {
    let named_max = app.limits.agent_labels_max as usize;
    if named_max == 0 {
        return;
    }
    for (place, seen) in app.dispatch.workers.list().into_iter().enumerate() {
        // An agent that does not say what it is has the type of its first queue, as in the list of workers.
        let Some(agent_type) = seen.agent_type.or_else(|| seen.queues.first().map(&type_of)) else { continue };
        let agent_id = (place < named_max).then_some(seen.worker.as_str());
        AgentSample { agent_type: agent_type.as_str(), agent_id, jobs: seen.in_flight }.emit();
    }
}

fn by_state(queue: &QueueCounts) -> [(JobState, u64); 5] {
    [
        (JobState::Ready, queue.ready),
        (JobState::Scheduled, queue.scheduled),
        (JobState::Blocked, queue.blocked),
        (JobState::Leased, queue.leased),
        (JobState::Dead, queue.dead),
    ]
}

fn partition(app: &App, group: &Group) {
    let log = group.log_status();
    let sample = PartitionSample {
        group: group.replica.group,
        is_leader: group.replica.is_leader(),
        has_quorum: group.replica.is_leader() && readiness::silent(app, group).is_none(),
        term: log.term,
        last_log: log.last,
        last_purged: log.purged,
        commit: log.committed,
        last_applied: group.replica.applied(),
        memory_bytes: group.replica.bytes(),
    };
    sample.emit();
}
