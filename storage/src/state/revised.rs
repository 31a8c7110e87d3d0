//! How ranges of a view differ from an earlier one, wherever their rows are.

use std::borrow::Cow;

use bravo_model::{Key, Read, Value};

use super::changes::Moment;
use super::engine::EngineError;
use super::frozen::Frozen;

/// What was written to in a range.
pub(crate) struct Revision<'a> {
    /// In key order. A row without a value is gone, or never was. A clone would leave a counter on the heap for each row.
    pub(crate) rows: Vec<(Key, Option<Cow<'a, Value>>)>,
    /// How many rows the whole range has now.
    pub(crate) row_count: u64,
}

/// Answers for one range after the other, quickest in their order.
pub(crate) struct Revised<'a> {
    view: &'a Frozen,
    since: Moment,
    /// The table that was asked for last, and its written keys.
    table: Option<u8>,
    keys: Option<Vec<&'a [u8]>>,
}

impl<'a> Revised<'a> {
    pub(crate) fn new(view: &'a Frozen, since: Moment) -> Self {
        Self { view, since, table: None, keys: None }
    }

    /// Of a range within one table. None if more than `rows_max` were written to, or if it is not known which.
    pub(crate) fn within(
        &mut self,
        from: &Key,
        to: &Key,
        rows_max: usize,
    ) -> Result<Option<Revision<'a>>, EngineError> {
        let changes = self.view.changes();
        if changes.latest(from, Some(to)).unlisted > self.since {
            return Ok(None);
        }
        if self.table.replace(from.tag()) != Some(from.tag()) {
            self.keys = changes.written.since(self.since, from.tag());
        }
        let Some(keys) = &self.keys else { return Ok(None) };
        let [begin, end] = [from, to].map(|edge| keys.partition_point(|key| *key < edge.as_slice()));
        if end - begin > rows_max {
            return Ok(None);
        }
        let rows = keys[begin..end].iter().map(|key| Key::new(key)).map(|key| (key, self.view.peek(&key))).collect();
        let row_count = self.view.count(from, to)? as u64;
        // A row that cannot be read seems to be gone.
        self.view.health()?;
        Ok(Some(Revision { rows, row_count }))
    }
}
