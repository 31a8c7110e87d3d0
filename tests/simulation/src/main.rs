//! Whole Bravo clusters in one process, on virtual time, broken by seed.
//!
//! ```text
//!  seeds ── a process for each ──► run ─┬─ clients   work, and judge what they are told
//!                                       ├─ faults    break things; operator: changes members and rules
//!                                       └─ cluster   the daemon's real code; watch looks at its replicas
//!                                                │ the C library
//!                                              calls ──► world   threads that take turns, clocks, network, disks
//! ```

#![recursion_limit = "256"]

mod calls;
mod clients;
mod cluster;
mod damage;
mod faults;
mod founding;
mod operator;
mod plan;
mod run;
mod seeds;
mod verdict;
mod watch;
mod world;

use std::process::ExitCode;

use clap::Parser;

fn main() -> anyhow::Result<ExitCode> {
    match std::env::var(seeds::ORDER) {
        Ok(order) => run::run(order.parse()?),
        Err(_) => seeds::Options::parse().run(),
    }
}
