//! `/api/v1/backup` and `/api/v1/restore`: all that the cluster holds, as a stream.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use bravo_api::json::{BackupQuery, RestoreAnswer, RestoreQuery};
use futures_util::StreamExt;
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use tokio_stream::wrappers::ReceiverStream;

use super::extract::Asked;
use crate::app::App;
use crate::auth::recheck;
use crate::call::Call;
use crate::incoming;
use crate::paths;
use crate::problem::{self, Answered};
use crate::service::spread::spread_everything;

/// Take a backup. It is whole if the answer ends in good order. One that breaks off behind its last byte lacks nothing but
/// artifacts that no node could read.
#[utoipa::path(
    get,
    path = paths::BACKUP,
    tag = "cluster",
    operation_id = "takeBackup",
    params(BackupQuery),
    responses((status = 200, description = "All that the cluster holds.", body = Vec<u8>, content_type = "application/octet-stream")),
)]
pub(super) async fn take(State(app): State<Arc<App>>, call: Call, Asked(query): Asked<BackupQuery>) -> Answered {
    let bytes = app.backups.take(query.incomplete == Some(true)).await?;
    let mut response = Response::new(recheck::download(&app, &call, ReceiverStream::new(bytes)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    Ok(response)
}

/// Restore a backup into this cluster, which must be empty.
#[utoipa::path(
    post,
    path = paths::RESTORE,
    tag = "cluster",
    operation_id = "restoreBackup",
    params(RestoreQuery),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 200, description = "All of it is there.", body = RestoreAnswer)),
)]
pub(super) async fn restore(State(app): State<Arc<App>>, Asked(query): Asked<RestoreQuery>, body: Body) -> Answered {
    // The caller is not checked again: the restore itself may replace its key.
    let body = body.into_data_stream().map(|part| part.map_err(|error| incoming::refusal(&error)));
    let restored = app.backups.restore(query.paused == Some(true), body).await?;
    spread_everything(&app).await;
    problem::ok(&restored)
}
