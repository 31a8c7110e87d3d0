//! Numbers of an input as its caller wrote them, where a template's defaults were filled in.

use std::collections::BTreeMap;

use bravo_model::raw::Raw;
use bytes::Bytes;
use serde_json::Value;

/// Digits that a number keeps whoever reads it.
const DIGITS_SAFE: usize = 15;

/// The text of an input that was filled in. Numbers that were given, in one of these texts, are written as they are there:
/// a value holds 64 bits of them.
pub fn written(filled: &Value, given: &[&[u8]]) -> Bytes {
    let is_long =
        |text: &&[u8]| text.split(|byte| !byte.is_ascii_digit() && *byte != b'.').any(|run| run.len() > DIGITS_SAFE);
    if !given.iter().any(is_long) {
        return filled.to_string().into();
    }
    let given: Vec<Raw<&str>> = given.iter().filter_map(|text| serde_json::from_slice(text).ok()).collect();
    let mut text = String::new();
    write(filled, &given, &mut text);
    text.into()
}

fn write(filled: &Value, given: &[Raw<&str>], text: &mut String) {
    match filled {
        Value::Object(members) => {
            let given =
                given.iter().filter_map(|given| serde_json::from_str::<BTreeMap<String, Raw<&str>>>(given.get()).ok());
            let given: Vec<_> = given.collect();
            text.push('{');
            for (place, (name, member)) in members.iter().enumerate() {
                text.push_str(if place > 0 { "," } else { "" });
                text.push_str(&Value::from(name.as_str()).to_string());
                text.push(':');
                write(member, &given.iter().filter_map(|given| given.get(name).copied()).collect::<Vec<_>>(), text);
            }
            text.push('}');
        }
        Value::Array(items) => {
            let given = given.iter().filter_map(|given| serde_json::from_str::<Vec<Raw<&str>>>(given.get()).ok());
            let given: Vec<_> = given.collect();
            text.push('[');
            for (place, item) in items.iter().enumerate() {
                text.push_str(if place > 0 { "," } else { "" });
                write(item, &given.iter().filter_map(|given| given.get(place).copied()).collect::<Vec<_>>(), text);
            }
            text.push(']');
        }
        Value::Number(_) => {
            let same = given
                .iter()
                .find(|given| serde_json::from_str::<Value>(given.get()).is_ok_and(|given| given == *filled));
            text.push_str(&same.map_or_else(|| filled.to_string(), |same| same.get().to_owned()));
        }
        _ => text.push_str(&filled.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_are_written_as_they_were_given_and_defaults_as_they_are() {
        let given =
            r#"{"id": 12345678901234567890123, "of": [0.12345678901234567890, {"x": 98765432109876543210987}]}"#;
        let mut filled: Value = serde_json::from_str(given).unwrap();
        filled["n"] = json!(1);
        let text = written(&filled, &[b"null", given.as_bytes()]);
        let expected =
            r#"{"id":12345678901234567890123,"n":1,"of":[0.12345678901234567890,{"x":98765432109876543210987}]}"#;
        assert_eq!(text, expected);
        assert_eq!(written(&json!({"a": 1}), &[b"{}"]), r#"{"a":1}"#);
    }
}
