//! The clocks of one host, which drift and jump.

use std::time::Duration;

use super::{CLIENTS, World};

/// What wall clocks show when a run begins: noon of 1 January 2024. Files have the real time, which is later.
const EPOCH: Duration = Duration::from_secs(1_704_110_400);
/// How long the hosts have been up by then.
const UPTIME: Duration = Duration::from_secs(86_400);
/// What a look at a clock takes, so that whoever spins until a time gets there.
const LOOK: Duration = Duration::from_nanos(200);
/// A host spins if it looks at its clock more often than this within [`WINDOW_NS`].
const LOOKS_MAX: u32 = 30_000;
const WINDOW_NS: u64 = 50_000_000;
const MILLION: i64 = 1_000_000;

/// How a host's clocks differ from the true time.
#[derive(Clone, Copy, Default)]
pub(crate) struct Clock {
    /// Parts in a million by which both are fast. Set before the run begins.
    pub(crate) drift: i32,
    /// Milliseconds by which the wall clock is ahead.
    pub(crate) ahead_ms: i64,
    /// In which window of time it was looked at last, and how often.
    looks: (u64, u32),
}

impl Clock {
    /// The true time in which so much passes here.
    pub(super) fn true_time(self, shown: Duration) -> Duration {
        let shown = nanos(shown.min(UPTIME));
        let gained = shown.cast_signed() * i64::from(self.drift) / (MILLION + i64::from(self.drift));
        Duration::from_nanos(shown.saturating_add_signed(-gained)) + LOOK
    }
}

/// Clocks are read so often that they reckon in whole numbers of one word.
fn nanos(time: Duration) -> u64 {
    time.as_nanos() as u64
}

impl World {
    fn uptime(&self) -> Duration {
        let gained = nanos(self.now).cast_signed() * i64::from(self.hosts[self.host()].clock.drift) / MILLION;
        Duration::from_nanos(nanos(self.now).saturating_add_signed(gained))
    }

    /// What the monotonic clock of the running thread's host shows.
    pub(crate) fn monotonic(&mut self) -> Duration {
        let (window, host) = (nanos(self.now) / WINDOW_NS, self.host());
        let looks = &mut self.hosts[host].clock.looks;
        *looks = (window, if looks.0 == window { looks.1 + 1 } else { 0 });
        if looks.1 > LOOKS_MAX && host != CLIENTS {
            self.spinning = Some(host);
        }
        // So that a run which is found to spin comes to its end.
        self.now += if self.spinning.is_some() { 1_000 * LOOK } else { LOOK };
        UPTIME + self.uptime()
    }

    /// And its wall clock, since 1970. That takes no time, so that more log lines leave a run as it is.
    pub(crate) fn wall(&self) -> Duration {
        let (right, ahead_ms) = (EPOCH + self.uptime(), self.hosts[self.host()].clock.ahead_ms);
        let off = Duration::from_millis(ahead_ms.unsigned_abs());
        if ahead_ms < 0 { right - off } else { right + off }
    }
}
