//! The language in which lists and bulk actions say which jobs or workflows they mean:
//! `state = dead and (queue = mail or attributes.customer in (acme, initech)) and enqueued_at > -2h`.
//!
//! A filter is text wherever it travels, and no command has one: the language may grow with any build.

mod field;
mod parse;
mod time;
mod token;

use std::cmp::Ordering;
use std::ops::RangeInclusive;

pub(crate) use field::{Number, Subject, Text};

use serde::{Deserialize, Serialize};

use crate::code::Refusal;
use crate::raw::Raw;
use crate::{Time, metadata};

/// What is searched for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Jobs, and so runs.
    Jobs,
    /// Workflows that are no parts of others.
    Workflows,
}

/// Conditions that all must hold.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filter(pub(crate) Vec<Condition>);

/// What is true of a job or workflow, or is not.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    /// Partitions, each with a seq.
    Id(Vec<(u16, u64)>),
    Number(Number, RangeInclusive<u64>),
    Text(Text, Test),
    Attribute(String, Test),
    Metadata(Vec<String>, Test),
}

/// What is asked of a value. A list passes if one of its items does.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Test {
    Exists,
    /// The values are sorted.
    OneOf(Vec<String>),
    /// Whatever the case; the text is in lower case.
    Contains(String),
    /// On this side of the value, or equal to it if so said.
    Beyond(Ordering, bool, String),
    /// The same of a value that is a number.
    BeyondNumber(Ordering, bool, Amount),
    /// The same of a value that is a time from now; only dates pass.
    BeyondTime(Ordering, bool, Time),
}

/// A finite number. Whole ones are kept exactly: ids and nanoseconds have more digits than a float.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Amount {
    nearest: f64,
    whole: Option<i128>,
}

impl Filter {
    /// Reads a filter; an empty one takes all. Times such as `-2h` count from `now`.
    pub fn parse(kind: Kind, text: &str, now: Time) -> Result<Self, Refusal> {
        Ok(match parse::parse(kind, text, now)? {
            Condition::All(all) => Self(all),
            one => Self(vec![one]),
        })
    }

    /// Reads several, of which all must hold.
    pub fn parse_all(kind: Kind, texts: &[String], now: Time) -> Result<Self, Refusal> {
        let mut all = Vec::new();
        for text in texts {
            all.extend(Self::parse(kind, text, now)?.0);
        }
        Ok(Self(all))
    }

    /// The same, where a text also has this value.
    pub(crate) fn with(mut self, field: Text, value: Option<&str>) -> Self {
        self.0.extend(value.map(|value| Condition::Text(field, Test::OneOf(vec![value.to_owned()]))));
        self
    }

    pub(crate) fn matches(&self, subject: &Subject<'_>) -> bool {
        self.0.iter().all(|condition| condition.holds(subject))
    }

    /// How often it reads a long text: metadata, or an error.
    pub(crate) fn long_reads(&self) -> usize {
        self.0.iter().map(Condition::long_reads).sum()
    }

    /// The values of which a text must have one, if the filter says so.
    pub(crate) fn values_of(&self, field: Text) -> Option<&[String]> {
        let values = self.0.iter().filter_map(|condition| match condition {
            Condition::Text(of, Test::OneOf(values)) if *of == field => Some(values.as_slice()),
            _ => None,
        });
        values.min_by_key(|values| values.len())
    }

    /// Whether the conditions on nothing but this text let it have a value.
    pub(crate) fn allows(&self, field: Text, value: &str) -> bool {
        self.0.iter().all(|condition| condition.if_text_is(field, value) != Some(false))
    }

    /// The bounds that a number must be within.
    pub(crate) fn range_of(&self, field: Number) -> RangeInclusive<u64> {
        self.0.iter().fold(0..=u64::MAX, |all, condition| match condition {
            Condition::Number(of, range) if *of == field => {
                *all.start().max(range.start())..=*all.end().min(range.end())
            }
            _ => all,
        })
    }
}

