//! Short texts that people write: cron patterns, keys and names, traces of load.

use std::sync::LazyLock;

use bravo_api::Timestamp;
use bravo_api::keys::KeyText;
use bravo_common::config::Schedules;
use bravo_model::artifact::ArtifactPath;
use bravo_model::filter::{Filter, Kind};
use bravo_model::schedule::cron::Ticks;
use bravo_model::trace::Context;
use bravo_model::workflow::WorkflowId;
use bravo_model::{JobId, Name, Time};
use bravo_scaling::sim::Trace;
use bravo_services::schedules::calendar::Calendar;

use super::input::Input;

/// The beginning of 2026.
const NOW: Time = 1_767_225_600_000;
/// The first year of five digits begins.
const YEAR_10000: Time = 253_402_300_800_000;
/// Zones whose clocks move by an hour, by half of one, at midnight, and by a day.
const ZONES: [&str; 5] = ["UTC", "Europe/Berlin", "Australia/Lord_Howe", "America/Santiago", "Pacific/Apia"];

static CALENDAR: LazyLock<Calendar> = LazyLock::new(|| Calendar::open(&Schedules::default()).unwrap());

/// A zone, a time and a pattern. Ticks go forward in whole seconds, and in UTC the first rules and today's agree.
pub(super) fn cron(input: &[u8]) -> bool {
    let mut input = Input(input);
    let (zone, from) = (ZONES[usize::from(input.byte()) % ZONES.len()], input.number() % (2 * NOW));
    let Ok(pattern) = str::from_utf8(input.0) else { return false };
    let today = CALENDAR.ticks(pattern, zone).ok().map(|ticks| ticks.next(from, 3));
    let first = Ticks::parse(pattern, zone).ok().map(|ticks| ticks.next(from, 3));
    assert_eq!(today.is_some(), first.is_some());
    for ticks in today.iter().chain(&first) {
        assert!([from].iter().chain(ticks).is_sorted_by(|one, next| one < next), "{ticks:?} after {from}");
        assert!(ticks.iter().all(|tick| tick.is_multiple_of(1000)), "{ticks:?}");
    }
    assert!(zone != "UTC" || today == first, "{today:?} and {first:?}");
    today.is_some()
}

/// An API key, and whatever else stands in a header, path or query. What is read is written so that it is read the same.
pub(super) fn key(input: &[u8]) -> bool {
    let in_metadata = Context::of(input).is_some();
    let Ok(text) = str::from_utf8(input) else { return false };
    // Nearly any text is a path, so this does not count as accepted.
    assert!(ArtifactPath::parse(text).is_err() || !format!("/{text}/").contains("/../"));
    let read = [
        in_metadata,
        KeyText::parse(text).map(|key| assert!(key.id().is_some() && key.is(&key.hash()))).is_some(),
        Name::parse("name", text).map(super::rest::stored).is_ok(),
        text.parse::<JobId>().map(|id| assert_eq!(id.to_string(), text)).is_ok(),
        text.parse::<WorkflowId>().map(|id| assert_eq!(id.to_string(), text)).is_ok(),
        text.parse::<Timestamp>()
            .map(|time| assert!(time.0 >= YEAR_10000 || time.to_string().parse().ok() == Some(time)))
            .is_ok(),
        Context::parse(text, Some(text)).is_some(),
        Filter::parse(Kind::Jobs, text, NOW).is_ok(),
        Filter::parse(Kind::Workflows, text, NOW).is_ok(),
    ];
    read.contains(&true)
}

/// A trace that is read has numbers that a backtest can work with.
pub(super) fn csv(input: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(input) else { return false };
    let Ok(trace) = Trace::parse(text).map_err(|error| error.to_string()) else { return false };
    assert!(trace.bin_s > 0.0 && trace.bin_s.is_finite(), "bins of {} s", trace.bin_s);
    assert!(trace.counts.len() >= 2 && trace.counts.len() == trace.services.len());
    assert!(trace.counts.iter().all(|count| *count >= 0.0 && count.is_finite()), "{:?}", trace.counts);
    assert!(trace.services.iter().flatten().all(|mean| *mean > 0.0 && mean.is_finite()));
    true
}
