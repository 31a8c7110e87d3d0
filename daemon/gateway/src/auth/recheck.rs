//! Checks a caller again where a call outlives the check at its start.

use std::sync::Arc;
use std::time::Duration;

use axum::BoxError;
use axum::body::Body;
use bravo_model::{Code, Refusal};
use bytes::Bytes;
use futures_util::{Stream, StreamExt};

use super::{Caller, KEY_EVERY};
use crate::app::App;
use crate::call::Call;

/// A body that arrives sooner is covered by the check of its headers, so that quick calls look up their key once.
const SLOW_BODY: Duration = Duration::from_millis(100);

/// Refuses a call whose key or certificate ended while its body was arriving.
pub(crate) fn after_body(app: &App, call: &Call) -> Result<(), Refusal> {
    if call.began.elapsed() < SLOW_BODY { Ok(()) } else { app.door.holds(&app.cluster, &call.caller) }
}

/// The refusal for a key or certificate that is known to be revoked or expired. A missing leader is no such knowledge.
pub(crate) fn revoked(app: &App, caller: &Caller) -> Option<Refusal> {
    app.door.holds(&app.cluster, caller).err().filter(|refusal| refusal.code == Code::Unauthenticated)
}

/// Returns when the caller is [`revoked`].
pub(crate) async fn until_revoked(app: &App, caller: &Caller) {
    while revoked(app, caller).is_none() {
        tokio::time::sleep(KEY_EVERY).await;
    }
}

/// The body of a download. It fails once the caller is [`revoked`], so that nobody takes a part for the whole.
pub(crate) fn download<E: Into<BoxError>>(
    app: &Arc<App>,
    call: &Call,
    parts: impl Stream<Item = Result<Bytes, E>> + Send + 'static,
) -> Body {
    let (app, caller) = (app.clone(), call.caller.clone());
    Body::from_stream(parts.map(move |part| match revoked(&app, &caller) {
        Some(refusal) => Err(BoxError::from(refusal)),
        None => part.map_err(Into::into),
    }))
}
