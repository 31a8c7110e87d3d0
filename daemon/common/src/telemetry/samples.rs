//! Gauges: how things stand, written when somebody asks or at a steady pace.

use bravo_model::row::Flow;
use bravo_model::{JobState, Name, Time};

use super::{labels, metric};
use crate::ids::{GroupId, group_label};
use metrics::{SharedString, counter, gauge};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};

/// How one partition stands on this node.
#[derive(Debug, Clone, Copy)]
pub struct PartitionSample {
    /// The group.
    pub group: GroupId,
    /// Whether this node leads it.
    pub is_leader: bool,
    /// Whether it leads, and a majority answered it lately.
    pub has_quorum: bool,
    /// The term.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log: u64,
    /// Index of the last entry dropped from the log.
    pub last_purged: u64,
    /// Index of the last entry known to be committed.
    pub commit: u64,
    /// Index of the last entry applied.
    pub last_applied: u64,
    /// Bytes of its state in memory.
    pub memory_bytes: u64,
}

impl PartitionSample {
    /// Writes the gauges.
    pub fn emit(&self) {
        let partition = SharedString::from(group_label(self.group));
        let pairs = [
            (metric::RAFT_IS_LEADER, u64::from(self.is_leader)),
            (metric::RAFT_HAS_QUORUM, u64::from(self.has_quorum)),
            (metric::RAFT_TERM, self.term),
            (metric::RAFT_LAST_LOG, self.last_log),
            (metric::RAFT_LAST_PURGED, self.last_purged),
            (metric::RAFT_COMMIT, self.commit),
            (metric::RAFT_LAST_APPLIED, self.last_applied),
            (metric::STATE_MEMORY_BYTES, self.memory_bytes),
        ];
        for (name, value) in pairs {
            gauge!(name, "partition" => partition.clone()).set(value as f64);
        }
    }
}

/// The shared log on disk.
#[derive(Debug, Clone, Copy)]
pub struct LogSample {
    /// Segments.
    pub segments: u64,
}

impl LogSample {
    /// Writes the gauge.
    pub fn emit(self) {
        gauge!(metric::LOG_SEGMENTS).set(self.segments as f64);
    }
}

/// How much admission keeps out, from 0 to 1.
#[derive(Debug, Clone, Copy)]
pub struct AdmissionSample {
    /// Of what comes to the node.
    pub node: f64,
    /// Of the queue that keeps out most.
    pub queues: f64,
}

impl AdmissionSample {
    /// Writes the gauges.
    pub fn emit(self) {
        gauge!(metric::ADMISSION_SHUT, "scope" => "node").set(self.node);
        gauge!(metric::ADMISSION_SHUT, "scope" => "queues").set(self.queues);
    }
}

/// The pool of one agent type.
#[derive(Debug, Clone, Copy)]
pub struct PoolSample<'a> {
    /// The type.
    pub agent_type: &'a str,
    /// Agents that are there.
    pub current: u32,
    /// Agents that should be.
    pub recommended: u32,
}

impl PoolSample<'_> {
    /// Writes the gauges.
    pub fn emit(&self) {
        let agent_type = labels::queue(self.agent_type);
        gauge!(metric::SCALING_CURRENT, "agent_type" => agent_type.clone()).set(f64::from(self.current));
        gauge!(metric::SCALING_RECOMMENDED, "agent_type" => agent_type).set(f64::from(self.recommended));
    }
}

/// How new the backups are.
#[derive(Debug, Clone, Copy)]
pub struct BackupSample {
    /// When this node last gave a complete one; 0: never.
    pub completed_at: Time,
    /// The newest time that the continuous one can restore, or 0; none if there is no such backup.
    pub restorable_at: Option<Time>,
}

impl BackupSample {
    /// Writes the gauges.
    pub fn emit(self) {
        gauge!(metric::BACKUP_COMPLETED).set(self.completed_at as f64 / 1_000.0);
        gauge!(metric::BACKUP_CONTINUOUS).set(f64::from(self.restorable_at.is_some()));
        gauge!(metric::BACKUP_RESTORABLE).set(self.restorable_at.unwrap_or(0) as f64 / 1_000.0);
    }
}

/// The breakers of agent types.
#[derive(Debug, Clone, Copy)]
pub struct BreakerSample<'a> {
    /// Types that have queues here.
    pub known: &'a [Name],
    /// Types whose breaker is open or half-open.
    pub open: &'a [Name],
}

