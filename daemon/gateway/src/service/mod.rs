//! What each call does, for REST and gRPC alike: functions over the cluster and the model's types.

pub(crate) mod artifacts;
pub(crate) mod audit;
pub(crate) mod bulk;
pub(crate) mod changes;
pub(crate) mod cluster;
pub(crate) mod decisions;
pub(crate) mod definitions;
pub(crate) mod digest;
pub(crate) mod ends;
pub(crate) mod enqueue;
pub(crate) mod events;
pub(crate) mod follow;
pub(crate) mod forecasts;
pub(crate) mod gauges;
pub(crate) mod items;
pub(crate) mod jobs;
pub(crate) mod keys;
mod large;
pub(crate) mod lease;
mod lease_again;
mod lease_minimum;
mod lease_wait;
pub(crate) mod lifecycle;
pub(crate) mod links;
pub(crate) mod list;
pub(crate) mod load;
pub(crate) mod placement;
pub(crate) mod placement_rules;
pub(crate) mod queues;
pub(crate) mod quotas;
pub(crate) mod readiness;
pub(crate) mod reads;
pub(crate) mod runs;
pub(crate) mod scaling;
pub(crate) mod scaling_events;
pub(crate) mod schedule_runs;
pub(crate) mod schedules;
pub(crate) mod search;
pub(crate) mod spread;
pub(crate) mod streams;
pub(crate) mod sweep;
pub(crate) mod templates;
pub(crate) mod webhooks;
pub(crate) mod workers;
pub(crate) mod workflows;

use bravo_model::{Code, Refusal, Reply};

/// A reply of the wrong kind: a fault of this program.
fn wrong_reply(reply: &Reply) -> Refusal {
    Refusal::new(Code::Internal, format!("a command was answered with the wrong kind: {reply:?}"))
}
