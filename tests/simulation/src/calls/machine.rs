//! Clocks, random bytes, and whatever else would tell one machine or run from another.

use std::os::unix::process::CommandExt;
use std::process::Command;

use libc::{c_int, c_uint, c_void, clockid_t, pid_t, size_t, ssize_t, timespec};
use rand::Rng;

use crate::world::with;

/// Has a command run with the same addresses each time, since hash tables take seeds from them, and on one of the cores
/// that this process may use: its threads take turns anyway, and would wake each other slowly across cores.
pub(crate) fn isolate(command: &mut Command, worker: usize) {
    const SET: usize = size_of::<libc::cpu_set_t>();
    let (mut allowed, mut chosen) = unsafe { std::mem::zeroed::<(libc::cpu_set_t, libc::cpu_set_t)>() };
    unsafe { libc::sched_getaffinity(0, SET, &raw mut allowed) };
    let cores: Vec<usize> = (0..8 * SET).filter(|core| unsafe { libc::CPU_ISSET(*core, &allowed) }).collect();
    unsafe { libc::CPU_SET(cores[worker % cores.len()], &mut chosen) };
    let prepare = move || unsafe {
        libc::sched_setaffinity(0, SET, &raw const chosen);
        // A thread that is given the turn does not push aside the one that is about to wait.
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &libc::sched_param { sched_priority: 0 });
        let mut files = std::mem::zeroed::<libc::rlimit>();
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut files);
        libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: files.rlim_max, ..files });
        // Descriptors get the same numbers, whichever of them a shell has left open.
        libc::syscall(libc::SYS_close_range, 3, c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC);
        // Some containers forbid this. Runs are as good then, but a seed may not repeat itself.
        libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
        Ok(())
    };
    unsafe { command.pre_exec(prepare) };
}

instead! {
    fn clock_gettime(clock: clockid_t, shown: *mut timespec) -> c_int = |_pass| {
        let is_wall = [libc::CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE].contains(&clock);
        let now = with(|world| if is_wall { world.wall() } else { world.monotonic() });
        *shown = timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() };
        0
    };

    fn getrandom(start: *mut c_void, length: size_t, flags: c_uint) -> ssize_t = |_pass| {
        if length > 0 {
            with(|world| world.dice.fill_bytes(std::slice::from_raw_parts_mut(start.cast(), length)));
        }
        length.cast_signed()
    };

    fn getpid() -> pid_t = |_pass| with(|world| 1_000 + world.process() as pid_t);

    fn sysinfo(about: *mut libc::sysinfo) -> c_int = |_pass| {
        *about = std::mem::zeroed();
        ((*about).totalram, (*about).mem_unit) = (16 << 30, 1);
        0
    };
}
