//! `bravo dev`: a worker that starts anew when its code changes.
//!
//! The libraries for Python and TypeScript watch their files themselves. For Rust this program does.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use bravo_client::Error;
use rustix::process::{Pid, test_kill_process_group};
use tokio::process::Child;

use crate::exit::Failure;
use crate::global::Global;
use crate::guard::Guard;
use crate::output::remark;
use crate::worker::{Group, Signals};

/// Between two looks at the files.
const LOOK: Duration = Duration::from_millis(300);
/// How long a worker may take to end after SIGTERM, before SIGKILL.
const KILL_AFTER: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
pub(crate) struct Args {
    /// The program with the tasks: a .py, .js, .mjs, .ts or .mts file, or the Cargo.toml of a worker
    file: PathBuf,
}

/// When each file was changed, and its size: two changes may have the same time.
type Sources = BTreeMap<PathBuf, (SystemTime, u64)>;

pub(crate) async fn run(Args { file }: Args, global: &Global) -> Result<(), Failure> {
    let is_rust = file.file_name().is_some_and(|name| name == "Cargo.toml");
    let (program, arguments): (&str, &[&str]) = match file.extension().and_then(|end| end.to_str()) {
        _ if is_rust => ("cargo", &["run", "--manifest-path"]),
        Some("py") => ("python3", &["-m", "bravo_queue", "--reload"]),
        // Without `--`, npx takes `--reload` for an option of its own.
        Some("js" | "mjs" | "ts" | "mts") => ("npx", &["--no", "--", "bravo-queue", "--reload"]),
        _ => {
            return Err(Failure::Usage(format!(
                "{} is no .py, .js, .mjs, .ts or .mts file, and no Cargo.toml",
                file.display()
            )));
        }
    };
    if !file.is_file() {
        return Err(Failure::Usage(format!("there is no file {}", file.display())));
    }
    check_node(global).await?;
    let mut command = Command::new(program);
    command.args(arguments).arg(&file).envs(global.variables());
    if program == "python3" {
        // It takes this program's place, and so has the terminal for a debugger.
        return Err(not_started(program, &command.exec()));
    }
    // Neither npx nor cargo hands a signal on to all that it starts, so signals go to a group. A group that is not the
    // terminal's would be stopped by a read of stdin.
    command.process_group(0).stdin(Stdio::null());
    if !is_rust {
        return run_once(command.into()).await;
    }
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    restart_on_change(command.into(), folder).await
}

/// A worker would wait for a node for ever, and whoever tries Bravo for the first time has not started one.
async fn check_node(global: &Global) -> Result<(), Failure> {
    match global.client()?.ping().await {
        Err(Error::Unreachable(_)) => Err(Failure::Unreachable(format!(
            "no node answers at {}. Start one with `bravod dev`, or name yours with --server",
            global.servers.join(", ")
        ))),
        other => Ok(other?),
    }
}

/// Runs npx until it ends, or a signal comes.
async fn run_once(mut command: tokio::process::Command) -> Result<(), Failure> {
    let (mut signals, guard) = (Signals::listen()?, Guard::start(KILL_AFTER));
    let mut child = command.spawn().map_err(|error| not_started("npx", &error))?;
    let group = Group::new(child.id(), guard);
    tokio::select! {
        () = signals.next() => end(group, child).await,
        status = child.wait() => if !status.is_ok_and(|status| status.success()) {
            return Err(Failure::No("the worker has failed".into()));
        },
    }
    Ok(())
}

/// Runs cargo until a signal comes, and anew after each change of the folder's sources.
async fn restart_on_change(mut command: tokio::process::Command, folder: &Path) -> Result<(), Failure> {
    let (mut signals, guard) = (Signals::listen()?, Guard::start(KILL_AFTER));
    loop {
        let known = sources(folder);
        let mut child = command.spawn().map_err(|error| not_started("cargo", &error))?;
        let mut group = Some(Group::new(child.id(), guard.clone()));
        let mut looks = tokio::time::interval(LOOK);
        let is_stopped = loop {
            tokio::select! {
                () = signals.next() => break true,
                _ = looks.tick() => if sources(folder) != known { break false },
                _ = child.wait(), if group.is_some() => {
                    group = None;
                    remark("bravo: the worker has ended; it starts again when a file changes");
                }
            }
        };
        if let Some(group) = group {
            end(group, child).await;
        }
        if is_stopped {
            return Ok(());
        }
        remark("bravo: a file has changed");
    }
}

/// Ends a group. Its leader may be gone at once, while the worker below it still gives its jobs back.
async fn end(group: Group, mut child: Child) {
    let leader = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    drop(group.end(child.wait(), KILL_AFTER).await);
    let until = Instant::now() + KILL_AFTER;
    while leader.is_some_and(|leader| test_kill_process_group(leader).is_ok()) && Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The Rust files and manifests below a folder, but for those in hidden folders and what cargo builds.
fn sources(folder: &Path) -> Sources {
    let (mut found, mut folders) = (Sources::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        // What is removed while it is read is a change that the next look sees.
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            let Some(about) = entry.metadata().ok().filter(|_| !name.starts_with('.')) else { continue };
            if about.is_dir() {
                // Cargo marks its folder with this file, whatever the folder is called.
                if name != "target" && !path.join("CACHEDIR.TAG").exists() {
                    folders.push(path);
                }
            } else if name.ends_with(".rs") || name == "Cargo.toml" {
                found.insert(path, (about.modified().unwrap_or(SystemTime::UNIX_EPOCH), about.len()));
            }
        }
    }
    found
}

fn not_started(program: &str, error: &std::io::Error) -> Failure {
    Failure::Usage(format!("{program} cannot be started: {error}"))
}
