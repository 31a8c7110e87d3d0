//! W3C's Trace Context, as it travels in metadata: the members `traceparent` and `tracestate`.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};

use crate::finish::with_members;
use crate::limits;
use crate::raw::Raw;

/// The longest `tracestate` that is passed on, as the standard asks.
const STATE_BYTES_MAX: usize = 512;
/// Version, trace, span and flags, with dashes between.
const PARENT_BYTES: usize = 55;

/// A caller's span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Context {
    /// The trace's id.
    pub trace: u128,
    /// The span's id.
    pub span: u64,
    /// The lowest bit says that the caller records the trace.
    pub flags: u8,
    /// What vendors pass along.
    pub state: Option<Arc<str>>,
}

impl Context {
    /// Reads the two headers; none if the first is not sound.
    pub fn parse(traceparent: &str, tracestate: Option<&str>) -> Option<Self> {
        Self::parse_bytes(traceparent.as_bytes(), tracestate)
    }

    fn parse_bytes(traceparent: &[u8], tracestate: Option<&str>) -> Option<Self> {
        let (known, later) = traceparent.split_first_chunk::<PARENT_BYTES>()?;
        let [version, flags, ..] =
            hex([known[0], known[1], known[53], known[54], b'0', b'0', b'0', b'0'])?.to_be_bytes();
        // Later versions may have more fields.
        let is_whole = later.first().is_none_or(|next| version > 0 && *next == b'-');
        if version == 0xff || !is_whole || [2, 35, 52].iter().any(|at| known[*at] != b'-') {
            return None;
        }
        let eight = |at: usize| hex(*known[at..].first_chunk()?);
        let sixteen = |at: usize| Some(u64::from(eight(at)?) << 32 | u64::from(eight(at + 8)?));
        let (trace, span) = (u128::from(sixteen(3)?) << 64 | u128::from(sixteen(19)?), sixteen(36)?);
        let is_decent = |state: &&str| {
            (1..=STATE_BYTES_MAX).contains(&state.len()) && state.bytes().all(|byte| matches!(byte, b' '..=b'~'))
        };
        let state = tracestate.filter(is_decent).map(Arc::from);
        (trace != 0 && span != 0).then_some(Self { trace, span, flags, state })
    }

    /// The one in a job's or a workflow's metadata.
    pub fn of(metadata: &[u8]) -> Option<Self> {
        // Most metadata of traced jobs is exactly this, and a leader reads it twice for each.
        if let Some(alone) = metadata.strip_prefix(br#"{"traceparent":""#).and_then(|rest| rest.strip_suffix(br#""}"#))
            && alone.len() == PARENT_BYTES
        {
            return Self::parse_bytes(alone, None);
        }
        let Members { parent, state } = Members::of(metadata)?;
        let text = |raw: Raw<&str>| serde_json::from_str::<String>(raw.get()).ok();
        Self::parse(&text(parent?)?, state.and_then(text).as_deref())
    }

    /// Adds itself as the last members of each metadata that names no context and has room for one.
    pub fn put_into<'a>(&self, all: impl IntoIterator<Item = &'a mut Bytes>) {
        let mut members = format!(r#""traceparent":"00-{:032x}-{:016x}-{:02x}""#, self.trace, self.span, self.flags);
        if let Some(state) = &self.state {
            members = format!(r#"{members},"tracestate":{}"#, serde_json::Value::from(&**state));
        }
        let alone = with_members(&Bytes::new(), &members);
        for metadata in all {
            if metadata.is_empty() {
                *metadata = alone.clone();
            } else if metadata.len() + alone.len() <= limits::METADATA_BYTES_MAX
                && Members::of(metadata).is_some_and(|own| own.parent.is_none() && own.state.is_none())
            {
                *metadata = with_members(metadata, &members);
            }
        }
    }
}

/// Eight digits in lower case, all at once: each is a byte of one integer.
#[inline]
fn hex(digits: [u8; 8]) -> Option<u32> {
    const EACH: u64 = u64::from_be_bytes([1; 8]);
    let digits = u64::from_be_bytes(digits);
    let values = (digits & (EACH * 0xf)) + 9 * (digits >> 6 & EACH);
    // Sound digits are those that their values would be written as.
    let letters = (values + EACH * 6) >> 4 & EACH;
    let written = values + EACH * u64::from(b'0') + letters * u64::from(b'a' - b'0' - 10);
    let pairs = (values | values >> 4) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs | pairs >> 8) & 0x0000_ffff_0000_ffff;
    (written == digits && values & (EACH * 0xf0) == 0).then_some((fours | fours >> 16) as u32)
}

/// The two members of a JSON object. Of several with one name the last counts.
#[derive(Default)]
struct Members<'a> {
    parent: Option<Raw<&'a str>>,
    state: Option<Raw<&'a str>>,
}

#[derive(Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> Members<'a> {
    fn of(metadata: &'a [u8]) -> Option<Self> {
        if metadata.is_empty() {
            return None;
        }
        serde_json::Deserializer::from_slice(metadata).deserialize_map(Self::default()).ok()
    }
}

impl<'a> Visitor<'a> for Members<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Key(key), value)) = map.next_entry::<Key<'a>, Raw<&str>>()? {
            match &*key {
                "traceparent" => self.parent = Some(value),
                "tracestate" => self.state = Some(value),
                _ => {}
            }
        }
        Ok(self)
    }
}
