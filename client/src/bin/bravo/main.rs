//! The Bravo command line.
//!
//! Each command is one file with `Args` and `run`; the macro `commands!` lists them.

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic when the reader has gone")]

mod artifact;
mod bench;
mod bulk;
mod certs;
mod cluster;
mod completions;
mod definition;
mod demo;
mod dev;
mod events;
mod examples;
mod exit;
mod global;
mod guard;
mod job;
mod key;
mod output;
mod placement;
mod question;
mod queue;
#[cfg(test)]
mod reference;
mod run;
mod scaling;
mod schedule;
mod search;
mod spool;
mod template;
mod text;
mod top;
mod variables;
mod webhook;
mod whole;
mod worker;
mod workflow;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use exit::Failure;
use global::Global;

/// With glibc's allocator, `bench` would take time from the nodes that it measures.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Lists the commands: a module, its place in the help, its call.
macro_rules! commands {
    ($($(#[$help:meta])+ $module:ident => $variant:ident,)+) => {
        #[derive(Subcommand)]
        enum Command {
            $($(#[$help])+ $variant($module::Args),)+
        }

        impl Command {
            async fn run(self, global: &Global) -> Result<(), Failure> {
                match self {
                    $(Self::$variant(args) => $module::run(args, global).await,)+
                }
            }
        }
    };
}

commands! {
    /// Enqueue and look at jobs
    job => Job,
    /// Start, look at, follow, answer, cancel and retry durable runs
    run => Run,
    /// Look at what runs ask people, and make links to answer it
    question => Question,
    /// Configure, look at, switch and sweep queues
    queue => Queue,
    /// Put, look at, search, delete and try out templates of workflows
    template => Template,
    /// Start, look at, switch, signal and follow workflows
    workflow => Workflow,
    /// Cancel, retry or redrive all jobs or workflows that a filter takes
    bulk => Bulk,
    /// Put, look at, pause and delete schedules
    schedule => Schedule,
    /// Put, look at and delete webhooks
    webhook => Webhook,
    /// Follow what happens to jobs and workflows, one JSON object a line
    events => Events,
    /// Put, get, list and delete versioned blobs
    artifact => Artifact,
    /// Run a command per job
    worker => Worker,
    /// Work on the tasks of a program, and start it anew when its code changes
    dev => Dev,
    /// End the commands of a worker that was killed; workers start it
    #[command(hide = true)]
    guard => Guard,
    /// Look at the cluster and change its members
    cluster => Cluster,
    /// Put projects on partitions
    placement => Placement,
    /// Watch nodes, queues, workflows, runs and scaling, and act on them
    top => Top,
    /// See how many agents there should be, set policies, and replay arrivals
    scaling => Scaling,
    /// Make the certificates of a cluster's nodes
    certs => Certs,
    /// Make, list and revoke API keys, and read who did what
    key => Key,
    /// Load a cluster and measure it
    bench => Bench,
    /// Print what a shell needs to complete commands and options
    completions => Completions,
    /// Build applications on a cluster, kill a node and an agent, and prove that nothing was lost
    demo => Demo,
}

/// The command line of Bravo, a distributed job queue.
///
/// Exit codes: 0 done, 1 the server said no, 2 bad usage, 3 unreachable, 4 done but for artifacts that are missing, 5 a bound of
/// the benchmark was exceeded.
#[derive(Parser)]
#[command(name = "bravo", version)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[tokio::main]
async fn main() -> ExitCode {
    let matches = variables::without_empty(examples::shown(Cli::command())).get_matches();
    let mut cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    cli.global.prefer_key_file_option(&matches);
    global::log();
    match cli.command.run(&cli.global).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

#[cfg(test)]
mod tests;
