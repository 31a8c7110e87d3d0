//! From answers of the cluster to pages. No IO.

pub(super) mod cluster;
pub(super) mod jobs;
pub(super) mod scaling;
pub(super) mod workflows;

use bravo_client::Timestamp;
use bravo_client::json::RawJson;

use super::page::Tone;

/// A length of time in a few characters.
pub(super) fn span(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ 0..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// A time as it lies to now.
fn when(time: Timestamp, now: Timestamp) -> String {
    match time.0.saturating_sub(now.0) {
        0..1_000 => format!("{} ago", span(now.0.saturating_sub(time.0))),
        ahead => format!("in {}", span(ahead)),
    }
}

/// The same with the date, where there is room.
fn dated(time: Timestamp, now: Timestamp) -> String {
    format!("{time}, {}", when(time, now))
}

fn json(value: Option<&RawJson>) -> Option<String> {
    value.map(|value| String::from_utf8_lossy(&value.0).into_owned()).filter(|text| text != "null")
}

fn tone(state: &str) -> Tone {
    match state {
        "dead" | "failed" | "down" | "nobody" => Tone::Bad,
        "paused" | "draining" => Tone::Held,
        _ => Tone::Plain,
    }
}

/// The word for `JOB_STATE_DEAD` and its like.
fn word(constant: &str) -> String {
    constant.rsplit('_').next().unwrap_or_default().to_lowercase()
}
