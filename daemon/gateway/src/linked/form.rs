//! The form that fits the schema of an answer, and the answer that a filled one stands for.

use std::collections::BTreeMap;

use bravo_model::{Code, Refusal};
use serde_json::{Map, Value};

/// The name of the only field of a form for a single value.
pub(super) const ANSWER: &str = "answer";
/// With more members or choices than this, the answer is typed as JSON.
const FIELDS_MAX: usize = 50;

/// What a person is shown.
#[derive(Debug, PartialEq)]
pub(super) enum Form {
    /// One value.
    Single(Input),
    /// An object, with a field for each member.
    Members(Vec<Field>),
}

/// One member of an object.
#[derive(Debug, PartialEq)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) label: String,
    pub(super) is_required: bool,
    pub(super) input: Input,
}

/// How one value is given.
#[derive(Debug, PartialEq)]
pub(super) enum Input {
    /// One of these, sent as its place in the list.
    Choice(Vec<Value>),
    Text,
    Number,
    /// Whatever has no better way.
    Json,
}

/// What a browser sent: texts by the names of their fields.
#[derive(Default)]
pub(super) struct Filled(BTreeMap<String, String>);

impl Filled {
    pub(super) fn parse(body: &[u8]) -> Self {
        Self(form_urlencoded::parse(body).into_owned().take(FIELDS_MAX).collect())
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }
}

impl Form {
    /// For a schema as JSON text. A question without one is answered with yes or no.
    pub(super) fn of(schema: &[u8]) -> Self {
        let Ok(schema) = serde_json::from_slice::<Value>(schema) else { return Self::Single(Input::yes_or_no()) };
        let Some(members) = schema["properties"].as_object().filter(|all| (1..=FIELDS_MAX).contains(&all.len())) else {
            return Self::Single(Input::of(&schema));
        };
        let required = schema["required"].as_array().map(Vec::as_slice).unwrap_or_default();
        let field = |(name, member): (&String, &Value)| Field {
            name: name.clone(),
            label: member["title"].as_str().unwrap_or(name).to_owned(),
            is_required: required.iter().any(|one| one == name),
            input: Input::of(member),
        };
        // The order of members is lost in reading, and that of a list is not.
        let mut fields: Vec<Field> = members.iter().map(field).collect();
        fields.sort_by_key(|field| required.iter().position(|one| *one == field.name).unwrap_or(usize::MAX));
        Self::Members(fields)
    }

    /// The answer. Whether it fits the schema is seen when it is sent.
    pub(super) fn answer(&self, filled: &Filled) -> Result<Value, Refusal> {
        match self {
            Self::Single(input) => input.value(ANSWER, filled.text(ANSWER)),
            Self::Members(fields) => {
                let given = fields.iter().filter(|field| field.is_required || !filled.text(&field.name).is_empty());
                let member = |field: &Field| {
                    Ok((field.name.clone(), field.input.value(&field.label, filled.text(&field.name))?))
                };
                given.map(member).collect::<Result<Map<_, _>, _>>().map(Value::Object)
            }
        }
    }
}

impl Input {
    fn yes_or_no() -> Self {
        Self::Choice(vec![true.into(), false.into()])
    }

    fn of(schema: &Value) -> Self {
        match (schema["enum"].as_array(), schema["type"].as_str()) {
            (Some(choices), _) if choices.len() <= FIELDS_MAX => Self::Choice(choices.clone()),
            (_, Some("boolean")) => Self::yes_or_no(),
            (_, Some("string")) => Self::Text,
            (_, Some("number" | "integer")) => Self::Number,
            _ => Self::Json,
        }
    }

    fn value(&self, label: &str, text: &str) -> Result<Value, Refusal> {
        let (value, wanted) = match self {
            Self::Choice(choices) => {
                (text.parse().ok().and_then(|place: usize| choices.get(place).cloned()), "one of the choices")
            }
            // Browsers send line ends as CRLF.
            Self::Text => return Ok(text.replace("\r\n", "\n").into()),
            Self::Number => {
                // Browsers also send what JSON does not write so, such as .5 and 007.
                let whole = text.trim().parse::<i64>().ok().map(Value::from);
                (
                    whole.or_else(|| text.trim().parse().ok().and_then(serde_json::Number::from_f64).map(Value::from)),
                    "a number",
                )
            }
            Self::Json => (serde_json::from_str(text).ok(), "JSON"),
        };
        value.ok_or_else(|| Refusal::new(Code::InvalidArgument, format!("{label}: must be {wanted}")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn answer(schema: &Value, body: &str) -> Result<Value, String> {
        let schema = if schema.is_null() { String::new() } else { schema.to_string() };
        Form::of(schema.as_bytes()).answer(&Filled::parse(body.as_bytes())).map_err(|refusal| refusal.detail)
    }

    #[test]
    fn a_single_value_is_read_as_its_schema_says() {
        assert_eq!(answer(&Value::Null, "answer=0"), Ok(json!(true)));
        assert_eq!(answer(&json!({"type": "boolean"}), "answer=1"), Ok(json!(false)));
        assert_eq!(answer(&json!({"enum": ["tea", 7]}), "answer=1"), Ok(json!(7)));
        assert_eq!(answer(&json!({"type": "string"}), "answer=7%0D%0Ab+c"), Ok(json!("7\nb c")));
        assert_eq!(answer(&json!({"type": "number"}), "answer=.5"), Ok(json!(0.5)));
        assert_eq!(answer(&json!({"type": "array"}), "answer=[1]"), Ok(json!([1])));
        assert_eq!(answer(&json!({"type": "number"}), "answer=NaN"), Err("answer: must be a number".into()));
        assert!(answer(&Value::Null, "answer=2").is_err() && answer(&Value::Null, "").is_err());
    }

    #[test]
    fn members_that_may_be_missing_are_left_out_when_their_fields_are_empty() {
        let members =
            json!({"ok": {"type": "boolean"}, "why": {"type": "string"}, "n": {"type": "integer", "title": "Pages"}});
        let schema = json!({"type": "object", "properties": members, "required": ["ok"]});
        assert_eq!(answer(&schema, "ok=1&why=&n=3&other=1"), Ok(json!({"ok": false, "n": 3})));
        assert_eq!(answer(&schema, "ok=0&n=many"), Err("Pages: must be a number".into()));
        assert!(answer(&schema, "why=so").is_err());
    }
}
