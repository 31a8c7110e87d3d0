//! The page of a question: HTML without any script, in which all that comes from a run stays text.

use std::fmt::{self, Display};

use axum::response::{IntoResponse, Response};
use bravo_api::problem::{Problem, Rejection};
use bravo_model::Refusal;
use bravo_model::run::Question;
use http::StatusCode;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use serde_json::Value;

use super::form::{ANSWER, Field, Filled, Form, Input};

/// The page loads nothing, posts to its own origin alone, and nobody frames it.
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";
const STYLE: &str = include_str!("page.css");

/// A question with its form; after a refusal with what was filled in, and why it was not taken.
pub(super) fn question(name: &str, question: &Question, filled: &Filled, refusal: Option<Refusal>) -> Response {
    let data = match serde_json::from_slice(&question.data) {
        Ok(Value::String(text)) => format!("<pre>{}</pre>", Text(&text)),
        Ok(Value::Null) | Err(_) => String::new(),
        Ok(data) => format!("<pre>{}</pre>", Text(&format!("{data:#}"))),
    };
    let wrong = refusal.as_ref().map(|refusal| format!("<p role=\"alert\">{}</p>", Text(&refusal.detail)));
    let fields = match Form::of(&question.schema) {
        Form::Single(Input::Choice(choices)) => {
            let button = |(place, choice)| {
                format!("<button name=\"{ANSWER}\" value=\"{place}\">{}</button> ", Text(&label(choice)))
            };
            choices.iter().enumerate().map(button).collect()
        }
        Form::Single(input) => {
            fields(&[Field { name: ANSWER.into(), label: "Answer".into(), is_required: true, input }], filled)
        }
        Form::Members(members) => fields(&members, filled),
    };
    let title = if question.title.is_empty() { name } else { &question.title };
    let content = format!("{data}{}<form method=\"post\">{fields}</form>", wrong.unwrap_or_default());
    page(refusal.map_or(StatusCode::OK, status), title, &content)
}

pub(super) fn thanks() -> Response {
    page(StatusCode::OK, "Thank you", "<p>Your answer has been saved. You can close this page.</p>")
}

pub(super) fn refused(refusal: Refusal) -> Response {
    let content = format!("<p>{}</p>", Text(&refusal.detail));
    page(status(refusal), "This cannot be answered", &content)
}

fn status(refusal: Refusal) -> StatusCode {
    StatusCode::from_u16(Problem::from(Rejection::from(refusal)).status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

fn fields(fields: &[Field], filled: &Filled) -> String {
    let shown = |field: &Field| {
        let given = filled.text(&field.name);
        let named = format!("name=\"{}\"{}", Text(&field.name), if field.is_required { " required" } else { "" });
        let control = match &field.input {
            Input::Choice(choices) => {
                let option = |(place, choice): (usize, &Value)| {
                    let selected = if given == place.to_string() { " selected" } else { "" };
                    format!("<option value=\"{place}\"{selected}>{}</option>", Text(&label(choice)))
                };
                format!(
                    "<select {named}><option></option>{}</select>",
                    choices.iter().enumerate().map(option).collect::<String>()
                )
            }
            Input::Number => format!("<input {named} type=\"number\" step=\"any\" value=\"{}\">", Text(given)),
            Input::Text | Input::Json => format!("<textarea {named}>\n{}</textarea>", Text(given)),
        };
        let hint = if field.input == Input::Json { " (JSON)" } else { "" };
        format!("<label>{}{hint}{control}</label>", Text(&field.label))
    };
    fields.iter().map(shown).chain(["<button>Send</button>".to_owned()]).collect()
}

fn label(choice: &Value) -> String {
    match choice {
        Value::Bool(true) => "Yes".into(),
        Value::Bool(false) => "No".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn page(status: StatusCode, title: &str, content: &str) -> Response {
    let title = Text(title);
    let html = format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><meta name=\"robots\" content=\"noindex\">\
         <title>{title}</title><style>{STYLE}</style><main><h1>{title}</h1>{content}</main></html>\n"
    );
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // The token goes to no other site. With no-referrer, browsers would hide the origin of the page's own form too.
        (REFERRER_POLICY, "same-origin"),
        (CACHE_CONTROL, "no-store"),
    ];
    (status, headers, html).into_response()
}

/// Is written so that it stays text, in an element and in a quoted attribute.
struct Text<'a>(&'a str);

impl Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|char| match char {
            '&' | '<' | '>' | '"' | '\'' => write!(f, "&#{};", u32::from(char)),
            plain => plain.fmt(f),
        })
    }
}
