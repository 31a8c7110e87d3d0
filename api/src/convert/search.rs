//! Filters of lists, and bulk actions.

use bravo_model::bulk::{Action, Request};
use bravo_model::filter::{Filter, Kind};
use bravo_model::view::Order;
use bytes::Bytes;

use super::{At, Trust};
use crate::{Refusal, proto};

/// What a search asks beyond a plain list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Search {
    /// A filter that can be read; empty: none.
    pub filter: String,
    /// Which come first, if the caller says.
    pub order: Option<Order>,
}

/// The filter and order of a list.
pub fn search(kind: Kind, filter: String, order: i32) -> Result<Search, Refusal> {
    Filter::parse(kind, &filter, 0)?;
    let order = match proto::ListOrder::try_from(order) {
        Ok(proto::ListOrder::Unspecified) => None,
        Ok(proto::ListOrder::Oldest) => Some(Order::Oldest),
        Ok(proto::ListOrder::Newest) => Some(Order::Newest),
        Err(_) => return Err(At::Root.invalid("order", "oldest or newest")),
    };
    Ok(Search { filter, order })
}

/// A bulk action.
pub fn bulk(request: proto::StartBulkRequest) -> Result<Request, Refusal> {
    let action = match request.action.as_str() {
        "cancel" => Action::Cancel,
        "retry" => Action::Retry,
        "redrive" => Action::Redrive,
        _ => return Err(At::Root.invalid("action", "cancel, retry or redrive")),
    };
    let kind = match request.kind.as_str() {
        "jobs" => Kind::Jobs,
        "workflows" => Kind::Workflows,
        _ => return Err(At::Root.invalid("kind", "jobs or workflows")),
    };
    // A variable that a script forgot to set must not cancel everything.
    if Filter::parse(kind, &request.filter, 0)? == Filter::default() {
        return Err(At::Root.invalid("filter", "say which are meant; `project exists` takes all"));
    }
    Ok(Request { action, kind, filter: request.filter })
}

/// The metadata of a workflow: a JSON object, or nothing.
pub fn metadata(text: Bytes) -> Result<Bytes, Refusal> {
    At::Root.metadata(text, Trust::Unseen)
}
