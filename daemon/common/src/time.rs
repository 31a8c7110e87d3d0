//! The node's wall clock, and the beat of its loops.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bravo_model::Time;
use tokio::time::Instant;

/// Milliseconds since the epoch by the node's wall clock.
pub fn wall_clock() -> Time {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_millis() as Time
}

/// When a loop of this period looks next, at most a period from now. All count from one moment, so loops whose periods are
/// multiples of each other wake the process together. That moment is a full minute, so nodes whose clocks agree also call each
/// other when they are awake anyway. A later jump of the wall clock changes nothing.
pub fn next_beat(period: Duration) -> Instant {
    static FIRST: LazyLock<Instant> = LazyLock::new(|| full_minute(Instant::now(), wall_clock()));
    beat_after(*FIRST, Instant::now(), period)
}

fn full_minute(now: Instant, wall: Time) -> Instant {
    now.checked_sub(Duration::from_millis(wall % 60_000)).unwrap_or(now)
}

fn beat_after(first: Instant, now: Instant, period: Duration) -> Instant {
    let past = now.saturating_duration_since(first).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos(past as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loops_that_began_apart_meet_and_none_waits_longer_than_its_period() {
        let (first, ms) = (Instant::now(), Duration::from_millis);
        let next = |now, period| beat_after(first, first + ms(now), ms(period)) - first;
        assert_eq!([next(430, 100), next(17, 500), next(499, 500)], [ms(500); 3]);
        assert_eq!([next(0, 100), next(500, 100)], [ms(100), ms(600)]);
    }

    #[test]
    fn nodes_that_began_apart_beat_together() {
        let (began, ms) = (Instant::now(), Duration::from_millis);
        let next = |late| beat_after(full_minute(began + ms(late), 7_000_123 + late), began + ms(200_000), ms(300));
        assert_eq!([next(0), next(17), next(130_456)], [began + ms(200_177); 3]);
    }
}
