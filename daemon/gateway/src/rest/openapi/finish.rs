//! What all calls share, laid over what utoipa makes of the handlers: headers, refusals, ways to say who asks. And
//! what it makes in a form that says too much or too little.

use serde_json::{Map, Value, json};

use super::shared::{answer_headers, name_of, reference, refusals, request_header};

/// The media type of bytes.
pub(super) const OCTETS: &str = "application/octet-stream";

/// The page as it is given out.
pub(super) fn finish(mut page: Value) -> Value {
    tidy(&mut page);
    let schemas = page["components"]["schemas"].clone();
    flatten(&mut page["components"]["schemas"], &schemas);
    page["components"]["headers"] = answer_headers();
    page["components"]["responses"] = refusals();
    page["components"]["securitySchemes"] = json!({
        "bearer": { "type": "http", "scheme": "bearer", "description": "An API key." },
        "key": { "type": "apiKey", "in": "header", "name": "X-API-Key" },
        "certificate": { "type": "mutualTLS", "description": "A client certificate, where the port has TLS." },
    });
    page["security"] = json!([{}, { "bearer": [] }, { "key": [] }, { "certificate": [] }]);
    for (path, calls) in page["paths"].as_object_mut().into_iter().flatten() {
        for (method, call) in calls.as_object_mut().into_iter().flatten() {
            parameters(path, call);
            call.get_mut("requestBody").into_iter().for_each(bytes);
            call["responses"].as_object_mut().into_iter().flat_map(Map::values_mut).for_each(bytes);
            call["responses"].as_object_mut().into_iter().flat_map(Map::values_mut).for_each(events);
            answers(path, method, call);
        }
    }
    page
}

/// Bytes are not the list of numbers that Rust has for them.
fn bytes(body: &mut Value) {
    let is_bytes = |media: &Value| media["schema"]["type"] == "array" && media["schema"]["items"]["type"] == "integer";
    if let Some(kinds) = body.get_mut("content").and_then(Value::as_object_mut)
        && kinds.values().any(is_bytes)
    {
        *kinds = Map::from_iter([(OCTETS.to_owned(), json!({}))]);
    }
}

/// Tools take the schema of server-sent events for that of each event, not of the whole text.
fn events(answer: &mut Value) {
    if let Some(stream) = answer.get_mut("content").and_then(|kinds| kinds.get_mut("text/event-stream")) {
        let text = json!({ "type": "string" });
        let fields = json!({ "id": text, "event": text, "data": text });
        stream["schema"] = json!({ "type": "object", "properties": fields });
    }
}

/// Defaults say nothing that a description does not, and generators take fields that have one for required. Numbers from 0 on reach twice as far as their formats say, and what may be null is not one of two things where any value is the other.
fn tidy(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            // A field may have that name.
            fields.retain(|name, value| name != "default" || value["type"].is_string() || value["$ref"].is_string());
            let unsigned = fields.get("minimum").is_some_and(|minimum| minimum.as_u64().is_some());
            if let Some(format @ ("int32" | "int64")) =
                fields.get("format").and_then(Value::as_str).filter(|_| unsigned)
            {
                let format = format!("u{format}");
                fields.insert("format".into(), format.into());
            }
            let is_null = |item: &Value| item["type"] == "null";
            if fields.get("oneOf").and_then(Value::as_array).is_some_and(|items| items.iter().any(is_null))
                && let Some(items) = fields.remove("oneOf")
            {
                fields.insert("anyOf".into(), items);
            }
            fields.values_mut().for_each(tidy);
        }
        Value::Array(items) => items.iter_mut().for_each(tidy),
        _ => {}
    }
}

