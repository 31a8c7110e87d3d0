//! What `/proc` says of processes.

use std::{fs, io};

use rustix::io::Errno;

use super::{DESCENT_MAX, Descent, ProcessSample};

/// Ticks of a second in `/proc/*/stat`: part of the kernel's interface to user space, always 100.
const TICKS_PER_SECOND: f64 = 100.0;

pub(super) fn own() -> ProcessSample {
    let read = |name: &str| fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    ProcessSample {
        cpu_seconds: cpu_seconds(&read("stat")),
        resident_bytes: resident_bytes(&read("status")),
        // The folder's own descriptor is open while it is read.
        open_fds: fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count().saturating_sub(1) as f64),
        max_fds: max_fds(&read("limits")),
    }
}

pub(super) fn resident() -> Option<f64> {
    resident_bytes(&fs::read_to_string("/proc/self/status").ok()?)
}

/// By the kernel, since a unit may hide `/proc/meminfo` (`ProcSubset=pid`).
pub(super) fn machine_bytes() -> Option<f64> {
    let info = rustix::system::sysinfo();
    Some(info.totalram as f64 * f64::from(info.mem_unit)).filter(|bytes| *bytes > 0.0)
}

pub(super) fn descent(pid: u32) -> Option<Descent> {
    let read = |pid: u32, name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).ok();
    let mut all = Descent { processes: 0, cpu_seconds: ended_seconds(&read(pid, "stat")?)?, resident_bytes: 0.0 };
    for pid in pids(pid) {
        let (stat, status) = (read(pid, "stat").unwrap_or_default(), read(pid, "status").unwrap_or_default());
        all.processes += 1;
        all.cpu_seconds += cpu_seconds(&stat).unwrap_or(0.0);
        all.resident_bytes += resident_bytes(&status).unwrap_or(0.0);
    }
    Some(all)
}

pub(super) fn pids(pid: u32) -> Vec<u32> {
    let (mut pids, mut next) = (vec![pid], 0);
    while let Some(pid) = pids.get(next).copied().filter(|_| pids.len() < DESCENT_MAX) {
        next += 1;
        // Each thread has its own children.
        for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            pids.extend(children.split_whitespace().filter_map(|pid| pid.parse::<u32>().ok()));
        }
    }
    pids.truncate(DESCENT_MAX);
    pids
}

pub(super) fn started(pid: u32) -> io::Result<Option<u64>> {
    match fs::read(format!("/proc/{pid}/stat")) {
        Ok(stat) => Ok(started_ticks(&String::from_utf8_lossy(&stat))),
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::SRCH)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The 14th and 15th field of `stat`, the second one being a name that may hold anything.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_whitespace().skip(11);
    let (user, system): (f64, f64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) / TICKS_PER_SECOND)
}

/// Seconds of children that have ended: the 16th and 17th field of `stat`.
fn ended_seconds(stat: &str) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_whitespace().skip(13);
    let (user, system): (f64, f64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) / TICKS_PER_SECOND)
}

fn resident_bytes(status: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix(" kB")?.trim().parse::<f64>().ok().map(|kib| kib * 1_024.0)
}

fn max_fds(limits: &str) -> Option<f64> {
    limits.lines().find_map(|line| line.strip_prefix("Max open files"))?.split_whitespace().next()?.parse().ok()
}

/// The 22nd field of `stat`, in the kernel's ticks since the machine was started; none of a process that has ended.
fn started_ticks(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    fields.next().filter(|state| !matches!(*state, "Z" | "X"))?;
    fields.nth(18)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_name_with_spaces_and_brackets_is_no_trouble_and_who_has_ended_is_gone() {
        let stat = |state| format!("7 (a) b) {state} 1 7 7 0 -1 4194304 100 0 0 0 250 50 30 20 20 0 1 0 4711 0 0");
        assert_eq!((cpu_seconds(&stat("S")), ended_seconds(&stat("S"))), (Some(3.0), Some(0.5)));
        assert_eq!((started_ticks(&stat("S")), started_ticks(&stat("Z"))), (Some(4711), None));
    }
}