impl BreakerSample<'_> {
    /// Writes the gauges.
    pub fn emit(self) {
        // The open ones come last, since types beyond the bound share a label.
        for (types, value) in [(self.known, 0.0), (self.open, 1.0)] {
            for agent_type in types {
                gauge!(metric::BREAKER_OPEN, "agent_type" => labels::queue(agent_type.as_str())).set(value);
            }
        }
    }
}

/// An agent that works at this node.
#[derive(Debug, Clone, Copy)]
pub struct AgentSample<'a> {
    /// Its type.
    pub agent_type: &'a str,
    /// Its name; none for those beyond the bound.
    pub agent_id: Option<&'a str>,
    /// Jobs that it holds.
    pub jobs: u32,
}

impl AgentSample<'_> {
    /// Adds to a gauge of [`OfNode`](super::OfNode), which begins each answer with 0: agents may share their labels.
    pub fn emit(self) {
        let (agent_type, agent_id) =
            (labels::queue(self.agent_type), self.agent_id.unwrap_or(labels::OTHER).to_owned());
        gauge!(metric::TASK_QUEUE_SIZE, "agent_type" => agent_type, "agent_id" => agent_id).increment(self.jobs);
    }
}

/// The jobs of one queue in the partitions that this node leads.
#[derive(Debug, Clone)]
pub struct QueueSample {
    /// The queue.
    pub queue: String,
    /// Its `agent_type`, where it has one.
    pub agent_type: Option<String>,
    /// Jobs by state.
    pub jobs: Vec<(JobState, u64)>,
    /// How long the oldest ready one has waited; 0: none is ready.
    pub oldest_ready_ms: u64,
}

