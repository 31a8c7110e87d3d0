//! `GET /api/v1/caller`.

use bravo_api::json::CallerAnswer;
use http::Uri;

use crate::auth::access;
use crate::call::Call;
use crate::paths;
use crate::problem::{self, Answered};

/// Say who the caller is, and what it may do.
#[utoipa::path(
    get,
    path = paths::CALLER,
    tag = "access",
    operation_id = "getCaller",
    responses((status = 200, description = "The caller.", body = CallerAnswer)),
)]
pub(super) async fn read(Call { caller, .. }: Call, uri: Uri) -> Answered {
    super::refuse_query(&uri)?;
    problem::ok(&CallerAnswer {
        actor: caller.actor.to_string(),
        roles: caller.roles.iter().map(|role| role.as_str().to_owned()).collect(),
        project_id: caller.project.as_ref().map(ToString::to_string),
        actions: access::allowed(&caller).map(str::to_owned).collect(),
    })
}
