//! The members of a job's or workflow's metadata that mean something to Bravo: attributes, and the context of a trace.
//!
//! Rows follow from what is read here, so it is part of the rules from [`crate::rules::ATTRIBUTES`] on.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::finish::with_members;
use crate::limits;
use crate::raw::Raw;
use crate::table::{self, H16};

/// What those are indexed by that have more values than [`limits::ATTRIBUTES_INDEXED_MAX`]: every search looks at them.
pub(crate) const OF_TOO_MANY: H16 = [0; 16];
/// The members that carry a trace's context, and the most bytes of JSON that are handed on of each.
const CONTEXT: [(&str, usize); 2] = [("traceparent", 128), ("tracestate", 514)];

type Members<'a> = BTreeMap<Cow<'a, str>, Raw<&'a str>>;

/// The members of an object; of two with one name the last. Anything else has none.
fn members(text: &[u8]) -> Members<'_> {
    serde_json::from_slice(text).unwrap_or_default()
}

/// Whether the text has a name in it as it is, without escapes. Most metadata is not parsed because of this.
fn mentions(metadata: &[u8], quoted: &str) -> bool {
    metadata.len() >= quoted.len() && std::str::from_utf8(metadata).is_ok_and(|text| text.contains(quoted))
}

/// False for most metadata that has none, without parsing it.
pub(crate) fn may_have_attributes(metadata: &[u8]) -> bool {
    // A trace's context has no `u`, and a search that does not end early looks at many bytes at once.
    metadata.iter().fold(false, |is_found, byte| is_found | (*byte == b'u')) && mentions(metadata, "\"attributes\"")
}

fn attributes(metadata: &[u8]) -> Members<'_> {
    if !may_have_attributes(metadata) {
        return Members::new();
    }
    members(metadata).get("attributes").map(|object| members(object.get().as_bytes())).unwrap_or_default()
}

/// The value of an attribute.
pub(crate) fn attribute<'a>(metadata: &'a [u8], name: &str) -> Option<Raw<&'a str>> {
    attributes(metadata).get(name).copied()
}

/// The value at a path of names.
pub(crate) fn at<'a>(metadata: &'a [u8], path: &[String]) -> Option<Raw<&'a str>> {
    let (first, rest) = path.split_first()?;
    let member = |text: &'a [u8], name: &String| members(text).get(name.as_str()).copied();
    rest.iter().try_fold(member(metadata, first)?, |value, name| member(value.get().as_bytes(), name))
}

/// What a value is compared by: a string's text, a number or boolean as it was written, and those of a list's items.
pub(crate) fn texts(value: Raw<&str>) -> Vec<Cow<'_, str>> {
    fn text(value: Raw<&str>) -> Option<Cow<'_, str>> {
        match value.get().as_bytes().first()? {
            b'"' => serde_json::from_str::<String>(value.get()).ok().map(Cow::Owned),
            b'{' | b'[' | b'n' => None,
            _ => Some(Cow::Borrowed(value.get())),
        }
    }
    if !value.get().starts_with('[') {
        return text(value).into_iter().collect();
    }
    serde_json::from_str::<Vec<Raw<&str>>>(value.get()).unwrap_or_default().into_iter().filter_map(text).collect()
}

/// What stands for one value of an attribute in an index.
pub(crate) fn hash(name: &str, text: &str) -> H16 {
    table::h16(&[name, text])
}

/// All that the owner of this metadata is indexed by.
pub(crate) fn hashes(metadata: &[u8]) -> BTreeSet<H16> {
    let mut hashes = BTreeSet::new();
    for (name, value) in attributes(metadata) {
        for text in texts(value) {
            hashes.insert(hash(&name, &text));
            if hashes.len() > limits::ATTRIBUTES_INDEXED_MAX {
                return BTreeSet::from([OF_TOO_MANY]);
            }
        }
    }
    hashes
}

/// A child's metadata with its parent's trace context, unless it has one of its own.
pub(crate) fn in_trace_of(parent: &[u8], own: Bytes) -> Bytes {
    const PARENT: &str = "\"traceparent\"";
    if !mentions(parent, PARENT) || mentions(&own, PARENT) && members(&own).contains_key("traceparent") {
        return own;
    }
    let members = members(parent);
    let member = |(name, bytes_max): (&str, usize)| {
        let value = members.get(name)?.get();
        (value.starts_with('"') && value.len() <= bytes_max).then(|| format!("\"{name}\":{value}"))
    };
    let context: Vec<String> = CONTEXT.into_iter().map_while(member).collect();
    if context.is_empty() { own } else { with_members(&own, &context.join(",")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_numbers_booleans_and_items_of_lists_are_indexed_by_their_text() {
        let metadata = br#"{"other": 1, "attributes": {"a": "x\u0079", "n": 12345678901234567890123, "b": true,
            "tags": [ "t", 2 , [3] ], "none": null, "deep": {"k": 1}}}"#;
        let expected = [("a", "xy"), ("n", "12345678901234567890123"), ("b", "true"), ("tags", "t"), ("tags", "2")];
        assert_eq!(hashes(metadata), expected.into_iter().map(|(name, text)| hash(name, text)).collect());
        for none in ["", "{}", r#"{"attributes": 3}"#, r#"{"a": {"attributes": {"b": 1}}}"#, r#"["attributes"]"#] {
            assert_eq!(hashes(none.as_bytes()), BTreeSet::new(), "{none}");
        }
    }

    #[test]
    fn too_many_values_cost_one_row() {
        let of = |n: usize| hashes(format!(r#"{{"attributes":{{"a":{:?}}}}}"#, Vec::from_iter(0..n)).as_bytes());
        assert_eq!(of(limits::ATTRIBUTES_INDEXED_MAX).len(), limits::ATTRIBUTES_INDEXED_MAX);
        assert_eq!(of(limits::ATTRIBUTES_INDEXED_MAX + 1), BTreeSet::from([OF_TOO_MANY]));
    }

    #[test]
    fn a_child_is_in_its_parents_trace_unless_it_has_its_own() {
        let cases = [
            (r#"{"traceparent":"p","tracestate":"s","x":1}"#, "", r#"{"traceparent":"p","tracestate":"s"}"#),
            (r#"{"traceparent":"p"}"#, r#"{"a":1}"#, r#"{"a":1,"traceparent":"p"}"#),
            (r#"{"traceparent":"p"}"#, r#"{"traceparent":"own"}"#, r#"{"traceparent":"own"}"#),
            (r#"{"traceparent":7,"tracestate":"s"}"#, "", ""),
            ("", r#"{"a":1}"#, r#"{"a":1}"#),
        ];
        for (parent, own, expected) in cases {
            assert_eq!(in_trace_of(parent.as_bytes(), own.into()), expected);
        }
    }
}