/// A gauge of a queue: its metric, its first label, its second one, which may be none.
type Series = (&'static str, SharedString, SharedString);

/// The gauges of all queues. It remembers which ones it wrote, since a queue that is gone, or whose
/// partitions are led elsewhere now, must read 0 here or it would be counted twice.
#[derive(Debug, Default)]
pub struct QueueGauges {
    written: Mutex<BTreeSet<Series>>,
}

impl QueueGauges {
    /// Writes the gauges of these queues and zeroes those of all others.
    pub fn publish(&self, samples: impl IntoIterator<Item = QueueSample>) {
        let mut values: BTreeMap<Series, u64> = BTreeMap::new();
        for sample in samples {
            // Queues beyond the bound share a label: they add up.
            let queue = labels::queue(&sample.queue);
            let agent_type = sample.agent_type.map_or_else(|| queue.clone(), |name| labels::queue(&name));
            let oldest = values.entry((metric::QUEUE_OLDEST, queue.clone(), SharedString::const_str(""))).or_default();
            *oldest = sample.oldest_ready_ms.max(*oldest);
            for (state, count) in sample.jobs {
                let state_label = SharedString::const_str(state.as_str());
                *values.entry((metric::QUEUE_JOBS, queue.clone(), state_label)).or_default() += count;
                if state == JobState::Ready {
                    *values.entry((metric::TASK_QUEUE_SIZE, agent_type.clone(), queue.clone())).or_default() += count;
                }
            }
        }
        let mut written = self.written.lock();
        for series in written.iter().filter(|series| !values.contains_key(series)) {
            set(series, 0);
        }
        for (series, value) in &values {
            set(series, *value);
        }
        written.extend(values.into_keys());
    }
}

fn set((name, first, second): &Series, value: u64) {
    if *name == metric::QUEUE_OLDEST {
        return gauge!(*name, "queue" => first.clone()).set(value as f64 / 1_000.0);
    }
    let labels = if *name == metric::QUEUE_JOBS { ["queue", "state"] } else { ["agent_type", "queue"] };
    gauge!(*name, labels[0] => first.clone(), labels[1] => second.clone()).set(value as f64);
}

/// What has gone through the queues of a partition.
pub type Flows = BTreeMap<Name, Flow>;

/// The counters of all queues, from sums that the replicas keep. What went through a partition before this node led it was
/// counted elsewhere.
#[derive(Debug, Default)]
pub struct FlowCounters {
    seen: Mutex<BTreeMap<u32, Flows>>,
}

impl FlowCounters {
    /// This node leads a partition from now on, through which this has gone.
    pub fn begin(&self, partition: u32, flows: Flows) {
        self.seen.lock().insert(partition, flows);
    }

    /// Counts what came since the last time, in the partitions that this node led then and leads now.
    pub fn publish(&self, led: BTreeMap<u32, Flows>) {
        let mut seen = self.seen.lock();
        for (partition, flows) in &led {
            let Some(before) = seen.get(partition) else { continue };
            for (queue, flow) in flows {
                let new = flow.since(before.get(queue).copied().unwrap_or_default());
                let queue = labels::queue(queue.as_str());
                for (name, count) in [
                    (metric::JOBS_READY, new.arrived),
                    (metric::LEASES_GRANTED, new.started),
                    (metric::JOBS_ACKED, new.succeeded),
                    (metric::JOBS_NACKED, new.served.saturating_sub(new.succeeded)),
                    (metric::LEASES_LOST, new.ended.saturating_sub(new.served)),
                ] {
                    counter!(name, "queue" => queue.clone()).increment(count);
                }
            }
        }
        *seen = led;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::recorded;

    #[test]
    fn what_went_through_a_queue_is_counted_by_who_led_it_then() {
        let queue = |flow| Flows::from([(Name::try_from("mail".to_owned()).unwrap(), flow)]);
        let flow = Flow { arrived: 100, started: 90, ended: 80, served: 80, succeeded: 80, ..Flow::default() };
        let later = Flow { arrived: 107, started: 96, ended: 85, served: 84, succeeded: 81, ..flow };
        let text = recorded(|| {
            let counters = FlowCounters::default();
            counters.begin(0, queue(flow));
            counters.begin(1, Flows::new());
            counters.publish(BTreeMap::from([(0, queue(later)), (1, queue(flow)), (2, queue(flow))]));
        });
        for line in [
            r#"bravo_jobs_ready_total{queue="mail"} 107"#,
            r#"bravo_leases_granted_total{queue="mail"} 96"#,
            r#"bravo_jobs_acked_total{queue="mail"} 81"#,
            r#"bravo_jobs_nacked_total{queue="mail"} 3"#,
            r#"bravo_leases_lost_total{queue="mail"} 1"#,
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
    }

    #[test]
    fn a_queue_that_is_led_elsewhere_reads_zero() {
        let text = recorded(|| {
            let gauges = QueueGauges::default();
            let jobs = vec![(JobState::Ready, 4), (JobState::Leased, 1)];
            gauges.publish([QueueSample {
                queue: "mail".into(),
                agent_type: Some("mailer".into()),
                jobs,
                oldest_ready_ms: 1_500,
            }]);
            gauges.publish([QueueSample {
                queue: "bills".into(),
                agent_type: None,
                jobs: vec![(JobState::Ready, 2)],
                oldest_ready_ms: 250,
            }]);
        });
        assert!(text.contains(r#"bravo_queue_jobs{queue="mail",state="ready"} 0"#), "{text}");
        assert!(text.contains(r#"agent_task_queue_size{agent_type="mailer",queue="mail"} 0"#), "{text}");
        assert!(text.contains(r#"agent_task_queue_size{agent_type="bills",queue="bills"} 2"#), "{text}");
        assert!(text.contains(r#"bravo_queue_oldest_ready_seconds{queue="mail"} 0"#), "{text}");
        assert!(text.contains(r#"bravo_queue_oldest_ready_seconds{queue="bills"} 0.25"#), "{text}");
    }

    #[test]
    fn a_partition_is_told_by_its_number() {
        let sample = PartitionSample {
            group: 4,
            is_leader: true,
            has_quorum: false,
            term: 2,
            last_log: 9,
            last_purged: 5,
            commit: 8,
            last_applied: 7,
            memory_bytes: 6,
        };
        let text = recorded(|| sample.emit());
        assert!(text.contains(r#"bravo_raft_is_leader{partition="3"} 1"#), "{text}");
        assert!(text.contains(r#"bravo_raft_has_quorum{partition="3"} 0"#), "{text}");
        assert!(text.contains(r#"bravo_raft_last_applied{partition="3"} 7"#), "{text}");
        assert!(text.contains(r#"bravo_raft_last_purged{partition="3"} 5"#), "{text}");
    }
}
