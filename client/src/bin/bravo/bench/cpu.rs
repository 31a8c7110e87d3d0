//! CPU seconds of this process and of the daemons.

use bytes::Bytes;
use http::Method;

use super::http::Http;

const GAUGE: &str = "process_cpu_seconds_total";

/// Where the daemons' CPU seconds are read.
#[derive(Clone, Debug)]
pub(super) enum Daemons {
    /// By their process ids.
    Processes(Vec<u32>),
    /// In their metrics, by their URLs.
    Metrics(Vec<String>),
}

impl Daemons {
    /// Their CPU seconds so far.
    pub(super) async fn cpu_seconds(&self, http: &Http) -> Result<f64, String> {
        let mut seconds = 0.0;
        match self {
            Self::Processes(pids) => {
                for pid in pids {
                    seconds += of_process(*pid)?;
                }
            }
            Self::Metrics(urls) => {
                for url in urls {
                    let body = http.call(Method::GET, &format!("{url}/metrics"), Bytes::new()).await?.into_body();
                    let text = String::from_utf8_lossy(&body);
                    seconds += gauge(&text).ok_or_else(|| format!("{url}/metrics does not tell {GAUGE}"))?;
                }
            }
        }
        Ok(seconds)
    }
}

/// CPU seconds of a process so far, user and system.
pub(super) fn of_process(pid: u32) -> Result<f64, String> {
    system::cpu_seconds(pid).ok_or_else(|| format!("the processor time of process {pid} cannot be read"))
}

#[cfg(target_os = "linux")]
mod system {
    /// Ticks of a second in `/proc/*/stat`: part of the kernel's interface, always 100.
    const TICKS_PER_SECOND: f64 = 100.0;

    pub(super) fn cpu_seconds(pid: u32) -> Option<f64> {
        ticks(&std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?).map(|ticks| ticks as f64 / TICKS_PER_SECOND)
    }

    /// The 14th and 15th field; the second one is a name that may hold anything.
    pub(super) fn ticks(stat: &str) -> Option<u64> {
        let (_, rest) = stat.rsplit_once(')')?;
        let mut fields = rest.split_whitespace().skip(11);
        let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(user + system)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};

    pub(super) fn cpu_seconds(pid: u32) -> Option<f64> {
        let (mut system, pid) = (System::new().ok()?, Pid::from_u32(pid));
        let what = ProcessRefreshKind::nothing().with_cpu();
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, what);
        system.process(pid).map(Process::accumulated_cpu_time).map(|ms| ms as f64 / 1_000.0)
    }
}

fn gauge(text: &str) -> Option<f64> {
    let line = text.lines().find(|line| line.strip_prefix(GAUGE).is_some_and(|rest| rest.starts_with([' ', '{'])))?;
    line.rsplit_once(' ')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn names_with_brackets_do_not_confuse() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 1 0 0 0 150 25 0 0 20 0 9 0 1 1 1";
        assert_eq!(system::ticks(stat), Some(175));
        assert!(of_process(std::process::id()).unwrap() >= 0.0);
        assert!(of_process(0).is_err());
    }

    #[test]
    fn the_gauge_is_found() {
        let text =
            "# TYPE process_cpu_seconds_total gauge\nprocess_cpu_seconds_totals 1\nprocess_cpu_seconds_total 12.5\n";
        assert_eq!(gauge(text), Some(12.5));
        assert_eq!(gauge("process_cpu_seconds_total{node=\"1\"} 3\n"), Some(3.0));
        assert_eq!(gauge("nothing 1\n"), None);
    }
}
