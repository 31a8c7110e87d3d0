//! bravod: one node of a Bravo cluster.
//!
//! This crate is the program: its commands, and the life of a node. What a node does stands in the crates beneath it:
//!
//! ```text
//!  bravo-gateway    REST, gRPC, the dashboard
//!       ▼
//!  bravo-services   what a node does with jobs: dispatch, admission, artifacts, schedules, scaling, webhooks, backups
//!       ▼
//!  bravo-cluster    Raft groups, QUIC between nodes, the way to each leader, membership
//!       ▼
//!  bravo-common     configuration, telemetry, background tasks
//! ```

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic when the reader has gone")]

pub mod backup;
pub mod check;
pub mod dev;
pub mod node;
pub mod recover;
pub mod run;
pub mod sd;
pub mod setup;
pub mod shipped;
