//! What a request says about itself beside its body: how long it may take, and the key it comes under.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bravo_common::config::Limits;
use bravo_model::command::Idempotency;
use bravo_model::trace::Context;
use bravo_model::{Code, Command, Envelope, Refusal, limits};
use bytes::Bytes;
use http::{HeaderMap, HeaderName};

use super::auth::Caller;

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const TIMEOUT_MS: HeaderName = HeaderName::from_static("x-timeout-ms");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
/// Longest time that a caller may ask for.
const TIMEOUT_MS_MAX: u64 = 600_000;
/// A client over gRPC keeps the time itself: it is answered so much earlier, or by a tenth of a short time, to hear why.
const GRPC_MARGIN: Duration = Duration::from_millis(50);
/// Longest idempotency key.
const KEY_BYTES_MAX: usize = 512;

/// The circumstances of one call.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// When its headers were checked.
    pub(crate) began: Instant,
    /// When the caller stops waiting.
    pub(crate) deadline: Instant,
    /// Whether the caller said so itself.
    pub(crate) timeout_given: bool,
    /// The key it came under.
    pub(crate) key: Option<Key>,
    /// Who it is from.
    pub(crate) caller: Caller,
    /// The span of the caller, while traces are exported.
    pub(crate) context: Option<Context>,
    /// What it is about, for the audit log.
    target: Arc<OnceLock<String>>,
}

/// An idempotency key with its path.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    path: String,
    text: String,
    kept_ms: u64,
}

impl Call {
    /// Reads the headers of a request to `path`.
    pub(crate) fn read(headers: &HeaderMap, path: &str, limits: &Limits, caller: Caller) -> Result<Self, Refusal> {
        let given = timeout(headers)?;
        let timeout = given.unwrap_or(Duration::from_millis(limits.request_timeout_ms));
        let key = match headers.get(IDEMPOTENCY_KEY) {
            None => None,
            Some(value) => {
                let text = value.to_str().map_err(|_| invalid("Idempotency-Key: visible ASCII characters only"))?;
                Some(Key::new(path, text)?)
            }
        };
        let began = Instant::now();
        let (deadline, timeout_given) = (began + timeout, given.is_some());
        Ok(Self { began, deadline, timeout_given, key, caller, context: None, target: Arc::default() })
    }

    /// The same call, its key taken for the text in its quotes if it has some.
    pub(crate) fn unquoted(mut self) -> Self {
        if let Some(key) = &mut self.key
            && let Some(text) = unquoted(&key.text)
        {
            key.text = text;
        }
        self
    }

    /// A part of this call that begins now, without a key. A stream may outlive its caller's span by days, so it has none.
    pub(crate) fn part(&self, timeout: Duration) -> Self {
        Self { deadline: Instant::now() + timeout, timeout_given: false, key: None, context: None, ..self.clone() }
    }

    /// Whether the caller's span is to be passed on.
    pub(crate) fn is_traced(&self) -> bool {
        self.context.is_some()
    }

    /// Puts the caller's span into metadata that names none. Idempotency keys compare requests as they were sent, so a
    /// repetition may come from another span.
    pub(crate) fn trace<'a>(&self, metadata: impl IntoIterator<Item = &'a mut Bytes>) {
        if let Some(context) = &self.context {
            context.put_into(metadata);
        }
    }

    /// Notes what the call is about.
    pub(crate) fn names(&self, target: impl fmt::Display) {
        let _ = self.target.set(target.to_string());
    }

    /// What the call said that it is about.
    pub(crate) fn target(&self) -> Option<&str> {
        self.target.get().map(String::as_str)
    }

    /// A command of this call: what belongs to other projects is not there for a caller who is bound to one.
    pub(crate) fn envelope(&self, idempotency: Option<Idempotency>, command: Command) -> Envelope {
        Envelope { scope: self.caller.project.clone(), ..Envelope::new(idempotency, command) }
    }

    /// The same call under a key that its message carries.
    pub(crate) fn keyed(&self, path: &str, text: &str) -> Result<Self, Refusal> {
        let key = if text.is_empty() { self.key.clone() } else { Some(Key::new(path, text)?) };
        Ok(Self { key, ..self.clone() })
    }

    /// The same call, its key kept no longer than that; 0 for as long as may be.
    pub(crate) fn kept(mut self, ms: u64) -> Self {
        if let Some(key) = self.key.as_mut().filter(|_| ms > 0) {
            key.kept_ms = ms.min(limits::IDEMPOTENCY_KEPT_MS);
        }
        self
    }

    /// What the state keeps of the key, if there is one; `part` tells apart several writes of one call.
    pub(crate) fn idempotency(&self, scope: &str, body: [u8; 16], part: &str) -> Option<Idempotency> {
        let Key { path, text, kept_ms } = self.key.as_ref()?;
        // Who calls with different API keys has idempotency keys of their own; so do projects.
        let own = self.caller.key.as_ref().or(self.caller.project.as_ref()).map_or("", |own| own.as_str());
        let key = hash(&[own, scope, path, text, part].map(str::as_bytes));
        Some(Idempotency { key, body, kept_ms: *kept_ms })
    }
}

impl Call {
    /// The caller's key, or one for this call alone: a write that was done and whose answer was lost would
    /// otherwise be done twice, or refuse its own repetition.
    pub(crate) fn remembered(&self, scope: &str, body: [u8; 16]) -> Idempotency {
        self.remembered_part(scope, body, "")
    }

