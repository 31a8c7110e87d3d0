//! JSON text that is carried and not looked into, and bytes as base64.

use std::cell::Cell;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bravo_model::raw::Raw;
use bytes::Bytes;
use serde::de::{self, IgnoredAny, SeqAccess, Visitor};
use serde::ser::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{limits, proto};

/// JSON text as a caller wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawJson(pub Bytes);

impl RawJson {
    /// The text, or an empty object where there is none.
    pub fn object(text: Bytes) -> Self {
        if text.is_empty() { Self(Bytes::from_static(b"{}")) } else { Self(text) }
    }

    /// The text, if there is any.
    pub fn some(text: Bytes) -> Option<Self> {
        (!text.is_empty()).then_some(Self(text))
    }
}

thread_local! {
    /// Whether what is read stands within a list of jobs.
    static IN_JOBS: Cell<bool> = const { Cell::new(false) };
}

/// A list of jobs, of which no more are kept than tell that there are too many: each takes far more memory than its text.
/// Within one of them there is no further list.
pub(super) fn not_too_many<'de, T, D>(deserializer: D) -> Result<Option<Vec<T>>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    struct Few<T>(std::marker::PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Few<T> {
        type Value = Option<Vec<T>>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a list")
        }

        fn visit_unit<E>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_none<E>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<Self::Value, D::Error> {
            inner.deserialize_seq(self)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            if IN_JOBS.replace(true) {
                return Err(de::Error::custom("unknown field: a job holds no jobs"));
            }
            let read = few(&mut list);
            IN_JOBS.set(false);
            read.map(Some)
        }
    }

    deserializer.deserialize_option(Few(std::marker::PhantomData))
}

fn few<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(list: &mut A) -> Result<Vec<T>, A::Error> {
    let mut kept = Vec::new();
    while kept.len() <= limits::ENQUEUE_JOBS_MAX {
        match list.next_element()? {
            Some(one) => kept.push(one),
            None => return Ok(kept),
        }
    }
    while list.next_element::<IgnoredAny>()?.is_some() {}
    Ok(kept)
}

impl Serialize for RawJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Scanned once more, not copied: a daemon's broken row must not break the whole answer's syntax.
        let raw: Raw<&str> = serde_json::from_slice(&self.0).map_err(S::Error::custom)?;
        raw.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RawJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Raw::<String>::deserialize(deserializer)?.into_string().into()))
    }
}

/// A payload or result as the two fields it is in JSON: text, or else base64.
pub(crate) fn split(payload: Option<proto::Payload>) -> (Option<RawJson>, Option<String>) {
    match payload {
        Some(payload) if payload.json => (Some(RawJson(payload.data)), None),
        Some(payload) => (None, Some(STANDARD.encode(payload.data))),
        None => (None, None),
    }
}

/// The payload or result that two fields name; what is wrong with them, by the field's name.
pub(crate) fn join(
    field: &'static str,
    text: Option<RawJson>,
    base64: Option<String>,
) -> Result<Option<proto::Payload>, (String, String)> {
    match (text, base64) {
        (Some(text), None) => Ok(Some(proto::Payload { data: text.0, json: true })),
        (None, Some(base64)) => match STANDARD.decode(&base64) {
            Ok(data) => Ok(Some(proto::Payload { data: data.into(), json: false })),
            Err(error) => Err((format!("{field}_base64"), error.to_string())),
        },
        (None, None) => Ok(None),
        (Some(_), Some(_)) => Err((format!("{field}_base64"), format!("{field} is given too; one of them is enough"))),
    }
}
