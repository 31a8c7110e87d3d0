//! One look at nodes, queues and workers, and the text that `bravo top` prints of it without a terminal.

use std::cmp::Reverse;
use std::collections::HashMap;

use bravo_client::json::{ClusterAnswer, PartitionAnswer, QueueAnswer, QueueListAnswer, WorkerAnswer};
use bravo_client::{Client, Error, Timestamp, proto};
use serde::Serialize;

use crate::cluster::name;
use crate::output::{Table, or_dash};
use crate::queue::switched;

/// Queues that are asked for at a time.
const PAGE: u32 = 1_000;

pub(super) const NODE_HEAD: [&str; 6] = ["node", "state", "role", "leads", "lag", "public"];
pub(super) const WORKER_HEAD: [&str; 6] = ["worker", "type", "busy", "node", "breaker", "queues"];

/// The cluster as it was found.
#[derive(Serialize)]
pub(super) struct Look {
    pub(super) cluster: ClusterAnswer,
    pub(super) queues: Vec<Queue>,
    pub(super) workers: Vec<WorkerAnswer>,
    pub(super) as_of: Timestamp,
}

#[derive(Serialize)]
pub(super) struct Queue {
    #[serde(flatten)]
    pub(super) of: QueueAnswer,
    /// Jobs that became ready, since the look before.
    pub(super) arrived_per_second: Option<f64>,
    /// Jobs that were acknowledged, likewise.
    pub(super) succeeded_per_second: Option<f64>,
}

pub(super) async fn look(client: &Client, before: Option<&Look>) -> Result<Look, Error> {
    let (cluster, (queues, as_of), workers) = tokio::try_join!(client.cluster(), queues(client), client.workers())?;
    let known: HashMap<&str, &QueueAnswer> =
        before.into_iter().flat_map(|look| &look.queues).map(|queue| (queue.of.name.as_str(), &queue.of)).collect();
    let seconds = before.map_or(0.0, |look| as_of.0.saturating_sub(look.as_of.0) as f64 / 1_000.0);
    let rate = |now: u64, then: u64| now.saturating_sub(then) as f64 / seconds;
    let rated = |of: QueueAnswer| {
        let then = known.get(of.name.as_str()).filter(|_| seconds > 0.0);
        let arrived_per_second = then.map(|then| rate(of.arrived_total, then.arrived_total));
        let succeeded_per_second = then.map(|then| rate(of.succeeded_total, then.succeeded_total));
        Queue { of, arrived_per_second, succeeded_per_second }
    };
    Ok(Look {
        cluster: cluster.into(),
        queues: queues.into_iter().map(rated).collect(),
        workers: workers.workers,
        as_of,
    })
}

/// All queues, and of when they are.
async fn queues(client: &Client) -> Result<(Vec<QueueAnswer>, Timestamp), Error> {
    let (mut queues, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = client.queues(proto::ListQueuesRequest { limit: Some(PAGE), cursor, read: None }).await?;
        let page = QueueListAnswer::from(page);
        queues.extend(page.queues);
        match page.next_cursor {
            Some(next) => cursor = next,
            None => return Ok((queues, page.as_of)),
        }
    }
}

impl Look {
    /// All of it, with so many queues and workers.
    pub(super) fn text(&self, rows: usize) -> String {
        let head =
            ["queue", "ready", "in/s", "done/s", "leased", "scheduled", "blocked", "dead", "oldest ms", "switches"];
        let queues = table(&head, self.busiest_queues().into_iter().take(rows).map(Queue::cells));
        let workers = table(&WORKER_HEAD, self.busiest_workers().into_iter().take(rows));
        format!(
            "cluster {}: {}\n\n{}\n{queues}{}\n{workers}{}",
            self.cluster.name,
            self.summary(),
            table(&NODE_HEAD, self.nodes()),
            left_out(self.queues.len(), rows),
            left_out(self.workers.len(), rows),
        )
    }

    pub(super) fn summary(&self) -> String {
        let up = self.cluster.nodes.iter().filter(|node| node.state == "up").count();
        let sum = |of: fn(&QueueAnswer) -> u64| self.queues.iter().map(|queue| of(&queue.of)).sum::<u64>();
        format!(
            "{up} of {} nodes up, {} jobs ready, {} leased, {} dead, {} workers",
            self.cluster.nodes.len(),
            sum(|queue| queue.ready),
            sum(|queue| queue.leased),
            sum(|queue| queue.dead),
            self.workers.len()
        )
    }

