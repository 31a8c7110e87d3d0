//! Times in filters.

use chrono::{DateTime, NaiveDate, NaiveTime};

use crate::Time;

const UNITS: [(&str, u64); 6] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("w", 604_800_000)];

/// A time from now, or a date.
pub(super) fn parse(text: &str, now: Time) -> Option<Time> {
    from_now(text, now).or_else(|| date(text))
}

/// `now`, or a span from now: `-2h`, `+1d`.
pub(super) fn from_now(text: &str, now: Time) -> Option<Time> {
    match text.split_at_checked(1)? {
        ("-", ago) => Some(now.saturating_sub(span(ago)?)),
        ("+", ahead) => Some(now.saturating_add(span(ahead)?)),
        _ => (text == "now").then_some(now),
    }
}

/// The beginning of a day in UTC, or a time by RFC 3339.
pub(super) fn date(text: &str) -> Option<Time> {
    // `27-01-15` would be in the year 27, and all would be after it.
    text.trim_start().split_once('-').filter(|(year, _)| year.len() >= 4)?;
    let ms = match text.parse::<NaiveDate>() {
        Ok(day) => day.and_time(NaiveTime::MIN).and_utc().timestamp_millis(),
        Err(_) => DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis(),
    };
    Some(u64::try_from(ms).unwrap_or(0))
}

fn span(text: &str) -> Option<u64> {
    let (count, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let (_, ms) = UNITS.into_iter().find(|(name, _)| *name == unit)?;
    Some(count.parse::<u64>().ok()?.saturating_mul(ms))
}
