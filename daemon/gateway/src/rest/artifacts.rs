//! `/api/v1/artifacts…`: put, read, list, delete. Bodies are streams of any type, and may take their time.

use std::ops::Range;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Response};
use bravo_api::convert::reads::Freshness;
use bravo_api::json::{ArtifactAnswer, ArtifactListAnswer, ArtifactQuery, ListArtifactsQuery};
use bravo_model::artifact::Manifest;
use bravo_model::template::Expected;
use bravo_model::{Code, Refusal};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http::header::{
    ACCEPT_RANGES, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG,
    IF_RANGE, RANGE, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use tokio::sync::OwnedSemaphorePermit;

use super::extract::{Artifact, Asked, Project};
use super::{coding, conditions};
use crate::app::App;
use crate::auth::recheck;
use crate::call::Call;
use crate::incoming;
use crate::paths;
use crate::problem::{self, Answered, Refused};
use crate::service::artifacts::{self, Place, Source, Turn, Upload};

const VERSION: HeaderName = HeaderName::from_static("x-version");
/// Where the version's chunks are: `hot`, `cold` or `archive`.
const CLASS: HeaderName = HeaderName::from_static("x-storage-class");
/// What bytes are of which nobody said it.
const UNTYPED: HeaderValue = HeaderValue::from_static("application/octet-stream");

/// Make an artifact, or its next version if the content is another. Up to 5 GiB; Content-Type and Content-Encoding are kept.
#[utoipa::path(
    put,
    path = paths::ARTIFACT_DESCRIBED,
    tag = "artifacts",
    operation_id = "putArtifact",
    params(("project_id" = String, Path, description = "The project."), ("path" = String, Path, description = "With / in it; no segment is empty, . or ..."), ("If-Match" = Option<String>, Header), ("If-None-Match" = Option<String>, Header), ("Idempotency-Key" = Option<String>, Header)),
    request_body(content = Vec<u8>, content_type = "*/*"),
    responses((status = 200, description = "It was there; as it is now.", body = ArtifactAnswer, headers(("ETag" = String), ("X-Version" = String))), (status = 201, description = "It is new.", body = ArtifactAnswer, headers(("ETag" = String), ("X-Version" = String)))),
)]
pub(super) async fn put(
    State(app): State<Arc<App>>,
    call: Call,
    Artifact(place): Artifact,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Answered {
    of_the_whole(query.as_deref())?;
    let expected = conditions::expected(&headers)?;
    call.caller.may_write(&place.project)?;
    if headers.contains_key(CONTENT_RANGE) {
        // RFC 9110, section 14.4: else a part would be taken for the whole.
        let detail = "Content-Range: an artifact is put as a whole";
        return Err(Refusal::new(Code::InvalidArgument, detail).into());
    }
    let announced = headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    artifacts::check_size(announced.unwrap_or(0))?;
    let (content_type, content_encoding) = (text(&headers, CONTENT_TYPE)?, text(&headers, CONTENT_ENCODING)?);
    if expected != Expected::default() && call.key.is_none() {
        // Before the body is sent for nothing. Under a key the first answer counts.
        let there = newest(&app, &call, &place).await?;
        if !expected.holds(there.as_ref().map(|(etag, _)| etag.as_str())) {
            let detail = match &there {
                Some((etag, _)) => format!("{} is another one now, with the ETag \"{etag}\"", place.path),
                None => format!("there is no artifact {}", place.path),
            };
            let refused = Refused::from(Refusal::new(Code::PreconditionFailed, detail));
            return Ok(told(refused.into_response(), there));
        }
    }
    let body = body.into_data_stream().map(|part| part.map_err(|error| incoming::refusal(&error)));
    let taken = Upload::take(&app, &place, body);
    let taken = if call.timeout_given {
        let late = |_| Refusal::new(Code::DeadlineExceeded, "the body did not come in time");
        tokio::time::timeout_at(call.deadline.into(), taken).await.map_err(late)??
    } else {
        taken.await?
    };
    let manifest = Manifest { content_type, content_encoding, ..taken };
    let (size, etag, blake3) = (manifest.size, manifest.etag(), blake3::Hash::from_bytes(manifest.blake3).to_string());
    let (project_id, path) = (place.project.to_string(), place.path.to_string());
    let (version, created) = artifacts::put(&app, &call, place, manifest, expected).await?;
    let answer = ArtifactAnswer { project_id, path, version, size, etag: format!("\"{etag}\""), blake3 };
    let status = if created { StatusCode::CREATED } else { StatusCode::OK };
    let mut response = problem::json(status, &answer)?;
    conditions::etag(response.headers_mut(), &etag);
    response.headers_mut().insert(VERSION, version.into());
    Ok(response)
}

/// Read an artifact, or a part of it. HEAD tells the same without the bytes; with Accept-Encoding: identity, how many they are.
#[utoipa::path(
    get,
    path = paths::ARTIFACT_DESCRIBED,
    tag = "artifacts",
    operation_id = "getArtifact",
    params(("project_id" = String, Path, description = "The project."), ("path" = String, Path, description = "With / in it; no segment is empty, . or ..."), ("Range" = Option<String>, Header), ("If-Match" = Option<String>, Header), ("If-None-Match" = Option<String>, Header), ArtifactQuery),
    responses((status = 200, description = "Its bytes, with the type that they were put with.", body = Vec<u8>, content_type = "*/*", headers(("ETag" = String), ("X-Version" = String), ("Cache-Control" = String), ("X-Storage-Class" = String), ("Vary" = String))), (status = 206, description = "The part.", body = Vec<u8>, content_type = "*/*", headers(("ETag" = String), ("X-Version" = String), ("Cache-Control" = String), ("Content-Range" = String), ("X-Storage-Class" = String), ("Vary" = String))), (status = 304, description = "The caller has it.", headers(("ETag" = String), ("X-Version" = String), ("Cache-Control" = String), ("X-Storage-Class" = String), ("Vary" = String)))),
)]
pub(super) async fn read(
    State(app): State<Arc<App>>,
    method: Method,
    call: Call,
    Artifact(place): Artifact,
    Asked(query): Asked<ArtifactQuery>,
    headers: HeaderMap,
) -> Answered {
    let (asked, freshness) = query.into_parts()?;
    let found = artifacts::find(&app, &call, &place, asked, freshness).await?;
    let (version, class, source) = (found.id.version, found.stay.class, artifacts::source(&app, &place, &found));
    let manifest = found.of.manifest;
    let etag = manifest.etag();
    match conditions::demand(&headers, &etag) {
        Err(refusal) if refusal.code == Code::PreconditionFailed => {
            return Ok(told(Refused::from(refusal).into_response(), Some((etag, version))));
        }
        demanded => demanded?,
    }
    let mut response = match conditions::unchanged(&headers, &etag)? {
        Some(unchanged) => unchanged,
        None => {
            let mut response = bytes(&app, &method, &call, (&source, &manifest), &headers).await?;
            // Packed or unpacked on its way, it has a tag of its own already.
            if !response.headers().contains_key(ETAG) {
                conditions::etag(response.headers_mut(), &etag);
            }
            if response.status() == StatusCode::RANGE_NOT_SATISFIABLE {
                response.headers_mut().insert(VERSION, version.into());
                return Ok(response);
            }
            response
        }
    };
    let headers = response.headers_mut();
    headers.insert(VERSION, version.into());
    headers.insert(CLASS, HeaderValue::from_static(class.as_str()));
    conditions::caching(headers, asked.is_some());
    Ok(response)
}

