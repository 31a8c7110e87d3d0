//! Which column has what.

use super::units::{self, words};
use super::{Cells, TraceError, has_digit, rows};

/// Lines above the names of the columns that are passed over.
const LINES_ABOVE_MAX: usize = 100;
const TIMES: [&str; 7] = ["timestamp", "time", "date", "datetime", "ts", "epoch", "unix"];
/// Words that tell how long a service takes from its name.
const LENGTHS: [&str; 6] = ["mean", "avg", "average", "time", "duration", "seconds"];
/// Names of arrivals, where several columns might have them.
const AMOUNTS: [&str; 7] = ["jobs", "requests", "events", "enqueued", "count", "counts", "value"];

/// The columns of a file.
pub(super) struct Columns {
    /// What stands between them.
    pub(super) delimiter: u8,
    /// It is as programs have always written it: with commas, and the names of the documentation.
    pub(super) is_plain: bool,
    /// The line with their names, or the one below with their units.
    pub(super) line: usize,
    /// One, or a date and a time of day.
    times: Vec<usize>,
    /// Seconds of what times count, where that is said.
    pub(super) time_unit_s: Option<f64>,
    pub(super) arrivals: usize,
    /// Seconds for which arrivals are told, if they are rates.
    pub(super) per_s: Option<f64>,
    service: Option<usize>,
    /// Seconds of what service is told in.
    pub(super) service_unit_s: f64,
}

impl Columns {
    /// Those of a text, whatever stands between them.
    pub(super) fn find(text: &str) -> Result<Self, TraceError> {
        let mut why = TraceError::Column("timestamp_s");
        let (mut found, mut width) = (None, 0);
        for delimiter in *b",;\t|" {
            let mut lines = rows(text, delimiter).take(LINES_ABOVE_MAX);
            while let Some((line, names)) = lines.next() {
                match Self::named(delimiter, line, &names) {
                    Ok(mut columns) => {
                        if let Some((line, below)) = lines.next() {
                            columns.note_units(line, &below);
                        }
                        // What does not separate the columns leaves several in one.
                        if names.0.len() > width {
                            (found, width) = (Some(columns), names.0.len());
                        }
                        break;
                    }
                    Err(error) if why == TraceError::Column("timestamp_s") => why = error,
                    Err(_) => {}
                }
            }
        }
        found.ok_or(why)
    }

    /// Those that a line names.
    fn named(delimiter: u8, line: usize, names: &Cells) -> Result<Self, TraceError> {
        let all: Vec<(usize, &str, Vec<String>)> =
            names.iter().enumerate().map(|(at, name)| (at, name, words(name))).collect();
        let has = |words: &[String], of: &[&str]| words.iter().any(|word| of.contains(&word.as_str()));
        let exactly = |name: &str| all.iter().find(|(_, own, _)| own.eq_ignore_ascii_case(name)).map(|(at, ..)| *at);
        let is_service = |words: &[String]| {
            has(words, &["service"])
                && (has(words, &LENGTHS) || words.last().is_some_and(|unit| units::seconds(unit).is_some()))
        };
        let service = exactly("service_mean_s")
            .or_else(|| all.iter().find(|(_, _, words)| is_service(words)).map(|(at, ..)| *at));
        let is_time = |(at, _, words): &&(usize, &str, Vec<String>)| Some(*at) != service && has(words, &TIMES);
        let times: Vec<usize> = match (exactly("timestamp_s"), exactly("date"), exactly("time")) {
            (Some(time), ..) => vec![time],
            (None, Some(date), Some(time)) => vec![date, time],
            _ => all.iter().find(is_time).map(|(at, ..)| *at).into_iter().collect(),
        };
        let time = *times.first().ok_or(TraceError::Column("timestamp_s"))?;
        let others: Vec<_> = all
            .iter()
            .filter(|one| !times.contains(&one.0) && Some(one.0) != service && !is_time(one))
            .filter(|(_, name, _)| !name.is_empty() && !name.starts_with(|first: char| first.is_numeric()))
            .collect();
        let only = |of: &[&str]| {
            let mut named = others.iter().filter(|(_, _, words)| has(words, of));
            named.next().filter(|_| named.next().is_none()).map(|(at, ..)| *at)
        };
        let arrivals = exactly("arrivals").or_else(|| only(&["arrivals", "arrival"])).or(match others[..] {
            [] => return Err(TraceError::Column("arrivals")),
            [one] => Some(one.0),
            _ => only(&AMOUNTS),
        });
        let names_of_others = || others.iter().map(|(_, name, _)| *name).collect::<Vec<_>>().join(", ");
        let arrivals = arrivals.ok_or_else(|| TraceError::Columns(names_of_others()))?;
        let is_there = |name: &str| all.iter().any(|(_, own, _)| *own == name);
        Ok(Self {
            delimiter,
            is_plain: delimiter == b',' && is_there("timestamp_s") && is_there("arrivals"),
            line,
            time_unit_s: all[time].2.last().and_then(|word| units::seconds(word)),
            per_s: units::per_s(all[arrivals].1),
            service_unit_s: service.and_then(|at| units::seconds(all[at].2.last()?)).unwrap_or(1.0),
            times,
            arrivals,
            service,
        })
    }

    /// Takes note of a line below the names that has their units.
    fn note_units(&mut self, line: usize, below: &Cells) {
        if below.iter().any(has_digit) {
            return;
        }
        self.line = line;
        let unit = |at: usize| below.get(at).unwrap_or_default();
        self.time_unit_s = self.times.first().and_then(|at| units::seconds(unit(*at))).or(self.time_unit_s);
        self.per_s = units::per_s(unit(self.arrivals)).or(self.per_s);
        self.service_unit_s = self.service.and_then(|at| units::seconds(unit(at))).unwrap_or(self.service_unit_s);
    }

    /// The text of a line's time.
    pub(super) fn time(&self, cells: &Cells) -> String {
        let parts: Vec<&str> = self.times.iter().filter_map(|at| cells.get(*at)).collect();
        parts.join(" ")
    }

    pub(super) fn service<'c>(&self, cells: &'c Cells) -> Option<&'c str> {
        cells.get(self.service?)
    }

    /// The cells of a line that are numbers, each with the place of its column.
    pub(super) fn numbers<'c>(&self, cells: &'c Cells) -> impl Iterator<Item = (usize, &'c str)> {
        let places = [Some(self.arrivals), self.service].into_iter().flatten().enumerate();
        places.filter_map(|(place, at)| Some((place, cells.get(at)?)))
    }
}
