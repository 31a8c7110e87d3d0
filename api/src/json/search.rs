//! The order of lists, and bulk actions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::proto;

/// Which come first in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ListOrder {
    /// The oldest.
    Oldest,
    /// The newest.
    Newest,
}

impl ListOrder {
    pub(super) fn number(order: Option<Self>) -> i32 {
        let order = match order {
            None => proto::ListOrder::Unspecified,
            Some(Self::Oldest) => proto::ListOrder::Oldest,
            Some(Self::Newest) => proto::ListOrder::Newest,
        };
        order.into()
    }
}

/// The body of `POST /api/v1/bulk`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkBody {
    /// `cancel` what is not over, `retry` what is dead, failed or cancelled, or `redrive` what is dead or failed.
    #[schema(pattern = "^(cancel|retry|redrive)$")]
    pub action: String,
    /// `jobs` or `workflows`.
    #[schema(pattern = "^(jobs|workflows)$")]
    pub kind: String,
    /// Which of them.
    #[schema(min_length = 1, example = "queue = mail and error ~ timeout")]
    pub filter: String,
}

impl From<BulkBody> for proto::StartBulkRequest {
    fn from(BulkBody { action, kind, filter }: BulkBody) -> Self {
        Self { action, kind, filter, idempotency_key: String::new() }
    }
}

/// How far a bulk action is: the `progress` of its job, and at last its `result`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct BulkProgress {
    /// Those that the filter took so far.
    pub matched: u64,
    /// Those of them that were cancelled or put back. The others had moved on, or could not be.
    pub changed: u64,
    /// Partitions that were gone through.
    pub partitions_done: u16,
    /// All partitions.
    pub partitions: u16,
    /// Where it goes on in the next partition.
    pub after: Option<u64>,
}
