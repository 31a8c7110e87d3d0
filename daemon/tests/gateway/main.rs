//! The public interface of a real cluster of three nodes, over real sockets.
#![allow(clippy::unwrap_used)]

mod access;
mod admission;
mod artifacts;
mod backup;
mod balancing;
mod events;
mod failures;
mod grpc;
mod harness;
mod http2;
mod lifecycle;
mod limits;
mod links;
mod load;
mod mcp;
mod metrics;
mod orphans;
mod packed;
mod rates;
mod reads;
mod recover;
mod rest;
mod runs;
mod scaling;
mod scaling_events;
mod schedule_runs;
mod schedules;
mod search;
mod slow;
mod streams;
mod templates;
mod tls;
mod webhooks;
mod workflows;
