//! What systems without `/proc`, such as macOS, say of processes.

use std::io;

use rustix::process::getpgid;
use sysinfo::{MemoryRefreshKind, Pid, Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};

use super::{DESCENT_MAX, Descent, ProcessSample};

pub(super) fn own() -> ProcessSample {
    let Ok((system, pid)) = look_at(std::process::id()) else { return ProcessSample::default() };
    system.process(pid).map_or_else(ProcessSample::default, |process| ProcessSample {
        cpu_seconds: Some(cpu_seconds(process)),
        resident_bytes: Some(process.memory() as f64),
        open_fds: process.open_files().map(|count| count as f64),
        max_fds: process.open_files_limit().map(|count| count as f64),
    })
}

pub(super) fn resident() -> Option<f64> {
    own().resident_bytes
}

pub(super) fn machine_bytes() -> Option<f64> {
    let mut system = System::new().ok()?;
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    Some(system.total_memory() as f64).filter(|bytes| *bytes > 0.0)
}

/// Children that have ended are not known here: what they used is missing.
pub(super) fn descent(pid: u32) -> Option<Descent> {
    let system = look_at_all()?;
    system.process(Pid::from_u32(pid))?;
    let mut all = Descent::default();
    for process in below(&system, pid).into_iter().filter_map(|pid| system.process(pid)) {
        all.processes += 1;
        all.cpu_seconds += cpu_seconds(process);
        all.resident_bytes += process.memory() as f64;
    }
    Some(all)
}

pub(super) fn pids(pid: u32) -> Vec<u32> {
    look_at_all()
        .map_or_else(|| vec![Pid::from_u32(pid)], |system| below(&system, pid))
        .into_iter()
        .map(Pid::as_u32)
        .collect()
}

/// In seconds since 1970.
pub(super) fn started(pid: u32) -> io::Result<Option<u64>> {
    let (system, key) = look_at(pid)?;
    let Some(process) = system.process(key) else {
        // sysinfo also omits a process that it could not read.
        let exists = rustix::process::Pid::from_raw(pid.cast_signed()).is_some_and(|pid| getpgid(Some(pid)).is_ok());
        return if exists { Err(io::Error::other("the process cannot be read")) } else { Ok(None) };
    };
    let has_ended = matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead);
    Ok((!has_ended).then(|| process.start_time()))
}

fn look_at(pid: u32) -> io::Result<(System, Pid)> {
    let (mut system, pid) = (System::new().map_err(io::Error::other)?, Pid::from_u32(pid));
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, what());
    Ok((system, pid))
}

fn look_at_all() -> Option<System> {
    let mut system = System::new().ok()?;
    system.refresh_processes_specifics(ProcessesToUpdate::All, true, what());
    Some(system)
}

fn what() -> ProcessRefreshKind {
    ProcessRefreshKind::nothing().with_cpu().with_memory()
}

/// A process and all that it started and that are there.
fn below(system: &System, pid: u32) -> Vec<Pid> {
    let (mut pids, mut next) = (vec![Pid::from_u32(pid)], 0);
    while let Some(parent) = pids.get(next).copied().filter(|_| pids.len() < DESCENT_MAX) {
        next += 1;
        let children = system.processes().values().filter(|process| process.parent() == Some(parent));
        pids.extend(children.map(Process::pid));
    }
    pids.truncate(DESCENT_MAX);
    pids
}

fn cpu_seconds(process: &Process) -> f64 {
    process.accumulated_cpu_time() as f64 / 1_000.0
}
