//! Cron patterns with seconds, by croner, and when a schedule ticks by rules 1: with the time zone data of chrono-tz, which is
//! part of the program.

use chrono::{DateTime, NaiveDateTime, TimeDelta, TimeZone, Timelike, Utc};
use chrono_tz::Tz;
use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};

use crate::Time;

/// The release of the time zone data that ticks are worked out with by rules 1.
pub const RELEASE: &str = chrono_tz::IANA_TZDB_VERSION;

/// Islands that moved to the other side of the date line left out a day.
const LEFT_OUT_MINUTES_MAX: u32 = 24 * 60;

/// A cron pattern. It tells dates and times as clocks on a wall show them, in milliseconds as if they showed UTC.
#[derive(Clone, Debug)]
pub struct Pattern {
    cron: Cron,
    /// One of its fields has no value, as `,` has none. croner would try each minute of 60 years before it gave up.
    is_empty: bool,
}

impl Pattern {
    /// Reads a pattern of five fields, or six with seconds first, or a nickname such as `@daily`; or says what is wrong.
    pub fn parse(cron: &str) -> Result<Self, String> {
        let parser = CronParser::builder().seconds(Seconds::Optional).year(Year::Disallowed).build();
        let cron = parser.parse(cron).map_err(|error| error.to_string())?;
        let fields = [&cron.pattern.seconds, &cron.pattern.minutes, &cron.pattern.hours, &cron.pattern.months];
        Ok(Self { is_empty: fields.iter().any(|field| field.values().is_empty()), cron })
    }

    /// The first match behind a date and time; none if there is none in sight.
    pub fn after(&self, shown: i64) -> Option<i64> {
        self.behind(&DateTime::from_timestamp_millis(shown)?).map(|next| next.timestamp_millis())
    }

    fn behind<Z: TimeZone>(&self, from: &DateTime<Z>) -> Option<DateTime<Z>> {
        if self.is_empty {
            return None;
        }
        self.cron.find_next_occurrence(from, false).ok().filter(|next| next > from)
    }
}

/// A schedule's ticks by rules 1.
#[derive(Clone, Debug)]
pub struct Ticks {
    pattern: Pattern,
    zone: Tz,
    /// It names its hours, so that one which clocks show twice counts once, and one that they leave out is made up for.
    has_hours: bool,
}

impl Ticks {
    /// Reads a pattern of five fields, or six with seconds first, and a zone's name; or says what is wrong,
    /// with the field's name.
    pub fn parse(cron: &str, timezone: &str) -> Result<Self, (&'static str, String)> {
        if cron.len() > crate::limits::NAME_BYTES_MAX {
            return Err(("cron", format!("at most {} bytes", crate::limits::NAME_BYTES_MAX)));
        }
        let zone =
            timezone.parse().map_err(|_| ("timezone", "not a name of the IANA time zone database".to_owned()))?;
        let has_hours = cron.split_whitespace().rev().nth(3).is_some_and(|hours| !hours.starts_with('*'));
        let pattern = Pattern::parse(cron).map_err(|error| ("cron", error))?;
        Ok(Self { pattern, zone, has_hours })
    }

    /// The first tick after a time; none if there is none in sight.
    pub fn after(&self, time: Time) -> Option<Time> {
        let from = DateTime::<Utc>::from_timestamp_millis(i64::try_from(time).ok()?)?.with_timezone(&self.zone);
        if !self.has_hours {
            return u64::try_from(self.pattern.behind(&from)?.timestamp_millis()).ok();
        }
        // Hours are named as clocks on the wall show them.
        let mut shown = from.naive_local().and_utc();
        loop {
            shown = self.pattern.behind(&shown)?;
            let next = self.first_time(shown.naive_utc())?;
            if next > from {
                return u64::try_from(next.timestamp_millis()).ok();
            }
        }
    }

    /// When clocks show a time first; of one that they leave out, when they go on behind it.
    fn first_time(&self, mut shown: NaiveDateTime) -> Option<DateTime<Tz>> {
        for _ in 0..=LEFT_OUT_MINUTES_MAX {
            if let Some(first) = self.zone.from_local_datetime(&shown).earliest() {
                return Some(first);
            }
            shown = shown.with_second(0)?.checked_add_signed(TimeDelta::minutes(1))?;
        }
        None
    }