    /// The same for one of several writes of a call.
    pub(crate) fn remembered_part(&self, scope: &str, body: [u8; 16], part: &str) -> Idempotency {
        let own = || Idempotency { key: uuid::Uuid::new_v4().into_bytes(), body, kept_ms: limits::IDEMPOTENCY_OWN_MS };
        self.idempotency(scope, body, part).unwrap_or_else(own)
    }
}

impl Key {
    fn new(path: &str, text: &str) -> Result<Self, Refusal> {
        if text.is_empty() || text.len() > KEY_BYTES_MAX {
            return Err(invalid(&format!("Idempotency-Key: 1 to {KEY_BYTES_MAX} bytes")));
        }
        Ok(Self { path: path.into(), text: text.into(), kept_ms: limits::IDEMPOTENCY_KEPT_MS })
    }

    /// The key as the caller wrote it.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

/// The text of a string as structured fields write it (RFC 9651, section 3.3.3), which is how the draft of `Idempotency-Key`
/// has keys; none if it is something else.
fn unquoted(written: &str) -> Option<String> {
    let inner = written.trim().strip_prefix('"')?.strip_suffix('"').filter(|inner| !inner.is_empty())?;
    let (mut text, mut rest) = (String::with_capacity(inner.len()), inner.chars());
    while let Some(next) = rest.next() {
        text.push(match next {
            '"' => return None,
            '\\' => rest.next().filter(|escaped| matches!(escaped, '"' | '\\'))?,
            plain => plain,
        });
    }
    Some(text)
}

/// The first 16 bytes of BLAKE3 over length-prefixed parts.
pub(crate) fn hash(parts: &[&[u8]]) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(&(part.len() as u64).to_le_bytes());
        hasher.update(part);
    }
    let mut first = [0; 16];
    hasher.finalize_xof().fill(&mut first);
    first
}

fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, Refusal> {
    if let Some(value) = headers.get(TIMEOUT_MS) {
        let ms = value.to_str().ok().and_then(|text| text.trim().parse::<u64>().ok()).filter(|ms| *ms > 0);
        let ms = ms.ok_or_else(|| invalid("X-Timeout-Ms: a number of milliseconds above 0"))?;
        return Ok(Some(Duration::from_millis(ms.min(TIMEOUT_MS_MAX))));
    }
    let Some(value) = headers.get(GRPC_TIMEOUT) else { return Ok(None) };
    let span = value.to_str().ok().and_then(grpc_timeout).ok_or_else(|| invalid("grpc-timeout"))?;
    let span = span.min(Duration::from_millis(TIMEOUT_MS_MAX));
    Ok(Some(span - GRPC_MARGIN.min(span / 10)))
}

/// A number of at most eight digits and a unit.
fn grpc_timeout(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number = number.parse::<u64>().ok().filter(|_| number.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3_600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

fn invalid(detail: &str) -> Refusal {
    Refusal::new(Code::InvalidArgument, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(headers: &[(&'static str, &'static str)]) -> Result<Call, Refusal> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, value.parse().unwrap());
        }
        Call::read(&map, "/api/v1/jobs", &Limits::default(), Caller::anybody())
    }

    #[test]
    fn a_key_is_scoped_to_caller_and_path() {
        let call = call(&[("idempotency-key", "k")]).unwrap();
        let key = |call: &Call, scope: &str, part: &str| call.idempotency(scope, [0; 16], part).unwrap().key;
        let here = key(&call, "a", "");
        assert_eq!(here, key(&call, "a", ""));
        assert_ne!(here, key(&call, "b", ""));
        assert_ne!(here, key(&call, "a", "part"));
        assert_ne!(here, key(&call.keyed("/other", "k").unwrap(), "a", ""));
    }

    #[test]
    fn a_key_in_quotes_is_the_key_without_them() {
        let key = |written| call(&[("idempotency-key", written)]).unwrap().unquoted().key.unwrap().text;
        assert_eq!((key(r#""k 1""#), key("k 1")), ("k 1".into(), "k 1".into()));
        assert_eq!(key(r#""a\"b\\""#), r#"a"b\"#);
        for other in [r#""k"#, r#"""#, r#""""#, r#""a"b""#, r#""a\""#, r#""a\b""#, r#"a"b""#] {
            assert_eq!(key(other), other, "text that is no such string stays what it is");
        }
    }

    #[test]
    fn parts_of_a_hash_do_not_run_into_each_other() {
        assert_ne!(hash(&[b"ab", b"c"]), hash(&[b"a", b"bc"]));
    }

    #[test]
    fn a_time_limit_is_read_from_either_header() {
        let left = |call: Call| call.deadline - Instant::now();
        assert!(left(call(&[("x-timeout-ms", "250")]).unwrap()) <= Duration::from_millis(250));
        assert!(left(call(&[("grpc-timeout", "3S")]).unwrap()) <= Duration::from_millis(2_950), "its caller hears why");
        assert!(left(call(&[("grpc-timeout", "100m")]).unwrap()) <= Duration::from_millis(90));
        for bad in ["0", "-1", "soon", ""] {
            assert!(call(&[("x-timeout-ms", bad)]).is_err(), "{bad}");
        }
        assert!(call(&[("grpc-timeout", "3x")]).is_err());
        assert!(call(&[("idempotency-key", "")]).is_err());
    }
}
