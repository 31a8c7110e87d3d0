//! JSON-RPC 2.0, as much of it as a server of tools needs.

use axum::response::{IntoResponse, Response};
use bravo_api::json::RawJson;
use bravo_model::{Code, Refusal};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A request, or without an id a notification.
#[derive(Deserialize)]
pub(super) struct Message {
    jsonrpc: String,
    pub(super) id: Option<Tag>,
    pub(super) method: Option<String>,
    /// Parsed later, so that a mistake in them is answered under the request's id.
    pub(super) params: Option<RawJson>,
}

/// What any of the methods takes.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Params {
    pub(super) protocol_version: Option<String>,
    pub(super) cursor: Option<String>,
    pub(super) name: Option<String>,
    /// As it was written, so that numbers of any size stay what they are.
    pub(super) arguments: Option<RawJson>,
    #[serde(rename = "_meta")]
    pub(super) meta: Meta,
}

impl Params {
    pub(super) fn parse(text: Option<RawJson>) -> Result<Self, Failure> {
        let Some(RawJson(text)) = text else { return Ok(Self::default()) };
        serde_json::from_slice(&text).map_err(|error| Failure::params(format!("params: {error}")))
    }
}

/// What a request says about itself.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Meta {
    pub(super) progress_token: Option<Tag>,
}

/// What a caller knows its request, or the progress of it, by. It is held while the call waits and sent again with each
/// event, so it is short.
#[derive(Deserialize)]
#[serde(try_from = "RawJson")]
pub(super) struct Tag(pub(super) Value);

impl TryFrom<RawJson> for Tag {
    type Error = &'static str;

    fn try_from(RawJson(text): RawJson) -> Result<Self, Self::Error> {
        let value =
            Some(text).filter(|text| text.len() <= 256).and_then(|text| serde_json::from_slice::<Value>(&text).ok());
        let value = value.filter(|value| value.is_number() || value.is_string());
        value.map(Self).ok_or("an id or a progress token is a number or a string of up to 256 bytes")
    }
}

impl Message {
    pub(super) fn parse(body: &[u8]) -> Result<Self, Failure> {
        let invalid = |message: &str| Failure::new(StatusCode::BAD_REQUEST, -32_600, message);
        let parsed = serde_json::from_slice::<Self>(body).map_err(|error| {
            let code = if error.is_data() { -32_600 } else { -32_700 };
            Failure::new(StatusCode::BAD_REQUEST, code, error.to_string())
        });
        match parsed {
            _ if body.trim_ascii_start().starts_with(b"[") => {
                Err(invalid("one message a request: there are no batches"))
            }
            Ok(message) if message.jsonrpc != "2.0" => Err(invalid("jsonrpc: 2.0")),
            parsed => parsed,
        }
    }
}

/// An error of the protocol. What goes wrong in a tool is a result, which the model reads.
pub(super) struct Failure {
    status: StatusCode,
    error: Value,
}

impl Failure {
    fn new(status: StatusCode, code: i32, message: impl Into<String>) -> Self {
        Self { status, error: json!({"code": code, "message": message.into()}) }
    }

    pub(super) fn params(message: impl Into<String>) -> Self {
        Self::new(StatusCode::OK, -32_602, message)
    }

    /// To clients of earlier versions, 404 would say that their session is gone.
    pub(super) fn no_method(method: &str, is_stateless: bool) -> Self {
        let status = if is_stateless { StatusCode::NOT_FOUND } else { StatusCode::OK };
        Self::new(status, -32_601, format!("there is no method {method:?}"))
    }

    pub(super) fn mismatch(header: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, -32_020, format!("the header {header} says something else than the body"))
    }

    pub(super) fn version(requested: &str, supported: &[&str]) -> Self {
        let mut failure = Self::new(StatusCode::BAD_REQUEST, -32_022, "this version of the protocol is not supported");
        failure.error["data"] = json!({"supported": supported, "requested": requested});
        failure
    }

    pub(super) fn answer(self, id: &Value) -> Response {
        json_response(self.status, json!({"jsonrpc": "2.0", "id": id, "error": self.error}).to_string())
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        match refusal.code {
            Code::InvalidArgument => Self::params(refusal.detail),
            code => Self::new(StatusCode::OK, -32_603, format!("{}: {}", code.as_str(), refusal.detail)),
        }
    }
}

/// A result that clients are not to keep: templates change, and callers differ in what they may start.
pub(super) fn uncached(mut result: Value) -> Value {
    result["ttlMs"] = 0.into();
    result["cacheScope"] = "private".into();
    result
}

/// The message with a request's result.
pub(super) fn result(id: &Value, result: &impl Serialize) -> String {
    #[derive(Serialize)]
    struct Answer<'a, T> {
        jsonrpc: &'static str,
        id: &'a Value,
        result: Complete<'a, T>,
    }
    #[derive(Serialize)]
    struct Complete<'a, T> {
        #[serde(rename = "resultType")]
        kind: &'static str,
        #[serde(flatten)]
        members: &'a T,
    }
    let result = Complete { kind: "complete", members: result };
    serde_json::to_string(&Answer { jsonrpc: "2.0", id, result }).unwrap_or_default()
}

/// The same as a whole response.
pub(super) fn answer(id: &Value, members: &impl Serialize) -> Response {
    json_response(StatusCode::OK, result(id, members))
}

fn json_response(status: StatusCode, text: String) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], text).into_response()
}