    /// The first ticks after a time, so many at most.
    pub fn next(&self, time: Time, count: usize) -> Vec<Time> {
        std::iter::successors(self.after(time), |time| self.after(*time)).take(count).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Time {
        DateTime::parse_from_rfc3339(text).expect("a time").timestamp_millis() as Time
    }

    fn next(cron: &str, zone: &str, from: &str, count: usize) -> Vec<String> {
        let ticks = Ticks::parse(cron, zone).expect("it parses");
        let show = |time| DateTime::<Utc>::from_timestamp_millis(time as i64).expect("a time").to_rfc3339();
        ticks.next(at(from), count).into_iter().map(show).collect()
    }

    #[test]
    fn five_fields_are_minutes_and_six_have_seconds_first() {
        let from = "2026-01-01T00:00:00.500Z";
        assert_eq!(next("*/5 * * * *", "UTC", from, 2), ["2026-01-01T00:05:00+00:00", "2026-01-01T00:10:00+00:00"]);
        assert_eq!(next("* * * * * *", "UTC", from, 2), ["2026-01-01T00:00:01+00:00", "2026-01-01T00:00:02+00:00"]);
        assert_eq!(next("0 9 * * MON", "Europe/Berlin", from, 1), ["2026-01-05T08:00:00+00:00"]);
    }

    #[test]
    fn a_day_that_loses_or_repeats_an_hour_has_each_tick_once() {
        // 2026-03-29 02:00 does not exist in Berlin, 2026-10-25 02:30 comes twice.
        let spring = next("30 2 * * *", "Europe/Berlin", "2026-03-28T12:00:00Z", 2);
        assert_eq!(spring.len(), 2);
        assert!(spring[0].starts_with("2026-03-29T01:"), "{spring:?}");
        let autumn = next("30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", 2);
        assert!(autumn[0].starts_with("2026-10-25") && autumn[1].starts_with("2026-10-26"), "{autumn:?}");
        let often = |cron| next(cron, "Europe/Berlin", "2026-10-24T23:30:00Z", 4);
        let days = |hours: [&str; 4]| hours.map(|hour| format!("2026-10-{hour}:00+00:00"));
        assert_eq!(often("0 2,14 * * *"), days(["25T00:00", "25T13:00", "26T01:00", "26T13:00"]));
        assert_eq!(often("0,30 2 * * *"), days(["25T00:00", "25T00:30", "26T01:00", "26T01:30"]));
        let early = |cron| next(cron, "Europe/Berlin", "2026-03-28T23:30:00Z", 2);
        let both = ["2026-03-29T01:00:00+00:00", "2026-03-29T12:00:00+00:00"];
        assert_eq!(early("30 2,14 * * *")[0], both[0], "the hour that is left out is made up for");
        assert_eq!(early("0,30 2,14 * * *"), both, "once");
        assert_eq!(early("0 2,3,14 * * *"), both, "and not beside what comes then anyway");
        assert_eq!(often("0 * * * *"), days(["25T00:00", "25T01:00", "25T02:00", "25T03:00"]), "real hours");
    }

    #[test]
    fn a_pattern_with_a_field_that_has_no_value_is_not_searched() {
        for cron in [", * * * * *", ", * * * *", "* , * * *", "* * * , *"] {
            let pattern = Pattern::parse(cron).expect("it parses");
            assert!(pattern.is_empty && pattern.after(0).is_none(), "{cron}");
        }
        assert_eq!(Pattern::parse("0, 0 L * *").expect("it parses").after(0), Some(30 * 86_400_000));
    }

    #[test]
    fn what_is_no_schedule_is_told_by_field() {
        assert_eq!(Ticks::parse("* * *", "UTC").expect_err("bad").0, "cron");
        assert_eq!(Ticks::parse("61 * * * *", "UTC").expect_err("bad").0, "cron");
        assert_eq!(Ticks::parse("* * * * *", "Mars/Base").expect_err("bad").0, "timezone");
        assert_eq!(Ticks::parse("0 0 30 2 *", "UTC").expect("it parses").after(0), None);
    }
}