/// The bytes, or a part of them, in the coding that suits the caller.
async fn bytes(
    app: &Arc<App>,
    method: &Method,
    call: &Call,
    (source, manifest): (&Source, &Manifest),
    headers: &HeaderMap,
) -> Answered {
    // A part is one of the bytes as they were sent. Of a head there is none: it tells what the whole would come with.
    let asking = if method == Method::HEAD { Asking::All } else { range(headers, &manifest.etag(), manifest.size) };
    let turn = coding::turn(headers, manifest).filter(|turn| match turn {
        Turn::Pack(_) => asking == Asking::All,
        Turn::Unpack(_) => true,
    });
    if let Some(turn) = turn
        && let Some(place) = app.artifact_turns.coder(turn).await?
    {
        let mut response = in_time(call, turned(app, method, call, (source, manifest), turn, place)).await?;
        conditions::weak_etag(response.headers_mut(), &manifest.etag());
        return Ok(response);
    }
    match asking {
        Asking::All => in_time(call, content(app, method, call, (source, manifest), 0..manifest.size)).await,
        Asking::Part(part) => {
            let shown = format!("bytes {}-{}/{}", part.start, part.end - 1, manifest.size);
            let mut response = in_time(call, content(app, method, call, (source, manifest), part)).await?;
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            set(response.headers_mut(), CONTENT_RANGE, &shown);
            Ok(response)
        }
        Asking::Nothing => {
            let detail = format!("the artifact has {} bytes", manifest.size);
            let mut response = Refused::from(Refusal::new(Code::RangeNotSatisfiable, detail)).into_response();
            set(response.headers_mut(), CONTENT_RANGE, &format!("bytes */{}", manifest.size));
            Ok(response)
        }
    }
}

