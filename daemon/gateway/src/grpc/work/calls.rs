//! Unary calls of runs that come on a stream. Each is let in as the front lets in a request.

use std::sync::Arc;

use bravo_api::convert::calls::RunCall;
use bravo_api::convert::runs as checked;
use bravo_model::{Code, Refusal};
use prost::Message;

use crate::app::App;
use crate::auth::access;
use crate::call::Call;
use crate::grpc::streams::{EMIT, emit};
use crate::grpc::{enter, late};
use crate::service::runs;

/// Makes the call, in its time; gives its response, encoded.
pub(super) async fn make(app: &Arc<App>, call: &Call, asked: RunCall) -> Result<Vec<u8>, Refusal> {
    let path = match asked {
        RunCall::Spawn(_) => "/bravo.v1.Runs/Spawn",
        RunCall::SpawnWorkflow(_) => "/bravo.v1.Runs/SpawnWorkflow",
        RunCall::Emit(_) => EMIT,
    };
    let access = access::grpc(path).ok_or_else(|| Refusal::new(Code::Internal, format!("nobody may call {path}")))?;
    let _place = enter(app, call)?;
    app.check(access, &call.caller)?;
    let answer = tokio::time::timeout_at(call.deadline.into(), response(app, call, asked)).await;
    answer.unwrap_or_else(|_| Err(late()))
}

async fn response(app: &Arc<App>, call: &Call, asked: RunCall) -> Result<Vec<u8>, Refusal> {
    Ok(match asked {
        RunCall::Spawn(request) => {
            let (id, spawn) = checked::spawn(request)?;
            runs::spawn(app, call, id, spawn).await?.encode_to_vec()
        }
        RunCall::SpawnWorkflow(request) => {
            runs::spawn_workflow(app, call, *request).await.map_err(|rejection| rejection.refusal)?.encode_to_vec()
        }
        RunCall::Emit(request) => emit(app, call, request).await?.encode_to_vec(),
    })
}
