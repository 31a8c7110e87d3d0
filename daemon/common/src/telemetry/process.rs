//! What the kernel knows about processes, read when somebody asks.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
mod portable;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use portable as system;

use super::metric;

/// Processes that are counted as started by one, at most.
const DESCENT_MAX: usize = 64;

/// One reading. What cannot be read is absent.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ProcessSample {
    /// Seconds on a processor, user and system.
    pub cpu_seconds: Option<f64>,
    /// Bytes in RAM.
    pub resident_bytes: Option<f64>,
    /// Open file descriptors.
    pub open_fds: Option<f64>,
    /// Most file descriptors that may be open.
    pub max_fds: Option<f64>,
}

impl ProcessSample {
    /// Reads what this process uses.
    pub fn take() -> Self {
        system::own()
    }

    /// Reads the bytes in RAM alone.
    pub fn resident() -> Option<f64> {
        system::resident()
    }

    /// Writes the gauges.
    pub fn emit(self) {
        let pairs = [
            (metric::PROCESS_CPU_SECONDS, self.cpu_seconds),
            (metric::PROCESS_RESIDENT_BYTES, self.resident_bytes),
            (metric::PROCESS_OPEN_FDS, self.open_fds),
            (metric::PROCESS_MAX_FDS, self.max_fds),
        ];
        for (name, value) in pairs {
            if let Some(value) = value {
                metrics::gauge!(name).set(value);
            }
        }
    }
}

/// What a process and all that it started use; of those of them that have ended, the processor time alone.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Descent {
    /// How many they are.
    pub processes: usize,
    /// Seconds on a processor.
    pub cpu_seconds: f64,
    /// Bytes in RAM.
    pub resident_bytes: f64,
}

impl Descent {
    /// Looks at a process and its children; none if there is no such process.
    pub fn take(pid: u32) -> Option<Self> {
        system::descent(pid)
    }

    /// The process and all that it started and that are there, so many at most.
    pub fn pids(pid: u32) -> Vec<u32> {
        system::pids(pid)
    }
}

/// When a process was started, by a clock of the system's own; none if it has ended. After an error it may still run.
pub fn started(pid: u32) -> std::io::Result<Option<u64>> {
    system::started(pid)
}

/// Bytes of memory that the machine has.
pub(super) fn machine_bytes() -> Option<f64> {
    system::machine_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_knows_what_it_uses() {
        let sample = ProcessSample::take();
        assert!(sample.cpu_seconds.is_some_and(|seconds| seconds >= 0.0));
        assert!(sample.resident_bytes.is_some_and(|bytes| bytes > 100_000.0));
        assert!(sample.open_fds.is_some_and(|fds| fds >= 1.0));
        assert!(sample.max_fds > sample.open_fds);
        assert!(crate::telemetry::machine::machine_bytes() > sample.resident_bytes);
    }
    #[test]
    fn other_systems_are_asked_for_the_same_in_another_way() {
        let (ours, theirs) = (ProcessSample::take(), portable::own());
        let close = |one: Option<f64>, other: Option<f64>| {
            let (one, other) = (one.unwrap(), other.unwrap());
            assert!((one - other).abs() <= 0.2 * one.max(other) + 1.0, "{one} and {other}");
        };
        close(ours.cpu_seconds, theirs.cpu_seconds);
        close(ours.resident_bytes, theirs.resident_bytes);
        close(ProcessSample::resident(), portable::resident());
        close(machine_bytes(), portable::machine_bytes());
        assert!(theirs.open_fds >= Some(1.0) && theirs.max_fds > theirs.open_fds);

        let mut child = std::process::Command::new("sh").args(["-c", "sleep 60 & wait"]).spawn().unwrap();
        let until = std::time::Instant::now() + std::time::Duration::from_secs(30);
        while Descent::pids(child.id()).len() < 2 {
            assert!(std::time::Instant::now() < until, "it starts");
            std::thread::yield_now();
        }
        assert_eq!(portable::pids(child.id()), Descent::pids(child.id()));
        assert_eq!(portable::descent(child.id()).unwrap().processes, 2);
        assert!(portable::started(child.id()).unwrap().is_some() && started(child.id()).unwrap().is_some());
        for pid in Descent::pids(child.id()) {
            let pid = rustix::process::Pid::from_raw(pid.cast_signed()).unwrap();
            rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
        }
        // Until it is waited for, it has a number but does not run.
        while started(child.id()).unwrap().is_some() {
            assert!(std::time::Instant::now() < until, "it ends");
            std::thread::yield_now();
        }
        assert_eq!(portable::started(child.id()).unwrap(), None);
        child.wait().unwrap();
        assert_eq!((portable::started(child.id()).unwrap(), started(child.id()).unwrap()), (None, None));
        assert_eq!((portable::descent(child.id()), Descent::take(child.id())), (None, None));
    }
}
