//! JSON text that is taken and handed on as it was written.
//!
//! serde_json's own `RawValue` scans its text a second time, and refuses objects that begin with one certain name. Users' text
//! may have any name, and earlier versions stored such text. So this speaks to serde_json's reader and writer directly.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, IgnoredAny, MapAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The name under which serde_json gives and takes text. Its version is pinned, and the tests below hold it to this.
const NAME: &str = "$serde_json::private::RawValue";

/// One JSON value without the space around it: `Raw<&str>` within what is read, or `Raw<String>`.
#[derive(Clone, Copy, Debug)]
pub struct Raw<T>(T);

impl<'a> Raw<&'a str> {
    /// The text.
    pub fn get(self) -> &'a str {
        self.0
    }
}

impl Raw<String> {
    /// A value as text.
    pub fn of(value: &impl Serialize) -> serde_json::Result<Self> {
        serde_json::to_string(value).map(Self)
    }

    /// The text.
    pub fn get(&self) -> &str {
        &self.0
    }

    /// The text, without a copy.
    pub fn into_string(self) -> String {
        self.0
    }
}

impl<T: AsRef<str>> Serialize for Raw<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut text = serializer.serialize_struct(NAME, 1)?;
        text.serialize_field(NAME, self.0.as_ref())?;
        text.end()
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Raw<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(NAME, Reader(PhantomData))
    }
}

struct Reader<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Reader<T> {
    type Value = Raw<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any valid JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Raw<T>, A::Error> {
        let entry = map.next_entry::<IgnoredAny, T>()?;
        entry.map(|(_, text)| Raw(text)).ok_or_else(|| de::Error::invalid_type(de::Unexpected::Map, &self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_json_is_taken_and_written_as_it_is_and_nothing_else() {
        let named = format!(r#"{{"{NAME}": "1"}}"#);
        for text in ["null", "1.10", "1e999", r#""\u00e4""#, r#"{"b": [ ], "a":1}"#, &named, &format!("[{named}]")] {
            let list = format!("[ {text} ]");
            let borrowed: Vec<Raw<&str>> = serde_json::from_str(&list).unwrap();
            let owned: Vec<Raw<String>> = serde_json::from_reader(list.as_bytes()).unwrap();
            assert_eq!([borrowed[0].get(), owned[0].get()], [text; 2]);
            assert_eq!(serde_json::to_string(&(borrowed, owned)).unwrap(), format!("[[{text}],[{text}]]"));
        }
        for text in [&b""[..], b"{", b"1 2", b"[1,]", b"\"\xff\""] {
            assert!(serde_json::from_slice::<Raw<&str>>(text).is_err(), "{text:?}");
        }
    }

    /// serde_json reads a string under that name as JSON, and counts its depth anew. Strings within strings would use up any stack.
    #[test]
    fn json_in_strings_cannot_nest_without_bound() {
        let wrapped = |text: String| {
            let inner = text.replace('\\', r"\u005c").replace('"', r"\u0022");
            format!(r#"{}{{"{NAME}":"{inner}"}}{}"#, "[".repeat(100), "]".repeat(100))
        };
        let text = (0..200).fold("1".to_owned(), |text, _| wrapped(text));
        assert!(serde_json::from_str::<serde_json::Value>(&text).is_err());
    }
}
