//! Single values of YAML.
//!
//! One without quotes is what it would be in JSON: null, true, false or a number, which keeps its digits. Everything else is
//! text, so that `no`, `2026-04-03`, `0755` and `+49 30` are what they look like.

use bravo_model::raw::Raw;
use granit_parser::{ScalarStyle, Tag};

/// Text as JSON.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The JSON of a single value.
pub(super) fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<String, String> {
    let kind = tag.map(|tag| (tag.core_suffix(), tag));
    match kind {
        None if matches!(style, ScalarStyle::Plain { .. }) => plain(text),
        None | Some((Some("str"), _)) => Ok(quoted(text)),
        Some((Some(_), _)) => plain(text),
        Some((None, tag)) => Err(format!("the tag {tag} means nothing in JSON")),
    }
}

/// The JSON of a value without quotes.
fn plain(text: &str) -> Result<String, String> {
    let is_json = |text: &str| serde_json::from_str::<Raw<&str>>(text).is_ok();
    let zeroed = text.replacen('.', "0.", 1);
    Ok(match text {
        "" | "~" | "null" | "Null" | "NULL" => "null".to_owned(),
        "true" | "True" | "TRUE" => "true".to_owned(),
        "false" | "False" | "FALSE" => "false".to_owned(),
        _ if !text.starts_with(|first: char| first == '-' || first == '.' || first.is_ascii_digit()) => quoted(text),
        // A number to some readers of YAML, and to others text, such as the beginning of a commit's hash.
        _ if is_json(text) && text.contains(['e', 'E']) && !text.contains('.') => {
            return Err(format!("{text} may be a number or text: write the number without e, or the text in quotes"));
        }
        _ if is_json(text) => text.to_owned(),
        _ if text.trim_start_matches('-').starts_with('.') && is_json(&zeroed) => zeroed,
        _ => quoted(text),
    })
}

#[cfg(test)]
mod tests {
    use super::super::yaml::to_json;

    #[test]
    fn a_value_without_quotes_is_what_it_would_be_in_json() {
        for (yaml, json) in [
            ("no", "\"no\""),
            ("on", "\"on\""),
            ("Yes", "\"Yes\""),
            ("true", "true"),
            ("False", "false"),
            ("~", "null"),
            ("", "null"),
            ("2026-04-03", "\"2026-04-03\""),
            ("12:30", "\"12:30\""),
            ("0755", "\"0755\""),
            ("0x1f", "\"0x1f\""),
            ("1_000", "\"1_000\""),
            ("+4930", "\"+4930\""),
            ("1.2.3", "\"1.2.3\""),
            (".inf", "\".inf\""),
            ("-.5", "-0.5"),
            ("1.50", "1.50"),
            ("2.5e3", "2.5e3"),
            ("123456789012345678901234567890", "123456789012345678901234567890"),
            ("'12'", "\"12\""),
            ("!!str 12", "\"12\""),
            ("\"a\\tb\"", "\"a\\tb\""),
            ("|\n  a\n  \"b\"", "\"a\\n\\\"b\\\"\\n\""),
        ] {
            assert_eq!(to_json(&format!("a: {yaml}\n")).as_deref(), Ok(format!("{{\"a\":{json}}}").as_str()), "{yaml}");
        }
        assert_eq!(to_json("on: 1\n2: b\n").as_deref(), Ok(r#"{"on":1,"2":"b"}"#));
    }

    #[test]
    fn what_may_be_a_number_or_text_is_refused_by_its_line() {
        let told = "may be a number or text: write the number without e, or the text in quotes";
        assert_eq!(to_json("a: 1\ncommit: 1e3\n"), Err((2, format!("1e3 {told}"))));
        assert_eq!(to_json("- 12e4567\n"), Err((1, format!("12e4567 {told}"))));
    }
}
