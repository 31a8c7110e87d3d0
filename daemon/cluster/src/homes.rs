//! Which partition a job goes to.
//!
//! What belongs together lives in one partition, so that keys and limits hold without any talk between partitions. Jobs
//! with an order, concurrency or unique key live in the home partition of their queue, whichever keys they have together,
//! and so do all jobs of a queue with a limit for the whole of it. Others go by the idempotency key that they came
//! under, else by their workflow, and those with none go anywhere. Placement rules may send elsewhere what goes by
//! an idempotency key or anywhere; no home ever moves.

use bravo_model::Name;
use bravo_model::command::NewJob;
use bravo_model::placement::Rule;

/// A stable hash: the first eight bytes of BLAKE3 over length-prefixed parts.
fn stable_hash(parts: &[&str]) -> u64 {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(&(part.len() as u32).to_le_bytes());
        hasher.update(part.as_bytes());
    }
    let mut first = [0; 8];
    hasher.finalize_xof().fill(&mut first);
    u64::from_le_bytes(first)
}

fn partition_of(hash: u64, partitions: u16) -> u16 {
    (hash % u64::from(partitions.max(1))) as u16
}

/// The home partition of a queue.
pub fn queue_home(queue: &Name, partitions: u16) -> u16 {
    partition_of(stable_hash(&["queue", queue.as_str()]), partitions)
}

/// The partition of a schedule, and of all that it starts.
pub fn schedule_home(name: &Name, partitions: u16) -> u16 {
    partition_of(stable_hash(&["schedule", name.as_str()]), partitions)
}

/// The partition of an artifact.
pub fn artifact_home(project: &str, path: &str, partitions: u16) -> u16 {
    partition_of(stable_hash(&["artifact", project, path]), partitions)
}

/// The partition of a key within a project.
pub fn key_home(project: &str, key: &str, partitions: u16) -> u16 {
    partition_of(stable_hash(&["key", project, key]), partitions)
}

/// The partition of an idempotency key within a project. Keys that share what stands before their
/// first `/` share a partition: a producer that numbers its calls under a name of its own gets large
/// entries, and its jobs leave in the order in which they came.
pub fn idempotency_home(project: &str, key: &str, partitions: u16) -> u16 {
    key_home(project, producer(key), partitions)
}

/// What the idempotency keys of one producer have in common.
pub fn producer(key: &str) -> &str {
    key.split_once('/').map_or(key, |(producer, _)| producer)
}

/// Where a rule sends a project's work that goes by this key, and would else go to `home`.
pub fn placed(rule: &Rule, project: &str, key: &str, home: u16, partitions: u16) -> u16 {
    rule.partition(home, partitions, stable_hash(&["placement", project, key]))
}

/// The partition that a job must go to; `None` if any will do.
pub fn job_partition(job: &NewJob, homed: bool, partitions: u16) -> Option<u16> {
    if homed || job.order_key.is_some() || job.concurrency_key.is_some() || job.unique_key.is_some() {
        return Some(queue_home(&job.queue, partitions));
    }
    Some(key_home(job.project.as_str(), job.workflow.as_ref()?.as_str(), partitions))
}

#[cfg(test)]
mod tests {
    use bravo_model::Payload;
    use bytes::Bytes;

    use super::*;

    #[test]
    fn jobs_with_keys_meet_whichever_keys_they_have_together() {
        let name = |text| Name::parse("name", text).unwrap();
        let job = |order: Option<&str>, concurrency: Option<&str>, unique: Option<&str>| NewJob {
            order_key: order.map(str::to_owned),
            concurrency_key: concurrency.map(str::to_owned),
            unique_key: unique.map(str::to_owned),
            ..NewJob::new(name("q"), name("p"), Payload { json: true, bytes: Bytes::from_static(b"1") })
        };
        let home = Some(queue_home(&name("q"), 64));
        for job in [
            job(Some("a"), None, None),
            job(Some("b"), Some("tenant"), None),
            job(None, Some("tenant"), None),
            job(Some("c"), Some("other"), Some("once")),
            job(None, None, Some("once")),
        ] {
            assert_eq!(job_partition(&job, false, 64), home, "{job:?}");
        }
        assert_eq!(job_partition(&job(None, None, None), false, 64), None);
        assert_eq!(job_partition(&job(None, None, None), true, 64), home);
    }
}