/// Fields that stand beside others are all of one object: parts that each forbid the others' fields would fit nothing.
fn flatten(schemas: &mut Value, all: &Value) {
    for schema in schemas.as_object_mut().into_iter().flat_map(Map::values_mut) {
        let Some(parts) = schema.as_object_mut().and_then(|fields| fields.remove("allOf")) else { continue };
        let mut properties = Map::new();
        let mut required = Vec::new();
        for part in parts.as_array().into_iter().flatten() {
            let named = part["$ref"].as_str().and_then(|name| name.rsplit('/').next());
            let part = named.map_or(part, |name| &all[name]);
            properties.extend(part["properties"].as_object().cloned().unwrap_or_default());
            required.extend(part["required"].as_array().cloned().unwrap_or_default());
        }
        schema["type"] = json!("object");
        schema["properties"] = Value::Object(properties);
        schema["required"] = Value::Array(required);
    }
}

fn parameters(path: &str, call: &mut Value) {
    if !call["parameters"].is_array() {
        call["parameters"] = json!([]);
    }
    let Some(parameters) = call["parameters"].as_array_mut() else { return };
    let shared: &[&str] =
        if path.starts_with("/api/v1/") { &["X-Timeout-Ms", "X-Request-Id", "traceparent"] } else { &["X-Request-Id"] };
    parameters.extend(shared.iter().map(|name| json!({ "name": name, "in": "header", "required": false })));
    for parameter in parameters {
        let of_header = parameter["name"].as_str().and_then(request_header);
        let named = parameter["schema"]["type"].as_array().cloned();
        match (of_header, named) {
            (Some(described), _) => {
                parameter["description"] = described["description"].clone();
                parameter["schema"] = described["schema"].clone();
            }
            // What is left out of a query or path is not written as null.
            (None, Some(types)) => {
                let mut left: Vec<Value> = types.into_iter().filter(|name| name != "null").collect();
                parameter["schema"]["type"] = if left.len() == 1 { left.remove(0) } else { Value::Array(left) };
            }
            _ => {}
        }
        if let Some(items) = parameter["schema"].as_object_mut().and_then(|schema| schema.remove("anyOf")) {
            let named = items.as_array().and_then(|items| items.iter().find(|item| item["type"] != "null"));
            parameter["schema"] = named.cloned().unwrap_or_default();
        }
        if parameter["name"] == "consistency" {
            parameter["schema"]["enum"] = json!(["linearizable", "stale"]);
        }
    }
}

/// The headers of answers, and the refusals that a call can meet.
fn answers(path: &str, method: &str, call: &mut Value) {
    let is_api = path.starts_with("/api/v1/");
    let has = |call: &Value, place: &str, name: &str| {
        let parameters = call["parameters"].as_array().into_iter().flatten();
        parameters
            .into_iter()
            .any(|parameter| parameter["in"] == place && (name.is_empty() || parameter["name"] == name))
    };
    let writes = method != "get";
    let mut statuses = vec![431, 500];
    if is_api {
        statuses.extend([400, 401, 403, 404, 429, 503, 504]);
    }
    if is_api && writes {
        statuses.extend([409, 422]);
    }
    if writes && has(call, "header", "If-Match") {
        statuses.push(412);
    }
    if call["requestBody"].is_object() {
        statuses.extend([413, 415]);
    }
    if has(call, "header", "Range") {
        statuses.extend([415, 416]);
    }
    let Some(responses) = call["responses"].as_object_mut() else { return };
    for response in responses.values_mut() {
        let headers = response.as_object_mut().map(|response| response.entry("headers").or_insert_with(|| json!({})));
        if let Some(headers) = headers {
            headers["X-Request-Id"] = reference("headers/X-Request-Id");
            if is_api {
                headers["RateLimit"] = reference("headers/RateLimit");
                headers["RateLimit-Policy"] = reference("headers/RateLimit-Policy");
            }
        }
    }
    for status in statuses {
        responses.entry(status.to_string()).or_insert_with(|| reference(&format!("responses/{}", name_of(status))));
    }
    responses.entry("default").or_insert_with(|| reference("responses/Problem"));
    responses.sort_keys();
}
