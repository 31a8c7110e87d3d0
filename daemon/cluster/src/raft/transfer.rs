//! A snapshot on its way from a leader to a follower.
//!
//! A large one may take longer than its link lasts. So where the connection breaks, the follower keeps what it has, and the leader
//! goes on with the same snapshot, though it may have newer ones by then. Its log waits meanwhile (`lag`).

mod incoming;
mod outgoing;
mod receive;

use std::time::Duration;

pub(super) use incoming::Incoming;
pub(super) use outgoing::{Outgoing, Streaming};

/// For so long after a break a leader tries to go on.
const RESUME_WITHIN: Duration = Duration::from_secs(60);
