//! Writes log lines without depending on whoever reads them.
//!
//! A line is written by the thread that logs it, so that a crash loses none. A reader that stalls costs lines, not time.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

use super::metric;

/// How long all lines of one [`PERIOD`] together wait for the reader. Far less than an election timeout.
const PATIENCE: Duration = Duration::from_millis(100);
const PERIOD: Duration = Duration::from_secs(2);
/// A pipe that has any room takes this much without blocking: `PIPE_BUF`.
const PART_BYTES: usize = if cfg!(target_os = "linux") { 4_096 } else { 512 };

/// Standard error. Each write is one line, and never fails.
pub(super) struct StandardError;

impl Write for StandardError {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        static OUTLET: Mutex<Outlet> = Mutex::new(Outlet::NEW);
        if OUTLET.lock().write(&mut io::stderr(), line).is_err() {
            metrics::counter!(metric::STDERR_DROPPED).increment(1);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Outlet {
    /// When the present period began.
    since: Option<Instant>,
    /// How long lines have waited in it.
    waited: Duration,
    /// The end of the last line was dropped.
    is_cut: bool,
}

impl Outlet {
    const NEW: Self = Self { since: None, waited: Duration::ZERO, is_cut: false };

    fn write(&mut self, to: &mut (impl Write + AsFd), line: &[u8]) -> io::Result<()> {
        let end_of_last = self.is_cut.then_some(&b"\n"[..]);
        for part in end_of_last.into_iter().chain(line.chunks(PART_BYTES)) {
            if !has_room(to, Duration::ZERO) && !self.wait_for_room(to) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            to.write_all(part)?;
            self.is_cut = !part.ends_with(b"\n");
        }
        Ok(())
    }

    fn wait_for_room(&mut self, to: &impl AsFd) -> bool {
        let now = Instant::now();
        if self.since.is_none_or(|since| now > since + PERIOD) {
            (self.since, self.waited) = (Some(now), Duration::ZERO);
        }
        let has_room = has_room(to, PATIENCE.saturating_sub(self.waited));
        self.waited += now.elapsed();
        has_room
    }
}

/// Also true where that cannot be told, or a write would fail.
fn has_room(to: &impl AsFd, within: Duration) -> bool {
    let within = Timespec::try_from(within).unwrap_or_default();
    retry_on_intr(|| poll(&mut [PollFd::new(to, PollFlags::OUT)], Some(&within))) != Ok(0)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    fn stall_and_go_on((mut reader, mut writer): (impl Read + AsFd, impl Write + AsFd)) {
        let mut outlet = Outlet::NEW;
        outlet.write(&mut writer, b"first\n").unwrap();
        outlet.write(&mut writer, &vec![b'x'; 16 << 20]).unwrap_err();
        assert!(outlet.waited >= PATIENCE, "further lines do not wait");
        outlet.write(&mut writer, b"dropped\n").unwrap_err();
        let mut read = vec![0; rustix::io::ioctl_fionread(&reader).unwrap() as usize];
        reader.read_exact(&mut read).unwrap();
        assert!(read.starts_with(b"first\nx") && read.ends_with(b"x"));
        outlet.write(&mut writer, b"next\n").unwrap();
        drop(writer);
        assert_eq!(io::read_to_string(reader).unwrap(), "\nnext\n");
    }

    #[test]
    fn lines_are_dropped_while_a_pipe_or_socket_is_not_read_and_later_ones_are_whole() {
        stall_and_go_on(io::pipe().unwrap());
        stall_and_go_on(UnixStream::pair().unwrap());
    }
}
