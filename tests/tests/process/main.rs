//! Real `bravod` processes, broken on purpose. docs/reliability.md tells what each case is for.

#![allow(clippy::unwrap_used, reason = "a test ends where it cannot go on")]

mod abuse;
mod artifacts;
mod backlog;
mod backups;
mod bulk;
mod cancels;
mod certificates;
mod clocks;
mod closed_output;
mod command_line;
mod damage;
mod damaged_state;
mod demo;
mod failed_sync;
mod fairness;
mod full_disk;
mod healing;
mod kills;
mod lag;
mod late;
mod links;
mod members;
mod otlp;
mod pauses;
mod placement;
mod power;
mod repeats;
mod restarts;
mod runs;
mod scaling;
mod secrets;
mod shards;
mod timers;
mod upgrades;
mod webhooks;
mod workflows;
