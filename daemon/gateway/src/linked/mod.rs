//! What those get who come with a signed link in place of a key: the page of a question, and the stream of a run.
//!
//! Tokens stand in the query, which no log line and no entry of the audit log has.

mod form;
mod page;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bravo_api::convert::runs as convert;
use bravo_api::json::JobStateAnswer;
use bravo_api::proto;
use bravo_model::run::{Question, Tell};
use bravo_model::{Code, JobId, Refusal};
use bytes::Bytes;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE, CONTENT_TYPE, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderValue, StatusCode, Uri};

use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::front::InFlight;
use crate::problem::{self, Answered};
use crate::service::links::{self, Grant, Opened};
use crate::service::runs;
use crate::{paths, rest};
use form::Form;

/// Its routes.
pub(crate) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::LINKED_ANSWER, get(show).post(answer))
        .route(paths::LINKED_STREAM, get(follow).options(preflight))
}

/// Mail programs add parameters of their own, which are passed over.
async fn opened(app: &Arc<App>, call: &Call, uri: &Uri) -> Result<Opened, Refusal> {
    let mut query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let (_, token) = query.find(|(name, _)| name == "token").ok_or_else(links::not_valid)?;
    links::open(app, call, &token).await
}

/// The question of a link, while it is open.
struct Asked {
    call: Call,
    id: JobId,
    name: String,
    wait: u32,
    question: Question,
}

impl Asked {
    async fn of(app: &Arc<App>, call: &Call, uri: &Uri) -> Result<Self, Refusal> {
        let Opened { call, id, grant: Grant::Answer { name, wait } } = opened(app, call, uri).await? else {
            return Err(links::not_valid());
        };
        let open = runs::question(app, &call, id, &name, Some(wait)).await?;
        let open =
            open.ok_or_else(|| Refusal::new(Code::Conflict, "this question is answered already, or its time is over"))?;
        Ok(Self { call, id, name, wait, question: open.question() })
    }

    async fn answer(&self, app: &Arc<App>, payload: Bytes) -> Result<proto::JobStateResponse, Refusal> {
        let (id, name) = (self.id.to_string(), self.name.clone());
        let (id, tell) = convert::signal(proto::SignalRunRequest { id, name, payload, ..Default::default() })?;
        runs::signal(app, &self.call, (id, Tell { wait: Some(self.wait), ..tell })).await
    }
}

/// Changes nothing: scanners of mail open links.
async fn show(State(app): State<Arc<App>>, call: Call, uri: Uri) -> Response {
    match Asked::of(&app, &call, &uri).await {
        Ok(asked) => page::question(&asked.name, &asked.question, &form::Filled::default(), None),
        Err(refusal) => page::refused(refusal),
    }
}

/// Takes the page's form and answers with a page, or takes JSON and answers as REST does.
async fn answer(State(app): State<Arc<App>>, call: Call, uri: Uri, request: Request) -> Answered {
    let media = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    let is_form = media.is_some_and(|media| media.starts_with(b"application/x-www-form-urlencoded"));
    let asked = match Asked::of(&app, &call, &uri).await {
        Err(refusal) if is_form => return Ok(page::refused(refusal)),
        asked => asked?,
    };
    let body = Taken::of_any_type(request, &app).await?;
    if !is_form {
        return problem::ok(&JobStateAnswer::from(asked.answer(&app, body.bytes.clone()).await?));
    }
    let filled = form::Filled::parse(&body.bytes);
    let answered = match Form::of(&asked.question.schema).answer(&filled) {
        Ok(answer) => asked.answer(&app, answer.to_string().into()).await,
        Err(refusal) => Err(refusal),
    };
    Ok(match answered {
        Ok(_) => page::thanks(),
        Err(refusal) if refusal.code == Code::Conflict => page::refused(refusal),
        Err(refusal) => page::question(&asked.name, &asked.question, &filled, Some(refusal)),
    })
}

async fn follow(
    State(app): State<Arc<App>>,
    call: Call,
    uri: Uri,
    in_flight: InFlight,
    headers: HeaderMap,
) -> Response {
    let events = async {
        let Opened { call, id, grant: Grant::Follow } = opened(&app, &call, &uri).await? else {
            return Err(links::not_valid().into());
        };
        rest::streams::events(&app, &call, id, &in_flight, &headers).await
    };
    shared(&app, &headers, events.await.into_response())
}

/// Browsers may ask before they send `Last-Event-ID`.
async fn preflight(State(app): State<Arc<App>>, headers: HeaderMap) -> Response {
    let allowed = [(ACCESS_CONTROL_ALLOW_HEADERS, "last-event-id, cache-control"), (ACCESS_CONTROL_MAX_AGE, "600")];
    shared(&app, &headers, (StatusCode::NO_CONTENT, allowed).into_response())
}

/// Lets the page that asked read the answer, if its site is among `links.origins`.
fn shared(app: &App, request: &HeaderMap, mut response: Response) -> Response {
    let is_allowed = |origin: &&HeaderValue| {
        app.links.origins.iter().any(|one| one.as_bytes().eq_ignore_ascii_case(origin.as_bytes()))
    };
    if let Some(origin) = request.get(ORIGIN).filter(is_allowed) {
        response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
    }
    response.headers_mut().append(VARY, HeaderValue::from_static("Origin"));
    response
}
