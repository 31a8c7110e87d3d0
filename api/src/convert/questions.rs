//! The open questions of one run, as the nodes and the cluster in memory answer them.

use bravo_model::{JobId, Read, Time, limits, view};

use super::reads::page_limit;
use super::{invalid, runs};
use crate::{Refusal, proto};

/// The page that a request asks for, of a run in these rows. A cursor is the number of the first wait of its page.
pub fn page(
    rows: &impl Read,
    id: JobId,
    now: Time,
    request: &proto::ListRunQuestionsRequest,
) -> Result<proto::ListQuestionsResponse, Refusal> {
    let limit = page_limit(request.limit)?;
    let from: u32 = match request.cursor.as_str() {
        "" => 0,
        cursor => cursor.parse().map_err(|_| invalid("cursor: not one of this list"))?,
    };
    let (mut page, mut bytes) = (proto::ListQuestionsResponse::default(), 0);
    for open in view::questions_of(rows, id.seq, now).iter().filter(|open| open.wait.number >= from) {
        bytes += open.bytes();
        if page.questions.len() == limit || bytes > limits::QUESTION_PAGE_BYTES_MAX {
            page.next_cursor = open.wait.number.to_string();
            break;
        }
        page.questions.push(runs::question(id.partition, open));
    }
    Ok(page)
}
