//! Ids and names. A name is checked once, when it is parsed; there is no other way to make one.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use smol_str::{SmolStr, SmolStrBuilder};

use crate::code::{Code, Refusal};
use crate::limits;

/// A job's id: the partition that holds it and its sequence number there. Opaque to users,
/// written `j<partition>-<sequence>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct JobId {
    /// Job partition, from 0.
    pub partition: u16,
    /// Sequence within the partition, from 1, in enqueue order.
    pub seq: u64,
}

impl JobId {
    /// Hands over its text part by part, which is quicker than formatting it.
    #[inline(always)]
    pub fn write(self, mut take: impl FnMut(&str)) {
        take("j");
        take(itoa::Buffer::new().format(self.partition));
        take("-");
        take(itoa::Buffer::new().format(self.seq));
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // In one piece, so that a string that takes it need not grow.
        let mut text = SmolStrBuilder::new();
        self.write(|part| text.push_str(part));
        f.write_str(&text.finish())
    }
}

impl FromStr for JobId {
    type Err = Refusal;

    fn from_str(text: &str) -> Result<Self, Refusal> {
        let parse = || {
            let (partition, seq) = text.strip_prefix('j')?.split_once('-')?;
            Some(Self { partition: plain_number(partition)?, seq: plain_number(seq)? })
        };
        parse().ok_or_else(|| Refusal::new(Code::NotFound, format!("no job has the id {:?}", clip(text))))
    }
}

/// A number without a sign or leading zeros, so that each id has one spelling.
fn plain_number<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok().filter(|_| text == "0" || !text.starts_with(['+', '0']))
}

/// A queue, project or worker name: 1 to [`limits::NAME_BYTES_MAX`] bytes of letters, digits and
/// `. _ - : / @`. A short one is kept inline, a long one shared by reference.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(SmolStr);

impl Name {
    /// Checks and makes a name; `what` is the field it came from, for the refusal.
    pub fn parse(what: &str, text: &str) -> Result<Self, Refusal> {
        if text.is_empty() || text.len() > limits::NAME_BYTES_MAX {
            return Err(Refusal::new(
                Code::InvalidArgument,
                format!("{what}: a name has 1 to {} bytes, this one {}", limits::NAME_BYTES_MAX, text.len()),
            ));
        }
        let allowed = |c: u8| c.is_ascii_alphanumeric() || matches!(c, b'.' | b'_' | b'-' | b':' | b'/' | b'@');
        if matches!(text, "." | "..") {
            // In the path of a call, clients would take it for a step up.
            return Err(Refusal::new(Code::InvalidArgument, format!("{what}: {text:?} is no name")));
        }
        if text.bytes().all(allowed) {
            return Ok(Self(text.into()));
        }
        match text.chars().find(|&c| !u8::try_from(c).is_ok_and(allowed)) {
            Some(bad) => Err(Refusal::new(
                Code::InvalidArgument,
                format!("{what}: {bad:?} is not allowed in a name (letters, digits and . _ - : / @ are)"),
            )),
            None => Ok(Self(text.into())),
        }
    }

    /// The name shown for a queue whose row is damaged.
    pub(crate) fn lost() -> Self {
        Self("lost".into())
    }

    /// The name's text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for Name {
    type Error = Refusal;

    fn try_from(text: String) -> Result<Self, Refusal> {
        Self::parse("name", &text)
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.as_str().to_owned()
    }
}

impl Serialize for Name {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

// By hand, since names are read with every job: no intermediate string.
impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl serde::de::Visitor<'_> for Text {
            type Value = Name;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Name, E> {
                Name::parse("name", text).map_err(E::custom)
            }
        }
        deserializer.deserialize_str(Text)
    }
}

pub(crate) fn clip(text: &str) -> &str {
    text.char_indices().nth(64).map_or(text, |(end, _)| &text[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_one_spelling() {
        for id in [JobId { partition: 0, seq: 10 }, JobId { partition: u16::MAX, seq: u64::MAX }] {
            assert_eq!(id.to_string().parse().ok(), Some(id));
        }
        for text in ["j00-1", "j1-01", "j+1-1", "j1-+1", "j1--0", "j1-", "j-1", "j65536-1", "j1-1 ", "1-1"] {
            assert!(text.parse::<JobId>().is_err(), "{text}");
        }
    }
}