/// The beginning of an answer, if its first bytes can be had in time: those of the cold tier come from elsewhere.
async fn in_time(call: &Call, answer: impl Future<Output = Result<Response, Refused>>) -> Result<Response, Refused> {
    let late = |_| Refusal::new(Code::DeadlineExceeded, "the artifact's first bytes did not come in time");
    tokio::time::timeout_at(call.deadline.into(), answer).await.map_err(late)?
}

/// List a project's artifacts by path.
#[utoipa::path(
    get,
    path = paths::ARTIFACTS,
    tag = "artifacts",
    operation_id = "listArtifacts",
    params(("project_id" = String, Path, description = "The project."), ListArtifactsQuery),
    responses((status = 200, description = "A page.", body = ArtifactListAnswer)),
)]
pub(super) async fn list(
    State(app): State<Arc<App>>,
    call: Call,
    Project(project): Project,
    Asked(query): Asked<ListArtifactsQuery>,
) -> Answered {
    let (prefix, page) = query.into_parts()?;
    problem::ok(&artifacts::list(&app, &call, &project, &prefix, &page).await?)
}

/// Delete an artifact with all its versions.
#[utoipa::path(
    delete,
    path = paths::ARTIFACT_DESCRIBED,
    tag = "artifacts",
    operation_id = "deleteArtifact",
    params(("project_id" = String, Path, description = "The project."), ("path" = String, Path, description = "With / in it; no segment is empty, . or ..."), ("If-Match" = Option<String>, Header), ("If-None-Match" = Option<String>, Header), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 204, description = "It is gone.")),
)]
pub(super) async fn delete(
    State(app): State<Arc<App>>,
    call: Call,
    Artifact(place): Artifact,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Answered {
    of_the_whole(query.as_deref())?;
    let there = newest(&app, &call, &place).await?;
    artifacts::delete(&app, &call, place, conditions::expected(&headers)?).await?;
    Ok(told(StatusCode::NO_CONTENT.into_response(), there))
}

/// Tag and number of the newest version, if there is one.
async fn newest(app: &Arc<App>, call: &Call, place: &Place) -> Result<Option<(String, u32)>, Refusal> {
    match artifacts::find(app, call, place, None, Freshness::Linearizable).await {
        Ok(found) => Ok(Some((found.of.manifest.etag(), found.id.version))),
        Err(refusal) if refusal.code == Code::NotFound => Ok(None),
        Err(refusal) => Err(refusal),
    }
}

/// The answer, with the version that it is about.
fn told(mut response: Response, version: Option<(String, u32)>) -> Response {
    if let Some((etag, version)) = version {
        conditions::etag(response.headers_mut(), &etag);
        response.headers_mut().insert(VERSION, version.into());
    }
    response
}

/// Whoever names a version in a write means something else than what would be done.
fn of_the_whole(query: Option<&str>) -> Result<(), Refusal> {
    match query {
        None | Some("") => Ok(()),
        Some(_) => {
            let detail = "a put makes the next version and a delete takes all of them: neither has a query";
            Err(Refusal::new(Code::InvalidArgument, detail))
        }
    }
}

async fn content(
    app: &Arc<App>,
    method: &Method,
    call: &Call,
    (source, manifest): (&Source, &Manifest),
    part: Range<u64>,
) -> Result<Response, Refused> {
    let length = part.end - part.start;
    let body = if *method == Method::HEAD || length == 0 {
        Body::empty()
    } else {
        recheck::download(app, call, artifacts::stream(app, source, manifest, part).await?)
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, length.into());
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    typed(headers, manifest);
    if let Some(value) = &manifest.content_encoding {
        set(headers, CONTENT_ENCODING, value);
    }
    Ok(response)
}

/// All of it in another coding, whose length nobody knows yet.
async fn turned(
    app: &Arc<App>,
    method: &Method,
    call: &Call,
    (source, manifest): (&Source, &Manifest),
    turn: Turn,
    place: OwnedSemaphorePermit,
) -> Result<Response, Refused> {
    let body = if *method == Method::HEAD {
        // An empty one would say that there are no bytes.
        Body::from_stream(stream::empty::<Result<Bytes, Refusal>>())
    } else {
        let bytes = artifacts::stream(app, source, manifest, 0..manifest.size).await?;
        recheck::download(app, call, artifacts::turned(app, bytes, turn, place).await?)
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("none"));
    typed(headers, manifest);
    if let Turn::Pack(coding) = turn {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static(coding.token()));
    }
    Ok(response)
}

