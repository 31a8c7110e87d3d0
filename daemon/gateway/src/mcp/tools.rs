//! Which tools there are: one for each template, and one that waits for a workflow that was started before.

use std::sync::Arc;

use bravo_api::convert::reads::{Freshness, Page};
use bravo_api::template::Template;
use bravo_model::{Code, Name, Refusal};
use http::Method;
use serde_json::{Value, json};

use super::rpc::Failure;
use super::schema;
use crate::app::App;
use crate::auth::access;
use crate::call::Call;
use crate::paths;
use crate::service::templates;

/// The tool that waits.
pub(super) const RESULT: &str = "bravo_result";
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
        tools.extend(template(app, call, &listed.name).await?.map(|template| tool(&listed.name, &template)));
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

fn tool(name: &str, template: &Template) -> Value {
    json!({"name": name, "description": template.description, "inputSchema": schema::of(template)})
}

fn result_tool() -> Value {
    json!({
        "name": RESULT,
        "description": "Waits for a workflow that another tool started and that was still running, and gives its result.",
        "inputSchema": {"type": "object", "properties": {"workflow_id": {"type": "string"}}, "required": ["workflow_id"]},
        "annotations": {"readOnlyHint": true},
    })
}
