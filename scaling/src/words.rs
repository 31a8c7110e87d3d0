//! Numbers as the sentences that say why have them.

use crate::Observation;

/// So many agents.
pub(crate) fn agents(count: u32) -> String {
    if count == 1 { "1 agent".to_owned() } else { format!("{count} agents") }
}

/// A length of time: what is short is not nothing.
pub(crate) fn time(seconds: f64) -> String {
    if seconds < 1.0 { format!("{:.0} ms", seconds * 1000.0) } else { format!("{} s", (seconds * 10.0).round() / 10.0) }
}

/// A length of time, as roughly as people say it.
pub(crate) fn span(seconds: f64) -> String {
    match seconds {
        ..120.0 => format!("{seconds:.0} s"),
        120.0..7200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.0} h", seconds / 3600.0),
    }
}

/// The jobs that wait.
pub(crate) fn waiting(count: u32) -> String {
    match count {
        0 => "no job waits".to_owned(),
        1 => "1 job waits".to_owned(),
        _ => format!("{count} jobs wait"),
    }
}

/// What a pool does now.
pub(crate) fn at_work(seen: &Observation) -> String {
    let busy = match seen.busy {
        0 => "none is busy".to_owned(),
        1 => "1 is busy".to_owned(),
        count => format!("{count} are busy"),
    };
    format!("{busy} and {}", waiting(seen.queue))
}
