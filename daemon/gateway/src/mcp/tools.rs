//! Which tools there are: one for each template, and one that waits for a workflow that was started before.

use std::sync::Arc;

use bravo_api::convert::reads::{Freshness, Page};
use bravo_api::template::Template;
use bravo_model::{Code, Name, Refusal};
use http::Method;
use serde_json::{Value, json};

use super::rpc::Failure;
use crate::app::App;
use crate::auth::access;
use crate::call::Call;
use crate::paths;
use crate::service::templates;

/// The tool that waits.
pub(super) const RESULT: &str = "bravo_result";
/// The one argument of a tool whose template takes something else than an object.
pub(super) const INPUT: &str = "input";
/// Templates of one page.
const PAGE: usize = 100;

/// A page of the tools that the caller may use.
pub(super) async fn list(app: &Arc<App>, call: &Call, cursor: Option<String>) -> Result<Value, Failure> {
    let mut tools = if cursor.is_none() { vec![result_tool()] } else { Vec::new() };
    if may_start(app, call).is_err() {
        return Ok(json!({"tools": tools}));
    }
    let page =
        templates::list(app, call, "", &Page { limit: PAGE, cursor, freshness: Freshness::Linearizable }).await?;
    for listed in page.templates {
        tools.extend(template(app, call, &listed.name).await?.map(|template| tool(&listed.name, template)));
    }
    let mut result = json!({"tools": tools});
    if !page.next_cursor.is_empty() {
        result["nextCursor"] = page.next_cursor.into();
    }
    Ok(result)
}

/// A tool takes what starting a workflow over REST takes.
pub(super) fn may_start(app: &App, call: &Call) -> Result<(), Refusal> {
    let access = access::rest(&Method::POST, paths::WORKFLOWS);
    app.check(access.ok_or_else(|| Refusal::new(Code::Internal, "nobody may start workflows"))?, &call.caller)
}

/// The template of a tool; none if there is no such tool. Names of tools have fewer characters than those of templates.
pub(super) async fn template(app: &Arc<App>, call: &Call, tool: &str) -> Result<Option<Template>, Refusal> {
    let name = Name::parse("name", tool).ok().filter(|_| tool != RESULT && !tool.contains([':', '/', '@']));
    let Some(name) = name else { return Ok(None) };
    match templates::find(app, call, &name, None, Freshness::Linearizable).await {
        Ok(found) => Template::stored(&found.of.document).map(Some),
        Err(refusal) if refusal.code == Code::NotFound => Ok(None),
        Err(refusal) => Err(refusal),
    }
}

/// Arguments of tools are objects, so any other input is their member [`INPUT`].
pub(super) fn is_wrapped(template: &Template) -> bool {
    template.parameters.as_ref().and_then(|schema| schema.get("type")).is_some_and(|kind| kind != "object")
}

fn tool(name: &str, template: Template) -> Value {
    let is_wrapped = is_wrapped(&template);
    let mut schema = template.parameters.unwrap_or_else(|| json!({}));
    if is_wrapped {
        // References point to the root.
        let definitions = schema.as_object_mut().and_then(|members| members.remove("$defs"));
        schema = json!({"properties": {INPUT: schema}, "required": [INPUT], "$defs": definitions.unwrap_or(json!({}))});
    }
    if let Some(members) = schema.as_object_mut() {
        members.insert("type".into(), "object".into());
    }
    json!({"name": name, "description": template.description, "inputSchema": schema})
}

fn result_tool() -> Value {
    json!({
        "name": RESULT,
        "description": "Waits for a workflow that another tool started and that was still running, and gives its result.",
        "inputSchema": {"type": "object", "properties": {"workflow_id": {"type": "string"}}, "required": ["workflow_id"]},
        "annotations": {"readOnlyHint": true},
    })
}
