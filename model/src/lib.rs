//! What a job and a queue are, and what each command does to them.
//!
//! This crate is the replicated state machine of Bravo and nothing else: no IO, no async, no
//! clock, no randomness, no hash order. Every replica applies the same entries in the same order
//! through [`apply`] and reaches the same bytes; the leader alone then acts on the effects.
//!
//! ```text
//!   Entry { at, commands } ──► apply(&mut impl Txn, entry) ──► [Outcome { reply, effects }]
//!                                     │                               │          │
//!                               tables (see `table`)            to the caller   leader only:
//!                                                                               wake, arm timer
//! ```
//!
//! Start reading at [`command::Command`] (what can be asked), then [`table`] (what is stored), then
//! `transition` (the one door through which a job changes). [`view`] is the read side, and
//! [`invariant`] what is always true.

mod alike;
mod apply;
mod approval;
pub mod artifact;
mod attributes;
pub mod audit;
mod backoff;
mod bucket;
pub mod bulk;
mod chain;
pub mod code;
pub mod command;
mod encoding;
mod envelope;
mod fair;
pub mod filter;
mod finish;
mod footprint;
pub mod grown;
pub mod happened;
pub mod id;
mod idempotency;
pub mod invariant;
pub mod job;
mod job_row;
pub mod key;
mod key_backlog;
mod label;
pub mod lifecycle;
pub mod limits;
mod metadata;
mod pick;
pub mod placement;
#[doc(hidden)]
pub mod planted;
pub mod queue;
pub mod quota;
pub mod raw;
pub mod reply;
pub mod restore;
pub mod row;
pub mod rules;
pub mod run;
pub mod scaling;
pub mod scaling_event;
pub mod schedule;
mod state;
mod stretch;
pub mod table;
pub mod template;
#[cfg(test)]
mod testing;
pub mod trace;
mod transition;
pub mod txn;
mod unique;
pub mod view;
pub mod webhook;
pub mod workflow;

pub use apply::{Observed, apply, apply_observed, apply_watched};
pub use code::{Code, Refusal};
pub use command::{Command, Entry, Envelope};
pub use fair::sticky_slot;
pub use id::{JobId, Name};
pub use job::{FailedAttempt, Job, JobState, Payload};
pub use queue::QueueConfig;
pub use reply::{Effect, Outcome, Reply};
pub use txn::{Key, Read, Txn, Value};

/// Milliseconds since the Unix epoch, on the state's own clock (see [`command::Entry::at`]).
pub type Time = u64;
