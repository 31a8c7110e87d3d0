//! `GET /api/v1/caller`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Who a call is from, and what it may do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallerAnswer {
    /// As the audit log names it: `key:ID`, `cert:NAME` or `anonymous`.
    pub actor: String,
    /// Of `enqueue`, `work`, `read` and `admin`.
    pub roles: Vec<String>,
    /// The project that it is bound to; null: it is for all.
    pub project_id: Option<String>,
    /// What it may do, as the audit log names it, such as `queue.purge`.
    pub actions: Vec<String>,
}