    /// A row for each node, and one for the groups that nobody leads.
    pub(super) fn nodes(&self) -> Vec<[String; 6]> {
        let groups = || self.cluster.meta.iter().chain(&self.cluster.partitions);
        let led_by = |node: Option<u64>| {
            let led = groups().filter(|group| group.leader == node).map(|group| name(group.id));
            led.collect::<Vec<_>>().join(" ")
        };
        let lag = |group: &PartitionAnswer, node| group.members.iter().find(|member| member.node == node)?.lag;
        let mut rows = Vec::new();
        for node in &self.cluster.nodes {
            let lag = groups().filter_map(|group| lag(group, node.id)).max();
            let (id, led) = (node.id.to_string(), led_by(Some(node.id)));
            rows.push([id, node.state.clone(), node.role.clone(), led, or_dash(lag), node.public.clone()]);
        }
        if groups().any(|group| group.leader.is_none()) {
            rows.push(["-".into(), "nobody".into(), String::new(), led_by(None), String::new(), String::new()]);
        }
        rows
    }

    pub(super) fn busiest_queues(&self) -> Vec<&Queue> {
        let mut queues: Vec<&Queue> = self.queues.iter().collect();
        let busy = |queue: &Queue| {
            let moved = queue.arrived_per_second.unwrap_or(0.0) + queue.succeeded_per_second.unwrap_or(0.0);
            queue.of.ready + queue.of.leased + moved.ceil() as u64
        };
        queues.sort_by_key(|queue| Reverse(busy(queue)));
        queues
    }

    /// A row for each worker.
    pub(super) fn busiest_workers(&self) -> Vec<[String; 6]> {
        let mut workers: Vec<&WorkerAnswer> = self.workers.iter().collect();
        workers.sort_by_key(|worker| Reverse(worker.in_flight));
        let cells = |worker: &WorkerAnswer| {
            [
                worker.worker_id.clone(),
                worker.agent_type.clone(),
                format!("{}/{}", worker.in_flight, worker.capacity),
                worker.node.to_string(),
                worker.breaker.clone(),
                worker.queues.join(" "),
            ]
        };
        workers.into_iter().map(cells).collect()
    }
}

impl Queue {
    pub(super) fn cells(&self) -> [String; 10] {
        let Self { of, arrived_per_second, succeeded_per_second } = self;
        let rate = |rate: &Option<f64>| or_dash(rate.map(|rate| format!("{rate:.1}")));
        [
            of.name.clone(),
            of.ready.to_string(),
            rate(arrived_per_second),
            rate(succeeded_per_second),
            of.leased.to_string(),
            of.scheduled.to_string(),
            of.blocked.to_string(),
            of.dead.to_string(),
            or_dash(of.oldest_ready_ms),
            switched(of.paused, of.draining).into(),
        ]
    }
}

fn table<const N: usize>(head: &[&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut table = Table::new(head);
    rows.into_iter().for_each(|row| table.row(row));
    table.render()
}

fn left_out(all: usize, rows: usize) -> String {
    if all > rows { format!("and {} more\n", all - rows) } else { String::new() }
}

#[cfg(test)]
mod tests {
    use bravo_client::json::{Group, NodeAnswer};

    use super::*;

    fn queue(name: &str, ready: u64, (arrived, succeeded): (f64, f64)) -> Queue {
        let counts = Some(proto::QueueCounts { ready, ..Default::default() });
        let of = proto::Queue { name: name.into(), counts, ..Default::default() }.into();
        Queue { of, arrived_per_second: Some(arrived), succeeded_per_second: Some(succeeded) }
    }

    #[test]
    fn the_busiest_come_first_and_groups_without_a_leader_are_told() {
        let group = |id, leader| PartitionAnswer { id, leader, term: 1, last_applied: 1, members: Vec::new() };
        let text = String::new;
        let node =
            NodeAnswer { id: 1, public: text(), peer: text(), role: text(), state: "up".into(), version: text() };
        let cluster = ClusterAnswer {
            name: "bravo".into(),
            nodes: vec![node],
            partitions: vec![group(Group::Partition(0), Some(1)), group(Group::Partition(1), None)],
            meta: Some(group(Group::Meta, Some(1))),
        };
        let queues = vec![queue("idle", 0, (0.0, 0.0)), queue("full", 3, (0.0, 0.0)), queue("fast", 0, (40.0, 39.5))];
        let look = Look { cluster, queues, workers: Vec::new(), as_of: Timestamp(0) };
        let text = look.text(2);
        assert!(text.starts_with("cluster bravo: 1 of 1 nodes up, 3 jobs ready, 0 leased, 0 dead, 0 workers\n"));
        let line = |start: &str| text.lines().position(|line| line.starts_with(start)).unwrap();
        assert!(line("fast") < line("full") && !text.contains("idle") && text.contains("and 1 more"), "{text}");
        let cells = |start| text.lines().nth(line(start)).unwrap().split_whitespace().collect::<Vec<_>>();
        assert_eq!(cells("fast")[..4], ["fast", "0", "40.0", "39.5"]);
        assert_eq!((cells("1 ")[2..4].to_vec(), cells("- ")), (vec!["meta", "0"], vec!["-", "nobody", "1"]));
    }
}
