//! Log lines: to standard error, as text or JSON.

use super::TelemetryError;
use super::copies::Copies;
use super::outlet::StandardError;
use crate::config::{Format, Level, Log};
use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Whether all that this process writes to standard error is JSON.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Installs the subscriber of the process. `rust_log` is the content of `RUST_LOG`, which wins over
/// the configuration where it is set.
pub(super) fn init(log: &Log, rust_log: Option<&str>) -> Result<(), TelemetryError> {
    let filter = filter(log.level, rust_log)?;
    let lines = fmt().log_internal_errors(false).with_env_filter(filter).with_writer(|| StandardError);
    let installed = match log.format {
        Format::Text => lines.with_ansi(std::io::stderr().is_terminal()).finish().with(Copies).try_init(),
        Format::Json => lines.json().flatten_event(true).with_current_span(false).finish().with(Copies).try_init(),
    };
    installed.map_err(|_| TelemetryError::AlreadyInstalled)?;
    if log.format == Format::Json {
        IS_JSON.store(true, Ordering::Relaxed);
        std::panic::set_hook(Box::new(|panic| tracing::error!(detail = panic.to_string(), "a thread panicked")));
    }
    Ok(())
}

/// Says why the process ends: the last of its log lines where these are JSON, else as any program does.
pub fn say_end(detail: &str) {
    if IS_JSON.load(Ordering::Relaxed) {
        tracing::error!(detail, "bravod ends");
    } else {
        let _ = StandardError.write_all(format!("bravod: {detail}\n").as_bytes());
    }
}

fn filter(level: Level, rust_log: Option<&str>) -> Result<EnvFilter, TelemetryError> {
    let chosen = rust_log.map(str::trim).filter(|text| !text.is_empty());
    let directives = chosen.map_or_else(|| directives(level), of_all_crates);
    EnvFilter::try_new(&directives).map_err(|error| TelemetryError::Filter { directives, error })
}

/// In `RUST_LOG`, `bravo_daemon` stands for all crates of this program: a filter goes by how a crate's name begins.
fn of_all_crates(directives: &str) -> String {
    let of_all = |one: &str| match one.trim().strip_prefix("bravo_daemon") {
        Some(rest) if !rest.starts_with("::") => format!("bravo{rest}"),
        _ => one.to_owned(),
    };
    directives.split(',').map(of_all).collect::<Vec<_>>().join(",")
}

/// Libraries are one step quieter than Bravo, and never wordier than `info`: at `debug` they write
/// lines for single packets. openraft is two steps quieter: it warns of calls that a dead node
/// does not answer, and what matters of that is told by the transport and by changes of leaders. Of each call that
/// a group takes no more, since its node is being stopped, it makes an error: those are left out.
fn directives(level: Level) -> String {
    const LIBRARIES: [&str; 9] =
        ["foyer", "h2", "hyper", "hyper_util", "quinn", "quinn_proto", "rustls", "sled", "zbus"];
    let quiet = match level {
        Level::Error => Level::Error,
        Level::Warn | Level::Info => Level::Warn,
        Level::Debug | Level::Trace => Level::Info,
    };
    let mut directives = level.as_str().to_string();
    for library in LIBRARIES {
        directives.push_str(&format!(",{library}={}", quiet.as_str()));
    }
    let openraft = if matches!(quiet, Level::Info) { Level::Warn } else { Level::Error };
    directives.push_str(&format!(",openraft={},openraft::raft=off", openraft.as_str()));
    directives
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rust_log_wins_where_it_says_something() {
        assert_eq!(filter(Level::Info, Some("trace")).unwrap().to_string(), "trace");
        assert!(filter(Level::Info, Some(" ")).unwrap().to_string().contains("openraft=error"));
        assert_eq!(of_all_crates("info, bravo_daemon=debug,quinn=warn"), "info,bravo=debug,quinn=warn");
        assert!(matches!(filter(Level::Info, Some("a=b=c")), Err(TelemetryError::Filter { .. })));
    }
}
