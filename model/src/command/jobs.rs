//! What an enqueue brings.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::id::Name;
use crate::job::Payload;
use crate::limits;

/// Rules 4: as [`NewJob::unique_for_ms`], the key holds until its job is removed.
pub const UNIQUE_WHILE_KEPT: u64 = u64::MAX;

/// A job as it is asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewJob {
    /// The queue it goes to.
    pub queue: Name,
    /// The project it belongs to.
    pub project: Name,
    /// What the worker gets.
    pub payload: Payload,
    /// 0 to 9.
    pub priority: u8,
    /// When it may first be delivered: a time, or a delay from now.
    pub run_at: Option<When>,
    /// When it is too late: a time, or a span from now.
    pub deadline: Option<When>,
    /// Overrides the queue's.
    pub max_attempts: Option<u32>,
    /// See [`crate::job::Job::unique_key`].
    pub unique_key: Option<String>,
    /// How long the unique key holds, or [`UNIQUE_WHILE_KEPT`]; until the job is final if absent.
    pub unique_for_ms: Option<u64>,
    /// See [`crate::job::Job::order_key`].
    pub order_key: Option<String>,
    /// See [`crate::job::Job::concurrency_key`].
    pub concurrency_key: Option<String>,
    /// See [`crate::job::Job::fairness_key`].
    pub fairness_key: Option<String>,
    /// JSON object text.
    pub metadata: Bytes,
    /// The workflow it is a step of.
    pub workflow: Option<Name>,
    /// See [`crate::job::Job::requirements`].
    pub requirements: BTreeMap<String, String>,
    /// See [`crate::job::Job::sticky_key`].
    pub sticky_key: Option<String>,
    /// What its caller is told of its start: [`crate::reply::Enqueued::eta`].
    pub eta: Option<Eta>,
}

/// When a job is expected to start, from the moment when it was enqueued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Eta {
    /// Half of such jobs wait no longer, in milliseconds.
    pub p50_ms: u64,
    /// 19 of 20 wait no longer.
    pub p95_ms: u64,
}

impl NewJob {
    /// A job of the usual priority that may be delivered at once, without keys, bounds of its own or metadata.
    pub fn new(queue: Name, project: Name, payload: Payload) -> Self {
        Self {
            queue,
            project,
            payload,
            priority: limits::PRIORITY_DEFAULT,
            run_at: None,
            deadline: None,
            max_attempts: None,
            unique_key: None,
            unique_for_ms: None,
            order_key: None,
            concurrency_key: None,
            fairness_key: None,
            metadata: Bytes::new(),
            workflow: None,
            requirements: BTreeMap::new(),
            sticky_key: None,
            eta: None,
        }
    }
}

/// A point in time, absolute or from the moment the command is stamped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum When {
    /// On the state's clock.
    At(Time),
    /// Milliseconds from the stamp.
    In(u64),
}
