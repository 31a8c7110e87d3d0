//! The client library and the program `bravo` against nodes that the tests play.

#![allow(clippy::unwrap_used)]

mod artifacts;
mod backups;
mod calls;
mod children;
mod cli;
mod conformance;
mod dev;
mod fake;
mod files;
mod large;
mod lease_minimum;
mod lines;
mod player;
mod producer;
mod races;
mod replays;
mod run_commands;
mod run_handles;
mod runs;
mod work_calls;
mod worker;
