//! Processes and their threads: which may run, and which runs next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;

use super::{CLIENTS, EventId, HostId, World};
use crate::calls::Gate;

/// Index of a thread; none is used twice.
pub(crate) type ThreadId = usize;
/// Index of a process; none is used twice.
pub(crate) type ProcessId = usize;

/// A thread, and where it waits for its turn.
#[derive(Clone)]
pub(crate) struct Seat {
    pub(crate) thread: ThreadId,
    pub(super) gate: Arc<Gate>,
}

struct Thread {
    seat: Seat,
    process: ProcessId,
    is_waiting: bool,
    /// What ends its wait if nothing else does.
    timeout: Option<EventId>,
    is_timed_out: bool,
    has_ended: bool,
    joiner: Option<ThreadId>,
}

struct Process {
    host: HostId,
    /// Its threads do not run before then; a process that was killed is stopped for ever.
    stopped_until: Duration,
}

#[derive(Default)]
pub(super) struct Threads {
    all: Vec<Thread>,
    processes: Vec<Process>,
    running: ThreadId,
    ready: Vec<ThreadId>,
    /// Who waits at the address of each futex, first come first.
    futexes: BTreeMap<usize, Vec<ThreadId>>,
    /// By the C library's handles.
    handles: BTreeMap<usize, ThreadId>,
}

impl World {
    /// A new process, without threads.
    pub(crate) fn start_process(&mut self, host: HostId) -> ProcessId {
        self.threads.processes.push(Process { host, stopped_until: Duration::ZERO });
        self.threads.processes.len() - 1
    }

    /// A new thread, which is ready to run.
    pub(crate) fn add_thread(&mut self, process: ProcessId) -> Seat {
        let seat = Seat { thread: self.threads.all.len(), gate: Arc::default() };
        self.threads.all.push(Thread {
            seat: seat.clone(),
            process,
            is_waiting: false,
            timeout: None,
            is_timed_out: false,
            has_ended: false,
            joiner: None,
        });
        self.threads.ready.push(seat.thread);
        seat
    }

    /// The process of the running thread.
    pub(crate) fn process(&self) -> ProcessId {
        self.threads.all[self.threads.running].process
    }

    /// The host of the running thread.
    pub(crate) fn host(&self) -> HostId {
        self.threads.processes[self.process()].host
    }

    /// The running thread belongs to this process from now on, and so do those that it starts.
    pub(crate) fn move_to(&mut self, process: ProcessId) {
        self.threads.all[self.threads.running].process = process;
    }

    /// The running thread serves all nodes, and ends with none of them.
    pub(crate) fn share_thread(&mut self) {
        self.move_to(CLIENTS);
    }

    /// No thread of a process runs for so long.
    pub(crate) fn pause(&mut self, process: ProcessId, time: Duration) {
        let until = &mut self.threads.processes[process].stopped_until;
        *until = (self.now + time).max(*until);
        self.after(time, |_| ());
    }

    /// Ends a process at once: its threads never run again, and its sockets and locks are given back.
    pub(crate) fn kill(&mut self, process: ProcessId) {
        let Threads { all, processes, ready, futexes, .. } = &mut self.threads;
        processes[process].stopped_until = Duration::MAX;
        let host = processes[process].host;
        for threads in futexes.values_mut().chain([ready]) {
            threads.retain(|thread| all[*thread].process != process);
        }
        for thread in all.iter_mut().filter(|thread| thread.process == process) {
            thread.is_waiting = false;
        }
        self.close_all(process);
        self.hosts[host].disk.unlock();
    }

    /// The running thread waits from now on.
    pub(super) fn suspend(&mut self, at_most: Option<Duration>) -> Seat {
        let (thread, clock) = (self.threads.running, self.hosts[self.host()].clock);
        let timeout = at_most.map(|time| {
            self.after(clock.true_time(time), move |world| {
                world.wake(thread);
                world.threads.all[thread].is_timed_out = true;
            })
        });
        let thread = &mut self.threads.all[thread];
        (thread.is_waiting, thread.timeout, thread.is_timed_out) = (true, timeout, false);
        thread.seat.clone()
    }

    /// Ends a thread's wait.
    pub(crate) fn wake(&mut self, id: ThreadId) {
        let thread = &mut self.threads.all[id];
        if std::mem::take(&mut thread.is_waiting) {
            thread.timeout.take().and_then(|timeout| self.events.remove(&timeout));
            self.threads.ready.push(id);
        }
    }

    pub(super) fn was_woken(&self) -> bool {
        !self.threads.all[self.threads.running].is_timed_out
    }

    /// Chooses who runs next. Time passes until somebody can.
    pub(super) fn next_turn(&mut self) -> Seat {
        loop {
            let Threads { all, processes, ready, running, .. } = &mut self.threads;
            let first = self.dice.random_range(0..ready.len().max(1));
            let may_run = |at: &usize| processes[all[ready[*at]].process].stopped_until <= self.now;
            if let Some(at) = (first..ready.len()).chain(0..first).find(may_run) {
                *running = ready.swap_remove(at);
                return all[*running].seat.clone();
            }
            self.next_event();
        }
    }

    /// A thread waits at a futex.
    pub(crate) fn wait_at(&mut self, futex: usize, thread: ThreadId) {
        self.threads.futexes.entry(futex).or_default().push(thread);
    }

    /// The running thread waits there no more.
    pub(crate) fn leave(&mut self, futex: usize) {
        let running = self.threads.running;
        if let Some(waiting) = self.threads.futexes.get_mut(&futex) {
            waiting.retain(|thread| *thread != running);
        }
    }

    /// Wakes up to so many of those who wait at a futex; says how many.
    pub(crate) fn wake_at(&mut self, futex: usize, most: usize) -> usize {
        let mut woken = self.threads.futexes.remove(&futex).unwrap_or_default();
        woken.retain(|thread| self.threads.all[*thread].is_waiting);
        if woken.len() > most {
            self.threads.futexes.insert(futex, woken.split_off(most));
        }
        woken.iter().for_each(|thread| self.wake(*thread));
        woken.len()
    }

    /// The C library knows a thread by this handle.
    pub(crate) fn name_thread(&mut self, handle: usize, thread: ThreadId) {
        self.threads.handles.insert(handle, thread);
    }

    /// Wakes `joiner` when the thread with this handle has ended.
    pub(crate) fn join(&mut self, handle: usize, joiner: ThreadId) {
        match self.threads.handles.get(&handle).map(|thread| &mut self.threads.all[*thread]) {
            Some(thread) if !thread.has_ended => thread.joiner = Some(joiner),
            _ => self.wake(joiner),
        }
    }

    /// A thread has done all that it had to.
    pub(crate) fn end_thread(&mut self, thread: ThreadId) {
        self.threads.all[thread].has_ended = true;
        if let Some(joiner) = self.threads.all[thread].joiner {
            self.wake(joiner);
        }
    }
}
