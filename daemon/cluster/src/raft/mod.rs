//! Replication: openraft's traits over our log, state and transport.

pub mod alone;
pub mod clock;
mod digests;
pub mod effects;
pub mod failures;
pub mod group;
mod health;
pub mod heartbeat;
mod leader;
mod lease;
pub mod log;
pub mod long_view;
pub mod machine;
pub mod maintenance;
pub mod moment;
pub mod network;
pub(crate) mod pace;
mod payloads;
pub mod proposer;
pub mod replay;
pub mod replica;
mod scrub;
pub mod spill_order;
pub mod state;
pub mod tail;
mod timer;
pub(crate) mod voters;