impl Condition {
    fn holds(&self, subject: &Subject<'_>) -> bool {
        match self {
            Self::All(all) => all.iter().all(|one| one.holds(subject)),
            Self::Any(any) => any.iter().any(|one| one.holds(subject)),
            Self::Not(not) => !not.holds(subject),
            Self::Id(ids) => ids.contains(&subject.id()),
            Self::Number(field, range) => subject.number(*field).is_some_and(|number| range.contains(&number)),
            Self::Text(field, test) => subject.text(*field).is_some_and(|text| test.passes(text)),
            Self::Attribute(name, test) => test.passes_json(metadata::attribute(subject.metadata(), name)),
            Self::Metadata(path, test) => test.passes_json(metadata::at(subject.metadata(), path)),
        }
    }

    /// Whether it holds, if this one value decides that.
    fn if_text_is(&self, field: Text, value: &str) -> Option<bool> {
        let each = |parts: &[Self]| parts.iter().map(|one| one.if_text_is(field, value)).collect::<Option<Vec<_>>>();
        match self {
            Self::All(all) => Some(each(all)?.into_iter().all(|holds| holds)),
            Self::Any(any) => Some(each(any)?.into_iter().any(|holds| holds)),
            Self::Not(not) => not.if_text_is(field, value).map(|holds| !holds),
            Self::Text(of, test) if *of == field => Some(test.passes(value)),
            _ => None,
        }
    }

    fn long_reads(&self) -> usize {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().map(Self::long_reads).sum(),
            Self::Not(not) => not.long_reads(),
            Self::Metadata(path, _) => path.len(),
            Self::Attribute(..) => 2,
            Self::Text(Text::Error, _) | Self::Text(_, Test::Contains(_)) => 1,
            Self::Id(_) | Self::Number(..) | Self::Text(..) => 0,
        }
    }
}

impl Test {
    fn passes(&self, text: &str) -> bool {
        match self {
            Self::Exists => true,
            Self::OneOf(values) => values.binary_search_by(|value| value.as_str().cmp(text)).is_ok(),
            Self::Contains(part) => text.to_lowercase().contains(part),
            Self::Beyond(side, or_equal, value) => is_beyond(text.cmp(value), *side, *or_equal),
            Self::BeyondNumber(side, or_equal, value) => {
                Amount::read(text).is_some_and(|amount| is_beyond(amount.compare(value), *side, *or_equal))
            }
            Self::BeyondTime(side, or_equal, value) => {
                time::date(text).is_some_and(|at| is_beyond(at.cmp(value), *side, *or_equal))
            }
        }
    }

    /// The same for texts, of which those that are numbers are compared as such.
    fn for_texts(self) -> Self {
        match self {
            Self::Beyond(side, or_equal, value) => match Amount::read(&value) {
                Some(number) => Self::BeyondNumber(side, or_equal, number),
                None => Self::Beyond(side, or_equal, value),
            },
            other => other,
        }
    }

    /// The same for the values of metadata, which may be dates too.
    fn for_values(self, now: Time) -> Self {
        if let Self::Beyond(side, or_equal, value) = &self
            && let Some(at) = time::from_now(value, now)
        {
            return Self::BeyondTime(*side, *or_equal, at);
        }
        self.for_texts()
    }

    fn passes_json(&self, value: Option<Raw<&str>>) -> bool {
        match (self, value) {
            (_, None) => false,
            (Self::Exists, Some(value)) => value.get() != "null",
            (_, Some(value)) => metadata::texts(value).iter().any(|text| self.passes(text)),
        }
    }
}

impl Amount {
    /// Adding zero takes the sign off `-0`.
    fn read(text: &str) -> Option<Self> {
        let nearest = text.parse::<f64>().ok().filter(|number| number.is_finite())? + 0.0;
        Some(Self { nearest, whole: text.parse().ok() })
    }

    fn compare(&self, other: &Self) -> Ordering {
        self.whole
            .zip(other.whole)
            .map_or_else(|| self.nearest.total_cmp(&other.nearest), |(own, other)| own.cmp(&other))
    }
}

fn is_beyond(order: Ordering, side: Ordering, or_equal: bool) -> bool {
    order == side || or_equal && order == Ordering::Equal
}

#[cfg(test)]
mod tests;
