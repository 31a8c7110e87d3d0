//! Definitions in YAML or Markdown. Their reader is part of the program `bravo`, so its files are compiled here once more.

#[path = "../../../client/src/bin/bravo/definition/form.rs"]
mod form;
#[path = "../../../client/src/bin/bravo/definition/scalar.rs"]
mod scalar;
#[path = "../../../client/src/bin/bravo/definition/yaml.rs"]
mod yaml;

use serde::de::IgnoredAny;

/// What a text means is JSON.
pub(super) fn definition(input: &[u8]) -> bool {
    let Some(json) = str::from_utf8(input).ok().and_then(|text| form::json(text.to_owned()).ok()) else { return false };
    assert!(json.trim().is_empty() || serde_json::from_str::<IgnoredAny>(&json).is_ok(), "no JSON: {json}");
    true
}