/// Its type is what whoever put it says. In a browser it must not act as a page of this site.
fn typed(headers: &mut HeaderMap, manifest: &Manifest) {
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_TYPE, UNTYPED);
    if let Some(value) = &manifest.content_type {
        set(headers, CONTENT_TYPE, value);
    }
}

/// What a reader wants of the bytes.
#[derive(Debug, PartialEq)]
enum Asking {
    All,
    Part(Range<u64>),
    /// A part that there is not.
    Nothing,
}

/// One range is answered with it; several, or what is not understood, with all (RFC 9110, section 14.2).
fn range<'a>(headers: &'a HeaderMap, etag: &str, size: u64) -> Asking {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let of_bytes = |(unit, asked): (&'a str, &'a str)| unit.eq_ignore_ascii_case("bytes").then_some(asked);
    let asked = text(RANGE).and_then(|value| value.trim().split_once('=')).and_then(of_bytes);
    let Some(asked) = asked else { return Asking::All };
    if text(IF_RANGE).is_some_and(|known| known != format!("\"{etag}\"")) {
        return Asking::All;
    }
    let Some((first, last)) = asked.split_once('-') else { return Asking::All };
    let (first, last) = (first.trim(), last.trim());
    let (start, end) = match (number(first), number(last)) {
        (Some(first), Some(last)) if first <= last => (first, last.saturating_add(1).min(size)),
        (Some(first), None) if last.is_empty() => (first, size),
        // The last bytes of nothing are all that there is (RFC 9110, section 14.1.2).
        (None, Some(1..)) if first.is_empty() && size == 0 => return Asking::All,
        (None, Some(count)) if first.is_empty() => (size - count.min(size), size),
        _ => return Asking::All,
    };
    if start < end { Asking::Part(start..end) } else { Asking::Nothing }
}

/// What is larger than can be counted is beyond any end.
fn number(digits: &str) -> Option<u64> {
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(u64::MAX))
}

fn text(headers: &HeaderMap, name: HeaderName) -> Result<Option<String>, Refusal> {
    let Some(value) = headers.get(&name) else { return Ok(None) };
    let refuse = |_| Refusal::new(Code::InvalidArgument, format!("{name}: visible ASCII characters only"));
    value.to_str().map(|text| Some(text.to_owned())).map_err(refuse)
}

fn set(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_a_part_nothing_or_not_meant() {
        let of = |value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(RANGE, HeaderValue::from_static(value));
            range(&headers, "tag", 10)
        };
        for (value, part) in
            [("Bytes=0-0", 0..1), ("bytes=2-99", 2..10), ("bytes=7-", 7..10), ("bytes=-3", 7..10), ("bytes=-99", 0..10)]
        {
            assert_eq!(of(value), Asking::Part(part), "{value}");
        }
        for value in ["bytes=10-", "bytes=10-12", "bytes=-0", "bytes=99999999999999999999-"] {
            assert_eq!(of(value), Asking::Nothing, "{value}");
        }
        for value in ["bytes=5-2", "bytes=0-1,3-4", "lines=1-2", "bytes=", "bytes=x-y"] {
            assert_eq!(of(value), Asking::All, "{value}");
        }
        let mut headers = HeaderMap::new();
        for (value, asked) in [("bytes=-5", Asking::All), ("bytes=-0", Asking::Nothing), ("bytes=0-", Asking::Nothing)]
        {
            headers.insert(RANGE, HeaderValue::from_static(value));
            assert_eq!(range(&headers, "tag", 0), asked, "{value} of nothing");
        }
        headers.insert(RANGE, HeaderValue::from_static("bytes=0-1"));
        headers.insert(IF_RANGE, HeaderValue::from_static("\"other\""));
        assert_eq!(range(&headers, "tag", 10), Asking::All);
    }
}
