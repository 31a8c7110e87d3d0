//! Times in filters.

use chrono::{DateTime, NaiveDate, NaiveTime};

use crate::Time;

const UNITS: [(&str, u64); 6] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("w", 604_800_000)];

/// `now`, a span from now (`-2h`, `+1d`), the beginning of a day in UTC, or a time by RFC 3339.
pub(super) fn parse(text: &str, now: Time) -> Option<Time> {
    if text == "now" {
        return Some(now);
    }
    if let Some(ago) = text.strip_prefix('-') {
        return Some(now.saturating_sub(span(ago)?));
    }
    if let Some(ahead) = text.strip_prefix('+') {
        return Some(now.saturating_add(span(ahead)?));
    }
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
